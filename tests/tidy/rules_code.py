"""Rules about C++: allowed includes, forbidden calls, lengths."""
import ast
import functools
import collections
import re
from collections.abc import Iterator

import cpp_text
from tree import CPP, Finding, Tree

PROGRAMS = ("lib/", "daemon/", "cli/")
INCLUDE = re.compile(r'\s*#\s*include\s*(?P<open>["<])(?P<name>[^">]+)[">]')

FILE_LINES = 900
FUNCTION_LINES, FUNCTION_AIM = 100, 70
COLUMNS = 100

ASIO_HEADERS = {"lib/async/asio.hpp", "tests/unit/net/asio_ssl.hpp"}
APART = {("net", "postgres"), ("postgres", "net")}
# Parts of the standard library that do I/O, wait or read a clock; the core has no use for them.
NOT_IN_CORE = set("""barrier condition_variable csignal cstdio ctime filesystem fstream future iostream latch
    mutex semaphore shared_mutex stop_token syncstream thread""".split())
STANDARD = NOT_IN_CORE | set("""algorithm any array atomic bit bitset cassert cctype cerrno charconv chrono cinttypes
    climits cmath compare complex concepts coroutine cstdarg cstddef cstdint cstdlib cstring cuchar cwchar cwctype deque
    exception forward_list functional initializer_list iomanip ios iosfwd istream iterator limits list locale map
    memory memory_resource new numbers numeric optional ostream queue random ranges ratio regex scoped_allocator set
    source_location span sstream stack stdexcept streambuf string string_view system_error tuple type_traits typeindex
    typeinfo unordered_map unordered_set utility valarray variant vector version""".split())
TEXT_LIBRARIES = ("spdlog/fmt/fmt.h", "boost/algorithm/string/", "boost/nowide/utf/")

ROLE_CHANGE = re.compile(r"\b(server_controller|borrowed_step|lend_for_lost_rows)\b|(?<=[.>])borrow(?=\()")
SERVER_BORROWERS = (
    "daemon/server/", "daemon/node/server.hpp",
    # the wiring
    "daemon/runtime/local_node.hpp", "daemon/runtime/local_server.cpp", "daemon/runtime/service_adapters.cpp",
    # outside membership
    "daemon/operations/join/join_server.cpp", "daemon/operations/membership/create.cpp", "daemon/features/slots/slots.cpp",
    # in a pause that elects nobody (R51), and after it
    "daemon/operations/dissolve.cpp",
    # within the core's rejoin and promotion
    "daemon/features/lost_rows/extraction.hpp", "daemon/features/lost_rows/temporary_server.hpp", "daemon/features/slots/slot_promotion.",
)

FEATURE_INCLUDES = {("maintenance", "archive"), ("maintenance", "poolers"), ("peers", "security"), ("probes", "security"),
                    ("probes", "slots")}
DAEMON_LOOP = re.compile(r"while \(![\w.>-]*stopped(?:_|\(\))\)|\bbeat\.(?:next|within)\(")
OBSERVATION_LOOP = {"daemon/server/server_observation.cpp"}  # it feeds the core

SESSION_HEADERS = ("postgres/server/session/link.hpp", "postgres/server/server_state.hpp")
FAILOVER_QUERIERS = ("daemon/server/", "daemon/features/slots/slot_promotion.cpp")

FORBIDDEN = [
    (re.compile(r"\bsleep_(for|until)\b|\bu?sleep\s*\(|\bnanosleep\s*\("), "blocks the event loop; wait on a timer"),
    (re.compile(r"\bstd::system\s*\(|(?<![\w:.>])(?:::)?system\s*\("), "no shell; lib/process starts programs"),
    (re.compile(r"(?<![\w.>])popen\s*\("), "no shell; lib/process starts programs"),
    (re.compile(r"\bsystem_clock\b|\bgettimeofday\b|\bstd::time\s*\("), "no wall clock; see lib/platform/boottime.hpp"),
    (re.compile(r"\bstd::s?rand\b|(?<![\w:.>])s?rand\s*\("), "not a source of randomness; use <random>"),
]
FORBIDDEN_IN_CORE = [
    (re.compile(r"\w+_clock::now\b|\bclock_gettime\b"), "the core reads no clock; `now` is an argument"),
    (re.compile(r"\brandom_device\b"), "the core draws no chance; the seed is an argument"),
]


