#include "postgres/archive/archive_fetch.hpp"

#include <utility>

#include "postgres/archive/archive_order.hpp"
#include "postgres/gate/gate_setting.hpp"

namespace repld::postgres {

std::string restore_command_for(std::string_view command, const std::string& name,
                                const std::string& to) {
    return command_for_file(command, {{'f', name}, {'p', to}, {'r', oldest_segment_name}});
}

task<result<process::command_outcome>> run_restore_command(std::string restore_command,
                                                           std::filesystem::path data_directory,
                                                           std::string name,
                                                           std::filesystem::path to,
                                                           duration limit) {
    process::command what =
        process::shell_command(restore_command_for(restore_command, name, to.string()));
    what.working_dir = std::move(data_directory);
    // No prefetching: it would download segments for nothing, and clear the queue that recovery
    // uses.
    what.extra_env = {{"WALG_DOWNLOAD_CONCURRENCY", "1"}};
    // pgBackRest rejects this option in synchronous mode.
    if (restore_command.find("--spool-path") == std::string::npos)
        what.extra_env["PGBACKREST_ARCHIVE_ASYNC"] = "n";
    co_return co_await process::run_command(std::move(what), limit);
}

task<std::optional<bool>> fetch_archived(std::string restore_command,
                                         std::filesystem::path data_directory, std::string name,
                                         std::filesystem::path to, duration limit) {
    const auto outcome =
        co_await run_restore_command(std::move(restore_command), std::move(data_directory),
                                     std::move(name), std::move(to), limit);
    if (!outcome || outcome->timed_out) co_return std::nullopt;
    co_return outcome->succeeded();
}

}  // namespace repld::postgres
