"""Runs the tests inside a sandbox (see tests/lab/README.md) and hands out clusters.

A cluster serves all tests of a file. Each test leaves it whole; one that fails takes it down, and the next
test gets a new one.
"""
import contextlib
import os
import sys

import pytest
import yaml

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from lab import sandbox, versions  # noqa: E402
from lab.lab import Lab, NotInTime, find_program  # noqa: E402
from lab.network import Skipped  # noqa: E402

pytest_plugins = ["lab.outcome"]

# Short, so that the tests are; the relations between them are those of the defaults.
LEASE = 2.0
SETTINGS = {"lease_duration": "2s", "heartbeat_interval": "400ms", "failover_limit": "off"}
# The default timings, where the primary's daemon restarts: time enough to come back, also on a slow machine.
PATIENT = {"lease_duration": "6s", "heartbeat_interval": "1s", "failover_limit": "off"}
PATIENT_LEASE = 6.0
ASYNCHRONOUS = {**SETTINGS, "synchronous": "0"}
DEGRADE_DELAY = 5.0   # of a new cluster
# The values of the setting "synchronous", for a test of both modes.
MODES = {"sync": 1, "async": 0}
WITH_PASSWORD = {"hba": "host all,replication repld {net} scram-sha-256\n"}
with open(os.path.join(os.path.dirname(__file__), "default_tier.yaml"), encoding="utf-8") as _file:
    DEFAULT_TIER = yaml.safe_load(_file)


def needs_postgres(least, most=99):
    return pytest.mark.postgres(least, most)


# For a test that needs an extension or a tool that Debian has built for its own PostgreSQL.
needs_debian_postgres = needs_postgres(15, most=15)


def applies(item, version):
    return all(mark.args[0] <= version <= mark.args[1] for mark in item.iter_markers("postgres"))


def pytest_addoption(parser):
    parser.addoption("--postgres", type=int, metavar="VERSION", help="the major version of all servers (default: the installed one)")
    parser.addoption("--not-for", type=int, action="append", default=[], metavar="VERSION",
                     help="leave out the tests that apply to this major version")
    parser.addoption("--group", choices=DEFAULT_TIER, help="run this group of default_tier.yaml")
    parser.addoption("--extended", action="store_true", help="leave out the tests of default_tier.yaml")


def pytest_configure(config):
    config.addinivalue_line("markers", "main: a main scenario, which ./test.sh also runs on the newest release of PostgreSQL")
    config.addinivalue_line("markers", "postgres(least, most): applies to these major versions only")
    if config.option.group:
        config.args = [os.path.join(os.path.dirname(__file__), test) for test in DEFAULT_TIER[config.option.group]]


def pytest_collection_modifyitems(config, items):
    items[:] = [item for item in items if not any(applies(item, version) for version in config.option.not_for)]
    if config.option.extended:
        # Not --deselect, which would also drop test_switchover_checks for test_switchover.
        default = {test for tests in DEFAULT_TIER.values() for test in tests}
        items[:] = [item for item in items
                    if not default & {item.path.name, f"{item.path.name}::{item.originalname}", f"{item.path.name}::{item.name}"}]


def pytest_runtest_setup(item):
    if item.get_closest_marker("postgres") and not applies(item, version := versions.under_test()):
        pytest.skip(f"does not apply to PostgreSQL {version}")


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config):
    if config.option.postgres:
        try:
            os.environ["LAB_PG_BIN"] = versions.programs(config.option.postgres)[1]
        except Skipped as reason:
            print(f"skipped: {reason}")
            return 77
    if sandbox.mode() or config.option.help or config.option.version or config.option.collectonly:
        return None
    words = [sys.executable, "-B", "-m", "pytest", *config.invocation_params.args]
    return sandbox.run(words)