def includes(tree, path):
    for line, text in tree.lines(path):
        match = INCLUDE.match(text)
        if match:
            yield line, match["open"], match["name"]


def core_is_pure(tree):
    for path in tree.having(CPP, ["lib/core/"]):
        for line, opened, name in includes(tree, path):
            if opened == '"' and not name.startswith("core/"):
                yield Finding(path, line, "core-includes", f'"{name}" is not of core/')
            elif opened == "<" and name in NOT_IN_CORE:
                yield Finding(path, line, "core-includes", f"<{name}> does I/O, waits or knows the time")
            elif opened == "<" and name not in STANDARD and not name.startswith(TEXT_LIBRARIES):
                yield Finding(path, line, "core-includes", f"<{name}> is not a header of standard C++")


def node_has_one_door(tree):
    """The parts of a node are its own affair: others include core/node.hpp."""
    for path in tree.having(CPP):
        if path.startswith("lib/core/"):
            continue
        for line, _, name in includes(tree, path):
            if name.startswith("core/node/"):
                yield Finding(path, line, "node-include", f'"{name}" is a part of the node; include core/node.hpp')


MESSAGE_COMPARISON = re.compile(
    r"(?:\.|->)(?:message|hint|detail|reason|failure|text)\s*"
    r"(?:\.(?:r?find|starts_with|ends_with)\((?!')|[!=]=\s*(?!nullptr|[\w.>-]*[.>](?:message|hint|detail|reason|text)\b)[\w\"])")
MESSAGE_EXCUSE = re.compile(r"// (outside text|stored format|display only)")
REPAIR_ADVICE = re.compile(r"replctl (?:standby clone|node rejoin --allow)")
# Besides the owner: examples in --help, and the option that a clone without enough space needs.
REPAIR_ADVISERS = ("lib/core/next_step.cpp", "cli/commands/standby/rejoin.cpp", "lib/postgres/clone/staging.cpp")


def wording_decides_nothing(tree):
    """A comparison with a message needs one of the excuses, on its line or the one before."""
    for path in tree.having(CPP, PROGRAMS):
        lines = ["", *tree.text(path).split("\n")]
        for line, text in enumerate(lines):
            if MESSAGE_COMPARISON.search(text) and not MESSAGE_EXCUSE.search(lines[line - 1] + text):
                yield Finding(path, line, "wording", "compare an error_kind or another typed cause, not a message")


CAUSE_NAME = r"(?:check\.name\(\)|(?:traits\(\)|traits_of\([^()]*\))\.name)"
CAUSE_AS_STRING = re.compile(
    rf'{CAUSE_NAME}\s*(?:[!=]=|\.(?:r?find|starts_with|ends_with)\()|[!=]=\s*[\w.>:-]*{CAUSE_NAME}'
    r'|(?:\.|->)check\s*[!=]=\s*"|reported_cause::named\(\s*"|"check"[\])]\s*[!=]=')


def causes_are_not_strings(tree):
    for path in tree.having(CPP, PROGRAMS):
        text = tree.text(path)
        for match in CAUSE_AS_STRING.finditer(text):
            yield Finding(path, text.count("\n", 0, match.start()) + 1, "cause-string", "compare a cause_id, not its name")


def repairs_have_one_adviser(tree):
    for path in tree.having(CPP, PROGRAMS):
        joined = re.sub(r'\)?"\s*\n\s*R?"\(?', "", tree.text(path))
        if path not in REPAIR_ADVISERS and REPAIR_ADVICE.search(re.sub(r"//.*", "", joined)):
            yield Finding(path, 1, "repair-advice", "only advise_repair() advises a rewind or a clone")


