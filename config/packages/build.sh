#!/bin/bash
# Builds the packages repld and repld-witness, and their debug symbols, into build/packages.
# Built on Debian 12, they suit every supported system.
# From a fresh clone: config/packages/build.sh [deb|rpm]     (default: the kind that this system installs)
# REPLD_BUILD names another build directory, whose programs are there already; REPLD_PACKAGES another output directory.
set -euo pipefail
cd "$(dirname "$0")/../.."
here=config/packages
into=${REPLD_PACKAGES:-$PWD/build/packages}

kind=${1:-}
if [ -z "$kind" ]; then
    if [ -e /etc/debian_version ]; then kind=deb; else kind=rpm; fi
fi
case $kind in
deb) tool=dh package=debhelper ;;
rpm) tool=rpmbuild package=rpm ;;
*) sed -n '2,/^set /s/^# \{0,1\}//p' "$0" >&2; exit 1 ;;
esac

PATH=$(tests/tools/toolchain.sh)
if [ -z "${REPLD_BUILD:-}" ] || ! command -v $tool >/dev/null; then
    tests/tools/deps.sh $package
fi
[ -z "${REPLD_BUILD:-}" ] || REPLD_BUILD=$(cd "$REPLD_BUILD" && pwd)

# The commit's time makes a later build the newer version.
version=$(sed -n 's/^project(repld VERSION \([0-9.]*\) .*/\1/p' CMakeLists.txt)
commit() { TZ=UTC0 git -c safe.directory="$PWD" log -1 --date=format-local:%Y%m%d%H%M%S --format="$1" 2>/dev/null || true; }
moment=$(commit %cd)
SOURCE_DATE_EPOCH=$(commit %ct)
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(date +%s)}

quietly() {
    mkdir -p "$into"
    if ! "$@" >"$into/$kind.log" 2>&1 </dev/null; then
        cat "$into/$kind.log" >&2
        exit 1
    fi
}

build_deb() {
    local work=$into/deb
    if [ -z "${REPLD_BUILD:-}" ]; then
        cmake --preset package
        cmake --build --preset package --target repld replctl repld_manual replctl_manual
        export REPLD_BUILD=$PWD/build/package
    fi
    rm -rf "$work" "$into"/*.deb
    mkdir -p "$work"
    cp -r $here/debian $here/before-removal "$work"
    { $here/complete-before-upgrade.sh "$REPLD_BUILD/cli/replctl"; echo '#DEBHELPER#'; } >"$work/debian/repld.preinst"
    cp "$work/debian/repld.preinst" "$work/debian/repld-witness.preinst"
    { cat LICENSE; echo; cat NOTICES; } >"$work/debian/copyright"
    cat >"$work/debian/changelog" <<CHANGES
repld ($version${moment:++$moment}) unstable; urgency=medium

  * See /usr/share/doc/repld/docs/upgrade.md.

 -- The repld developers <maintainers@repld.invalid>  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
CHANGES
    (cd "$work" && quietly dpkg-buildpackage -b --no-sign)
    rm -rf "$work" "$into"/*.buildinfo "$into"/*.changes
    ls "$into"/*.deb
}

build_rpm() {
    local work=$into/rpm
    rm -rf "$work" "$into"/*.rpm
    echo "rpmbuild writes its progress to $into/rpm.log" >&2
    quietly rpmbuild -bb --define "_topdir $work" --define "_rpmdir $into" \
        --define "_build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm" \
        --define "repld_version $version" --define "repld_release ${moment:-1}" \
        --define "repld_source $PWD" ${REPLD_BUILD:+--define "repld_build $REPLD_BUILD"} $here/repld.spec
    rm -rf "$work"
    ls "$into"/*.rpm
}

"build_$kind"
