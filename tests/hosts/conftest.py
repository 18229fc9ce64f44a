"""Builds the images and packages, then runs the tests in the lab's sandbox. Exit code 77: this machine cannot boot hosts."""
import os
import sys

import pytest

import booted

REPOSITORY = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(REPOSITORY, "tests"))

import launch  # noqa: E402
from lab import sandbox  # noqa: E402

pytest_plugins = ["lab.outcome"]

with_all = pytest.mark.skipif(os.environ.get("REPLD_TEST_ALL", "ON") != "ON", reason="runs with ./test.sh --all")


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config):
    if sandbox.mode() or config.option.help or config.option.version:
        return None
    return launch.run([sys.executable, "-B", "-m", "pytest", *config.invocation_params.args])


class Lab:
    """The one site that exists at a time, and the cluster on it."""
    site = cluster = None
    shared = False

    @classmethod
    def open(cls, names):
        from cluster import Cluster  # It reads the images, which exist only now.
        cls.close()
        cls.site = booted.Site()
        cls.cluster = Cluster(cls.site, names)
        return cls.cluster

    @classmethod
    def close(cls):
        for part in (cls.cluster, cls.site):
            if part:
                part.close()
        cls.site, cls.cluster, cls.shared = None, None, False


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    report = (yield).get_result()
    if report.failed and Lab.site:
        report.sections += [(f"journal of {host.name}", host.journal()) for host in Lab.site.hosts]
        Lab.shared = False


def pytest_sessionfinish():
    Lab.close()


@pytest.fixture
def new_cluster():
    """new_cluster(names) boots hosts for this test alone; repld is not installed yet."""
    yield lambda names=("n1", "n2", "w"): Lab.open(names)
    Lab.close()


@pytest.fixture
def cluster():
    """n1, n2 and the witness w, healthy and under writing clients. Tests share it and must leave its settings as they were;
    any data host may be the primary."""
    if Lab.shared != "cluster":
        Lab.open(("n1", "n2", "w")).install(os.environ.get("HOSTS_INSTALL", "setup"))
        Lab.shared = "cluster"
    Lab.cluster.wait_healthy()
    return Lab.cluster


@pytest.fixture
def shop(request):
    """The guide's cluster, healthy and with n1 as the primary. The tests of one file share it."""
    from shop import Shop  # It reads the images, which exist only now.
    if Lab.shared != request.module:
        Lab.close()
        Lab.site = booted.Site()
        Lab.cluster = Shop(Lab.site)
        Lab.cluster.build_cluster()
        Lab.shared = request.module
    Lab.cluster.lead_with_n1()
    return Lab.cluster
