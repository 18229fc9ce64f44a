"""`import patroni` against Patroni's own parser, on generated configurations. PYTHONPATH can select another Patroni."""
import json
import os
import random
import shlex
import types
from unittest import mock

import pytest
import yaml
from conftest import needs_product
from lab import settings

with mock.patch("os.umask"):  # Patroni 4 changes it on import.
    patroni_config = pytest.importorskip("patroni.config")
patroni_utils = pytest.importorskip("patroni.utils")
handler = pytest.importorskip("patroni.postgresql.config").ConfigHandler

SWITCHES = ["true", "false", "'false'", '"no"', "Off", "oFF", "n", "0", "'0'", "2", "0x0", "~", "''", "[]", "!!str false", "!!bool 'no'"]
COMMANDS = ["/bin/a", "/bin/b --load 5% 'x y'", '"/bin/c #: \\"it\'s\\""', "|\n      /bin/d one\n        two", ">\n      /bin/e\n      three", "~"]


def generate(dice, data):
    """Two local files, the dynamic configuration and the environment."""
    def some(*lines):
        return "".join(f"{line}\n" for line in lines if dice.random() < 0.5)

    def some_of(**values):
        return {key: value for key, value in values.items() if dice.random() < 0.5}

    def tags():
        return ", ".join(f"{tag}: {dice.choice(SWITCHES)}" for tag in dice.choices(["nofailover", "nosync", "noloadbalance"], k=2))

    def postgresql():
        return some(f"  use_pg_rewind: {dice.choice(SWITCHES)}", "  bin_dir: " + dice.choice(["/local/bin", "''", "~"]),
                    f"  pre_promote: {dice.choice(COMMANDS)}",
                    "  callbacks:\n" + some(f"    on_role_change: {dice.choice(COMMANDS)}", f"    on_start: {dice.choice(COMMANDS)}"),
                    "  recovery_conf:\n" + some("    restore_command: >\n      cp /local/%f\n      %p",
                                                "    recovery_min_apply_delay: " + dice.choice(["500", "'1500'", "3_000", "250ms", "1h"])),
                    "  parameters:\n" + some("    work_mem: 1MB", "    recovery_min_apply_delay: 2h"))

    first = (f"a: &a {{{tags()}}}\nb: &b {{{tags()}}}\nc: &c {{callbacks: {{on_role_change: /bin/merged}}}}\nname: one\n"
             + "scope: " + dice.choice(["shop", "my shop", "Bob's 5%"])
             + "\ntags: {" + dice.choice(["<<: [*a, *b]", "<<: *a, <<: *b", tags() + ", <<: *b"]) + "}\n"
             + some("synchronous_mode: true", "tags.nosync: true")
             + f"postgresql:\n  data_dir: {data}\n  listen: 127.0.0.1:1\n" + some("  <<: *c", "  authentication: {}") + postgresql())
    second = some("tags: " + dice.choice(["~", "{}", "[]", f"{{{tags()}}}"])) + "postgresql:\n  pgpass: /x\n" + postgresql()
    dynamic = some_of(synchronous_mode=dice.choice([True, "false", "on", 2]), tags={"nosync": True}, postgresql=some_of(
        bin_dir="/dynamic/bin", use_pg_rewind=dice.choice([True, False, "false"]), callbacks={"on_role_change": "/bin/dynamic"},
        recovery_conf={"restore_command": "cp /dynamic/%f %p"}, connect_address="127.0.0.9:1"))
    variables = some_of(PATRONI_NAME="two", PATRONI_SCOPE=dice.choice(["", "other"]), PATRONI_POSTGRESQL_CONNECT_ADDRESS="127.0.0.2:1",
                        PATRONI_POSTGRESQL_BIN_DIR=dice.choice(["", "/variable/bin"]), PATRONI_SUPERUSER_USERNAME="admin")
    return first, second, dynamic, variables


def as_patroni_reads(directory, variables):
    with mock.patch.dict(os.environ, variables):
        config = patroni_config.Config(directory)
    own, tags = config["postgresql"], config.get("tags", {})
    server = mock.MagicMock(_config=own, get=own.get, _server_parameters=own["parameters"], _RECOVERY_PARAMETERS=handler._RECOVERY_PARAMETERS)
    handler._adjust_recovery_parameters(server)
    recovery, callbacks = own.get("recovery_conf") or {}, own.get("callbacks") or {}
    action = "on_role_change" if callbacks.get("on_role_change") else "on_start"
    return types.SimpleNamespace(
        name=config["name"], host=own.get("connect_address", own["listen"]).split(":")[0], programs=own.get("bin_dir") or None,
        tags=[bool(tags.get(tag)) for tag in ("nofailover", "nosync", "noloadbalance")], rewinds=bool(own.get("use_pg_rewind")),
        synchronous=bool(patroni_utils.parse_bool(config.dynamic_configuration.get("synchronous_mode"))),
        promotion=shlex.split(callbacks[action]) + [action, config["scope"]] if callbacks.get(action) else [],
        veto=shlex.split(own.get("pre_promote") or ""), restore=recovery.get("restore_command", "").strip(),
        delay=patroni_utils.parse_int(recovery.get("recovery_min_apply_delay"), "ms"), admin="superuser" in own["authentication"])


def as_imported(plan):
    file = yaml.safe_load(plan["nodes"][0]["yaml"])
    own, steps, chosen = file["postgres"], json.dumps(plan["steps"]), {each["key"]: each["value"] for each in plan["settings"]}
    promotion, veto = (shlex.split(file.get("hooks", {}).get(hook, "") % ()) for hook in ("promotion", "before_promotion"))
    return types.SimpleNamespace(
        name=file["node"]["name"], host=plan["nodes"][0]["host"], programs=own.get("bin_directory"),
        tags=[file["node"]["priority"] == 0, "synchronous=off" in steps, "reads=off" in steps], rewinds="rejoin" not in chosen,
        synchronous=chosen["synchronous"] != "0", promotion=[word for word in promotion if word not in ("master", "primary")],
        veto=veto, restore=own.get("standby", {}).get("restore_command", ""),
        delay=patroni_utils.parse_int(own.get("standby", {}).get("recovery_min_apply_delay"), "ms"),
        admin="admin" in own.get("local_conninfo", ""))


def test_the_import_reads_what_patroni_reads(new_lab):
    needs_product()
    host = new_lab().add("n1", 1)
    directory = os.path.join(host.dir, "patroni")
    host.run("mkdir", "-p", directory, host.data)
    for seed in range(int(os.environ.get("IMPORT_SEEDS", "100"))):
        first, second, dynamic, variables = generate(random.Random(seed), host.data)
        settings.write_file(os.path.join(directory, "1.yml"), first)
        settings.write_file(os.path.join(directory, "2.yaml"), second)
        settings.write_file(os.path.join(host.data, "patroni.dynamic.json"), json.dumps(dynamic))
        # An empty PATH saves the start of "patroni --version".
        made = host.run("env", "PATH=/nonexistent", *(f"{name}={value}" for name, value in variables.items()),
                        host.binary("replctl"), "--format", "json", "import", "patroni", directory)
        assert vars(as_imported(made.json)) == vars(as_patroni_reads(directory, variables)), f"{first}---\n{second}{dynamic}\n{variables}"
