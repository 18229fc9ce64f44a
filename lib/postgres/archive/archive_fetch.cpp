#include "postgres/archive/archive_fetch.hpp"

#include <utility>

#include "postgres/archive/archive_order.hpp"
#include "process/runner.hpp"

namespace repld::postgres {

std::string restore_command_for(std::string_view command, const std::string& name,
                                const std::string& to) {
    // Some commands remove files that are older than %r. Nothing is older than this.
    constexpr const char* oldest_segment = "000000010000000000000000";
    return command_for_file(command, {{'f', name}, {'p', to}, {'r', oldest_segment}});
}

task<std::optional<bool>> fetch_archived(std::string restore_command,
                                         std::filesystem::path data_directory, std::string name,
                                         std::filesystem::path to, duration limit) {
    process::command what =
        process::shell_command(restore_command_for(restore_command, name, to.string()));
    what.working_dir = std::move(data_directory);
    // No prefetching: it would download segments for nothing, and clear the queue that recovery
    // uses.
    what.extra_env = {{"WALG_DOWNLOAD_CONCURRENCY", "1"}};
    // pgBackRest rejects this option in synchronous mode.
    if (restore_command.find("--spool-path") == std::string::npos)
        what.extra_env["PGBACKREST_ARCHIVE_ASYNC"] = "n";
    const auto outcome = co_await process::run_command(std::move(what), limit);
    if (!outcome || outcome->timed_out) co_return std::nullopt;
    co_return outcome->succeeded();
}

}  // namespace repld::postgres
