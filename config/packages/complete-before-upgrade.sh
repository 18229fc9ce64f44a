#!/bin/bash
# Prints before-upgrade with the previous release's number and the new replctl filled in.
# Usage: complete-before-upgrade.sh REPLCTL
set -euo pipefail
here=$(dirname "$0")

previous=$(sed -n 's/.* name = "\([0-9]*\.[0-9]*\)";$/\1/p' "$here/../../lib/core/previous_release.hpp")
: "${previous:?lib/core/previous_release.hpp names no release}"

stripped=$(mktemp)
trap 'rm -f "$stripped"' EXIT
strip -o "$stripped" "$1"

sed -e "s/@PREVIOUS_RELEASE@/$previous/" -e '/^@REPLCTL@$/,$d' "$here/before-upgrade"
# As long comment lines, or lintian takes minutes to search them for commands.
gzip -n <"$stripped" | base64 -w 1000 | sed 's/^/#/'
sed '1,/^@REPLCTL@$/d' "$here/before-upgrade"
