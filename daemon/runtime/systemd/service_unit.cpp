#include "service_unit.hpp"

#include <signal.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "config/daemon_arguments.hpp"
#include "config/kept_config.hpp"
#include "config/loader.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "process/proc_table.hpp"
#include "protocol/state_codec.hpp"
#include "runtime/host_files.hpp"
#include "runtime/witness/witness_folder.hpp"
#include "storage/register_store.hpp"

namespace repld {

namespace {

bool may_hold_member_state(const std::filesystem::path& directory) {
    const auto stored = storage::peek_register(directory);
    if (!stored) return true;
    if (!*stored) return false;
    const auto durable = protocol::decode_durable(**stored);
    return !durable || (durable->in_cluster() && !durable->has_left());
}

}  // namespace

bool may_be_member(const std::filesystem::path& file) {
    const std::filesystem::path default_state = config::paths_section{}.state;
    std::vector<std::filesystem::path> directories{default_state};
    if (const char* const of_unit = std::getenv("STATE_DIRECTORY")) directories = {of_unit};
    if (const auto kept = config::find_kept(file)) directories.push_back(kept->paths.state);
    if (const auto text = platform::read_file(file, config::file_size_max)) {
        // The default also stands for a value that could not be parsed.
        const auto named = config::parse(*text).value.paths.state;
        if (named != default_state) directories.push_back(named);
    }
    return std::any_of(directories.begin(), directories.end(), may_hold_member_state);
}

result<void> check_instance_paths(const config::host_config& c) {
    const char* const instance = std::getenv("REPLD_INSTANCE");
    const config::paths_section defaults;
    if (instance == nullptr || (c.paths.state != defaults.state && c.paths.run != defaults.run))
        return {};
    return error{errc::configuration,
                 fmt::format("instance \"{}\" needs its own paths.state and paths.run", instance),
                 fmt::format("\"{}\" uses a directory of repld.service.", c.file.string()),
                 fmt::format("Add this line: paths: {{state: /var/lib/repld-{0}, run: "
                             "/run/repld-{0}}}",
                             instance)};
}

result<void> reload_daemon(pid_t pid) {
    // The file comes from the daemon's command line, because a drop-in may override ExecStart=.
    const auto arguments = process::command_line(pid);
    if (arguments.empty() || std::filesystem::path(arguments.front()).filename() != "repld")
        return error{errc::usage, fmt::format("process {} is not a running repld", pid)};
    std::error_code unknown;
    const auto file = std::filesystem::read_symlink(fmt::format("/proc/{}/cwd", pid), unknown) /
                      config::find_file(config::config_argument(arguments));
    // Also for an invalid file: the daemon then reports the mistake to the whole cluster at once.
    if (::kill(pid, SIGHUP) != 0)
        return platform::os_error(fmt::format("could not signal process {}", pid), errno);
    if (is_witness_folder(file)) return {};
    const auto loaded = load_meant_config(file);
    if (!loaded) return loaded.error();
    return {};
}

}  // namespace repld
