#!/usr/bin/python3
"""Runs docker/compose.yaml by the commands of its README, through a failover: Docker Compose against podman's socket.

The image is compiled from a base that debootstrap makes, so no registry is asked. The containers run in network and
process namespaces of their own. Exit code 77: this machine cannot run containers.

With CONTAINERS_PROGRAMS=BUILD_DIRECTORY, the image gets the programs of that build instead of compiling them.
"""
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

import images
from booted import wait_for
from images import run

REPOSITORY = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
STORE = os.path.join(images.CACHE, "containers")
SOCKET = "unix:///run/podman.sock"
SKIPPED = 77
COMPOSE = 'docker() { shift; docker-compose "$@"; }; dc() { docker-compose -f docker/compose.yaml exec -T "$@"; }\n'


def configure():
    os.makedirs(STORE, exist_ok=True)
    files = {
        "CONTAINERS_STORAGE_CONF": f'[storage]\ndriver = "overlay"\ngraphroot = "{STORE}/graph"\nrunroot = "/run/repld-containers"\n',
        "CONTAINERS_REGISTRIES_CONF": "unqualified-search-registries = []\n",
        "CONTAINERS_CONF": '[containers]\ndefault_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\n'
                           '[engine]\nruntime = "runc"\ncgroup_manager = "cgroupfs"\nevents_logger = "file"\n'
                           f'[network]\nnetwork_backend = "netavark"\nnetwork_config_dir = "{STORE}/networks"\n'}
    for variable, text in files.items():
        os.environ[variable] = os.path.join(STORE, variable)
        with open(os.environ[variable], "w", encoding="utf-8") as file:
            file.write(text)
    os.environ.update(DOCKER_HOST=SOCKET, BUILDAH_FORMAT="docker", COMPOSE_DOCKER_CLI_BUILD="0")


def use_built_programs(build, context):
    """Makes a build context whose first stage only copies."""
    run("cp", "-a", "docker", "LICENSE", "NOTICES", context, cwd=REPOSITORY)
    os.mkdir(f"{context}/bin")
    for program in ("daemon/repld", "daemon/repld-gate", "cli/replctl", "guard/repld-guard"):
        run("strip", "-o", f"{context}/bin/{os.path.basename(program)}", f"{build}/{program}")
    with open(f"{context}/docker/Dockerfile", "r+", encoding="utf-8") as file:
        text = file.read()
        file.seek(0)
        file.write("FROM scratch AS build\nCOPY bin /image/usr/bin\n" + text[text.rindex("\nFROM "):])
        file.truncate()


def build_image():
    if os.geteuid() != 0 or not all(map(shutil.which, ("podman", "runc", "docker-compose", "debootstrap"))):
        raise images.Unavailable("it needs root, podman, runc, docker-compose and debootstrap")
    configure()
    if subprocess.run(["podman", "image", "exists", "debian:bookworm-slim"], check=False).returncode:
        with tempfile.TemporaryDirectory(dir=STORE) as base:
            os.chmod(base, 0o755)
            images.bootstrap(base, "ca-certificates")
            run("sh", "-c", 'tar -C "$0" -c . | podman import -c "ENV PATH=/usr/sbin:/usr/bin:/usr/local/bin" - docker.io/library/debian:bookworm', base)
        run("podman", "tag", "docker.io/library/debian:bookworm", "docker.io/library/debian:bookworm-slim")
    if micromamba := shutil.which("micromamba"):
        run("sh", "-c", 'tar -C "${0%/*}" --transform s,^,bin/, -c micromamba | podman import - docker.io/mambaorg/micromamba:2', os.path.realpath(micromamba))
    try:
        run("podman", "run", "--rm", "--network", "none", "debian:bookworm", "true")
    except RuntimeError as reason:
        raise images.Unavailable(reason) from None
    # The only step that needs the mirror. `up --build` finds its layers.
    run("podman", "build", "--layers", "--network", "host", "-f", "docker/Dockerfile", "-t", "repld", "--build-arg", "PG_MAJOR=15", ".", timeout=3600)


def shell(script, check=True):
    done = subprocess.run(["bash", "-ec", COMPOSE + script], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=600, check=False)
    assert not check or done.returncode == 0, f"{script}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done


def primary(statement):
    """Through the published port."""
    dsn = "postgresql://postgres:secret@127.0.0.1:15432?connect_timeout=2"
    return shell(f"psql -XAtq '{dsn}' -c {shlex.quote(statement)}", check=False).stdout.strip()


def check_restart_with_arguments():
    """The volumes are as an earlier image left them: without http.listen and without the include."""
    for name in ("n1", "n2", "n3"):
        shell(f"dc {name} sed -i '/^http:/d; /arguments.conf/d' /etc/repld/repld.yaml /var/lib/postgresql/data/postgresql.conf")
    command = {"command": ["postgres", "-c", "work_mem=7MB", "--application-name=it's \\here"]}
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as more:
        json.dump({"services": dict.fromkeys(("n1", "n2", "n3"), command)}, more)
        more.flush()
        shell(f"docker compose -f docker/compose.yaml down; docker compose -f docker/compose.yaml -f {more.name} up -d")
    # Until its first check of a server, HAProxy may route to a standby.
    query = "select sum(n), current_setting('work_mem'), pg_is_in_recovery() from orders"
    wait_for(lambda: primary(query) == "15|7MB|f", "the data and the argument on a primary", 120)
    assert primary("select setting from pg_file_settings where name = 'application_name'") == "it's \\here"


def play():
    run("sh", "-ec", "mount -t tmpfs tmpfs /run; ip link set lo up")
    with open("docker/README.md", encoding="utf-8") as file:
        commands = file.read().split("```\n")[1]
    with subprocess.Popen(["podman", "system", "service", "--time=0", SOCKET]) as service:
        try:
            wait_for(lambda: os.path.exists("/run/podman.sock"), "podman's socket")
            shell("docker compose -f docker/compose.yaml down -v -t 1")
            before, after = re.findall(r"^ (\d+\.[\d.]+)$", shell(commands).stdout, re.MULTILINE)
            assert before != after
            assert primary("show server_encoding") == "UTF8"
            assert primary("create table orders as values (7), (8); alter table orders rename column1 to n; select 1") == "1"
            shell("docker compose -f docker/compose.yaml start n1")
            wait_for(lambda: shell("dc n1 psql -Atc 'select sum(n) from orders'", check=False).stdout.strip() == "15", "n1 follows")
            for name in ("n1", "w", "primary"):
                shell(f"podman healthcheck run docker_{name}_1")
            assert shell("podman run --rm --network none repld echo hello").stdout == "hello\n"
            check_restart_with_arguments()
        except (AssertionError, TimeoutError):
            print(shell("docker compose -f docker/compose.yaml logs --no-color --tail 150", check=False).stdout)
            raise
        finally:
            shell("docker compose -f docker/compose.yaml down -v -t 5", check=False)
            service.terminate()


def main():
    if sys.argv[1:] == ["--inside"]:
        return play()
    program = os.path.abspath(__file__)
    with tempfile.TemporaryDirectory() as context:
        if build := os.environ.get("CONTAINERS_PROGRAMS"):
            use_built_programs(build, context)
        os.chdir(context if build else REPOSITORY)
        try:
            build_image()
        except images.Unavailable as reason:
            print(f"skipped: {reason}")
            return SKIPPED
        isolated = ["unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
        # A shell is the first process, because it reaps orphans.
        return subprocess.run([*isolated, "sh", "-c", '"$@"; exit', "sh", sys.executable, "-B", program, "--inside"], check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
