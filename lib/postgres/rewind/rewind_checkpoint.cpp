#include "postgres/rewind/rewind_checkpoint.hpp"

#include <memory>

#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/server/server_files.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

}  // namespace

task<result<void>> checkpoint_in_single_user_mode(local_server& server, duration limit) {
    const std::filesystem::path data = server.settings().data_directory;
    const auto arguments = std::make_shared<std::string>();
    std::function<result<void>()> away = [data, arguments] {
        *arguments = start_arguments(data);
        return platform::remove_file_durably(data / "standby.signal");
    };
    if (auto removed = co_await server.on_disk(std::move(away), file_limit); !removed)
        co_return removed;

    // Through a shell, for two reasons: the arguments of the last start are quoted for one, and
    // standby.signal comes back even if this daemon dies meanwhile. The server reads an empty
    // standard input, and ends with a checkpoint.
    process::command what(
        {"/bin/sh", "-c",
         "\"$0\" --single -D \"$1\" " + *arguments +
             " -c wal_keep_size=1000000 -c max_slot_wal_keep_size=-1 -c archive_mode=off"
             " -c log_destination=stderr -c logging_collector=off template1;"
             " ended=$?; : >> \"$1/standby.signal\"; exit $ended",
         (server.settings().bin_directory / "postgres").string(), data.string()});
    what.extra_env = {{"LC_ALL", "C"}};
    auto ran = co_await process::run_command(std::move(what), limit);

    std::function<result<void>()> back = [data] { return put_standby_signal(data); };
    if (auto put = co_await server.on_disk(std::move(back), file_limit); !put) co_return put;
    auto done = process::require_success(std::move(ran), "write a checkpoint in single-user mode");
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

}  // namespace repld::postgres
