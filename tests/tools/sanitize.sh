#!/bin/bash
# sanitize.sh COMMAND...: runs a test on the programs of the preset "asan", which ./test.sh --extended builds.
# A report from any process fails it, also from a daemon whose death the cluster survives.
set -euo pipefail
REPLD_BUILD=$(cd "$(dirname "$0")/../.." && pwd)/build/asan
export REPLD_BUILD LAB_PATIENCE=3

reports=$(mktemp -d)
trap 'rm -rf "$reports"' EXIT
chmod 1777 "$reports"
# OpenSSL does not free the random generator of a worker thread that is still running at exit. Only the slow unwinder could
# single that out, and daemons lose their leases with it. The sanitized unit tests still find leaked OpenSSL objects.
echo leak:libcrypto.so >"$reports/.suppressions"
export ASAN_OPTIONS=log_path=$reports/asan:handle_abort=1:malloc_context_size=10
export LSAN_OPTIONS=suppressions=$reports/.suppressions:print_suppressions=0
export UBSAN_OPTIONS=log_path=$reports/ubsan:print_stacktrace=1

status=0
"$@" || status=$?
if [ -n "$(ls "$reports")" ]; then
    cat "$reports"/*
    status=1
fi
exit $status
