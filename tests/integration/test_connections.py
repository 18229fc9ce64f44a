"""repld's connections and sessions: TLS options, Kerberos, keywords of libpq, passwords and the search path."""
import glob
import os
import re
import shutil
import subprocess

import pytest

from conftest import PATIENT, needs_debian_postgres, needs_postgres, needs_product
from hosts import folder, lose_and_return, others
from lab import processes, settings, versions
from lab.consumers import has_library
from lab.lab import wait_for
from lab.network import Skipped
from lab.pki import Site

# Each calls the function or operator that it shadows, and logs who has called it.
SHADOWS = """
create function public.caught() returns void language plpgsql
  as $$ begin raise log 'a shadow ran for "%"', pg_catalog.current_setting('application_name'); end $$;
do $$ declare f record; begin
  for f in select proname, oidvectortypes(proargtypes) as types, prorettype::regtype as result,
                  (select string_agg('$' || n, ', ') from generate_series(1, pronargs) n) as arguments
           from pg_proc where pronamespace = 'pg_catalog'::regnamespace and not proretset and prorettype <> 'record'::regtype
             and proname ~ '^(pg_(is_|current_|last_|reload_|promote|wal|.*_backend$|create_phys|drop_repl)|current_setting|now$|(text|name)eq)'
  loop
    execute format('create function public.%I(%s) returns %s language sql as $f$ select public.caught(); select pg_catalog.%1$I(%4$s) $f$',
                   f.proname, f.types, f.result, f.arguments);
  end loop;
end $$;
create operator public.= (function = public.texteq, leftarg = text, rightarg = text);
create operator public.= (function = public.nameeq, leftarg = name, rightarg = name);
create operator public.= (function = public.nameeqtext, leftarg = name, rightarg = text)"""
KERBEROS = """
[libdefaults]
default_realm = LAB
dns_canonicalize_hostname = false
dns_lookup_kdc = false
qualify_shortname = ""
rdns = false
[realms]
LAB = {{
  kdc = {address}:8888
  kdc_listen = {address}:8888
  kdc_tcp_listen = {address}:8888
  database_name = {place}/principals
  key_stash_file = {place}/stash
}}
"""


def rules(kind, method):
    """The only way in for the role repld."""
    return "".join(f"{kind} {what} repld {{net}} {method}\nhost {what} repld {{net}} reject\n" for what in ("all", "replication"))


def pair(new_lab, **options):
    """n1, n2 and w, not yet started."""
    needs_product()
    lab = new_lab()
    for number in (1, 2):
        lab.add(f"n{number}", number, **options)
    lab.add("w", 9, role="witness")
    return lab


def survives_a_rewind(lab):
    """Clones, streams, rewinds and checks all use the connection string."""
    old = lab.primary()
    standby, = others(lab, old)
    standby.replctl("cluster", "crosscheck")
    lab.network.cut(old.name, "drop")
    old.sql("set synchronous_commit = local; create table lost ()")
    new = lose_and_return(lab, old, lab.network.heal)
    assert new is standby and old.value("select to_regclass('lost')") is None
    old.replctl("standby", "switchover", limit=120)
    assert lab.wait_healthy(60) is old


def with_tls(lab, words):
    """`words`: more of each conninfo, where {dir} is the host's folder."""
    site = Site(os.path.join(lab.dir, "site"))
    site.openssl("ca", "-config", "ca.cnf", "-keyfile", "ca.key", "-cert", "ca.crt", "-gencrl", "-crldays", "30", "-out", "ca.crl")
    for host in lab.data_hosts():
        site.equip(host, names=f"IP:{host.address}")
        host.run("mkdir", "crl")
        settings.write_file(os.path.join(host.dir, "crl", "ca.crl"), site.read("ca.crl"))
        host.run("openssl", "rehash", "crl")
        host.options.update(hba=rules("hostssl", "scram-sha-256"),
                            postgres={"ssl": "on", "ssl_cert_file": "'../node.crt'", "ssl_key_file": "'../node.key'"},
                            conninfo=f" sslmode=verify-full sslrootcert={host.dir}/ca.crt {words.format(dir=host.dir)}")
        settings.write_repld(host)


