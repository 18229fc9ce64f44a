#include "features/slots/slot_limits.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <filesystem>

#include "node/limits.hpp"
#include "platform/os_error.hpp"

namespace repld {

namespace {

using namespace std::chrono_literals;

// A standby that reconnects by then keeps the rows that its queries need.
constexpr duration feedback_patience_on_primary = 40s;
// Shorter, because the change still has to reach the primary.
constexpr duration feedback_patience_on_standby = 10s;
constexpr duration touch_interval = 10s;
constexpr int idle_timeout_version = 180000;

// Acquiring a slot restarts its idle time.
constexpr const char* touch_copies_sql = R"(
SELECT pg_replication_slot_advance(slot_name, coalesce(confirmed_flush_lsn, restart_lsn))
FROM pg_replication_slots
WHERE slot_name = ANY ('{{{}}}') AND NOT active AND pg_is_in_recovery() AND restart_lsn IS NOT NULL
  AND invalidation_reason IS NULL
  AND inactive_since < now() - current_setting('idle_replication_slot_timeout')::interval / 3
  AND current_setting('idle_replication_slot_timeout') <> '0')";

const activity feedback_release{cause_id::slots,
                                "release the rows that an unused slot keeps from VACUUM"};
const activity copy_removal{cause_id::slots, "drop a copy of a slot that has to give way"};

result<std::uint64_t> free_space_in(const std::filesystem::path& directory) {
    std::error_code failed;
    const auto space = std::filesystem::space(directory, failed);
    if (failed) return platform::path_error("examine directory", directory, failed);
    return std::uint64_t{space.available};
}

const char* describe_limit(copy_limit limit) {
    switch (limit) {
        case copy_limit::retention: return "retained more WAL than slot_retention";
        case copy_limit::disk: return "retained more WAL than the disk has free space";
        case copy_limit::vacuum: return "no longer advanced, and held back VACUUM on the primary";
    }
    return "";
}

}  // namespace

task<void> slot_limits::enforce() {
    const auto is_in = [this](server_state state) {
        return node_.server->last().core.state == state && !node_.host.leaving();
    };
    // A standby passes an xmin on only while it streams.
    if (is_in(server_state::primary) ||
        (is_in(server_state::standby) && node_.server->last().core.streaming))
        co_await release_feedback();
    if (!is_in(server_state::standby) || node_.cluster.leads()) co_return;
    co_await drop_harmful_copies();
    co_await keep_copies_valid();
}

// A physical slot keeps the xmin of its last user for ever, and a standby passes it on.
task<void> slot_limits::release_feedback() {
    const postgres::observation& seen = node_.server->last();
    const boot_time now = platform::boot_now();
    const duration patience =
        seen.in_recovery ? feedback_patience_on_standby : feedback_patience_on_primary;
    const lsn position = seen.in_recovery ? seen.replay : seen.wal_end;
    std::map<std::string, boot_time> unused;
    std::vector<std::string> due;
    for (const postgres::slot_facts& slot : seen.slots) {
        const bool ours =
            is_repld_slot(slot.name) || (seen.in_recovery && store_.record().owns(slot.name));
        if (!ours || !slot.physical || slot.active || !slot.holds_rows || slot.wal_status == "lost")
            continue;
        const boot_time since = unused_since_.try_emplace(slot.name, now).first->second;
        if (now - since < patience)
            unused[slot.name] = since;
        else
            due.push_back(slot.name);
    }
    unused_since_ = std::move(unused);
    for (const std::string& name : due) {
        const auto released = co_await clear_feedback(node_.host, name, position);
        node_.events.health.report(feedback_release, released);
        if (released)
            node_.events.record(
                {severity::info, "slot_advanced",
                 fmt::format(R"(unused slot "{}" no longer holds back VACUUM; it keeps its WAL)",
                             name)});
    }
}

task<void> slot_limits::drop_harmful_copies() {
    std::vector<postgres::slot_facts> ours = node_.server->last().slots;
    std::erase_if(ours, [this](const postgres::slot_facts& slot) {
        return !is_helper_slot(slot.name) && !store_.record().copies.contains(slot.name);
    });
    if (ours.empty() && !copies_.report) co_return;
    const auto room = co_await node_.host.disk.run(
        async::job(free_space_in, node_.server->instance().settings().data_directory / "pg_wal"),
        look_limit);
    if (node_.cluster.state() == nullptr) co_return;
    if (room) copies_.free_bytes = *room;
    const auto exceeded =
        limits_.check({.slots = ours,
                       .current_at = copies_.current_at,
                       .replay = node_.server->last().replay,
                       .feeds_back = copies_.feedback && node_.server->last().core.streaming,
                       .retention_bytes = node_.cluster.state()->settings.slot_retention_bytes,
                       .free_bytes = copies_.free_bytes,
                       .now = platform::boot_now(),
                       .overtaken = copies_.plan.overtaken});
    slot_session session(node_.host);
    for (const auto& [name, limit] : exceeded) {
        if (node_.cluster.leads()) co_return;
        result<void> dropped;
        slot_action removal{.slot = name};
        // A seed is in use for as long as its creation waits.
        if (is_helper_slot(name) || copies_.plan.overtaken.contains(name))
            dropped = co_await session.drop_in_use(name);
        else
            dropped = co_await session.run(std::move(removal), true, look_limit);
        node_.events.health.report(copy_removal, dropped);
        if (!dropped) continue;
        node_.events.record({severity::warning, "slot_dropped",
                             fmt::format(R"(dropped slot "{}" on this standby because it {})", name,
                                         describe_limit(limit))});
        co_await node_.server->observe();
    }
}

// idle_replication_slot_timeout would invalidate the copy of a slot that is in use but quiet.
task<void> slot_limits::keep_copies_valid() {
    if (node_.server->last().server_version < idle_timeout_version || !copies_.report ||
        copies_.report->slots.empty() || platform::boot_now() < next_touch_)
        co_return;
    next_touch_ = platform::boot_now() + touch_interval;
    slot_session session(node_.host);
    const std::string any_database;
    std::string sql = fmt::format(touch_copies_sql, fmt::join(store_.record().copies, ","));
    // A copy that is invalidated all the same is created again.
    static_cast<void>(co_await session.query(std::move(sql), any_database, look_limit));
}

}  // namespace repld
