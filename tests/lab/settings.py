"""The content of a host's files. Host options that change it:

    id, name        of the node, when not the host's own (two nodes with one id)
    priority        of the node
    location        of the node
    hints           False: wal_log_hints off, so that pg_rewind has to refuse
    checksums       True: data checksums
    initdb          further arguments of initdb
    postgres        dict of further server settings
    named           True: others reach it by a name (names.py), not by its address
    guard           "off": no guard beside the daemon (LAB_GUARD=off in the environment: on no host, to compare)
    hba             lines that come first in pg_hba.conf; {net} is the lab's network
    conninfo        more words of postgres.conninfo
    key             text of the cluster key file, written before the first start
    site            a pki.Site, whose certificates the daemon uses
    backup          the section postgres.backup, as a dict
    log             words of the section log
    yaml            text to replace repld.yaml
"""
import os

from . import sandbox

HTTP_PORT = 8432
SERVER = {
    "unix_socket_directories": "'../run'",   # relative to the data directory: right on a clone of any host
    "log_directory": "'../log'",
    "log_filename": "'postgresql.log'",
    "logging_collector": "on",
    "log_line_prefix": "'%m [%p] %b '",
    "log_checkpoints": "off",
    "shared_buffers": "32MB",
    "max_connections": "60",
    "max_wal_size": "256MB",
    "fsync": "on",
    "wal_level": "replica",
    "wal_keep_size": "0",
    "max_wal_senders": "10",
    "max_replication_slots": "10",
}
LOG = f"level: {os.environ.get('LAB_LOG', 'info')}, format: text"


def write_file(path, text, mode=0o600):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path, mode)
    sandbox.give(path)


def write_postgres(host):
    own = "*" if host.lab.network.can_cut else host.address
    values = dict(SERVER, listen_addresses=f"'{own}'", port=host.port,
                  wal_log_hints="on" if host.options.get("hints", True) else "off")
    values.update(host.options.get("postgres", {}))
    path = os.path.join(host.data, "postgresql.conf")
    with open(path, "a", encoding="utf-8") as file:
        file.write(f"\n# host {host.name}\n")
        file.writelines(f"{key} = {value}\n" for key, value in values.items())
    net = host.lab.network.net
    write_file(os.path.join(host.data, "pg_hba.conf"),
           f"# host {host.name}\n" + host.options.get("hba", "").format(net=net) +
           "local all all trust\nlocal replication all trust\n"
           f"host all all {net} trust\nhost replication all {net} trust\n")


def repld_text(host):
    lines = [
        "node:",
        f"  id: {host.node_id}",
        f"  name: {host.node_name}",
        f"  role: {host.role}",
    ]
    if "location" in host.options:
        lines.append(f"  location: {host.options['location']}")
    if "priority" in host.options:
        lines.append(f"  priority: {host.options['priority']}")
    if host.role == "data":
        lines += [
            "postgres:",
            f"  data_directory: {host.data}",
            f"  bin_directory: {host.lab.bin_dir}",
            f"  conninfo: host={host.called} port={host.port} user=repld dbname=repld"
            + host.options.get("conninfo", ""),
            f"  local_conninfo: host={host.run_dir} port={host.port} user=postgres dbname=postgres",
        ]
        if "backup" in host.options:
            lines += ["  backup:"] + [f"    {key}: '{value}'" for key, value in host.options["backup"].items()]
        guard = host.options.get("guard", os.environ.get("LAB_GUARD"))
        if guard:
            lines.append(f"guard: {{enabled: {guard}}}")
    lines += [
        "peer:",
        f"  listen: {host.address}:7432",
        f"  advertise: {host.peer}",
        f"  key_file: {host.key_file}",
        *(host.options["site"].lines(host) if host.options.get("site") else []),
        f"http: {{listen: {host.address}:{HTTP_PORT}}}",
        f"paths: {{state: {host.dir}/state, run: {host.run_dir}}}",
        f"log: {{{host.options.get('log', LOG)}}}",
    ]
    return "\n".join(lines) + "\n"


def write_repld(host):
    write_file(host.config, host.options.get("yaml") or repld_text(host))
    if "key" in host.options:
        write_file(host.key_file, host.options["key"])


def copy_key(source, target):
    """As an operator does with scp: the cluster key file of one host on another."""
    with open(source.key_file, encoding="utf-8") as file:
        write_file(target.key_file, file.read())
