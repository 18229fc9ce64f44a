"""Debian hosts that boot systemd as pid 1, each in its own namespaces on an overlay of a cached image."""
import glob
import os
import re
import signal
import subprocess
import tempfile
import time
import uuid

import images
from images import run

PATIENCE = float(os.environ.get("LAB_PATIENCE", "1"))
# Becomes pid 1. $1: the host's directory, $2: the image. It waits on standard input for its network interface.
# All hosts share /srv/backup.
BOOT = r"""set -e; cd "$1"
mount -t overlay -o lowerdir="$2",upperdir=disk,workdir=work,redirect_dir=on overlay root; cd root
mount -t proc proc proc; mount --bind -o ro proc/sys proc/sys
mount --bind ../boot_id proc/sys/kernel/random/boot_id
mkdir -p srv/backup ../../backup; mount --bind ../../backup srv/backup
mount -t sysfs -o ro sysfs sys; mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty dev
mkdir dev/pts dev/shm; ln -s pts/ptmx dev/ptmx
mount -t devpts -o newinstance,ptmxmode=666,gid=5 devpts dev/pts
read -r _; pivot_root . mnt; umount -l /mnt
exec env -i container=other setpriv --bounding-set -sys_time,-sys_module,-sys_rawio,-syslog,-mknod /sbin/init </dev/null"""
CLIENT_RULE = b"host all postgres 10.0.0.1/32 trust"
HIDDEN_RULE = b"#" + CLIENT_RULE[1:]
RELOAD = """for file in /var/lib/postgresql/*/*/postmaster.pid /var/lib/pgsql/*/data/postmaster.pid; do
    [ ! -e $file ] || kill -HUP $(head -1 $file) || true
done"""
SIGNAL_POWER_OFF, SIGNAL_REBOOT = signal.SIGRTMIN + 4, signal.SIGRTMIN + 5


def wait_for(condition, what, seconds=60):
    """Returns the first true value of condition()."""
    deadline = time.monotonic() + seconds * PATIENCE
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {seconds * PATIENCE:.0f} s: {what}")
        time.sleep(0.2)
    return result


def own_cgroup():
    mount = subprocess.run(["findmnt", "-nft", "cgroup2", "-o", "TARGET"], capture_output=True, text=True, check=False).stdout.strip()
    with open("/proc/self/cgroup", encoding="utf-8") as file:
        mine = [line[3:].strip() for line in file if line.startswith("0::")]
    if not mount or not mine:
        raise images.Unavailable("no cgroup v2 hierarchy is mounted")
    return mount + mine[0]


def remove_cgroup(path):
    def removed():
        subprocess.run(["find", path, "-depth", "-type", "d", "-delete"], capture_output=True, check=False)
        return not os.path.exists(path)
    wait_for(removed, f"cgroup {path} is empty")


def check_machine():
    """Raises Unavailable unless the kernel lets this process do what a boot needs."""
    if os.geteuid() != 0:
        raise images.Unavailable("booted hosts need root")
    probe = ("mount -t tmpfs tmpfs /run; cd /run; mkdir a b c d; mount -t overlay -o lowerdir=a,upperdir=b,workdir=c overlay d;"
             "mount -t cgroup2 cgroup2 a; ip link add probe type veth peer other; ip link add lan type bridge")
    try:
        os.rmdir(tempfile.mkdtemp(dir=own_cgroup()))
        run("unshare", "-mnuipCTf", "sh", "-ec", probe)
    except (OSError, RuntimeError) as error:
        raise images.Unavailable(f"namespaces, cgroups or overlays are not available: {error}") from error


