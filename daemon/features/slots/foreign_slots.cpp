#include "features/slots/foreign_slots.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <sys/stat.h>
#include <filesystem>
#include <sstream>

#include "core/units.hpp"
#include "platform/files.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/rewind/rewind_slot.hpp"

namespace repld {

namespace {

constexpr duration slot_answer_limit = std::chrono::seconds(2);
constexpr duration other_slots_interval = std::chrono::seconds(10);
constexpr const char* other_slots_name = "other-slots";  // in the state directory
constexpr std::size_t other_slots_bytes_max = 1024 * 1024;
const activity other_slots_record{cause_id::slots, "record the replication slots of other tools"};

// Finds the slots whose consumers now read from the primary.
constexpr const char* used_on_primary =
    "SELECT slot_name, restart_lsn FROM pg_catalog.pg_replication_slots WHERE slot_type = "
    "'physical' AND active AND restart_lsn IS NOT NULL AND NOT pg_catalog.pg_is_in_recovery() AND "
    "slot_name = ANY (string_to_array($1, ','))";

// Names are separated by commas. No name contains one (ReplicationSlotValidateName() in slot.c).
constexpr const char* made_here =
    "SELECT coalesce(string_agg(slot_name, ','), '') FROM pg_catalog.pg_replication_slots s WHERE "
    "slot_type = 'logical' AND NOT active AND to_jsonb(s)->'failover' = 'true' AND "
    "to_jsonb(s)->'synced' = 'false' AND current_setting('sync_replication_slots', true) = 'on' "
    "AND current_setting('hot_standby_feedback') = 'on'";
// A consumer that polls is seldom active, but its confirmed position moves.
constexpr const char* read_there =
    "SELECT CASE WHEN bool_and(active OR confirmed_flush_lsn > $2::pg_lsn) THEN "
    "string_agg(slot_name, ',') ELSE '' END AS names FROM pg_catalog.pg_replication_slots WHERE "
    "slot_type = 'logical' AND failover AND NOT pg_catalog.pg_is_in_recovery() AND "
    "slot_name = ANY (string_to_array($1, ','))";

// Never beyond replay, and only where nobody uses it and the server is still a standby.
std::string advance_sql(const std::string& name, lsn to) {
    return fmt::format(
        "SELECT count(pg_catalog.pg_replication_slot_advance(slot_name, least('{0}', "
        "pg_catalog.pg_last_wal_replay_lsn())))::text FROM pg_catalog.pg_replication_slots WHERE "
        "NOT active AND pg_catalog.pg_is_in_recovery() AND restart_lsn < least('{0}', "
        "pg_catalog.pg_last_wal_replay_lsn()) AND slot_name = {1}",
        to_string(to), postgres::quote_literal(name));
}

}  // namespace

foreign_slot_keeper::foreign_slot_keeper(const node_services& services)
    : cluster_(services.cluster),
      events_(services.events),
      host_(services.host),
      server_(services.server) {}

task<bool> foreign_slot_keeper::remember() {
    const std::filesystem::path file = host_.config.paths.state / other_slots_name;
    if (!kept_) {
        std::function<result<std::string>()> read = [file] {
            std::error_code failed;
            if (!std::filesystem::exists(file, failed) && !failed) return result<std::string>("");
            return platform::read_file(file, other_slots_bytes_max);
        };
        const auto text =
            co_await server_->instance().read_disk(std::move(read), slot_answer_limit);
        events_.health.report(other_slots_record, text);
        if (!text) co_return false;
        if (!kept_) {
            seen_ = decode_slot_memory(*text);
            kept_ = seen_;
        }
    }
    seen_ = remember_slots(std::move(seen_), server_->last());
    const slot_memory now = seen_;
    if (now == *kept_) co_return true;
    std::function<result<void>()> write = [file, text = encode(now)] {
        return platform::write_file_durably(file, text, S_IRUSR | S_IWUSR);
    };
    const auto written = co_await server_->instance().on_disk(std::move(write), slot_answer_limit);
    events_.health.report(other_slots_record, written);
    if (written) kept_ = now;
    co_return written.has_value();
}

task<void> foreign_slot_keeper::follow(postgres::connection& upstream, node_id id) {
    // Otherwise slot_follower does that.
    if (cluster_.state() != nullptr && !cluster_.state()->settings.slot_failover)
        co_await drop_replaced_logical(upstream, id);
    co_await advance_physical(upstream, id);
}

task<void> foreign_slot_keeper::advance_physical(postgres::connection& upstream, node_id id) {
    const postgres::observation seen = server_->last();
    if (!co_await remember()) co_return;
    const auto idle = idle_other_slots(seen, seen_.used);
    const boot_time now = platform::boot_now();
    if (idle.empty() || now < next_physical_check_) co_return;
    next_physical_check_ = now + other_slots_interval;
    if (cluster_.leader() == id) {
        std::vector<std::string> names;
        for (const auto& slot : idle)
            if (seen_.left.contains(slot.name)) names.push_back(slot.name);
        std::vector<std::optional<std::string>> which{fmt::to_string(fmt::join(names, ","))};
        const auto there =
            co_await upstream.query(used_on_primary, std::move(which), slot_answer_limit);
        for (std::size_t i = 0; there && i < there->size(); ++i) {
            const auto to = parse_lsn(there->text(i, "restart_lsn"));
            const std::string name = there->text(i, "slot_name");
            if (!to) continue;
            const auto moved = co_await server_->instance().query_value(
                advance_sql(name, *to), slot_answer_limit, postgres::disk_wait::possible);
            if (moved && *moved != "0" && moved_.insert(name).second)
                events_.record({severity::info,
                                "slot_advanced",
                                fmt::format("slot \"{}\" now advances with the primary's slot "
                                            "of the same name",
                                            name),
                                {}});
        }
    }
    co_await free_disk_space(idle);
}

// A slot without a consumer anywhere may still be needed. `doctor` reports it, and it is dropped
// last.
task<void> foreign_slot_keeper::free_disk_space(std::vector<postgres::slot_facts> idle) {
    std::function<result<std::filesystem::space_info>()> measure =
        [wal = server_->instance().settings().data_directory / "pg_wal"] {
            std::error_code failed;
            const auto space = std::filesystem::space(wal, failed);
            if (failed)
                return result<std::filesystem::space_info>(error{errc::io, failed.message()});
            return result<std::filesystem::space_info>(space);
        };
    const auto space =
        co_await server_->instance().read_disk(std::move(measure), slot_answer_limit);
    if (!space || cluster_.state() == nullptr) co_return;
    const lsn end = server_->last().replay;
    for (const auto& slot : idle) {
        const std::uint64_t kept = end > slot.restart ? end.value - slot.restart.value : 0;
        const slot_room room{kept, cluster_.state()->settings.slot_retention_bytes,
                             space->available, space->capacity};
        if (!must_give_way(room)) continue;
        const auto moved = co_await server_->instance().query_value(
            advance_sql(slot.name, end), slot_answer_limit, postgres::disk_wait::possible);
        if (!moved || *moved == "0") continue;
        events_.record({severity::warning,
                        "slot_advanced",
                        fmt::format("advanced inactive slot \"{}\" and released {} of WAL because "
                                    "the file system of pg_wal is nearly full",
                                    slot.name, format_size(kept >> 20U << 20U)),
                        {}});
    }
}

// A server that was the primary has the slots that were made on it. They keep WAL that no consumer
// will read. They also keep out the copies of the new primary's slots (synchronize_one_slot() in
// slotsync.c), which the next failover would then lose. No other standby can have one: `failover`
// is refused there (ReplicationSlotCreate() in slot.c). They are dropped together, when all their
// consumers read from the primary. Until then a consumer would go on with its slot if this server
// led again. And a single slot that stays keeps the copies of the others out.
task<void> foreign_slot_keeper::drop_replaced_logical(postgres::connection& upstream, node_id id) {
    const boot_time now = platform::boot_now();
    const postgres::observation seen = server_->last();
    const bool may_have = std::any_of(seen.slots.begin(), seen.slots.end(), [](const auto& slot) {
        return !slot.physical && !slot.active;
    });
    if (!may_have || now < next_logical_check_ || cluster_.leader() != id) co_return;
    next_logical_check_ = now + other_slots_interval;
    const auto& timelines = cluster_.state()->timelines;
    if (timelines.empty() || timelines.back().parent == 0) co_return;  // nobody has ever taken over
    const std::string promoted_at = to_string(timelines.back().fork);
    const auto made = co_await server_->instance().query_value(made_here, slot_answer_limit);
    if (!made || made->empty()) co_return;
    std::vector<std::optional<std::string>> which{*made, promoted_at};
    const auto read = co_await upstream.query(read_there, std::move(which), slot_answer_limit);
    if (!read) co_return;
    std::istringstream names(std::string(read->text(0, "names")));
    for (std::string name; std::getline(names, name, ',');) {
        // It may have been promoted meanwhile.
        const auto gone = co_await server_->instance().query_value(
            "SELECT count(pg_catalog.pg_drop_replication_slot(slot_name))::text FROM "
            "pg_catalog.pg_replication_slots WHERE NOT active AND pg_catalog.pg_is_in_recovery() "
            "AND slot_name = " +
                postgres::quote_literal(name),
            slot_answer_limit, postgres::disk_wait::possible);
        const activity dropping{cause_id::logical_slots,
                                fmt::format("drop logical slot \"{}\"", name),
                                "It dates from this node's time as primary and retains WAL.", true};
        events_.health.report(dropping, gone);
        if (gone && *gone == "0") continue;
        note n{gone ? severity::info : severity::warning, "slot_dropped", "", {}};
        n.text = gone ? fmt::format(
                            "dropped logical slot \"{}\" because its consumer has moved to the "
                            "new primary",
                            name)
                      : fmt::format("could not drop logical slot \"{}\": {}", name,
                                    gone.error().message);
        events_.record(n);
    }
}

}  // namespace repld
