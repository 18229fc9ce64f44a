"""The imports, and `setup` on a booted host."""
import json
import os

from bench.commands_meter import PATIENCE, psql, seconds_of
from lab import settings
from lab.lab import Lab


def _parameters(size):
    return {f"bench.parameter_{number}": number for number in range(size.rules)}


def imports(meter, sizes):
    with Lab("imports") as meter.lab:
        host = meter.lab.add("n1", 1)
        host.initdb()
        host.start_server()
        repmgr, patroni = (os.path.join(host.dir, name) for name in ("repmgr.conf", "patroni.yml"))
        for meter.size in sizes:
            floor = "`psql`: the settings", meter.median(lambda: psql(host, "select * from pg_settings"))
            settings.write_file(repmgr, f"node_id = 1\nnode_name = 'n1'\nconninfo = '{host.dsn}'\ndata_directory = '{host.data}'\n"
                                + "reconnect_attempts = 3\n" * meter.size.rules)
            meter.command(host, f"import repmgr --config {repmgr}", floor, name="`import repmgr`", reads=True)
            own = {"listen": f"{host.address}:{host.port}", "connect_address": f"{host.address}:{host.port}", "data_dir": host.data,
                   "parameters": _parameters(meter.size)}
            settings.write_file(patroni, json.dumps({"scope": "shop", "name": "n1", "postgresql": own}, indent=1))
            settings.write_file(os.path.join(host.data, "patroni.dynamic.json"), json.dumps({"ttl": 30}))
            meter.command(host, f"import patroni {patroni}", floor, name="`import patroni`", reads=True)


def setup(meter, sizes):
    # They read the images, which exist only now.
    import booted
    from cluster import CONFIG, UNIT, Cluster

    site = booted.Site()
    try:
        for meter.size, host in zip(sizes, Cluster(site, ("n1", "n2")).hosts):
            host.run("apt-get install /srv/repld*.deb")
            rules = "".join(f"host db{i} app{i} 10.{20 + i // 250}.{i % 250}.0/24 scram-sha-256\n" for i in range(meter.size.rules))
            host.write(f"{CONFIG}/pg_hba.conf", host.read(f"{CONFIG}/pg_hba.conf") + rules)
            floor = seconds_of(lambda: host.run(f"systemctl daemon-reload; systemctl restart {UNIT}"))
            for line in ("setup --restart --dry-run", "setup --restart"):
                seconds = seconds_of(lambda: host.run(f"replctl {line}", timeout=PATIENCE))
                meter.record(f"`{line}`", "`systemctl`: a reload and a restart", seconds, floor)
    finally:
        site.close()
