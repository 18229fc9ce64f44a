#include "operations/switchover/switchover_target.hpp"

#include <spdlog/fmt/fmt.h>

#include <limits>

#include "checks/own_facts.hpp"
#include "checks/server_facts.hpp"
#include "operations/switchover/switchover_checks.hpp"
#include "platform/boottime.hpp"
#include "postgres/server/server_rule.hpp"
#include "runtime/node_parts.hpp"
#include "status/status_exchange.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

constexpr duration node_facts_limit = std::chrono::seconds(3);
constexpr duration replay_poll_interval = std::chrono::milliseconds(200);
constexpr duration replay_stall_limit = std::chrono::seconds(15);
constexpr duration replay_lag_wanted = std::chrono::milliseconds(400);
constexpr duration replay_lag_tolerated = std::chrono::seconds(1);
// Laps in a row that are no faster than the best. One slow lap may be a VACUUM.
constexpr unsigned slow_laps_max = 3;

// As its walsender has last heard. That is current while the primary writes.
lsn replayed_by(const node_parts& here, node_id id) {
    const member* m = here.state()->find(id);
    if (m == nullptr) return {};
    for (const auto& sender : here.server->last().senders)
        if (!postgres::members_seen({sender}, {{id, m->name}}).empty()) return sender.replay;
    return {};
}

}  // namespace

wait_limit::wait_limit(const json& args)
    : length_(std::chrono::seconds(args.at("wait_seconds").get<std::int64_t>())),
      follows_progress_(args.value("wait_follows_progress", false)),
      at_(platform::boot_now() + length_) {}

void wait_limit::note_progress() {
    if (follows_progress_) at_ = platform::boot_now() + length_;
}

task<json> facts_of_node(node_parts& here, node_id id) {
    if (id == here.config.node.id) co_return co_await own_facts(here);
    json request = {{"command", "server facts"}, {"args", json::object()}};
    const auto told = co_await here.mesh.call(id, std::move(request), node_facts_limit, {});
    json facts;
    if (!told) facts = {{"failure", told.error().message}};
    if (told && told->contains("result")) facts = (*told)["result"];
    co_return facts;
}

void report_wait(node_parts& here, asked_switchover& asked, const net::progress_sink& progress,
                 const std::string& step, std::string until) {
    report(progress, step, "waits until " + until);
    asked.until = std::move(until);
    publish_status(here);
}

// Bytes say little about time: each 60-byte record of a VACUUM may cost a random read. So replay is
// timed in laps, each of which ends when the target has replayed what the primary had written at
// its beginning.
task<std::string> wait_for_replay(node_parts& here, std::shared_ptr<asked_switchover> asked,
                                  wait_limit limit, net::progress_sink progress) {
    asio::steady_timer pause(here.loop);
    const std::string name = here.quoted_name(asked->to);
    double least = std::numeric_limits<double>::max();
    lsn furthest{};
    boot_time shrunk_at = platform::boot_now();
    boot_time advanced_at = shrunk_at;
    boot_time lap_begun = shrunk_at;
    boot_time reported_at{};
    lsn lap_end = here.server->last().wal_end;
    duration last_lap = duration::max();
    duration best_lap = duration::max();
    unsigned slow_laps = 0;
    for (;;) {
        pause.expires_after(replay_poll_interval);
        co_await pause.async_wait(as_result);
        co_await here.server->look();
        if (!here.leads() || asked->at == asked_switchover::stage::aborted) co_return "";
        const boot_time now = platform::boot_now();
        const auto max_lag = static_cast<double>(here.state()->settings.max_lag_bytes);
        const lsn replayed = replayed_by(here, asked->to);
        if (replayed >= lap_end) {
            last_lap = now - std::exchange(lap_begun, now);
            lap_end = here.server->last().wal_end;
            if (last_lap <= replay_lag_wanted) co_return "";
            slow_laps = last_lap < best_lap ? 0 : slow_laps + 1;
            best_lap = std::min(best_lap, last_lap);
        }
        json facts = co_await facts_of_node(here, asked->to);
        // A query that gets in the way for a moment is no reason to begin with a backlog.
        if (facts.is_object()) facts.erase("replay_held_by");
        if (!should_catch_up(facts)) co_return "";
        const double behind = number_in(facts, "replay_bytes_behind").value_or(0);
        if (behind < least) shrunk_at = now;
        if (behind < least || replayed > furthest) {
            advanced_at = now;
            limit.note_progress();
        }
        least = std::min(least, behind);
        furthest = std::max(furthest, replayed);
        const bool falls_behind = now - shrunk_at >= replay_stall_limit &&
                                  (slow_laps >= slow_laps_max || behind > least + max_lag);
        const bool stalled = now - advanced_at >= replay_stall_limit;
        if (stalled) co_return "its replay makes no progress";
        if (falls_behind || now >= limit.at()) {
            if (std::max(last_lap, now - lap_begun) <= replay_lag_tolerated) co_return "";
            co_return falls_behind ? "it is not catching up" : "it has not caught up within --wait";
        }
        if (now - reported_at >= switchover_report_interval) {
            reported_at = now;
            report_wait(here, *asked, progress, "replay",
                        fmt::format("{} has replayed its backlog ({:.1f}MB); writes continue", name,
                                    behind / (1024 * 1024)));
        }
    }
}

}  // namespace repld
