// The loop: takes the next event, if its addressee is able to act.
#include "world.hpp"

#include <algorithm>
#include <exception>

#include "decisions.hpp"

namespace repld::sim {

namespace {

enum class actor { world, machine, daemon, guard, server };

actor actor_of(happening kind) {
    switch (kind) {
        case happening::fault_begins:
        case happening::fault_ends:
        case happening::calm:
        case happening::look_at_health:
        case happening::person_tries:
        case happening::feature_asks:
        case happening::machine_starts:
        case happening::machine_resumes:
        case happening::fence_strikes:
        case happening::stream_breaks:
        case happening::script_is_due: return actor::world;
        case happening::daemon_starts:
        case happening::guard_starts:
        case happening::server_boots: return actor::machine;
        case happening::tick:
        case happening::measures:
        case happening::message_arrives:
        case happening::disk_writes:
        case happening::looks:
        case happening::has_seen:
        case happening::guard_answers:
        case happening::task_goes_on: return actor::daemon;
        case happening::guard_reads:
        case happening::guard_alarm:
        case happening::guard_jump:
        case happening::guard_kills:
        case happening::guard_verifies: return actor::guard;
        case happening::client_writes:
        case happening::stream_data:
        case happening::stream_reply:
        case happening::connects:
        case happening::server_up:
        case happening::replay_done:
        case happening::promotion_done:
        case happening::reads_settings:
        case happening::archives:
        case happening::stop_goes_on:
        case happening::orphan_ends:
        case happening::statement_works: return actor::server;
    }
    return actor::world;
}

}  // namespace

world::world(const schedule& what, recording kept)
    : what_(what),
      kept_(kept),
      network_(what),
      people_(seed_of(what.seed, purpose::people)),
      wal_chance_(seed_of(what.seed, purpose::client)) {
    build_hosts();
}

void world::push(happening kind, duration at, std::uint8_t host_index, std::uint32_t slot,
                 std::uint32_t serial) {
    entry e;
    e.at = std::max(at, now_);
    e.slot = slot;
    e.serial = serial;
    e.kind = kind;
    e.host = host_index;
    queue_.push(e);
}

void world::loop(duration until) {
    while (!ended_ && !queue_.empty() && queue_.first().at <= until) {
        const entry e = queue_.pop();
        now_ = e.at;
        fold(static_cast<std::uint64_t>(e.at.count()) ^
             (static_cast<std::uint64_t>(e.kind) << 56U) ^
             (static_cast<std::uint64_t>(e.host) << 48U));
        dispatch(e);
    }
    if (!ended_) now_ = std::max(now_, until);
}

void world::note_decisions(const host& h, const std::vector<action>& actions) {
    if (!kept_.decisions) return;
    result_.decisions =
        (result_.decisions ^ mark_of(actions, *h.daemon.core, clock(h))) * 0x100000001B3ULL;
}

void world::fold(std::uint64_t value) {
    result_.fingerprint = (result_.fingerprint ^ value) * 0x100000001B3ULL;
    result_.fingerprint ^= result_.fingerprint >> 29U;
}

bool world::is_stopped(const entry& e, const host& h) const {
    const actor who = actor_of(e.kind);
    if (who == actor::world) return false;
    if (now_ < h.paused_until || now_ < h.suspended_until) return true;
    switch (who) {
        case actor::daemon: return now_ < h.daemon.paused_until;
        case actor::guard: return now_ < h.guard.paused_until;
        case actor::server: return hung(h);
        case actor::world:
        case actor::machine: return false;
    }
    return false;
}

// Waiting events go on in the order in which it came; orders to the guard first, because it reads
// all that wait for it before it looks at the time (R30).
void world::release_stalled(host& h) {
    h.daemon.able_since = now_;
    // A woken daemon or guard needs a moment to stop a server that wakes with it.
    h.excused_until = std::max(h.excused_until, now_ + wake_up);
    std::vector<entry> waiting = std::move(h.stalled);
    h.stalled.clear();
    std::stable_partition(waiting.begin(), waiting.end(),
                          [](const entry& e) { return e.kind == happening::guard_reads; });
    for (entry e : waiting) {
        e.at = now_;
        queue_.push(e);
    }
}

void world::dispatch(const entry& e) {
    switch (e.kind) {
        case happening::fault_begins: return fault_begins(e.slot);
        case happening::fault_ends: return fault_ends(e.slot);
        case happening::calm: return calm_down();
        case happening::look_at_health: return look_at_health();
        case happening::person_tries: return person_tries(e.slot);
        case happening::feature_asks: return feature_asks(hosts_[e.host], e);
        case happening::script_is_due: return direction_->due(e.slot);
        case happening::stream_breaks:
            if (streams_[e.slot].live && streams_[e.slot].serial == e.serial) close_stream(e.slot);
            return;
        default: break;
    }
    host& h = hosts_[e.host];
    if (is_stopped(e, h)) {
        h.stalled.push_back(e);
        return;
    }
    switch (e.kind) {
        case happening::machine_starts:
            if (e.serial == h.serial) machine_on(h);
            return;
        case happening::machine_resumes: return machine_resumes(h);
        case happening::fence_strikes: {
            const run_fence_command order = fences_.take(e.slot);
            return run_fence(h, order);
        }
        default: break;
    }
    switch (actor_of(e.kind)) {
        case actor::world: return;
        case actor::machine:
        case actor::daemon: return dispatch_daemon(e, h);
        case actor::guard: return dispatch_guard(e, h);
        case actor::server: return dispatch_server(e, h);
    }
}

void world::dispatch_daemon(const entry& e, host& h) {
    const bool same = e.serial == h.daemon.serial;
    switch (e.kind) {
        case happening::daemon_starts:
            if (same) start_daemon(h);
            return;
        case happening::guard_starts:
            if (e.serial == h.guard.serial) start_guard(h);
            return;
        case happening::server_boots:
            if (e.serial == h.serial && h.on) boot_server(h);
            return;
        case happening::tick: return tick_is_due(h, e);
        case happening::message_arrives: return message_arrives(h, e);
        case happening::disk_writes:
            if (same) state_written(h, e);
            return;
        case happening::measures: return same ? measure_links(h) : void();
        case happening::looks: return looks(h, e);
        case happening::has_seen: return has_seen(h, e);
        case happening::guard_answers: {
            const guard_done done = guard_answers_.take(e.slot);
            if (same) feed(h, done);
            return;
        }
        case happening::task_goes_on: return task_goes_on(h, e);
        default: return;
    }
}

void world::dispatch_guard(const entry& e, host& h) {
    switch (e.kind) {
        case happening::guard_reads: {
            const guard_order order = orders_.take(e.slot);
            // Of another instance of the daemon: it obeys the newest connection only.
            if (e.serial == h.daemon.serial && h.on) guard_reads(h, order);
            return;
        }
        case happening::guard_alarm: return guard_alarm(h, e);
        case happening::guard_jump:
            if (e.serial == h.guard.serial) guard_notices_jump(h);
            return;
        case happening::guard_kills: return guard_kills(h, e);
        case happening::guard_verifies: return guard_verifies(h, e);
        default: return;
    }
}

void world::dispatch_server(const entry& e, host& h) {
    switch (e.kind) {
        case happening::client_writes: return client_writes(h, e);
        case happening::stream_data: return stream_data(e);
        case happening::stream_reply: return stream_reply(e);
        case happening::connects: return connects(h, e);
        case happening::server_up: return server_up(h, e);
        case happening::replay_done:
            if (e.serial == h.pg.serial && h.pg.is == condition::standby) {
                // A paused replay does not get there; the adapter's scan of pg_wal does.
                h.pg.position_known = true;
                h.pg.replayed = h.pg.place.end;
            }
            return;
        case happening::promotion_done: return promotion_done(h, e);
        case happening::reads_settings: return reads_settings(h, e);
        case happening::archives: return archives(h, e);
        case happening::stop_goes_on: return stop_goes_on(h, e);
        case happening::orphan_ends:
            if (e.serial == h.pg.serial && h.pg.is == condition::orphaned) kill_server(h);
            return;
        case happening::statement_works: return statement_works(h, e);
        default: return;
    }
}

host* world::machine_of(node_id id) {
    for (host& h : hosts_)
        if (h.id == id && !h.is_copy) return &h;
    return nullptr;
}

void world::find(checker by, std::string text) {
    if (is_waived(by)) return;
    if (unnoticed_ && by != checker::crash && by != checker::p5_not_healed) {
        result_.healed = true;
        ended_ = true;
        return;
    }
    tell("world", "FOUND: " + text);
    result_.findings.push_back({by, since_start(), std::move(text)});
    const bool ends = direction_ == nullptr || direction_->ends_at_finding;
    if (by != checker::p5_not_healed && ends) ended_ = true;
}

outcome world::run() {
    begin();
    return finish();
}

void world::begin() {
    start_hosts();
    make_cluster();
    if (ended_) return;
    origin_ = now_;
    quiet_network_ = false;
    tell("world", "the schedule begins; n1 leads");
    fault_on_.assign(what_.faults.size(), false);
    flap_down_.assign(what_.faults.size(), false);
    for (std::uint32_t i = 0; i < what_.faults.size(); ++i)
        push(happening::fault_begins, origin_ + what_.faults[i].at, 0, i);
    push(happening::calm, origin_ + what_.calm_at);
}

outcome world::finish() {
    if (!ended_) {
        loop(origin_ + what_.calm_at + what_.patience);
        if (!ended_ && !operator_acts_) check_rejoined();
        if (!ended_ && (operator_acts_ || only_a_person_can_heal())) {
            operator_acts_ = true;
            loop(now_ + 2 * what_.patience);
            if (!ended_) find(checker::no_exit, "no exit: " + ill_because_);
            ended_ = true;
        }
        if (!ended_)
            find(checker::p5_not_healed,
                 "not healed " + std::to_string(what_.patience / std::chrono::seconds(1)) +
                     " s after all faults ended: " + ill_because_);
    }
    result_.ended = since_start();
    fold(result_.events);
    return std::move(result_);
}

}  // namespace repld::sim
