#!/bin/sh
# shellcheck disable=SC2086  # lists of words are meant to be split
# Installs the Debian packages that building and testing need, and only those that are missing.
# As root directly, otherwise through sudo; without either it names the packages and fails.
# Usage: deps.sh [--neighbours] [PACKAGE...]   these too; --neighbours: also the programs that tests lead clients through
#        deps.sh --list                        prints the packages and installs nothing
set -eu

# Debian's g++ brings the C library's headers and the binary utilities; toolchain.sh provides the compiler and CMake.
build="ninja-build g++ ccache pkg-config libyaml-cpp-dev libspdlog-dev nlohmann-json3-dev libcli11-dev
catch2 libssl-dev libpq-dev"
# Helpful only: without it the fault lab's scenarios of wall clocks are skipped, by name.
clocks="libfaketime"
# Helpful only: tests/tidy says which of its rules it leaves out. Only clang-format 14 and clang-tidy 22 count.
lint="shellcheck pyflakes3 mypy clang-format clang-tidy-22"
# Helpful only: without one of them its tests are skipped. They are here for tests, not as services of this machine.
neighbours=""
run="iproute2 iptables procps util-linux python3 python3-psycopg2 python3-yaml python3-pytest"

if ! command -v apt-get >/dev/null 2>&1; then
    echo "deps.sh: not a Debian system; needed are (Debian's names): $build libboost-dev (1.81 or newer) $run; helpful: $clocks $lint" >&2
    exit 0
fi

available() {
    apt-cache policy "$1" 2>/dev/null | grep -q 'Candidate: [0-9]'
}

# bookworm's libboost-dev is 1.74, too old; newer releases have 1.81 or later under the plain name.
boost_dev() {
    for package in libboost1.81-dev libboost-dev; do
        if available "$package"; then
            echo "$package"
            return
        fi
    done
    echo libboost1.81-dev
}

installed() {
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]
}

missing_of() {
    for package in "$@"; do
        installed "$package" || printf '%s ' "$package"
    done
}

# From npm, because Debian's node-pg conflicts with any Node.js that is not Debian's. Helpful only.
# shellcheck disable=SC2317  # a trap runs it
install_node_postgres() {
    cache=${XDG_CACHE_HOME:-$HOME/.cache}/repld
    [ -d "$cache/node_modules/pg" ] || npm install --silent --ignore-scripts --prefix "$cache" pg@8.23.1 ||
        echo "deps.sh: helpful would be: pg from npm" >&2
}

if [ "${1:-}" = --list ]; then
    echo $build "$(boost_dev)" $run $clocks $lint postgresql
    exit 0
fi

if [ "${1:-}" = --neighbours ]; then
    neighbours="chromium haproxy keepalived patroni pgbouncer prometheus python3-pysyncobj vip-manager postgresql-15-wal2json postgresql-15-pglogical
prometheus-postgres-exporter python3-psycopg python3-psycopg-pool default-jdk-headless libpostgresql-jdbc-java libhikaricp-java
libslf4j-java golang-go golang-github-jackc-pgx-v4-dev golang-github-jackc-puddle-dev golang-golang-x-sys-dev"
    command -v npm >/dev/null 2>&1 || neighbours="$neighbours npm"
    trap install_node_postgres EXIT
    shift
fi

# Any Boost of 1.81 or newer does, from any package.
boost_is_there() {
    header=/usr/include/boost/version.hpp
    [ -r $header ] && [ "$(sed -n 's/^#define BOOST_VERSION \([0-9]*\).*/\1/p' $header)" -ge 108100 ]
}

# Any PostgreSQL of any version and origin does.
server_is_there() {
    for initdb in /usr/lib/postgresql/*/bin/initdb; do
        [ -x "$initdb" ] && return 0
    done
    command -v initdb >/dev/null 2>&1
}

missing=$(missing_of $build $run "$@")
services=$(missing_of $neighbours "$@")
helpful=$(missing_of $clocks $lint $neighbours)
server_is_there || missing="${missing}postgresql "
if boost_is_there && [ -z "$missing$helpful" ]; then
    exit 0
fi

if [ "$(id -u)" = 0 ]; then
    as_root=""
elif command -v sudo >/dev/null 2>&1; then
    as_root="sudo"
elif boost_is_there && [ -z "$missing" ]; then
    echo "deps.sh: helpful would be: $helpful" >&2
    exit 0
else
    echo "deps.sh: please install as root: $missing$(boost_is_there || boost_dev)" >&2
    exit 1
fi

# Installing is chatty; the output matters only when it fails.
quietly() {
    said=$(mktemp)
    "$@" >"$said" 2>&1 </dev/null && result=0 || result=$?
    [ $result = 0 ] || cat "$said" >&2
    rm -f "$said"
    return $result
}

$as_root apt-get update -qq
boost_is_there || missing="$missing$(boost_dev) "
for package in $helpful; do
    if available "$package"; then missing="$missing$package "; fi
done
[ -n "$missing" ] || exit 0
echo "deps.sh: installing $missing"
apt="$as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends"

# The server package would create and start a cluster of its own on port 5432. Where PostgreSQL comes only
# because of us, it shall not; a user's setting there is left alone, and the setting is put back afterwards.
settings=/etc/postgresql-common/createcluster.conf
ours=no
if ! installed postgresql-common; then
    quietly $apt postgresql-common
    ours=yes
    $as_root cp -p $settings $settings.before
    $as_root sed -i 's/^#\? *create_main_cluster.*/create_main_cluster = false/' $settings
fi
status=0
quietly $apt $missing || status=$?
if [ $ours = yes ]; then
    $as_root mv $settings.before $settings
fi
for service in $services; do
    $as_root systemctl disable --now --quiet "$service" >/dev/null 2>&1 || true
done
exit $status
