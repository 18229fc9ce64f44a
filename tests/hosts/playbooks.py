"""Runs the playbooks of config/ansible on booted hosts, with a script in place of ssh."""
import os
import shlex
import subprocess

from booted import PATIENCE, wait_for
from conftest import REPOSITORY

# The last two arguments of ssh are the host and the command. A reboot waits until the test is ready to boot that host again.
SSH = """#!/bin/bash
host="$(dirname "$0")/${@: -2:1}" command="${@: -1}"
enter=$(cat "$host.enter" 2>/dev/null) || exit 255
if [[ $command == *"systemctl reboot"* ]]; then
    touch "$host.reboots"
    while [ -e "$host.enter" ]; do sleep 0.1; done
fi
eval "$enter"' sh -c "$command"'
code=$?
exit $((code > 128 ? 255 : code))
"""
# For the rule by which the tests log in.
OPTIONS = "[repld_data]\n[repld_data:vars]\nrepld_setup_options=--restart --activate-rules\n"


class ControlHost:
    def __init__(self, directory, hosts):
        self.directory, self.hosts = directory, hosts
        (directory / "ssh").write_text(SSH)
        (directory / "ssh").chmod(0o755)
        (directory / "options.ini").write_text(OPTIONS)

    def _admit(self, host):
        new = self.directory / "enter.new"
        new.write_text(shlex.join(host.command()))
        new.rename(self.directory / f"{host.name}.enter")

    def _rebooting(self):
        return [host for host in self.hosts if (self.directory / f"{host.name}.reboots").exists()]

    def play(self, playbook, inventory, *options, before_reboot=lambda host: None, succeeds=True):
        """Returns the output. Hosts that the playbook reboots are booted again."""
        for host in self.hosts:
            if host.running:
                self._admit(host)
        home = str(self.directory)
        environment = dict(os.environ, HOME=home, LC_ALL="C.UTF-8", ANSIBLE_SSH_EXECUTABLE=f"{home}/ssh", ANSIBLE_SSH_ARGS="",
                           ANSIBLE_PIPELINING="1", ANSIBLE_SSH_TRANSFER_METHOD="piped", ANSIBLE_PYTHON_INTERPRETER="/usr/bin/python3",
                           ANSIBLE_HOME=home, ANSIBLE_NOCOLOR="1")
        log = self.directory / "playbook.log"
        with log.open("w") as output:
            ansible = subprocess.Popen(["ansible-playbook", "-u", "root", "-i", inventory, "-i", f"{home}/options.ini",
                                        "-e", f"repld_packages={os.environ['REPLD_DEBS']}", *options, playbook],
                                       cwd=f"{REPOSITORY}/config/ansible", env=environment,
                                       stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        try:
            while ansible.poll() is None:
                wait_for(lambda: self._rebooting() or ansible.poll() is not None, f"the next step of {playbook}", 300)
                for host in self._rebooting():
                    before_reboot(host)
                    for suffix in ("reboots", "enter"):
                        (self.directory / f"{host.name}.{suffix}").unlink()
                    host.wait_until_off()
                    self._admit(host.boot())
        finally:
            for host in self.hosts:
                (self.directory / f"{host.name}.enter").unlink(missing_ok=True)
            ansible.terminate()
            ansible.wait(60 * PATIENCE)
            print(log.read_text()[-4000:])
        assert (ansible.returncode == 0) == succeeds, log.read_text()[-4000:]
        return log.read_text()
