"""A pytest plugin: names each skipped test with its reason, and exits with 77 if no test ran."""
SKIPPED = 77
PASSED, NOTHING_COLLECTED = 0, 5


def pytest_terminal_summary(terminalreporter):
    for report in terminalreporter.stats.get("skipped", []):
        terminalreporter.write_line(f"skipped: {report.longrepr[2].removeprefix('Skipped: ')} ({report.nodeid})")
    if not terminalreporter.config.option.collectonly and not {"passed", "failed", "error", "skipped"} & terminalreporter.stats.keys():
        terminalreporter.write_line("skipped: no test was selected")


def pytest_sessionfinish(session, exitstatus):
    stats = session.config.pluginmanager.get_plugin("terminalreporter").stats
    if exitstatus in (PASSED, NOTHING_COLLECTED) and not stats.get("passed") and not session.config.option.collectonly:
        session.exitstatus = SKIPPED
