#include "slots/foreign_slots.hpp"

#include <sys/stat.h>
#include <filesystem>
#include <functional>

#include "core/units.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/rewind/rewind_slot.hpp"
#include "runtime/local_node.hpp"
#include "slots/other_slots.hpp"

namespace repld {

namespace {

constexpr duration slot_answer_limit = std::chrono::seconds(2);
constexpr duration other_slots_interval = std::chrono::seconds(10);
constexpr const char* other_slots_name = "other-slots";  // in the state directory
constexpr std::size_t other_slots_bytes_max = 1024 * 1024;
const activity other_slots_record{"slots", "record the replication slots of other tools"};

// Finds the slots whose consumers now read from the primary.
constexpr const char* used_on_primary =
    "SELECT slot_name, restart_lsn FROM pg_catalog.pg_replication_slots WHERE slot_type = "
    "'physical' AND active AND restart_lsn IS NOT NULL AND NOT pg_catalog.pg_is_in_recovery() AND "
    "slot_name = ANY (string_to_array($1, ','))";

// Never beyond replay, and only where nobody uses it and the server is still a standby.
std::string advance_sql(const std::string& name, lsn to) {
    return "SELECT count(pg_catalog.pg_replication_slot_advance(slot_name, least('" +
           to_string(to) +
           "', pg_catalog.pg_last_wal_replay_lsn())))::text FROM pg_catalog.pg_replication_slots "
           "WHERE NOT active AND pg_catalog.pg_is_in_recovery() AND restart_lsn < least('" +
           to_string(to) + "', pg_catalog.pg_last_wal_replay_lsn()) AND slot_name = " +
           postgres::quote_literal(name);
}

}  // namespace

task<bool> foreign_slot_keeper::remember() {
    const std::filesystem::path file = here_.config.paths.state / other_slots_name;
    if (!kept_) {
        std::function<result<std::string>()> read = [file] {
            std::error_code failed;
            if (!std::filesystem::exists(file, failed) && !failed) return result<std::string>("");
            return platform::read_file(file, other_slots_bytes_max);
        };
        const auto text =
            co_await here_.server->server().read_disk(std::move(read), slot_answer_limit);
        here_.health.report(other_slots_record, text);
        if (!text) co_return false;
        if (!kept_) {
            seen_ = decode_slot_memory(*text);
            kept_ = seen_;
        }
    }
    seen_ = remember_slots(std::move(seen_), here_.server->last());
    const slot_memory now = seen_;
    if (now == *kept_) co_return true;
    std::function<result<void>()> write = [file, text = encode(now)] {
        return platform::write_file_durably(file, text, S_IRUSR | S_IWUSR);
    };
    const auto written =
        co_await here_.server->server().on_disk(std::move(write), slot_answer_limit);
    here_.health.report(other_slots_record, written);
    if (written) kept_ = now;
    co_return written.has_value();
}

task<void> foreign_slot_keeper::move(postgres::connection& upstream, node_id id) {
    const postgres::observation seen = here_.server->last();
    if (!co_await remember()) co_return;
    const auto idle = idle_other_slots(seen, seen_.used);
    const boot_time now = platform::boot_now();
    if (idle.empty() || now < next_look_) co_return;
    next_look_ = now + other_slots_interval;
    if (here_.core.core().view().leader == id) {
        std::string names;
        for (const auto& slot : idle)
            if (seen_.left.contains(slot.name)) names += (names.empty() ? "" : ",") + slot.name;
        std::vector<std::optional<std::string>> which{names};
        const auto there =
            co_await upstream.query(used_on_primary, std::move(which), slot_answer_limit);
        for (std::size_t i = 0; there && i < there->size(); ++i) {
            const auto to = parse_lsn(there->text(i, "restart_lsn"));
            const std::string name = there->text(i, "slot_name");
            if (!to) continue;
            const auto moved = co_await here_.server->server().query_value(advance_sql(name, *to),
                                                                           slot_answer_limit);
            if (moved && *moved != "0" && moved_.insert(name).second)
                here_.tell(
                    {severity::info,
                     "slot_advanced",
                     "slot \"" + name +
                         "\" of another tool follows the primary's slot of that name from now on",
                     {}});
        }
    }
    co_await give_way(idle);
}

// A slot without a consumer anywhere may still be needed. `doctor` reports it, and it is dropped
// last.
task<void> foreign_slot_keeper::give_way(std::vector<postgres::slot_facts> idle) {
    std::function<result<std::filesystem::space_info>()> look =
        [wal = here_.server->server().settings().data_directory / "pg_wal"] {
            std::error_code failed;
            const auto space = std::filesystem::space(wal, failed);
            if (failed) return result<std::filesystem::space_info>(error{errc::io, "no answer"});
            return result<std::filesystem::space_info>(space);
        };
    const auto space =
        co_await here_.server->server().read_disk(std::move(look), slot_answer_limit);
    if (!space || here_.state() == nullptr) co_return;
    const lsn end = here_.server->last().replay;
    for (const auto& slot : idle) {
        const std::uint64_t kept = end > slot.restart ? end.value - slot.restart.value : 0;
        const slot_room room{kept, here_.state()->settings.slot_retention_bytes, space->available,
                             space->capacity};
        if (!must_give_way(room)) continue;
        const auto moved = co_await here_.server->server().query_value(advance_sql(slot.name, end),
                                                                       slot_answer_limit);
        if (!moved || *moved == "0") continue;
        here_.tell({severity::warning,
                    "slot_advanced",
                    "slot \"" + slot.name + "\" of another tool gave up " +
                        format_size(kept >> 20U << 20U) +
                        " of WAL: nobody used it and the disk of pg_wal was nearly full",
                    {}});
    }
}

}  // namespace repld
