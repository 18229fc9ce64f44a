"""Prepares the images and packages, and runs a program that boots hosts in the lab's sandbox."""
import os
import shutil
import tempfile

import booted
import images
from lab import sandbox

REPOSITORY = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
SKIPPED = 77


def build_packages(directory):
    environment = dict(os.environ, REPLD_PACKAGES=directory, DEB_BUILD_OPTIONS="noautodbgsym", DPKG_DEB_COMPRESSOR_TYPE="gzip",
                       DPKG_DEB_COMPRESSOR_LEVEL="1", REPLD_BUILD=os.environ.get("REPLD_BUILD", f"{REPOSITORY}/build/release"))
    images.run(f"{REPOSITORY}/config/packages/build.sh", "deb", env=environment)


def run(command):
    """Its exit code, or SKIPPED if this machine cannot boot hosts."""
    try:
        booted.check_machine()
        if missing := [name for name in ("debootstrap", "dh") if not shutil.which(name)]:
            raise images.Unavailable(f"not installed: {', '.join(missing)}")
        images.build()
    except images.Unavailable as reason:
        print(f"skipped: {reason}")
        return SKIPPED
    with tempfile.TemporaryDirectory(prefix="repld-packages-") as packages:
        if "REPLD_DEBS" not in os.environ:
            build_packages(packages)
        os.environ["REPLD_DEBS"] = os.path.abspath(os.environ.get("REPLD_DEBS", packages))
        os.environ["HOSTS_CGROUP"] = tempfile.mkdtemp(prefix="repld-hosts-", dir=booted.own_cgroup())
        try:
            return sandbox.run(command)
        finally:
            booted.remove_cgroup(os.environ["HOSTS_CGROUP"])
