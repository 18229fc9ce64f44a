"""The HTTP port shows nothing that a user's command contains or has printed. replctl and the log do."""
import os

from conftest import PATIENT
from lab import http, settings
from lab.lab import wait_for

PATHS = "cluster events failover metrics patroni config history primary replica health readiness".split()


def assert_hidden(lab, secret):
    for host in (each for each in lab.hosts.values() if each.daemon_runs()):
        for path in PATHS:
            answer = http.ask(host, "/" + path, timeout=10)
            assert answer.code != 0 and secret not in answer.text, (host.name, path, answer.text)


def wait_shown(host, secret, *command):
    def shown():
        done = host.replctl(*command, form="json", check=False)
        return secret in done.out
    wait_for(shown, 60, f"replctl {' '.join(command)} on {host.name} shows {secret}")


def configure(host, more):
    settings.write_file(host.config, settings.repld_text(host) + more)


def test_commands_and_their_output_stay_off_the_port(new_lab):
    lab = new_lab().build(data=2, settings_=PATIENT)
    n1, n2, _ = lab.hosts.values()
    script = os.path.join(lab.dir, "send")
    settings.write_file(script, '#!/bin/sh\necho "could not reach $1" >&2\nexit $2\n')
    os.chmod(script, 0o755)

    configure(n1, f"hooks: {{event: '{script} https://chat.invalid/Xk29event 1'}}\n")
    configure(n2, f"hooks: {{before_promotion: '{script} https://chat.invalid/Xk29veto 1'}}\n")
    for host in (n1, n2):
        host.stop_daemon()
        lab.start_daemon(host)
        lab.wait_healthy(60)
    n1.replctl("cluster", "settings", "max_lag", "1GB")
    wait_shown(n1, "Xk29event", "cluster", "event")
    assert "Xk29event" in n1.log_text()
    assert "hook_failed" in {each["event"] for each in http.ask(n1, "/events").json["events"]}
    assert_hidden(lab, "Xk29")

    # An error in repld.yaml quotes the command.
    configure(n1, "hooks: {event: 'curl https://chat.invalid/Xk29typo %q'}\n")
    wait_shown(n2, "Xk29typo", "cluster", "show")
    assert_hidden(lab, "Xk29")
    configure(n1, "")

    n2.sql(f"alter system set restore_command = '{script} https://store.invalid/Xk29restore 127'")
    n2.sql("select pg_reload_conf()")
    n1.power_off()
    wait_shown(n2, "Xk29veto", "cluster", "explain")
    wait_shown(n2, "Xk29restore", "cluster", "show")
    assert_hidden(lab, "Xk29")
