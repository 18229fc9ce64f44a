"""The status page at `/`. The tests that need a browser are skipped without Chromium (Debian's package chromium).

With REPLD_SCREENSHOTS=DIRECTORY they save a picture of each state; docs/status-page.png is the one called after.png.
"""
import os
import shutil

import pytest

from conftest import SETTINGS
from lab import http
from lab.browser import DESKTOP, PHONE, Browser
from lab.lab import wait_for


@pytest.fixture
def browser(trio):
    if shutil.which("chromium") is None:
        pytest.skip("chromium is not installed")
    tab = Browser(trio)
    yield tab
    tab.close()


def capture(browser, name):
    directory = os.environ.get("REPLD_SCREENSHOTS")
    if directory:
        browser.screenshot(os.path.join(directory, f"{name}.png"))


def count(browser, selector):
    return browser.ask(f"document.querySelectorAll('{selector}').length")


def test_page(trio):
    """A browser gets the status page at the path, and with the code, of a load balancer's question."""
    primary = trio.primary()
    for host, code in ((primary, 200), (trio["w"], 503)):
        page = http.ask(host, "/", accept="text/html,application/xhtml+xml,*/*;q=0.8")
        assert page.code == code and page.text.startswith("<!DOCTYPE html>"), page
        assert http.ask(host, "/", "HEAD", accept="text/html") == (code, "")
        assert http.ask(host, "/").json["node"] == host.node_name


def test_on_a_phone(trio, browser):
    """It updates itself and fits the screen. Text from users and other hosts is never markup."""
    primary = trio.primary()
    # Longer than a line, without a space.
    reason = "<b>planted</b>" + "x" * 80
    browser.resize(PHONE, 1400)
    browser.open(primary)
    assert f"{primary.node_name} is the primary" in browser.text("summary")
    browser.ask("window.opened = 'once'")
    primary.replctl("cluster", "pause", "--reason", reason)
    try:
        for part in ("warnings", "events"):
            wait_for(lambda: reason in browser.text(part), 20, f"{part} report the pause")
        assert browser.ask("window.opened") == "once", "the page was loaded again"
        expect_all_in_sight(browser)
        capture(browser, "phone")
        browser.open(trio["w"])
        wait_for(lambda: reason in browser.text("warnings"), 20, "the witness reports the pause")
        expect_all_in_sight(browser)
    finally:
        primary.replctl("cluster", "resume")


def expect_all_in_sight(browser):
    assert count(browser, ".name") == 4, browser.text("nodes")
    assert count(browser, "b") == 0
    widths = browser.ask("[document.documentElement.clientWidth, document.documentElement.scrollWidth]")
    assert widths == [PHONE, PHONE], "one has to scroll sideways"


@pytest.fixture
def long_lease(trio):
    """The lease is long enough for the page to poll while the lost primary still holds it."""
    def change(**values):
        for name, value in values.items():
            trio.primary().replctl("cluster", "settings", name, value)
    change(lease_duration="10s")
    yield
    trio.network.heal()
    trio.wait_healthy(60)
    change(lease_duration=SETTINGS["lease_duration"])


def test_before_during_and_after_a_failover(trio, browser, long_lease):
    old = trio.primary()
    witness = trio["w"]
    browser.open(witness)
    wait_for(lambda: browser.text("nodes").count("synchronous (quorum)") == 2 and count(browser, ".headline.good"), 30,
             "both standbys are synchronous")
    nodes = browser.text("nodes")
    assert f"{old.address}:{old.port}" in nodes and witness.peer in nodes, nodes
    assert nodes.count("PostgreSQL 1") == 3 and nodes.count("repld ") == 4, nodes
    assert browser.ask("document.querySelector('table').offsetWidth") > 0.9 * DESKTOP
    assert count(browser, ".stale") == 0
    assert browser.text("count") != "Show all 0"
    capture(browser, "before")

    trio.network.cut(old.name)
    wait_for(lambda: f"Primary {old.node_name} is not reachable" in browser.text("summary"), 20, "the headline names the lost primary")
    assert "Streaming" not in browser.text("nodes"), "a standby of the lost primary is shown as healthy"
    capture(browser, "during")

    new = wait_for(lambda: trio.primaries([host for host in trio.data_hosts() if host is not old]), 60, "a failover")[0]
    wait_for(lambda: f"{new.node_name} is the primary" in browser.text("summary"), 30, "the headline names the new primary")
    assert count(browser, ".headline.good") == 0, "all is green although a node is lost"
    browser.open(new)
    wait_for(lambda: "Streaming from" in browser.text("nodes"), 30, "the other standby follows")
    wait_for(lambda: f'"{old.node_name}"' in browser.text("failover"), 30, "the page shows the summary of the failover")
    assert "former primary" in browser.text("nodes")
    assert count(browser, "#events .major") and count(browser, "#events .step")
    visible = "[...document.querySelectorAll('#events .step')].filter(step => step.offsetHeight > 0).length"
    assert browser.ask(visible) == 0
    browser.resize(DESKTOP, 680)
    capture(browser, "after")
    browser.ask("document.getElementById('all').click()")
    assert browser.ask(visible) > 0
    browser.resize(DESKTOP)

    # The browser stays connected to the new primary, which loses all other members.
    for host in trio.hosts.values():
        if host is not new:
            trio.network.cut_pair(new.name, host.name)
    wait_for(lambda: "lost contact with the majority" in browser.text("summary"), 20, "the node reports its isolation")
    assert count(browser, "tr.stale") == 3 and count(browser, "#nodes .good") <= 1
    capture(browser, "isolated")

    trio.network.cut(new.name)
    wait_for(lambda: count(browser, "#view.stale"), 20, "the page is greyed out")
    assert "No response from this node since" in browser.text("silence")
    capture(browser, "silent")
    trio.network.heal()
    wait_for(lambda: count(browser, ".stale") == 0 and count(browser, ".headline.good"), 90, "the page recovers")
    capture(browser, "recovered")
