"""One process is the witness of two clusters. Whatever happens to one of them, the other has its vote."""
import os
import signal

import pytest

from conftest import SETTINGS, Shelf, needs_product
from lab.host import Host
from lab.lab import wait_for
from lab.settings import write_file

CLUSTERS = {"shop": ("n1", "n2"), "blog": ("m1", "m2")}
FILES = {"shop": "shop.yaml", "blog": "blog.YML"}


def configuration(witness, cluster):
    return os.path.join(witness.config, FILES[cluster])


def write_configuration(witness, cluster):
    write_file(configuration(witness, cluster), f"""
node: {{id: 9, name: w, role: witness}}
peer:
  listen: {witness.address}:7432
  advertise: {witness.peer}
  key_file: {witness.dir}/{cluster}.key
paths: {{state: {witness.dir}/state/{cluster}, run: {witness.dir}/run-{cluster}}}
""")


def ask(witness, cluster, *words, check=True, form=None):
    """replctl with the file of one cluster, as on a witness of its own."""
    flags = ["--config", configuration(witness, cluster)] + (["--format", form] if form else [])
    return witness.run(witness.binary("replctl"), *flags, *words, check=check)


def status(witness, cluster):
    return ask(witness, cluster, "daemon", "status", form="json").json


def join(lab, cluster):
    via = lab[CLUSTERS[cluster][0]]
    token = via.replctl("cluster", "token").out.strip()
    ask(lab["w"], cluster, "witness", "join", via.peer, "--token", token)


def build(lab):
    for number, names in ((1, CLUSTERS["shop"]), (11, CLUSTERS["blog"])):
        for place, name in enumerate(names):
            lab.add(name, number + place, id=place + 1)
    witness = lab.add("w", 9, role="witness")
    witness.config = os.path.join(witness.dir, "clusters")
    os.mkdir(witness.config, 0o755)
    lab.each(Host.initdb, lab.data_hosts())
    for first, second in CLUSTERS.values():
        lab[first].start_server()
        lab.start_daemon(lab[first])
        lab.start_daemon(lab[second])
        lab.create(first, **SETTINGS)
        lab.join(lab[second], lab[first], replace=True)
    write_configuration(witness, "shop")
    witness.start_daemon()
    wait_for(lambda: status(witness, "shop"), 15, "the first witness answers")
    join(lab, "shop")
    # The process finds a new file by itself.
    write_configuration(witness, "blog")
    join(lab, "blog")
    assert "blog: starting the witness for a new" in witness.log_text()


def is_whole(lab, cluster):
    """Both servers work, and every node sees the witness."""
    pair = [lab[name] for name in CLUSTERS[cluster]]
    lab.wait_healthy(60, members=pair)

    def seen():
        views = [lab.show(host) for host in pair]
        views.append(ask(lab["w"], cluster, "cluster", "show", form="json", check=False).json)
        nodes = [{node["name"]: node for node in view["nodes"]} for view in views]
        return all(each["w"]["reachable"] and len(each) == 3 for each in nodes)
    wait_for(seen, 30, f"{cluster}: everybody sees the witness, and the witness everybody")


@pytest.fixture(scope="module")
def clusters_shelf():
    needs_product()
    shelf = Shelf(build)
    yield shelf
    shelf.drop()


@pytest.fixture
def lab(clusters_shelf, request):
    session = request.session
    if getattr(session, "broken", False):
        session.broken = False
        clusters_shelf.drop()
    lab = clusters_shelf.take()
    for cluster in CLUSTERS:
        is_whole(lab, cluster)
    return lab


def lose_primary(lab, cluster):
    """Its host loses power. The other one has no majority without the witness."""
    pair = [lab[name] for name in CLUSTERS[cluster]]
    old = lab.primary(pair)
    left = next(host for host in pair if host is not old)
    old.power_off()
    wait_for(lambda: lab.primaries([left]), 30, f"{cluster}: {left.name} is elected with the vote of the witness")
    lab.start_daemon(old)
    is_whole(lab, cluster)


def test_a_witness_that_hangs_can_be_declared_lost_though_its_link_stays(lab):
    pair = [lab[name] for name in CLUSTERS["shop"]]
    old = lab.primary(pair)
    left = next(host for host in pair if host is not old)

    def force():
        return left.replctl("cluster", "force-quorum", "--lost", old.node_name, "--lost", "w", "--dry-run", check=False)
    lab["w"].daemon.send_signal(signal.SIGSTOP)
    try:
        old.power_off()
        wait_for(lambda: force().code == 0, 25, "the silent witness counts as lost")
    finally:
        lab["w"].daemon.send_signal(signal.SIGCONT)
    lab.start_daemon(old)
    is_whole(lab, "shop")


def restarted(witness, change):
    """The daemon is stopped, `change` is called, and the daemon is started."""
    assert witness.stop_daemon() == 0
    change()
    witness.start_daemon()


def test_each_cluster_has_its_vote(lab):
    seen = [status(lab["w"], cluster) for cluster in CLUSTERS]
    assert seen[0]["pid"] == seen[1]["pid"] and seen[0]["role"] == "witness", seen
    for cluster in CLUSTERS:
        lose_primary(lab, cluster)


def test_a_damaged_state_is_the_trouble_of_its_cluster(lab):
    witness = lab["w"]
    path = os.path.join(witness.dir, "state", "shop", "register.json")
    good = []

    def damage():
        with open(path, "r+b") as file:
            good.append(file.read())
            file.seek(-2, os.SEEK_END)
            file.write(b"??")

    restarted(witness, damage)
    wait_for(lambda: status(witness, "blog"), 15, "the other witness answers")
    wait_for(lambda: "register.json" in ask(witness, "shop", "daemon", "status", check=False).err, 15, "replctl names the file")
    assert ask(witness, "shop", "daemon", "status", check=False).code != 0
    assert "shop.yaml: " in witness.log_text()
    lose_primary(lab, "blog")
    # Mended: no restart is needed.
    with open(path, "r+b") as file:
        file.write(good[0])
    is_whole(lab, "shop")


def test_a_key_in_the_wrong_place_keeps_only_its_cluster_out(lab):
    witness = lab["w"]
    keys = {}
    for cluster in CLUSTERS:
        with open(os.path.join(witness.dir, f"{cluster}.key"), encoding="utf-8") as file:
            keys[cluster] = file.read()
    wrong = os.path.join(witness.dir, "shop.key")
    restarted(witness, lambda: write_file(wrong, keys["blog"]))
    lose_primary(lab, "blog")
    nodes = {node["name"]: node for node in lab.show(lab.primary([lab["n1"], lab["n2"]]))["nodes"]}
    assert not nodes["w"]["reachable"], nodes["w"]
    restarted(witness, lambda: write_file(wrong, keys["shop"]))
    is_whole(lab, "shop")


def test_a_copied_file_does_not_take_the_state_of_the_first(lab):
    witness = lab["w"]
    copy = os.path.join(witness.config, "again.yaml")   # comes before the others
    with open(configuration(witness, "shop"), encoding="utf-8") as file:
        text = file.read()
    restarted(witness, lambda: write_file(copy, text))
    try:
        wait_for(lambda: "again.yaml: " in witness.log_text(), 15, "the log names the copy")
        assert "Give each file its own paths.state" in witness.log_text()
        for cluster in CLUSTERS:
            is_whole(lab, cluster)
    finally:
        os.unlink(copy)