def server_has_one_owner(tree):
    """Only daemon/server, and the borrowers that it names, get the object that changes the server's role."""
    for path in tree.having(CPP, ["daemon/", "cli/"]):
        if path.startswith(SERVER_BORROWERS):
            continue
        for line, text in enumerate(tree.text(path).split("\n"), 1):
            if found := ROLE_CHANGE.search(text):
                yield Finding(path, line, "server-owner", f"{found[0]}: ask the core, with server_service::change()")


def failover_has_its_own_session(tree):
    """Outside of lib/postgres, the failover's SQL session is reached by failover_query() alone, on the failover's path."""
    for path in tree.having(CPP, ["daemon/", "cli/"]):
        for line, _, name in includes(tree, path):
            if name in SESSION_HEADERS:
                yield Finding(path, line, "failover-session", f'"{name}" is internal to lib/postgres/server')
        for line, text in tree.lines(path):
            if re.search(r"\bkept_link\b", text) or "failover_query" in text and not path.startswith(FAILOVER_QUERIERS):
                yield Finding(path, line, "failover-session", "a feature uses local_server::query_value()")


def includes_go_one_way(tree):
    """No folder of lib reaches itself through another one, nothing includes upwards, every name is found."""
    edges = collections.defaultdict(dict)  # folder -> folder it includes -> the first place
    for path in tree.having(CPP, ["lib/"]):
        folder = path.split("/")[1]
        for line, opened, name in includes(tree, path):
            target = name.split("/")[0]
            if opened == '"' and not tree.exists(f"lib/{name}"):
                yield Finding(path, line, "lib-includes", f'"{name}" is not a file below lib/')
            elif opened == '"' and target != folder:
                edges[folder].setdefault(target, (path, line, name))
                if (folder, target) in APART:
                    yield Finding(path, line, "lib-includes", f'lib/{folder} may not include "{name}"')
    for start in sorted(edges):
        for target, (path, line, name) in sorted(edges[start].items()):
            if start in _reachable(edges, target):
                yield Finding(path, line, "include-cycle", f'"{name}": lib/{target} leads back to lib/{start}')


def daemon_has_layers(tree):
    """A directory of daemon includes only those of a lower layer, by the table in daemon/README.md."""
    readme = "daemon/README.md"
    rows = re.findall(r"^\| (\d+) \| \[(\w+)\]", tree.text(readme) if tree.exists(readme) else "", re.M)
    layers = {directory: int(layer) for layer, directory in rows} | {"helpers": 0}
    for path in tree.having(CPP, ["daemon/"]):
        own, *below = path.split("/")[1:]
        if below and own not in layers:
            yield Finding(path, 1, "daemon-layers", f"daemon/{own} has no layer in {readme}")
        elif below:
            for line, _, name in includes(tree, path):
                target, *inside = name.split("/")
                if target != own and target in layers and not 0 < layers[target] < layers[own]:
                    yield Finding(path, line, "daemon-layers", f'daemon/{own} may not include "{name}"; see {readme}')
                if target == own == "features" and inside[0] != below[0] and (below[0], inside[0]) not in FEATURE_INCLUDES:
                    yield Finding(path, line, "daemon-layers", f'feature {below[0]} may not include "{name}"')


def background_work_is_scheduled(tree: Tree) -> Iterator[Finding]:
    """No loop runs until the daemon stops, and features own no timer."""
    for path in tree.having(CPP, ["daemon/features/", "daemon/report/", "daemon/policy/", "daemon/operations/", "daemon/server/"]):
        if path in OBSERVATION_LOOP:
            continue
        waits_only = path.startswith(("daemon/operations/", "daemon/server/"))
        for line, text in tree.lines(path):
            if DAEMON_LOOP.search(text) or (not waits_only and "steady_timer" in text):
                yield Finding(path, line, "own-loop", "declare a job (daemon/node/scheduler.hpp), or wait with async::delay()")