def with_libpq_17(host):
    """repld and replctl use the libraries that came with that version, as on a newer operating system."""
    root = versions.programs(17)[1].removesuffix("/usr/lib/postgresql/17/bin")
    libraries = os.path.dirname(glob.glob(f"{root}/usr/lib/*/libpq.so.5")[0])
    loader = glob.glob(f"{libraries}/ld-linux*")[0]
    host.programs, host.options["guard"] = folder(host.lab, f"{host.name}-bin"), "off"
    for name in ("repld", "replctl"):
        settings.write_file(host.binary(name), f'#!/bin/sh\nexec {loader} --library-path {libraries} {host.lab.binary(name)} "$@"\n', 0o755)


def streams_with(standby):
    return set(standby.value("select conninfo from pg_stat_wal_receiver").split())


@needs_postgres(14)
def test_sslcrldir_and_channel_binding(new_lab):
    lab = pair(new_lab)
    mode = " sslmode=verify-ca" if versions.under_test() == 14 else ""   # its libpq cannot match an IP address in a certificate
    with_tls(lab, "sslcrldir={dir}/crl channel_binding=require" + mode)
    survives_a_rewind(lab.start(PATIENT))
    assert {f"sslcrldir={lab['n2'].dir}/crl", "channel_binding=require"} <= streams_with(lab["n2"])


@needs_postgres(17)
def test_sslnegotiation(new_lab):
    lab = pair(new_lab)
    for host in lab.data_hosts():
        with_libpq_17(host)
    with_tls(lab, "sslnegotiation=direct")
    survives_a_rewind(lab.start(PATIENT))
    assert "sslnegotiation=direct" in streams_with(lab["n2"])


def test_a_keyword_that_only_the_libpq_of_another_host_knows(new_lab):
    """The primary's host has been upgraded first."""
    lab = pair(new_lab)
    lab.environment = dict(lab.environment, PGHOST=lab.dir)  # a connection without a host must not leave the lab
    primary, standby = lab.start(PATIENT).data_hosts()
    for host in (standby, primary):
        host.options["conninfo"] = " sslnegotiation=postgres"
        settings.write_repld(host)
    refused = standby.replctl("config", "check", check=False)
    if refused.code == 0:
        raise Skipped("the installed libpq knows the keyword")
    assert refused.code == 1 and "sslnegotiation" in refused.out + refused.err, refused
    del standby.options["conninfo"]
    settings.write_repld(standby)
    with_libpq_17(primary)
    primary.stop_daemon()
    lab.start_daemon(primary)
    wait_for(lambda: "sslnegotiation" in str(lab.show(standby)["nodes"]), 30, "the standby has the new connection string")
    standby.replctl("node", "service", "--action", "restart")
    lab.wait_healthy(30)


@needs_postgres(13, most=13)
def test_a_keyword_that_the_libpq_of_the_server_does_not_know(new_lab):
    """repld's own libpq is newer, and accepts it. The join fails and names it."""
    with pytest.raises(RuntimeError, match='(?s)node join.*invalid connection option "sslcrldir"'):
        pair(new_lab, conninfo=" sslcrldir=crl").start(PATIENT)


@pytest.mark.parametrize("kind, words", [("host", ""), ("hostgssenc", " gssencmode=require")], ids=["plain", "gssencmode"])
def test_kerberos(new_lab, kind, words):
    if not all(shutil.which(name, path="/usr/sbin") for name in ("krb5kdc", "kadmin.local")):
        raise Skipped("krb5-kdc and krb5-admin-server are needed")
    lab = pair(new_lab, hba=rules(kind, "gss include_realm=0"), conninfo=words, postgres={"krb_server_keyfile": "'../../kdc/keytab'"})
    place, centre = folder(lab, "kdc"), lab["w"]
    settings.write_file(f"{place}/krb5.conf", KERBEROS.format(address=centre.address, place=place))
    lab.environment = dict(lab.environment, KRB5_CONFIG=f"{place}/krb5.conf", KRB5_KDC_PROFILE=f"{place}/krb5.conf",
                           KRB5_CLIENT_KTNAME=f"{place}/keytab", KRB5CCNAME="MEMORY:", KRB5RCACHEDIR=place)
    centre.run("/usr/sbin/kdb5_util", "create", "-s", "-P", "master")
    for principal in ("repld", *(f"postgres/{host.address}" for host in lab.data_hosts())):
        for request in ("addprinc -randkey", f"ktadd -k {place}/keytab"):
            centre.run("/usr/sbin/kadmin.local", "-q", f"{request} {principal}")
    kdc = subprocess.Popen(centre.words(["/usr/sbin/krb5kdc", "-n"]), env=centre.environment(), cwd=place)
    try:
        survives_a_rewind(lab.start(PATIENT))
        assert lab["n1"].value("select gss_authenticated from pg_stat_gssapi join pg_stat_replication using (pid)")
    finally:
        processes.stop(kdc)


