#include "postgres/archive/archive_fetch.hpp"

#include <utility>

#include "core/assert.hpp"
#include "postgres/archive/archive_order.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/server.hpp"

namespace repld::postgres {
namespace {

process::command fetch_command(const std::string& restore_command,
                               const std::filesystem::path& data_directory, const std::string& name,
                               const std::filesystem::path& to) {
    REPLD_ASSERT(to.is_relative());
    process::command what =
        process::shell_command(restore_command_for(restore_command, name, to.string()));
    what.working_dir = data_directory;
    // No prefetching: it would download segments for nothing, and clear the queue that recovery
    // uses.
    what.extra_env = {{"WALG_DOWNLOAD_CONCURRENCY", "1"}};
    // pgBackRest rejects this option in synchronous mode.
    if (restore_command.find("--spool-path") == std::string::npos)
        what.extra_env["PGBACKREST_ARCHIVE_ASYNC"] = "n";
    return what;
}

std::optional<bool> has_fetched(const result<process::command_outcome>& outcome) {
    if (!outcome || outcome->timed_out) return std::nullopt;
    return outcome->succeeded();
}

}  // namespace

std::string restore_command_for(std::string_view command, const std::string& name,
                                const std::string& to) {
    return command_for_file(command, {{'f', name}, {'p', to}, {'r', oldest_segment_name}});
}

task<result<process::command_outcome>> run_restore_command(local_server& server,
                                                           std::string restore_command,
                                                           std::string name,
                                                           std::filesystem::path to,
                                                           duration limit) {
    process::command what =
        fetch_command(restore_command, server.settings().data_directory, name, to);
    auto environment = co_await server.command_environment();
    what.extra_env.merge(environment);
    co_return co_await process::run_command(std::move(what), limit);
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
    process::command what = fetch_command(restore_command, data_directory, name, to);
    const auto outcome = co_await process::run_command(std::move(what), limit);
    co_return has_fetched(outcome);
}

}  // namespace repld::postgres
