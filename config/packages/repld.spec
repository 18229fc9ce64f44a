# build.sh calls rpmbuild with this file and defines repld_version, repld_release and repld_source, the checkout.
# If it also defines repld_build, the programs are in that directory already.
%bcond_with system_libraries
%global debug_package %{nil}
%global _build_id_links none
%global units /usr/lib/systemd/system
%global before_upgrade %{_topdir}/before-upgrade

Name: repld
Version: %{repld_version}
Release: %{repld_release}%{?dist}
Summary: Failover manager for PostgreSQL
License: PostgreSQL AND MIT AND BSD-3-Clause AND BSL-1.0 AND LGPL-2.1-or-later AND GPL-3.0-or-later WITH GCC-exception-3.1
Requires(pre): shadow-utils coreutils gawk gzip sed
Recommends: sudo
Conflicts: repld-witness

%description
repld runs on every server of a streaming replication cluster. When the
primary is lost, the daemons promote the standby with the most data, point
the other standbys at it, and bring the old primary back as a standby. A
majority decides, so there are never two writable primaries.

This package is for a host with PostgreSQL. Nothing starts until the host has
a repld.yaml and its units are enabled.

%package -n repld-witness
Summary: Failover manager for PostgreSQL, witness
Requires(pre): shadow-utils coreutils gawk gzip sed
Conflicts: repld

%description -n repld-witness
repld provides automatic failover for a streaming replication cluster.
This package is for a host without PostgreSQL, which only votes. Nothing starts
until the host has a repld.yaml and its unit is enabled.

%package debuginfo
Summary: Failover manager for PostgreSQL, debug symbols
AutoReqProv: no

%description debuginfo
Function names and line numbers for backtraces of the programs in repld and
repld-witness of the same version.

%build
%if %{undefined repld_build}
cd "%{repld_source}"
cmake --preset package -D REPLD_SYSTEM_LIBRARIES=%{with system_libraries}
cmake --build --preset package --target repld replctl repld_manual replctl_manual
%endif

%install
DESTDIR=%{buildroot} cmake --install "%{?repld_build}%{!?repld_build:%{repld_source}/build/package}" --prefix /usr
# By hand, because rpm's own debug_package needs a source archive.
mkdir -p %{buildroot}/usr/lib/debug/usr/bin
for program in repld repld-gate repld-guard replctl; do
    symbols=%{buildroot}/usr/lib/debug/usr/bin/$program.debug
    objcopy --only-keep-debug --compress-debug-sections %{buildroot}/usr/bin/$program "$symbols"
    chmod 0644 "$symbols"
    objcopy --strip-all --add-gnu-debuglink="$symbols" %{buildroot}/usr/bin/$program
done
install -D -m 0755 %{repld_source}/config/packages/before-removal %{buildroot}/usr/share/repld/before-removal
# rpm appends this file to each package's own lines, and expands macros in it.
%{repld_source}/config/packages/complete-before-upgrade.sh %{buildroot}/usr/bin/replctl >"%{before_upgrade}"
sed -i 's/%%/%%%%/g' "%{before_upgrade}"
# This drop-in replaces ExecStop= with Debian's command, and Red Hat has a postgresql@.service too.
rm -r "%{buildroot}%{units}/postgresql@.service.d"
# PGDG's units, and the one of Red Hat's own packages.
for unit in postgresql postgresql-13 postgresql-14 postgresql-15 postgresql-16 postgresql-17 postgresql-18 postgresql-19; do
    install -D -m 0644 %{repld_source}/systemd/postgresql-NN.service.d/*.conf \
        -t %{buildroot}%{units}/$unit.service.d
done

%pre -f %{before_upgrade}
# The same user that PostgreSQL's packages make.
getent group postgres >/dev/null || groupadd -r -g 26 -o postgres
getent passwd postgres >/dev/null ||
    useradd -r -u 26 -o -g postgres -M -d /var/lib/pgsql -s /bin/bash -c "PostgreSQL Server" postgres

%post
# Made once. If PostgreSQL runs here as another user, the owner gives them to that user.
[ -d /etc/repld ] || install -d -o postgres -g postgres /etc/repld
[ -d /var/lib/repld ] || install -d -o postgres -g postgres -m 0700 /var/lib/repld
systemctl daemon-reload >/dev/null 2>&1 || :

%preun
if [ $1 = 0 ]; then
    /usr/share/repld/before-removal || exit 1
    systemctl disable --now repld repld-guard >/dev/null 2>&1 || :
    systemctl stop 'repld@*' 'repld-guard@*' >/dev/null 2>&1 || :
    # A copy of ours would keep PostgreSQL from starting without replctl.
    # That of an earlier release differs in its comments and its ordering.
    settings() { grep -sv -e '^#' -e '^After=repld' "$1"; }
    for copy in /etc/systemd/system/postgresql*.service.d/repld.conf; do
        ours="%{units}/${copy#/etc/systemd/system/}"
        if [ -f "$ours" ] && [ "$(settings "$copy")" = "$(settings "$ours")" ]; then rm "$copy"; fi
    done
fi

%postun
systemctl daemon-reload >/dev/null 2>&1 || :
[ $1 = 0 ] || systemctl try-restart repld-guard repld 'repld-guard@*' 'repld@*' >/dev/null 2>&1 || :

%pre -n repld-witness -f %{before_upgrade}
getent passwd repld >/dev/null || useradd -r -U -M -d /var/lib/repld -s /sbin/nologin repld

%post -n repld-witness
[ -d /etc/repld ] || install -d -o repld -g repld /etc/repld
[ -d /var/lib/repld ] || install -d -o repld -g repld -m 0700 /var/lib/repld
systemctl daemon-reload >/dev/null 2>&1 || :

%preun -n repld-witness
[ $1 != 0 ] || systemctl disable --now repld-witness >/dev/null 2>&1 || :
[ $1 != 0 ] || systemctl stop 'repld-witness@*' >/dev/null 2>&1 || :

%postun -n repld-witness
systemctl daemon-reload >/dev/null 2>&1 || :
[ $1 = 0 ] || systemctl try-restart repld-witness 'repld-witness@*' >/dev/null 2>&1 || :

%files
/usr/bin/repld
/usr/bin/repld-gate
/usr/bin/repld-guard
/usr/bin/replctl
/usr/share/repld
/usr/share/doc/repld
/usr/share/bash-completion/completions/replctl
/usr/share/man/man*/*
%{units}/repld.service
%{units}/repld-guard.service
%{units}/repld@.service
%{units}/repld-guard@.service
%{units}/repld-instances.target
%{units}/postgresql*.service.d

%files -n repld-witness
/usr/bin/repld
/usr/bin/replctl
/usr/share/doc/repld
/usr/share/bash-completion/completions/replctl
/usr/share/man/man1/*
/usr/share/man/man5/*
/usr/share/man/man8/repld.8*
%{units}/repld-witness.service
%{units}/repld-witness@.service

%files debuginfo
/usr/lib/debug/usr/bin/*.debug