@pytest.mark.parametrize("server", [pytest.param({"shared_preload_libraries": "pgaudit", "pgaudit.log": "'all'"}, marks=needs_debian_postgres),
                                    {"shared_preload_libraries": "pg_stat_statements"},
                                    {"log_transaction_sample_rate": 1, "log_min_duration_sample": 0}],
                         ids=["pgaudit", "pg_stat_statements", "sampled_log"])
def test_no_record_of_statements_has_the_password(new_lab, server):
    """Nor its verifier, against which passwords can be guessed."""
    lab = pair(new_lab, hba=rules("host", "scram-sha-256"), postgres=server)
    primary, library = lab["n1"], server.get("shared_preload_libraries")
    if library and not has_library(primary, library):
        raise Skipped(f"{library} is not installed for this version")
    lab.start(PATIENT)
    secret = os.path.join(primary.dir, "new-password")
    settings.write_file(secret, "Zebra-Quagga-4711\n")
    primary.replctl("cluster", "password", "--file", secret)
    primary.sql("create role recorded")

    def record():
        if library != "pg_stat_statements":
            return primary.server_log_text()
        primary.sql("create extension if not exists pg_stat_statements")
        return primary.value("select string_agg(query, E'\\n') from pg_stat_statements")
    wait_for(lambda: "create role recorded" in record(), 10, "other statements are recorded")
    leaks = re.findall(r".*(?:Zebra-Quagga|SCRAM-SHA-256\$\d).*", record())
    assert not leaks


def test_functions_and_operators_in_public_never_run_for_repld(new_lab):
    lab = pair(new_lab).start(PATIENT)
    primary = lab.primary()
    for database in ("postgres", "repld"):
        primary.sql(SHADOWS, database=database, deadline=30)
        primary.sql(f"alter database {database} set search_path = public, pg_catalog")
    survives_a_rewind(lab)
    for words in (["doctor"], ["node", "check"], ["cluster", "lost"], ["cluster", "slots"], ["cluster", "event"], ["cluster", "diff"]):
        assert primary.replctl(*words, check=False).code in (0, 25), words
    primary.replctl("cluster", "password", "--generate")
    primary.replctl("cluster", "parameter", "work_mem", "8MB")
    lab["n2"].replctl("standby", "clone", "--yes", limit=120)
    assert {name for host in lab.data_hosts() for name in re.findall('a shadow ran for "(.*)"', host.server_log_text())
            if name != "%"} == {"lab"}


@pytest.mark.parametrize("wrong", ["files", "walreceiver"])
def test_the_files_and_the_walreceiver_name_different_upstreams(trio, wrong):
    primary = trio.primary()
    standby, other = others(trio, primary)
    standby.stop_daemon()
    right = standby.value("show primary_conninfo")
    standby.sql("alter system set primary_conninfo = %s", (right.replace(primary.address, other.address),))
    if wrong == "walreceiver":
        standby.sql("select pg_reload_conf()")
        wait_for(lambda: standby.sql("select sender_host from pg_stat_wal_receiver") == [(other.address,)], 30, "it streams from there")
        standby.sql("alter system set primary_conninfo = %s", (right,))
    trio.start_daemon(standby)
    trio.wait_healthy()
    wait_for(lambda: [node["upstream"] for node in trio.show(primary)["nodes"] if node["name"] == standby.name] == [primary.name], 10,
             "the real upstream is shown")
    standby.sql("select pg_reload_conf()")
    in_files = "select setting from pg_file_settings where name = 'primary_conninfo' and applied"
    wait_for(lambda: standby.sql(in_files) == [(right,)] and trio.streaming(standby, primary), 30, "both name the primary")
