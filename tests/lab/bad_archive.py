"""A restore_command that misbehaves in a chosen way. The tests of the archive gate and the random tester share it."""
import os

COMMANDS = ("exit_255", "not_installed", "signal", "hang", "slow_failure", "error_page", "noise")
FILES = ("short", "damaged", "unfinished", "foreign")
BEHAVIOURS = COMMANDS + FILES
MESSAGE = "ssh: connect to host backup port 22: Connection refused"

# A bad file is made from the standby's own segment, so it is offered for exactly the WAL that it endangers.
SCRIPT = f"""#!/bin/sh
behaviour=$0.behaviour name=$1 path=$2
shift 2
now=$(cat "$behaviour" 2>/dev/null)
overwrite() {{ dd of="$path" conv=notrunc status=none "$@"; }}
case $now in
exit_255) echo "{MESSAGE}" >&2; exit 255 ;;
not_installed) exec /nonexistent/wal-fetch ;;
signal) kill -TERM $$ ;;
hang) while [ "$(cat "$behaviour" 2>/dev/null)" = hang ]; do sleep 1; done ;;
slow_failure) sleep 20; exit 1 ;;
error_page) "$@" || echo "404 Not Found" > "$path"; exit ;;
noise) exec head -c 16777216 /dev/urandom > "$path" ;;
slow=*) sleep "${{now#slow=}}" ;;
?*)
    if [ ${{#name}} = 24 ] && [ -e standby.signal ] && cp "pg_wal/$name" "$path" 2>/dev/null; then
        size=$(stat -c %s "$path")
        case $now in
        short) truncate -s 100000 "$path" ;;
        damaged) overwrite if=/dev/zero bs=8k seek=1 count=2 ;;
        unfinished) truncate -s 8192 "$path" && truncate -s "$size" "$path" ;;
        foreign) printf stranger | overwrite bs=8 seek=3 ;;
        esac
        exit
    fi ;;
esac
exec "$@"
"""


class BadArchive:
    """`script` is a path that the servers can read."""

    def __init__(self, script):
        self.script = script

    def install(self):
        with open(self.script, "w", encoding="utf-8") as file:
            file.write(SCRIPT)
        os.chmod(self.script, 0o755)
        return self

    def wrap(self, command):
        """`command` is a program with its arguments."""
        return f"{self.script} %f %p {command}"

    def behave(self, behaviour):
        """One of BEHAVIOURS; "slow=SECONDS" for each file; or "" for a healthy archive."""
        with open(self.script + ".next", "w", encoding="utf-8") as file:
            file.write(behaviour)
        os.chmod(file.name, 0o644)
        os.rename(file.name, self.script + ".behaviour")
