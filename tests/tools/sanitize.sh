#!/bin/bash
# Builds the preset "asan", and runs the unit tests and a failover under AddressSanitizer and UndefinedBehaviorSanitizer.
set -euo pipefail
cd "$(dirname "$0")/../.."

cmake --preset asan
mapfile -t units < <(ninja -C build/asan -t targets all | sed -n 's/^\(unit_[a-z_]*\): phony$/\1/p')
cmake --build --preset asan --target repld replctl "${units[@]}"

# A report from any process fails the run, also from a daemon whose death the cluster survives.
reports=$(mktemp -d)
trap 'rm -rf "$reports"' EXIT
chmod 1777 "$reports"
export ASAN_OPTIONS=log_path=$reports/asan UBSAN_OPTIONS=log_path=$reports/ubsan:print_stacktrace=1

status=0
ctest --preset asan -R '^unit\.' || status=$?
(cd tests/integration && REPLD_BUILD=$OLDPWD/build/asan LAB_MEMORY=1 LAB_PATIENCE=3 /usr/bin/python3 -B -m pytest \
    -q -p no:cacheprovider --tb=short test_failover.py::test_crash_failover) || status=$?
if [ -n "$(ls "$reports")" ]; then
    cat "$reports"/*
    status=1
fi
exit $status