def pytest_report_header():
    return f"sandbox: {sandbox.mode()}, in {sandbox.directory() if sandbox.mode() else '-'}"


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    outcome = yield
    report = outcome.get_result()
    if call.excinfo is not None and call.excinfo.errisinstance(Skipped):
        report.outcome = "skipped"
        report.longrepr = (str(item.fspath), item.location[1] or 0, str(call.excinfo.value))
    if report.failed:
        for lab in _labs:
            report.sections.append((f"lab {lab.dir}", lab.diagnosis()))
        item.session.broken = True


# Every lab that lives, for the report of a failure.
_labs = []
_shelves = []


@contextlib.contextmanager
def diagnosed(lab):
    """For a fixture that makes its own lab: a failure prints the lab's logs. Closes the lab."""
    _labs.append(lab)
    try:
        yield lab
    except BaseException:   # In the fixture itself; a test's failure does not pass through here.
        print(lab.diagnosis())
        raise
    finally:
        _labs.remove(lab)
        lab.close()


def needs_product():
    if find_program("repld") is None or find_program("replctl") is None:
        pytest.fail("repld and replctl are not built; build the release preset or set REPLD_BUILD")


@pytest.fixture
def new_lab():
    """new_lab(label) makes an empty lab that ends with the test."""
    made = []

    def make(label="lab"):
        # A network has room for one lab; the standing cluster is built anew when it is wanted again.
        for shelf in _shelves:
            shelf.drop()
        lab = Lab(label)
        made.append(lab)
        _labs.append(lab)
        return lab
    yield make
    for lab in made:
        _labs.remove(lab)
        lab.close(keep=sandbox.keep_on_failure())


class Shelf:
    """Holds one standing cluster and builds it anew when a test has broken it."""

    def __init__(self, build):
        self._build = build
        self._lab = None
        _shelves.append(self)

    def take(self):
        if self._lab is None:
            for other in _shelves:
                other.drop()
            self._lab = Lab("lab")
            _labs.append(self._lab)
            self._build(self._lab)
        self._lab.restore_synchronous()
        self._lab.acknowledge_losses()
        return self._lab

    def drop(self):
        if self._lab is not None:
            _labs.remove(self._lab)
            self._lab.close(keep=sandbox.keep_on_failure())
            self._lab = None


@pytest.fixture(scope="session")
def trio_shelf():
    """Files that run together have it together."""
    needs_product()
    shelf = Shelf(lambda lab: lab.build(data=3, witness=True, settings_=SETTINGS))
    yield shelf
    shelf.drop()


@pytest.fixture
def trio(trio_shelf, request):
    """n1, n2, n3 and the witness w, whole, with lease_duration 2 s."""
    session = request.session
    if getattr(session, "broken", False):
        session.broken = False
        trio_shelf.drop()
    try:
        lab = trio_shelf.take()
    except BaseException:
        session.broken = True
        raise
    yield lab
    lab.network.heal()
    try:
        lab.wait_healthy(60)
    except NotInTime:
        session.broken = True
        raise


@pytest.fixture(params=MODES)
def mode(trio, request):
    """Runs a test of `trio` in both modes."""
    trio.set_synchronous(MODES[request.param])
    return request.param


@pytest.fixture(scope="module")
def duo_shelf():
    needs_product()
    shelf = Shelf(lambda lab: lab.build(data=2, settings_={**PATIENT, "max_lag": "10GB"}, options=WITH_PASSWORD))
    yield shelf
    shelf.drop()


@pytest.fixture
def duo(duo_shelf, request):
    """n1, n2 and the witness w, with the default timings; the role repld needs a password."""
    if getattr(request.session, "broken", False):
        request.session.broken = False
        duo_shelf.drop()
    return duo_shelf.take()


@pytest.fixture
def default_timings(trio):
    """The same cluster with the default lease_duration of 6 s, for what has to come back within a lease."""
    def let(values, names):
        for name in names:
            trio.primary().replctl("cluster", "settings", name, values[name])
    let(PATIENT, ("lease_duration", "heartbeat_interval"))
    yield
    let(SETTINGS, ("heartbeat_interval", "lease_duration"))
