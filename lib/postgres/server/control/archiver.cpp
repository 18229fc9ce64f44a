#include "postgres/server/control/archiver.hpp"

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <map>

#include "postgres/archive/archive_status.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/settings_file.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

constexpr duration command_search_limit = std::chrono::seconds(1);
constexpr duration command_poll_interval = std::chrono::milliseconds(20);

bool uses_archive_library(const std::filesystem::path& data) {
    const std::string name = "archive_library";
    if (const auto set = read_auto_setting(data, name); set && *set) return !(*set)->empty();
    return std::ranges::any_of(conf_candidates(data), [&](const auto& file) {
        const auto found = read_conf(file, {name});
        return found && found->contains(name) && !found->at(name).empty();
    });
}

// The file of each command, by process group.
using orphaned_commands = std::map<pid_t, std::string>;

// They work in the data directory, name a file that waits to be archived, and have lost the leader
// of their session. This also finds those that the guard or a crash has left.
result<orphaned_commands> find_orphaned_commands(const std::filesystem::path& data) {
    const auto there = process::processes_with_cwd(data);
    if (!there) return there.error();
    orphaned_commands found;
    for (const process::process_info& p : *there) {
        const pid_t session = ::getsid(p.pid);
        const auto leader = process::look_up(session);
        const bool led = leader && leader->state == process::process_state::alive && !leader->exits;
        if (session <= 1 || led || ::getpgid(p.pid) != session) continue;
        const auto waiting = waiting_for_archiver(data);
        if (!waiting) return waiting.error();
        const std::string words = process::read_proc(p.pid, "cmdline");
        for (const std::string& name : *waiting)
            if (words.find(name) != std::string::npos) found[session] = name;
    }
    return found;
}

}  // namespace

task<process_life> halt_archiver(server_base& server, duration limit) {
    std::function<result<process_life>()> find =
        [postmaster = server.last_postmaster,
         data = server.settings.data_directory]() -> result<process_life> {
        if (!lives(postmaster)) return process_life{};
        const auto found = find_child(postmaster.pid, server_role::archiver);
        // The daemon archives what is left with archive_command, but cannot run a library.
        if (!found || uses_archive_library(data)) return process_life{};
        return process_life{found->pid, found->start_ticks};
    };
    const auto archiver = co_await server.looking.run(std::move(find), limit);
    if (!archiver || archiver->pid == 0) co_return process_life();
    // As at a system shutdown: see pgarch_ArchiverCopyLoop() in pgarch.c.
    static_cast<void>(signal_process(server.executor, *archiver, SIGTERM).has_value());
    co_return *archiver;
}

bool runs_command(const process_life& archiver) {
    if (archiver.pid == 0 || !lives(archiver)) return false;
    const auto children = process::children_of(archiver.pid);
    return children && !children->empty();
}

task<void> end_archive_commands(server_base& server, duration patience) {
    const boot_time deadline = platform::boot_now() + patience;
    for (;;) {
        const auto found = co_await server.looking.run(
            async::job(find_orphaned_commands, server.settings.data_directory),
            command_search_limit);
        if (!found || found->empty()) co_return;
        if (passed(deadline)) {
            for (const auto& [group, name] : *found) {
                server.note(note_level::warning,
                            fmt::format(R"(killing archive_command, which has not finished "{}" )"
                                        "since PostgreSQL stopped",
                                        name));
                ::kill(-group, SIGKILL);
            }
            co_return;
        }
        co_await pause_for(command_poll_interval);
    }
}

}  // namespace repld::postgres
