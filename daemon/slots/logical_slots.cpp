#include "probes/upstream.hpp"

#include <algorithm>
#include <sstream>

#include "platform/boottime.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

constexpr duration logical_look_interval = std::chrono::seconds(10);
constexpr duration logical_answer_limit = std::chrono::seconds(2);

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

std::vector<std::string> parted(const std::string& names) {
    std::vector<std::string> all;
    std::istringstream text(names);
    for (std::string name; std::getline(text, name, ',');) all.push_back(name);
    return all;
}

}  // namespace

// A server that was the primary has the slots that were made on it. They keep WAL that no consumer
// will read. They also keep out the copies of the new primary's slots (synchronize_one_slot() in
// slotsync.c), which the next failover would then lose. No other standby can have one: `failover`
// is refused there (ReplicationSlotCreate() in slot.c). They are dropped together, when all their
// consumers read from the primary. Until then a consumer would go on with its slot if this server
// led again. And a single slot that stays keeps the copies of the others out.
task<void> upstream_probe::drop_replaced_slots(postgres::connection& upstream, node_id id) {
    const boot_time now = platform::boot_now();
    const postgres::observation seen = here_.server->last();
    const bool may_have = std::any_of(seen.slots.begin(), seen.slots.end(), [](const auto& slot) {
        return !slot.physical && !slot.active;
    });
    if (!may_have || now < next_slots_look_ || here_.core.core().view().leader != id) co_return;
    next_slots_look_ = now + logical_look_interval;
    const auto& timelines = here_.state()->timelines;
    if (timelines.empty() || timelines.back().parent == 0) co_return;  // nobody has ever taken over
    const std::string reign_begins = to_string(timelines.back().fork);
    const auto made = co_await here_.server->server().query_value(made_here, logical_answer_limit);
    if (!made || made->empty()) co_return;
    std::vector<std::optional<std::string>> which{*made, reign_begins};
    const auto read = co_await upstream.query(read_there, std::move(which), logical_answer_limit);
    if (!read) co_return;
    for (const std::string& name : parted(read->text(0, "names"))) {
        // It may have been promoted meanwhile.
        const auto gone = co_await here_.server->server().query_value(
            "SELECT count(pg_catalog.pg_drop_replication_slot(slot_name))::text FROM "
            "pg_catalog.pg_replication_slots WHERE NOT active AND pg_catalog.pg_is_in_recovery() "
            "AND slot_name = " +
                postgres::quote_literal(name),
            logical_answer_limit);
        const activity dropping{"logical slots", "drop logical slot \"" + name + "\"",
                                "It is left from this server's time as primary, and keeps WAL.",
                                true};
        here_.health.report(dropping, gone);
        if (gone && *gone == "0") continue;
        note n{gone ? severity::info : severity::warning, "slot_dropped", "", {}};
        n.text = gone ? "dropped logical slot \"" + name +
                            "\", left from the time as primary; its consumer reads from the "
                            "present one"
                      : "could not drop logical slot \"" + name +
                            "\", left from the time as primary: " + gone.error().message;
        here_.tell(n);
    }
}

}  // namespace repld
