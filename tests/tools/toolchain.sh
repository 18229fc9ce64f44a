#!/bin/sh
# Prints a PATH that has GCC 16 and CMake 4.4, or later ones. Usage: PATH=$(tests/tools/toolchain.sh)
# If the present PATH lacks them, as on a plain Debian 12, micromamba installs both from conda-forge into the user's cache.
set -eu

is_at_least() { [ "$(printf '%s\n' "$2" "$1" | sort -V | head -n 1)" = "$2" ]; }
is_complete() {
    is_at_least "$(c++ -dumpversion 2>/dev/null)" 16 && is_at_least "$(cmake --version 2>/dev/null | sed -n 's/^cmake version //p')" 4.4
}

prefix=${XDG_CACHE_HOME:-$HOME/.cache}/repld/toolchain
is_complete || PATH=$prefix/path:$PATH
if ! is_complete; then
    if ! command -v micromamba >/dev/null; then
        echo "Building needs GCC 16 and CMake 4.4. Put them on the PATH, or install micromamba, which then fetches them." >&2
        exit 1
    fi
    machine=$(uname -m)
    micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge \
        "gxx_impl_linux-${machine#x86_}=16" 'cmake=4.4' >&2
    mkdir -p "$prefix/path"
    ln -sf "$prefix/bin/cmake" "$prefix/bin/ctest" "$prefix/path"
    # The programs must use the system's libraries. These specs would add the prefix to their run-time search path.
    rm -f "$prefix"/lib/gcc/*/*/specs
    printf '#!/bin/sh\nexec "%s" --sysroot=/ -idirafter /usr/include/%s-linux-gnu -B/usr/lib/%s-linux-gnu "$@"\n' \
        "$prefix/bin/$machine-conda-linux-gnu-g++" "$machine" "$machine" >"$prefix/path/c++"
    chmod +x "$prefix/path/c++"
fi
echo "$PATH"
