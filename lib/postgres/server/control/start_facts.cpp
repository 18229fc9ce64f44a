#include "postgres/server/control/start_facts.hpp"

#include <optional>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "platform/parse_number.hpp"
#include "postgres/clone/repair.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/rewind/rewind.hpp"
#include "postgres/rewind/rewind_marker.hpp"
#include "postgres/server/server_base.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

constexpr duration setting_query_limit = std::chrono::seconds(5);

// The value that the next start would use, with the options of the last one.
task<std::optional<std::string>> setting_at_start(server_base& server, std::string name) {
    const std::filesystem::path data = server.settings.data_directory;
    std::function<result<std::string>()> read = [data] { return start_arguments(data); };
    const auto arguments = co_await server.looking.run(std::move(read), setting_query_limit);
    if (!arguments) co_return std::nullopt;
    process::command query(
        {"/bin/sh", "-c", fmt::format(R"(exec "$0" -C "$1" -D "$2" {} 2>/dev/null)", *arguments),
         (server.settings.bin_directory / "postgres").string(), std::move(name), data.string()});
    const auto ran = co_await process::run_command(std::move(query), setting_query_limit);
    if (!ran || !ran->succeeded()) co_return std::nullopt;
    co_return ran->output.substr(0, ran->output.find('\n'));
}

}  // namespace

directory_facts read_directory_facts(const std::filesystem::path& data_directory,
                                     const std::filesystem::path& state_directory) {
    directory_facts facts{data_directory.string()};
    if (!state_directory.empty() && rewind_interrupted(state_directory))
        facts.rewind_marker = rewind_marker(state_directory).string();
    if (!state_directory.empty() && repair_unfinished(state_directory))
        facts.repair_marker = repair_marker(state_directory).string();
    // If these cannot be read, the start itself reports that.
    facts.version = data_directory_version(data_directory).value_or(0);
    facts.system_identifier = stored_system_identifier(data_directory).value_or(0);
    if (const auto control = stored_control_of(data_directory)) {
        using enum cluster_state_on_disk;
        std::error_code failed;
        facts.crashed_primary =
            (control->state == in_production || control->state == shutting_down ||
             control->state == in_crash_recovery) &&
            !std::filesystem::exists(data_directory / "backup_label", failed);
    }
    return facts;
}

task<rejected_slots> find_rejected_slots(server_base& server, bool as_primary) {
    const auto wal_level = co_await setting_at_start(server, "wal_level");
    const auto most = co_await setting_at_start(server, "max_replication_slots");
    const auto capacity = platform::parse_number<std::size_t>(most.value_or(""));
    if (!wal_level || !capacity) co_return rejected_slots{};
    // On a primary the copies have become their consumers' slots.
    slots_to_load own;
    if (server.settings.slots && !as_primary) own = server.settings.slots();
    std::function<result<rejected_slots>()> find =
        [data = server.settings.data_directory, copies = std::move(own.copies),
         manages_worker = own.manages_sync_worker, logical = *wal_level == "logical",
         room = *capacity] {
            rejected_slots found{select_rejected_slots(list_slots(data), copies, logical, room)};
            const auto worker = read_auto_setting(data, "sync_replication_slots");
            found.sync_worker = manages_worker && !logical && worker && *worker == "on";
            return found;
        };
    const auto found = co_await server.looking.run(std::move(find), setting_query_limit);
    co_return found.value_or(rejected_slots{});
}

}  // namespace repld::postgres
