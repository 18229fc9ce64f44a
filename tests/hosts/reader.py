"""Types the manual's examples on booted hosts."""
import contextlib
import re

import yaml
from booted import wait_for
from cluster import PG
from lab.manual import examples, missing_lines

HOST = r"(?:n\d|w|old|app|mon)\b"
YAML = "/etc/repld/repld.yaml"
ENDLESS = re.compile(r"^(replctl cluster watch|replctl .*--follow|pg_recvlogical .*--start.*|pg_receivewal .* -D .*)", re.MULTILINE)
READS_ONLY = re.compile(r"replctl (doctor|cluster (show|whatif|explain))$")
# Answers replctl's questions with yes, and presses Ctrl-C after a while.
KEYBOARD = """set -o pipefail; cd {directory}
replctl() {{ command replctl "$@" $(command replctl "$1" "$2" --help 2>&1 | grep -oE -m1 '^ +--yes') || [ $? = {tolerated} ]; }}
interrupted() {{ timeout -s INT 5 "$@" || [ $? = 124 ]; }}
"""


def steps(block, default):
    """[host names, script, output shown]. A prompt ("n1# ", "$ ") or a comment ("# on n1 and n2") names the hosts."""
    found, has_prompts = [], False
    for line in block.splitlines():
        if prompt := re.match(rf"(?:({HOST})#|\$) +(.*)", line):
            has_prompts = True
            found.append([[prompt[1] or default], prompt[2], ""])
        elif has_prompts:
            found[-1][2] += line + "\n"
        elif place := re.search(rf"# on ({HOST}.*)", line):
            found.append([re.findall(HOST, place[1]), line, ""])
        elif found:
            found[-1][1] += "\n" + line
        else:
            found.append([[default], line, ""])
    return found


class Reader:
    def __init__(self, hosts):
        self.hosts = {host.name: host for host in hosts}
        self.values = {r"\b15\b": PG}   # what a reader puts in place of each pattern

    def type(self, block, on="n1", user="root", tolerated=0, compare=False):
        """Returns the output. Every command must succeed, except that replctl may exit with `tolerated`."""
        output = ""
        for names, script, shown in steps(block, on):
            for name in names:
                output += self._step(self.hosts[name], script, user, tolerated, shown if compare else "")
        return output

    def follow(self, section, **options):
        return "".join(self.type(block, **options) for block in examples(section))

    def _step(self, host, script, user, tolerated, shown):
        for pattern, value in self.values.items():
            script = re.sub(pattern, value, script)
        keyboard = KEYBOARD.format(directory="/srv" if user == "root" else "~", tolerated=tolerated)
        results = []

        def succeeds():
            results.append(host.run(keyboard + ENDLESS.sub(r"interrupted \1", script), user, check=False))
            return results[-1].returncode == 0 and not missing_lines(shown, results[-1].stdout)
        # A status may take a moment to settle.
        with contextlib.suppress(TimeoutError):
            wait_for(succeeds, script, 45 if READS_ONLY.match(script) else 0)
        output = results[-1].stdout
        print(f"{host.name}# {script}\n{output}")
        assert results[-1].returncode == 0, f"{host.name}: {script}\n{output[-2000:]}"
        assert not missing_lines(shown, output), output
        if token := re.search(r"--token-file - <<< (\S+)", output):
            self.values["TOKEN"] = token[1]
        return output


@contextlib.contextmanager
def configured(host, block):
    """Runs repld with the block's keys added to repld.yaml."""
    before = host.read(YAML)
    merged = yaml.safe_load(before)
    for section, keys in yaml.safe_load(block).items():
        merged.setdefault(section, {}).update(keys)
    host.write(YAML, yaml.safe_dump(merged))
    try:
        host.run("replctl config check; systemctl restart repld")
        yield
    finally:
        host.write(YAML, before)
        host.run("systemctl restart repld")
