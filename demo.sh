#!/bin/bash
# Demo: three PostgreSQL servers and a witness survive a killed and a cut-off primary.
# From a fresh clone on Debian 12, as root or not: ./demo.sh [--keep] [--runs N]
set -euo pipefail
cd "$(dirname "$0")"

for word in "$@"; do
    case $word in -h|--help) exec /usr/bin/python3 tests/lab/demo.py --help ;; esac
done

# Shows only how far the command is, unless it fails.
with_progress() {
    local what=$1 log
    shift
    log=$(mktemp)
    echo "$what ..."
    if ! "$@" 2>&1 </dev/null | tee "$log" |
        sed -nuE 's#^(\[[0-9]+/[0-9]+\]) (Building|Linking) .*/([A-Za-z_-]+)\.dir/.*#  \1 \3#p'; then
        cat "$log" >&2
        rm -f "$log"
        exit 1
    fi
    rm -f "$log"
}

PATH=$(tests/tools/toolchain.sh)
tests/tools/deps.sh
with_progress "configuring" cmake --preset release
with_progress "building (some minutes the first time; the last steps are the longest)" cmake --build --preset release --target repld replctl
echo
REPLD_BUILD=$PWD/build/release exec /usr/bin/python3 -B tests/lab/demo.py "$@"
