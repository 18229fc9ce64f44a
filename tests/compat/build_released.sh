#!/bin/sh
# Links the programs of a released commit into DIRECTORY/build: build_released.sh COMMIT DIRECTORY
# They are built from git's history once, and cached for all clones. Exit code 77 where the history does not have the commit.
set -eu
mkdir -p "$2/build"
directory=$(cd "$2" && pwd)
cd "$(dirname "$0")/../.."
commit=$(git rev-parse --verify --quiet "$1^{commit}") || {
    echo "skipped: commit $1 is not in this copy's history (git fetch --unshallow)"
    exit 77
}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/repld/released
# For root, the lab runs the programs as another user.
[ "$(id -u)" != 0 ] || cache=/var/cache/repld/released
if [ ! -d "$cache/$commit" ]; then
    # Only the release build belongs in the cache, and its objects in no cache.
    unset CXX CXXFLAGS LDFLAGS
    export CCACHE_DISABLE=1
    umask 022
    work=$directory/building staged=$cache/$commit.$$
    trap 'rm -rf "$work" "$staged"' EXIT
    trap 'exit 1' HUP INT TERM
    rm -rf "$work"
    mkdir -p "$work" "$cache"
    git archive "$commit" | tar -x -C "$work"
    REPLD_WERROR=OFF cmake --preset release -S "$work" -B "$work/build" -D REPLD_TESTS=OFF >/dev/null
    cmake --build "$work/build" --target repld replctl repld-guard
    mkdir "$staged"
    find "$work/build" -type f -perm -u+x \( -name repld -o -name replctl -o -name 'repld-g*' \) -exec cp -t "$staged" {} +
    # Another clone may have finished first.
    mv -T "$staged" "$cache/$commit" || [ -d "$cache/$commit" ]
fi
ln -sf "$cache/$commit"/* "$directory/build"
