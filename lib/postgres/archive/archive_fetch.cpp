#include "postgres/archive/archive_fetch.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "core/assert.hpp"
#include "platform/boottime.hpp"
#include "postgres/archive/archive_order.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/server.hpp"

namespace repld::postgres {
namespace {

std::string fetch_line(const std::string& restore_command, const std::string& name,
                       const std::filesystem::path& to) {
    REPLD_ASSERT(to.is_relative());
    return restore_command_for(restore_command, name, to.string());
}

// Prefetching would download segments for nothing, and clear the queue that recovery uses.
process::command without_prefetching(process::command what, const std::string& restore_command) {
    what.extra_env["WALG_DOWNLOAD_CONCURRENCY"] = "1";
    // pgBackRest rejects this option in synchronous mode.
    if (!restore_command.contains("--spool-path")) what.extra_env["PGBACKREST_ARCHIVE_ASYNC"] = "n";
    return what;
}

std::optional<bool> has_fetched(const result<process::command_outcome>& outcome) {
    if (!outcome || outcome->timed_out) return std::nullopt;
    return outcome->succeeded();
}

}  // namespace

task<result<process::command>> server_command(local_server& server, std::string line,
                                              duration limit) {
    const std::filesystem::path data = server.settings().data_directory;
    std::function<result<mode_t>()> look = [data] { return result<mode_t>(file_mode_in(data)); };
    const auto mode = co_await server.read_disk(std::move(look), limit);
    if (!mode) co_return mode.error();
    if ((*mode & S_IRGRP) != 0) line.insert(0, "umask 027; ");
    process::command what = process::shell_command(std::move(line));
    what.working_dir = data;
    what.extra_env = co_await server.command_environment();
    co_return what;
}

std::string restore_command_for(std::string_view command, const std::string& name,
                                const std::string& to) {
    return command_for_file(command, {{'f', name}, {'p', to}, {'r', oldest_segment_name}});
}

task<result<process::command_outcome>> run_restore_command(local_server& server,
                                                           std::string restore_command,
                                                           std::string name,
                                                           std::filesystem::path to,
                                                           duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    auto prepared = co_await server_command(server, fetch_line(restore_command, name, to), limit);
    if (!prepared) co_return prepared.error();
    process::command what = without_prefetching(std::move(*prepared), restore_command);
    const duration left = std::max(deadline - platform::boot_now(), duration(1));
    co_return co_await process::run_command(std::move(what), left);
}

task<std::optional<bool>> fetch_archived(local_server& server, std::string restore_command,
                                         std::string name, std::filesystem::path to,
                                         duration limit) {
    const auto outcome = co_await run_restore_command(server, std::move(restore_command),
                                                      std::move(name), std::move(to), limit);
    co_return has_fetched(outcome);
}

task<std::optional<bool>> fetch_archived(std::string restore_command,
                                         std::filesystem::path data_directory, std::string name,
                                         std::filesystem::path to, duration limit) {
    process::command what = without_prefetching(
        process::shell_command(fetch_line(restore_command, name, to)), restore_command);
    what.working_dir = std::move(data_directory);
    const auto outcome = co_await process::run_command(std::move(what), limit);
    co_return has_fetched(outcome);
}

}  // namespace repld::postgres
