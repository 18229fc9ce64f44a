"""The ```console blocks of the manual are real output of a cluster of n1, n2 and the witness w, at default settings.

After a change of wording, run this file with REPLD_REWRITE=1 and read the diff.
"""
import os
import re
import subprocess

import pytest

from conftest import needs_product
from guarded import grant_real_time
from lab import network
from lab.lab import REPOSITORY, Lab, NotInTime, wait_for

REWRITE = os.environ.get("REPLD_REWRITE") == "1"


@pytest.fixture(scope="module")
def lab():
    needs_product()
    with Lab("lab") as made:
        if not made.network.can_cut:
            pytest.skip("the manual's addresses need network namespaces")
        yield made.build(data=2, witness=True)


def as_in_the_manual(host, command, progress):
    """Both streams in their order, with the manual's addresses instead of the lab's. Progress lines depend on timing and are left out."""
    words = host.words([host.binary("replctl"), "--config", host.config, *command.split()[1:]])
    text = subprocess.run(words, cwd=host.dir, env=host.environment(), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL if progress else subprocess.STDOUT, text=True, timeout=120, check=False).stdout
    return text.replace(network.PREFIX, "10.0.0.1")


def masked(text):
    """Without what differs between runs: measured quantities, and the column widths that follow from them."""
    text = re.sub(r"\b[0-9A-F]+/[0-9A-F]{6,8}\b", "LSN", text)
    text = re.sub(r"\b\d+(\.\d+)? ?(ms|s|bytes|kB|MB|GB)\b", "QUANTITY", text)
    text = re.sub(r"\b\d+ checks\b", "N checks", text)  # depends on the host
    return re.sub(r" +", " ", re.sub(r"--+", "--", text))


def expect_on_page(page, host, command, changes=False):
    """A command that only reads is repeated until the cluster has settled."""
    path = os.path.join(REPOSITORY, "docs", page)
    with open(path, encoding="utf-8") as file:
        text = file.read()
    block = re.search(rf"^```console\n\$ {re.escape(command)}\n(.*?)^```$", text, re.S | re.M)
    assert block, f"docs/{page} has no block for {command}"
    output = ""

    def matches():
        nonlocal output
        output = as_in_the_manual(host, command, progress=changes)
        return masked(output) == masked(block[1])
    try:
        if changes:
            matches()
        else:
            wait_for(matches, 3 if REWRITE else 30, "the output is that of the manual")
    except NotInTime:
        pass  # the comparison below shows the difference
    if not REWRITE:
        assert masked(output) == masked(block[1]), f"docs/{page} is out of date; see the head of this file"
    elif masked(output) != masked(block[1]):
        with open(path, "w", encoding="utf-8") as file:
            file.write(text[:block.start(1)] + output + text[block.end(1):])


def test_the_output_on_the_pages(lab):
    expect_on_page("install.md", lab["n1"], "replctl cluster show")
    if all(map(grant_real_time, lab.data_hosts())):
        expect_on_page("install.md", lab["n1"], "replctl doctor")
    else:
        wait_for(lambda: {(row["check"], row["verdict"]) for row in lab["n1"].replctl("doctor", form="json", check=False).json["findings"]
                          if row["verdict"] != "ok"} == {("guard", "warning")}, 30, "doctor warns of the guard's priority only")
    expect_on_page("operations.md", lab["n1"], "replctl standby switchover --to n2", changes=True)
