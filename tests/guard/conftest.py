"""Runs the tests inside a sandbox (tests/lab/README.md): processes that a test leaves behind end with it."""
import os
import sys

import pytest

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from lab import sandbox  # noqa: E402
from lab.lab import find_program  # noqa: E402

pytest_plugins = ["lab.outcome"]


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config):
    if sandbox.mode() or config.option.help or config.option.version or config.option.collectonly:
        return None
    return sandbox.run([sys.executable, "-B", "-m", "pytest", *config.invocation_params.args])


def pytest_report_header():
    return f"sandbox: {sandbox.mode()}, in {sandbox.directory() if sandbox.mode() else '-'}"


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    outcome = yield
    report = outcome.get_result()
    if report.failed and _rigs:
        report.sections.append(("guard", _rigs[-1].guard_log()[-4000:]))


_rigs = []


@pytest.fixture(scope="module")
def server_rig():
    from rig import Rig
    if find_program("repld-guard") is None:
        pytest.fail("repld-guard is not built; build the release preset or set REPLD_BUILD")
    made = Rig("rig")
    _rigs.append(made)
    made.initdb()
    yield made
    _rigs.remove(made)
    made.close()


@pytest.fixture
def rig(server_rig):
    """Guard and daemons are the test's own; the server is the module's, up as a primary."""
    from rig import in_folder
    if in_folder(server_rig.data):
        server_rig.stop()
    server_rig.start()
    yield server_rig
    server_rig.end_processes()
