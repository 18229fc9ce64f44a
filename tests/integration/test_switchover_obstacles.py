"""Switchovers that meet a lost target, an exclusive backup or an unusable line in pg_hba.conf."""
import os
import pathlib
import signal
from concurrent.futures import ThreadPoolExecutor

from conftest import needs_postgres
from lab import processes
from lab.lab import wait_for
from paired import roles


def test_a_switchover_fails_if_its_target_loses_the_role_again(duo):
    old, target = roles(duo)
    pathlib.Path(target.halt_file).write_text("promote", encoding="ascii")
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(old.replctl, "standby", "switchover", "--to", target.name, check=False, limit=150)
        wait_for(lambda: processes.state(target.daemon.pid) == "T", 30, "the target is about to be promoted")
        # The command will keep waiting for the old primary to stream.
        duo.network.cut_port(old.name, target.name, target.port)
        target.daemon.send_signal(signal.SIGCONT)
        wait_for(lambda: duo.primaries([target]) and not duo.primaries([old]) and old.value("select pg_is_in_recovery()"),
                 30, "the roles are swapped")
        duo.network.cut(target.name, "drop")
        told = command.result()
    assert told.code != 0 and "standbys:" in told.err, told
    wait_for(lambda: duo.primaries([old]), 30, "the old primary has the role again")
    duo.network.heal()
    assert duo.wait_healthy(60) is old


@needs_postgres(13, 14)
def test_a_switchover_ends_an_exclusive_backup(duo):
    primary, standby = roles(duo)
    primary.sql("select pg_start_backup('lab', true)", deadline=30)
    assert standby.replctl("standby", "switchover", check=False).code == 2
    standby.replctl("standby", "switchover", "--force", limit=120)
    assert duo.wait_healthy(60) is standby


def test_a_hostssl_line_without_ssl_is_no_obstacle(duo):
    primary, standby = roles(duo)
    with open(os.path.join(primary.data, "pg_hba.conf"), "a", encoding="utf-8") as file:
        file.write("hostssl all all 192.0.2.0/24 scram-sha-256\n")
    primary.sql("select pg_reload_conf()")
    standby.replctl("standby", "switchover", limit=120)
    assert duo.wait_healthy(60) is standby
