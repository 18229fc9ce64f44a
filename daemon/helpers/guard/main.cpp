// repld-guard: flags, then the guard.
#include <array>
#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string_view>

#include "guard.hpp"
#include "version/version.hpp"

namespace {

using repld::guard::exit_code;
using repld::guard::options;

constexpr const char* usage =
    "repld-guard: kills a PostgreSQL primary whose daemon does not renew its lease\n"
    "\n"
    "Usage: repld-guard --run DIRECTORY [OPTIONS]\n"
    "  --run DIRECTORY           run directory of repld (paths.run), an absolute path\n"
    "  --watchdog DEVICE         feed this watchdog, such as /dev/watchdog; on a primary\n"
    "                            its timeout is shortened to fit the lease\n"
    "  --watchdog-timeout SECONDS\n"
    "                            its longest timeout (default: as the device is set)\n"
    "  --detach                  run in the background, with the watchdog of the\n"
    "                            previous guard unless one is given\n"
    "  --replace                 take over from a running guard; the default when\n"
    "                            started by systemd with Type=notify\n"
    "  --interim                 for ExecStop=: if a running primary is being guarded,\n"
    "                            take over in the background for as long as needed\n"
    "  --version, --help\n"
    "\n"
    "Example:\n"
    "  repld-guard --run /run/repld\n";

bool read_seconds(const char* text, int& seconds) {
    const char* const end = text + std::strlen(text);
    const auto [stop, code] = std::from_chars(text, end, seconds);
    return code == std::errc{} && stop == end && seconds > 0;
}

// False: the command line is wrong.
bool parse(int argc, char** argv, options& chosen) {
    for (int i = 1; i < argc; ++i) {
        const std::string_view flag = argv[i];
        const char* const value = i + 1 < argc ? argv[i + 1] : nullptr;
        if (flag == "--detach" || flag == "--replace" || flag == "--interim") {
            chosen.detach |= flag != "--replace";
            chosen.replace |= flag != "--detach";
            chosen.interim |= flag == "--interim";
            continue;
        }
        if (value == nullptr) return false;
        ++i;
        if (flag == "--run")
            chosen.run_directory = value;
        else if (flag == "--watchdog")
            chosen.watchdog.device = std::string_view(value);
        else if (flag != "--watchdog-timeout" || !read_seconds(value, chosen.watchdog.seconds))
            return false;
    }
    // Absolute, because the guard leaves its working directory.
    return chosen.run_directory != nullptr && chosen.run_directory[0] == '/';
}

}  // namespace

int main(int argc, char** argv) {
    const std::string_view first = argc == 2 ? argv[1] : "";
    if (first == "--help" || first == "--version") {
        if (first == "--help")
            std::fputs(usage, stdout);
        else
            std::printf("repld-guard %s\n", repld::version_line);
        return 0;
    }
    options chosen;
    if (!parse(argc, argv, chosen)) {
        std::fputs(usage, stderr);
        return static_cast<int>(exit_code::usage);
    }
    // Implied, so that a drop-in that overrides ExecStart= need not know about it. A detached guard
    // may have inherited the variable from a daemon.
    if (!chosen.detach) chosen.notify_socket = std::getenv("NOTIFY_SOCKET");
    if (chosen.notify_socket != nullptr) chosen.replace = true;
    // Not on the stack, so that it is locked into memory with the program.
    static repld::guard::guard instance(chosen);
    return static_cast<int>(instance.run());
}