class Host:
    def __init__(self, site, name, number, image):
        self.name, self.ip, self.image = name, f"10.0.0.{number}", images.path(image)
        self._mac = f"02:00:00:00:00:{number:02x}"
        self._dir, self._cgroup = f"{site.dir}/{name}", f"{site.cgroup}/{name}"
        self._process, self.pid = None, None
        for directory in ("disk/etc/network", "work", "root"):
            os.makedirs(f"{self._dir}/{directory}")
        files = {"hostname": name, "hosts": f"127.0.0.1 localhost\n127.0.1.1 {name}", "resolv.conf": "", "machine-id": uuid.uuid4().hex,
                 "network/interfaces": f"auto eth0\niface eth0 inet static\n  address {self.ip}/24"}
        for file_name, text in files.items():
            with open(f"{self._dir}/disk/etc/{file_name}", "w", encoding="utf-8") as file:
                file.write(text + "\n")

    def __repr__(self):
        return self.name

    @property
    def running(self):
        return self._process is not None and self._process.poll() is None

    def boot(self):
        """Returns when systemd has finished. Each boot has a new boot id, an empty /run and monotonic clocks that start again."""
        os.makedirs(self._cgroup)
        with open(f"{self._dir}/boot_id", "w", encoding="ascii") as file:
            file.write(f"{uuid.uuid4()}\n")
        offset = str(1 - int(time.monotonic()))
        command = ["sh", "-c", f'echo $$ > {self._cgroup}/cgroup.procs; exec "$@"', "-", "unshare", "-mnuipCT", "--kill-child",
                   "--monotonic", offset, "--boottime", offset, "sh", "-c", BOOT, "-", self._dir, self.image]
        with open(f"{self._dir}/console", "a", encoding="utf-8") as console:
            self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=console, stderr=console, start_new_session=True)
        self.pid = int(wait_for(self._child, f"pid 1 of {self.name}"))
        run("ip", "link", "add", f"v{self.name}", "up", "master", "lan", "type", "veth",
            "peer", "eth0", "address", self._mac, "netns", str(self.pid))
        self._process.stdin.write(b"\n")
        self._process.stdin.close()
        try:
            wait_for(self._has_booted, f"{self.name} has booted", 120)
        except TimeoutError as error:
            error.add_note(self.run("systemctl list-jobs; ps axf", check=False).stdout)
            raise
        return self

    def _child(self):
        return subprocess.run(["pgrep", "-P", str(self._process.pid)], capture_output=True, check=False).stdout

    def _has_booted(self):
        if not self.running:
            with open(f"{self._dir}/console", encoding="utf-8", errors="replace") as console:
                raise RuntimeError(f"{self.name} did not boot: {console.read()[-2000:]}")
        return (os.path.exists(self.path("/run/systemd/private"))
                and self.run("systemctl is-system-running", check=False).stdout.strip() in ("running", "degraded"))

    def path(self, name):
        """A file of the running host, as this process reaches it."""
        return f"/proc/{self.pid}/root{name}"

    def read(self, name):
        with open(self.path(name), encoding="utf-8") as file:
            return file.read()

    def write(self, name, text):
        with open(self.path(name), "w", encoding="utf-8") as file:
            file.write(text)

    def command(self, user="root"):
        """The words before a command that run it on the host."""
        enter = f'mkdir -p {self._cgroup}/login; echo $$ > {self._cgroup}/login/cgroup.procs; exec "$@"'
        return ["sh", "-c", enter, "-", "nsenter", "-a", "-t", str(self.pid), "setpriv", "--reuid", user, "--regid", user,
                "--init-groups", "--reset-env", "env", "LC_ALL=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"]

    def run(self, script, user="root", check=True, timeout=300):
        """Runs a bash script that stops at its first error. The result's stdout has both outputs.
        `replctl setup` would refuse to activate the rule by which the tests log in, so it does not see that rule."""
        hidden = (re.search(r"replctl +setup\b", script) and not os.path.exists(self.path("/etc/repld/cluster.key"))
                  and self._replace_rule(CLIENT_RULE, HIDDEN_RULE))
        try:
            return self._run(script, user, check, timeout)
        finally:
            if hidden:
                self._replace_rule(HIDDEN_RULE, CLIENT_RULE)
                self._run(RELOAD, "root", True, timeout)

    def _replace_rule(self, old, new):
        """Keeps each file's inode and times, which tests compare. Returns whether there was such a rule."""
        found = False
        for name in glob.glob(self.path("/etc/postgresql/*/*/pg_hba.conf")) + glob.glob(self.path("/var/lib/pgsql/*/data/pg_hba.conf")):
            if os.path.islink(name):
                continue
            before = os.stat(name)
            with open(name, "r+b") as file:
                text = file.read()
                found = found or old in text
                file.seek(0)
                file.write(text.replace(old, new))
            os.utime(name, ns=(before.st_atime_ns, before.st_mtime_ns))
        return found

    def _run(self, script, user, check, timeout):
        try:
            done = subprocess.run([*self.command(user), "bash", "-ec", script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, text=True, timeout=timeout * PATIENCE, check=False)
        except subprocess.TimeoutExpired as error:
            error.add_note((error.stdout or b"").decode(errors="replace")[-3000:])
            error.add_note(subprocess.run([*self.command(), "ps", "axf"], capture_output=True, text=True, check=False).stdout)
            raise
        assert not (check and done.returncode), f"{self.name}: {script}: exit code {done.returncode}:\n{done.stdout[-3000:]}"
        return done

    def connect(self, connected):
        subprocess.run(["ip", "link", "set", f"v{self.name}", *(["master", "lan"] if connected else ["nomaster"])],
                       capture_output=True, check=False)

    def power_off(self):
        """An orderly shutdown, as with `poweroff`."""
        os.kill(self.pid, SIGNAL_POWER_OFF)
        self.wait_until_off()

    def reboot(self):
        os.kill(self.pid, SIGNAL_REBOOT)
        self.wait_until_off()
        return self.boot()

    def pull_plug(self):
        """No packet leaves the host any more, then all its processes are killed."""
        self.connect(False)
        if self.running:
            os.kill(self.pid, signal.SIGKILL)
        self.wait_until_off()

    def wait_until_off(self):
        """Also after `reboot` typed on the host, which then needs boot()."""
        if self._process:
            self._process.wait(300 * PATIENCE)
        self._process = None
        subprocess.run(["ip", "link", "del", f"v{self.name}"], capture_output=True, check=False)
        remove_cgroup(self._cgroup)

    def journal(self, lines=80):
        """Its last lines about repld and PostgreSQL, also while the host is off."""
        return subprocess.run(["journalctl", "-D", f"{self._dir}/disk/var/log/journal", "-o", "short-precise", "-n", str(lines),
                               "-u", "repld*", "-u", "postgresql*", "-u", "pgb*"], capture_output=True, text=True, check=False).stdout


class Site:
    """A network of hosts, in which this process has 10.0.0.1. It must run in the lab's sandbox."""

    def __init__(self):
        run("sh", "-ec", "ip link add lan address 02:00:00:00:00:01 up type bridge; ip addr add 10.0.0.1/24 dev lan")
        self.dir = tempfile.mkdtemp(dir=os.environ["LAB_DIR"])
        self.cgroup = f"{os.environ['HOSTS_CGROUP']}/{os.path.basename(self.dir)}"
        self.hosts = []

    def add(self, name, number, image="postgres"):
        """A host at 10.0.0.NUMBER that has not booted yet."""
        self.hosts.append(Host(self, name, number, image))
        return self.hosts[-1]

    def close(self):
        for host in self.hosts:
            host.pull_plug()
        run("ip", "link", "del", "lan")
        run("rm", "-rf", "--one-file-system", self.dir)
