"""--if-needed: a command whose work is done succeeds and changes nothing; a real refusal stays one."""
from conftest import SETTINGS, needs_product
from lab.lab import wait_for


def run(host, *words):
    return host.replctl(*words, "--if-needed", form="json", check=False, limit=120)


def changed(host, *words):
    outcome = run(host, *words)
    assert outcome.code == 0, outcome
    return outcome.json["changed"]


def test_every_step_can_be_repeated(new_lab):
    needs_product()
    lab = new_lab()
    n1, n2, w, other = lab.add("n1", 1), lab.add("n2", 2), lab.add("w", 9, role="witness"), lab.add("x", 21, id=1, name="n1")
    for host in (n1, other):
        host.initdb()
        host.start_server()
    n2.initdb()
    for host in (n1, n2, w, other):
        lab.start_daemon(host)
    create = ("cluster", "create", *(f"--set={key}={value}" for key, value in SETTINGS.items()))
    assert not changed(n1, *create, "--dry-run")
    assert changed(n1, *create) and not changed(n1, *create)
    assert changed(other, *create), "another cluster, with the same names"
    assert n1.replctl(*create, check=False).code == 2
    assert run(n1, "cluster", "create", "--name", "shop").code == 2
    assert "cluster settings max_lag" in run(n1, "cluster", "create", "--set", "max_lag=1GB").err

    missing = ("--token-file", "/nonexistent")
    for host, join in ((n2, ("node", "join", "--replace")), (w, ("witness", "join"))):
        outcome = run(host, *join, n1.peer, *missing)
        assert outcome.code == 1 and "/nonexistent" in outcome.err, outcome
        token = ("--token", n1.replctl("cluster", "token").out.strip())
        assert changed(host, *join, n1.peer, *token)
        for proof in (token, missing, ()):
            assert not changed(host, *join, n1.peer, *proof)
        assert host.replctl(*join, n1.peer, check=False).code == 2
        assert run(host, *join, other.peer, "--token", other.replctl("cluster", "token").out.strip()).code == 2
    assert run(w, "node", "join", n1.peer).code == 2 and run(w, "cluster", "create").code == 2
    members = [n1, n2, w]
    lab.wait_healthy(members=members)

    switchover = ("standby", "switchover", "--to", "n2")
    assert changed(n1, *switchover) and not changed(n1, *switchover)
    assert n1.replctl(*switchover, check=False).code == 2
    assert run(n1, "standby", "switchover", "--to", "w").code == 2
    assert run(n1, "standby", "switchover", "--to", "n7").code == 1
    assert not changed(n1, *create) and not changed(n2, "node", "join", n1.peer, "--replace")
    lab.wait_healthy(members=members)

    assert run(n1, "standby", "unregister", "--node", "n2").code == 2, "the primary"
    assert changed(n1, "node", "leave") and not changed(n2, "standby", "unregister", "--node", "n1")
    wait_for(lambda: run(n1, "node", "leave").code == 0, 20, "n1 knows that it has left")
    assert not changed(n1, "node", "leave")
    assert run(n1, "witness", "unregister", "--node", "w").code == 2, "a former member cannot know"
    unregister = ("witness", "unregister", "--node", "w")
    assert changed(n2, *unregister) and not changed(n2, *unregister)
    assert n2.replctl(*unregister, check=False).code == 1


def test_a_node_that_missed_its_removal_joins_again(new_lab):
    """After a restart the members accept its links, as those of any node with the key."""
    lab = new_lab().build(data=3, settings_=SETTINGS)
    witness = lab["w"]
    witness.stop_daemon()
    lab.primary().replctl("witness", "unregister", "--node", witness.name)
    for host in lab.data_hosts():
        host.power_off()
    lab.each(lab.start_daemon, lab.data_hosts())
    primary = lab.wait_healthy(60, members=lab.data_hosts())
    lab.start_daemon(witness)
    assert changed(witness, "witness", "join", primary.peer, "--token", primary.replctl("cluster", "token").out.strip())
    lab.wait_healthy(60)
