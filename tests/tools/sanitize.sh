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
# OpenSSL does not free the random generator of a worker thread that is still running at exit. Only the slow unwinder finds its frame.
export ASAN_OPTIONS=$ASAN_OPTIONS:fast_unwind_on_malloc=0:malloc_context_size=16
export LSAN_OPTIONS=suppressions=$reports/.suppressions:print_suppressions=0
echo leak:RAND_get0_public > "$reports/.suppressions"
(cd tests/integration && REPLD_BUILD=$OLDPWD/build/asan LAB_MEMORY=1 LAB_PATIENCE=3 /usr/bin/python3 -B -m pytest \
    -q -p no:cacheprovider --tb=short test_failover.py::test_crash_failover) || status=$?
if [ -n "$(ls "$reports")" ]; then
    cat "$reports"/*
    status=1
fi
exit $status