def _reachable(edges, start):
    seen, ahead = set(), [start]
    while ahead:
        for target in edges.get(ahead.pop(), {}):
            if target not in seen:
                seen.add(target)
                ahead.append(target)
    return seen


def programs_are_apart(tree):
    other = {"daemon": "cli", "cli": "daemon"}
    for path in tree.having(CPP, ["daemon/", "cli/"]):
        folder = path.split("/")[0]
        for line, opened, name in includes(tree, path):
            if opened != '"':
                continue
            near = (f"{path.rpartition('/')[0]}/{name}", f"{folder}/{name}", f"{folder}/{name}.in")
            beside = any(tree.exists(place) for place in near)
            if name.startswith(other[folder] + "/") or not beside and not tree.exists(f"lib/{name}"):
                yield Finding(path, line, "program-includes", f'"{name}" is neither of {folder}/ nor of lib/')


def asio_has_one_door(tree):
    for path in tree.having(CPP):
        for line, _, name in includes(tree, path):
            if re.match(r"boost/asio\b", name) and path not in ASIO_HEADERS:
                yield Finding(path, line, "asio-include", f"<{name}>; include async/asio.hpp")


def forbidden_calls(tree):
    for path in tree.having(CPP, PROGRAMS):
        rules = FORBIDDEN + (FORBIDDEN_IN_CORE if path.startswith("lib/core/") else [])
        if path.startswith("daemon/helpers/gate/"):   # it has no event loop
            rules = [rule for rule in rules if "event loop" not in rule[1]]
        for line, code in enumerate(cpp_text.code_of(tree.text(path)).splitlines(), 1):
            for pattern, why in rules:
                match = pattern.search(code)
                if match:
                    yield Finding(path, line, "forbidden-call", f"{match.group().strip()}: {why}")


def headers_have_pragma_once(tree):
    for path in tree.having([".hpp"]):
        if not re.search(r"^#pragma once$", tree.text(path), re.MULTILINE):
            yield Finding(path, 1, "pragma-once", "a header begins with #pragma once")


def lines_fit(tree):
    for path in tree.having(CPP):
        long = [line for line, text in tree.lines(path) if len(text) > COLUMNS]
        if long:
            yield Finding(path, long[0], "line-length", f"{len(long)} lines, from here on, are over {COLUMNS} columns")


def files_are_short(tree):
    for path in tree.having(CPP + (".py", ".sh", ".cmake", "CMakeLists.txt")):
        count = len(tree.text(path).splitlines())
        if count > FILE_LINES:
            yield Finding(path, count, "file-length", f"{count} lines; {FILE_LINES} are the limit")


@functools.cache
def functions(tree):
    """(path, name, first line, number of lines) of every function in C++ and Python."""
    found = [(path, *each) for path in tree.having(CPP) for each in cpp_text.functions_of(cpp_text.code_of(tree.text(path)))]
    for path in tree.having([".py"]):
        for node in ast.walk(ast.parse(tree.text(path), path)):
            if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
                found.append((path, node.name, node.lineno, node.end_lineno - node.lineno + 1))
    return found


def functions_are_short(tree):
    for path, name, line, count in functions(tree):
        if count > FUNCTION_LINES:
            yield Finding(path, line, "function-length", f"{name}: {count} lines; {FUNCTION_LINES} are the limit")


def long_functions(tree):
    """Not findings: functions between the aim and the limit, longest first."""
    long = [(count, path, line, name) for path, name, line, count in functions(tree)
            if FUNCTION_AIM < count <= FUNCTION_LINES]
    return [f"{path}:{line}: {name} has {count} lines" for count, path, line, name in sorted(long, reverse=True)]


RULES = [core_is_pure, node_has_one_door, server_has_one_owner, includes_go_one_way, daemon_has_layers,
         programs_are_apart, asio_has_one_door, forbidden_calls, headers_have_pragma_once,
         lines_fit, files_are_short, functions_are_short, wording_decides_nothing, repairs_have_one_adviser,
         background_work_is_scheduled, failover_has_its_own_session, causes_are_not_strings]
