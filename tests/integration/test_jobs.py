"""Background jobs are no part of a failover."""
import pytest

from conftest import SETTINGS
from lab.lab import wait_for

# As with working jobs, on a busy machine: the lease, if it has to expire, and the promotion.
PROMOTION_SECONDS = 3


@pytest.mark.parametrize("fault, lease_seconds", [("kill_postmaster", 0), ("power_off", 2)])
def test_jobs_that_hang_delay_no_failover(new_lab, fault, lease_seconds):
    """No job waits for another, so hanging all at once covers each of them."""
    lab = new_lab().build(data=2, settings_={**SETTINGS, "lease_duration": "2s"})
    old, new = lab.data_hosts()
    for host in lab.hosts.values():
        host.stop_daemon()
        host.daemon_prefix = ["env", "REPLD_HANG_JOBS=1"]
        lab.start_daemon(host)
        wait_for(lambda host=host: host.replctl("daemon", "status", form="json").json["leader"] == old.node_name, 20, "it knows the leader")
    with lab.writers() as record:
        wait_for(lambda: record.acknowledged(old.name)[-100:-99], 20, "writes on the primary")
        getattr(old, fault)()
        wait_for(lambda: record.first(new.name), 30, "the standby acknowledges writes")
    assert [reign.node for reign in record.reigns()] == [old.name, new.name]
    assert record.lost(new) == []
    assert record.longest_gap().seconds < lease_seconds + PROMOTION_SECONDS
