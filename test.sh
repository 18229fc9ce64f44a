#!/bin/bash
# Installs what is missing, builds, and runs one tier of the tests (CONTRIBUTING.md). From a fresh clone on Debian 12: ./test.sh
#   ./test.sh               unit tests, the simulator, compat, the main scenarios, the regressions for lost commits and two primaries
#   ./test.sh --extended    the other tests on one PostgreSQL version, daemons under sanitizers, some random steps
#   ./test.sh --release     both on PostgreSQL 18, the main scenarios on the other versions, the upgrade, the guide on booted hosts
#   ./test.sh --all         the whole matrix of versions, platforms, faults and fuzzers; continues where it stopped
#   ./test.sh --edit TEST   rebuilds unoptimized programs and runs one lab test, such as test_failover.py::test_crash_failover
# --resume leaves out what has passed for this code. Other arguments go to ctest, e.g. ./test.sh -L unit; after --edit, to pytest.
set -euo pipefail
cd "$(dirname "$0")"

usage() { sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; }
build_sanitized() {
    cmake --preset asan
    cmake --build --preset asan --target repld replctl "$@"
}

tier=default
case ${1:-} in
-h | --help) usage; exit 0 ;;
--extended | --release | --all | --edit) tier=${1#--}; shift ;;
esac

PATH=$(tests/tools/toolchain.sh)
extended_packages=(barman bindfs pgbackrest postgresql-15-pgaudit krb5-admin-server krb5-kdc repmgr)
fuzz=OFF
# Most tests wait for servers (tests/integration/CMakeLists.txt).
jobs_per_core=2
case $tier in
edit)
    [ $# != 0 ] || { usage >&2; exit 2; }
    tests/tools/deps.sh clang-22 lld-22
    [ -e build/dev/build.ninja ] || cmake --preset dev
    cmake --build --preset dev --target repld replctl
    export REPLD_BUILD=$PWD/build/dev LAB_MEMORY=${LAB_MEMORY:-1}
    cd tests/integration
    exec /usr/bin/python3 -B -m pytest -q -p no:cacheprovider --tb=short "${@#tests/integration/}"
    ;;
default)
    tests/tools/deps.sh --neighbours
    selection=(--tier 1)
    ;;
extended)
    tests/tools/deps.sh --neighbours "${extended_packages[@]}"
    selection=(--tier 2)
    ;;
release)
    tests/tools/deps.sh --neighbours "${extended_packages[@]}" debhelper debootstrap
    tests/tools/postgres_versions.sh 13 14 15 16 17 18 19
    LAB_PG_BIN=$(tests/tools/postgres_versions.sh 18 | sed -n 's/^18 //p')
    export LAB_PG_BIN REPLD_TEST_PG_BIN=$LAB_PG_BIN
    selection=(--tier 1 --tier 2 --also release --strict)
    jobs_per_core=3
    ;;
all)
    tests/tools/deps.sh --neighbours "${extended_packages[@]}" aardvark-dns ansible-core chromium clang-22 debhelper debootstrap \
        docker-compose g++-aarch64-linux-gnu libclang-rt-22-dev lintian netavark podman qemu-user rpm runc
    tests/tools/postgres_versions.sh 13 14 15 16 17 18 19
    selection=(--tier 1 --tier 2 --tier 3 --resume --strict)
    fuzz=ON
    ;;
esac
# The target of the major upgrades, and the newest release for the main scenarios.
tests/tools/postgres_versions.sh 17 18 >/dev/null || echo "The tests that need a missing version of PostgreSQL will be skipped." >&2

build_start=$(date +%s.%N)
cmake --preset release -D REPLD_FUZZ=$fuzz
cmake --build --preset release
case $tier in
extended) build_sanitized ;;
release)
    build_sanitized
    ctest --preset release -L previous_release
    ;;
all)
    cmake --build --preset release --target repld_crowd
    build_sanitized unit_programs
    ;;
esac

echo
exec /usr/bin/python3 -B tests/tools/run_tiers.py --build build/release --build-start "$build_start" \
    "${selection[@]}" -j $((jobs_per_core * $(nproc))) "$@"
