#include "core/node/own_server.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/assert.hpp"
#include "core/restored.hpp"

namespace repld {

namespace {

constexpr duration restart_patience = std::chrono::milliseconds(500);
// A server that is back sooner votes with its position, and may have the most WAL.
constexpr duration return_patience = std::chrono::seconds(5);
// Long enough for another candidate to fetch this server's WAL and win.
constexpr duration disk_full_counts = std::chrono::seconds(3);
// Less than the wait of a candidate that has failed, so its next attempt looks again.
constexpr duration rest_counts = std::chrono::milliseconds(50);

}  // namespace

own_server::own_server(const node_config& config, outbox& out)
    : config_(config), out_(out), durable_(out.durable()) {
    if (config_.role == node_role::witness) seen_.state = server_state::none;
}

void own_server::see(const server_observation& seen, bool leads) {
    if (seen.shut_down_by_person && !seen_.shut_down_by_person)
        left_to_person_until_ = out_.now() + restart_patience;
    const bool starts = seen.state == server_state::starting && seen_.state != seen.state;
    if (seen.advances || starts || (seen.left && !seen_.left)) advanced_at_ = out_.now();
    // A start has its own measure of progress.
    const bool new_verdict = seen.state != server_state::starting &&
                             (seen.hangs || seen.stalled) != (seen_.hangs || seen_.stalled);
    if (seen.advances || seen_.state != seen.state || new_verdict) start_advanced_at_ = out_.now();
    const bool finds_gap = seen.confirmed_past_gap && !seen_.confirmed_past_gap;
    std::vector<standby_seen> streamed = std::exchange(seen_, seen).standbys;
    if (seen_.fault == error_kind::data_damaged) seen_.fit = fitness::unfit;  // R37
    if (seen.stalled) stalled_at_ = out_.now();
    if (seen.waits_for_disk) disk_wait_at_ = out_.now();
    wal_end_ = seen.position ? seen.position->end : lsn{};
    // The list is unknown, not empty: no synchronous standby is given up for it, and none is
    // counted as having caught up.
    if (seen_.without_session && seen_.state == server_state::primary) {
        seen_.standbys = std::move(streamed);
        if (seen_.commits_wait) seen_.position.reset();
    }
    // Only a stopped server's identifier is certain to be read. Without one there may be no data.
    if (seen_.system_identifier != 0 || seen_.state == server_state::stopped)
        has_data_ = seen_.system_identifier != 0;
    // A missing postmaster is the borrower's business, and so is the data that it moves there.
    if (seen_.borrowed) {
        seen_.system_identifier = 0;
        if (seen_.state == server_state::stopped || seen_.state == server_state::orphaned) change();
    }
    seen_at_ = out_.now();
    if (seen_.state == server_state::standby || seen_.state == server_state::primary)
        ran_at_ = out_.now();
    if ((seen_.hangs || seen_.stalled) && !leads) reads_wal_until_ = out_.now() + return_patience;
    frozen_at_.reset();
    if (seen_.state != server_state::stopped) stopped_frozen_ = false;
    if (config_.role == node_role::witness) seen_.state = server_state::none;
    const cluster_state* known = durable_.state();
    foreign_ = known != nullptr ? why_foreign(*known, config_.id, seen_) : std::nullopt;
    if (foreign_) {
        seen_.left.reset();
        return distrust(*foreign_);
    }
    if (seen_.state == server_state::stopped && !seen_.position && is_out_of_order())
        seen_.position = stored_position();
    if (seen_.state == server_state::stopped && !votes_while_stopped()) seen_.position.reset();
    // It was not shut down cleanly, so it has no position until it is started.
    if (seen_.state == server_state::stopped && !seen_.position && !is_busy()) votes_until_ = {};
    if (known != nullptr) note_shown();
    if (finds_gap && in_force(rule::gap_voids_data)) {
        void_data();
        out_.write();
    }
    const bool by_itself = leads && seen_.state == server_state::primary;
    if (!by_itself) judge_timeline();
    if (seen_.position || durable_.rejoining) last_worth_ = own_worth();
    // A primary that needs no standby's confirmation may lose its last WAL as any server may.
    const bool confirms =
        seen_.state == server_state::standby ||
        (by_itself && known != nullptr && known->sync && known->sync->slack() > 0);
    if (confirms && seen_.position && is_record_end(last_worth_->end)) note_flushed(*last_worth_);
}

bool own_server::was_stalled(duration within) const {
    return stalled_at_ && (seen_.stalled || out_.now() - *stalled_at_ < within) &&
           in_force(rule::stall_is_no_hang);
}

bool own_server::waited_for_disk(duration within) const {
    return disk_wait_at_ && (seen_.waits_for_disk || out_.now() - *disk_wait_at_ < within);
}

void own_server::note_flushed(const wal_position& end) {
    if (end > durable_.flushed && counts_from_disk(end)) out_.change().flushed = end;
}

wal_position own_server::shrunk_from() const {
    const auto end = seen_.position ? own_worth() : stored_position();
    const bool shrunk = end && durable_.state() != nullptr &&
                        worth(*end) < worth(durable_.flushed) &&
                        in_force(rule::shrunk_wal_remembered);
    return shrunk ? durable_.flushed : wal_position{};
}

// Without the history of its timeline, only a position on an assigned one can be judged.
bool own_server::counts_from_disk(const wal_position& end) const {
    const cluster_state* known = durable_.state();
    return known != nullptr && known->gave_out(end.timeline) && !holds_nothing() &&
           !durable_.rejoining && !is_unproven(*known, config_.id, durable_.origin, end.timeline);
}

std::optional<wal_position> own_server::stored_position() const {
    const bool counts = seen_.left && !seen_.lacks && counts_from_disk(*seen_.left) &&
                        in_force(rule::stopped_wal_read);
    return counts ? seen_.left : std::nullopt;
}

// R15: it stays down; or it was shut down on its own timeline, and cannot be started as a primary
// any more.
bool own_server::votes_while_stopped() const {
    const cluster_state* known = durable_.state();
    if (!seen_.position || known == nullptr) return false;
    if (is_out_of_order() && stored_position() && counts_from_disk(*seen_.position)) return true;
    const timeline_id own = seen_.position->timeline;
    return known->gave_out(own) && !is_of_another(*known, config_.id, own) &&
           (seen_.start_deferred || seen_.keeps_unlogged ||
            durable_.is_closed({durable_.own_term, config_.id}));
}

bool own_server::waits_to_vote() const {
    return out_.now() < votes_until_ && durable_.promise.to.node == config_.id;
}

bool own_server::is_about_to_vote() const {
    const server_state state = seen_.state;
    return waits_to_vote() && (state == server_state::unknown || state == server_state::orphaned ||
                               (state == server_state::stopped && (!seen_.position || is_busy())));
}

bool own_server::is_out_of_order() const {
    if (doing<start_standby>() != nullptr)
        return seen_.state == server_state::starting && start_stalled_for() >= return_patience;
    return seen_.state == server_state::stopped && out_.now() - ran_at_ >= return_patience &&
           (seen_.left || out_.now() >= reads_wal_until_);
}

bool own_server::recovers() const {
    if (seen_.finds_end || seen_at_ == boot_time{}) return true;
    // A promotion that failed has left no WAL of its own.
    return seen_.left && seen_.left->timeline == durable_.state()->last_timeline() &&
           seen_.state != server_state::standby && out_.now() - advanced_at_ < salvage_stall_limit;
}

// It continues its timeline, so it needs all the WAL that it has ever written there.
bool own_server::awaits_lease(const cluster_state& known) const {
    if (seen_.state != server_state::stopped || !seen_.keeps_unlogged ||
        !in_force(rule::unlogged_kept))
        return false;
    if (!in_force(rule::resumes_own_history)) return true;
    const bool hands_over =
        known.switchover && known.switchover->at == switchover_plan::phase::handing_over;
    if (known.leader != config_.id || hands_over || is_unsure() || durable_.rejoining ||
        durable_.went_back || durable_.other_era)
        return false;
    const std::optional<wal_position>& end = seen_.position ? seen_.position : seen_.left;
    if (!end) return seen_.finds_end || out_.now() - advanced_at_ < return_patience;
    return end->timeline == known.last_timeline() && *end >= durable_.flushed &&
           !(durable_.written && durable_.written->end > *end);
}

// R26: a rewind removes every trace of a timeline, but other servers may have followed this one.
void own_server::note_shown() {
    const cluster_state& known = *durable_.state();
    const timeline_id own = seen_.position ? seen_.position->timeline : 0;
    const timeline_id highest =
        std::max({own, seen_.strayed, seen_.heard_of.empty() ? 0 : seen_.heard_of.back(),
                  in_force(rule::foreign_reserved) ? seen_.archive.foreign : 0});
    wal_origin origin = durable_.origin;
    if (highest > known.last_timeline()) origin.shown = std::max(origin.shown, highest);
    // Nodes that know a newer value must not take this server's own writes for its source's.
    if (own > 1 && own == seen_.strayed && (!known.gave_out(own) || strayed_by(known)))
        origin = {own - 1, 0, origin.shown, origin.diverged};
    record(origin);
}

void own_server::record(const wal_origin& origin) {
    if (origin == durable_.origin) return;
    out_.change().origin = origin;
    out_.write();
}

void own_server::judge_timeline() {
    if (!seen_.position || durable_.state() == nullptr) return;
    seen_.position = by_history(*durable_.state(), seen_.ancestors, *seen_.position);
    // R41: both eras have given out this number. Neither PostgreSQL nor pg_rewind would notice.
    const timeline_id own = seen_.position->timeline;
    if (durable_.old_era_data && durable_.old_era_data->contains(own) &&
        durable_.state()->gave_out(own))
        seen_.strayed = own;
}

void own_server::hear_value() {
    if (seen_.state != server_state::primary) judge_timeline();
}

// --- the task -----------------------------------------------------------------------------------

std::uint64_t own_server::run(server_task what, std::uint64_t after) {
    REPLD_ASSERT(config_.role == node_role::data);
    if (before_tasks_) before_tasks_();
    running_ = what;
    task_begun_at_ = out_.now();
    // A kill that fails is not repeated at once.
    if (std::holds_alternative<fence_server>(what)) start_advanced_at_ = out_.now();
    frozen_at_.reset();
    if (!std::holds_alternative<freeze_server>(what)) stopped_frozen_ = false;
    ++task_;
    out_.when_durable(after, run_server_task{task_, std::move(what)});
    return task_;
}

std::optional<server_task> own_server::end(const server_task_done& e) {
    if (e.task != task_ || !running_) return std::nullopt;
    const bool waits_for_disk =
        doing<freeze_server>() != nullptr || doing<salvage_wal>() != nullptr ||
        doing<follow_upstream>() != nullptr || doing<set_commit_rule>() != nullptr ||
        doing<fence_server>() != nullptr || doing<seal_server>() != nullptr;
    if (waits_for_disk && e.failure && e.failure->code == errc::timed_out)
        out_.speeds().note_timeout(task_age());
    if (doing<freeze_server>() != nullptr && e.failure && e.failure->kind == error_kind::disk_full)
        disk_full_until_ = out_.now() + disk_full_counts;
    std::optional<server_task> ended = std::move(running_);
    running_.reset();
    return ended;
}

void own_server::abandon() {
    out_.speeds().note_timeout(task_age());
    running_.reset();
    ++task_;
}

node_id own_server::pointed_at_by_task() const {
    if (const auto* t = doing<follow_upstream>()) return t->upstream;
    if (const auto* t = doing<rejoin_server>()) return t->upstream;
    if (const auto* t = doing<start_standby>()) return t->upstream;
    return 0;
}

// --- results of tasks ---------------------------------------------------------------------------

void own_server::cut_off() {
    seen_.upstream = 0;
    seen_.streaming = false;
}

void own_server::cut_off(const std::optional<wal_position>& end) {
    cut_off();
    seen_.position = end;
}

void own_server::freeze(const std::optional<wal_position>& end) {
    stopped_frozen_ = seen_.state == server_state::stopped;
    cut_off(end);
    if (stopped_frozen_ && !votes_while_stopped()) seen_.position.reset();
}

void own_server::freeze_early(const std::optional<wal_position>& end) {
    if (!end) return cut_off();
    cut_off(end);
    seen_at_ = frozen_at_ = out_.now();
}

void own_server::stop_for_good(const std::optional<wal_position>& left) {
    stop();
    seen_.left = left;
    advanced_at_ = out_.now();
    seen_.position.reset();
}

// Counts until the next look.
void own_server::start() {
    if (seen_.state != server_state::stopped) return;
    seen_.state = server_state::starting;
    seen_.position.reset();
}

// The server may have been started or not. Only the next look tells.
void own_server::change() {
    seen_.state = server_state::unknown;
    seen_.position.reset();
}

// R13: it cannot write any more, but may still be alive.
void own_server::shut_down() {
    seen_.state = server_state::unknown;
    seen_.reason = "it is shutting down";
}

void own_server::distrust(std::string why) {
    seen_.position.reset();
    seen_.position_unknown = std::move(why);
}

std::string own_server::why_no_position() const {
    if (seen_.position_unknown.empty()) return "its WAL position is unknown";
    return fmt::format("its WAL position is unknown: {}", seen_.position_unknown);
}

bool own_server::is_at_rest() const {
    return seen_.state == server_state::standby && seen_.position && !seen_.streaming && seen_at_ &&
           out_.now() - *seen_at_ <= rest_counts;
}

bool own_server::is_just_frozen() const {
    return frozen_at_ == out_.now() && is_at_rest();
}

bool own_server::must_freeze(node_id for_leader) const {
    if (!in_force(rule::frozen) || config_.role != node_role::data) return false;
    // Its configuration may still name another upstream, which counts at its next start.
    if (seen_.state == server_state::stopped) return !stopped_frozen_;
    if (seen_.state != server_state::standby) return false;
    return seen_.upstream != for_leader && (seen_.upstream != 0 || seen_.streaming);
}

// --- the part of its WAL that counts ------------------------------------------------------------

// Neither its position nor pg_rewind shows where the two histories part: pg_rewind only compares
// timeline numbers.
bool own_server::strayed_by(const cluster_state& known) const {
    return in_force(rule::strayed_is_cloned) && seen_.strayed != 0 &&
           is_of_another(known, config_.id, seen_.strayed);
}

// A dead end is no part of the cluster's history, so a rewind removes all of it.
bool own_server::strayed() const {
    const cluster_state* known = durable_.state();
    return known != nullptr && strayed_by(*known) &&
           (durable_.old_era_data || !is_dead_end(*known, seen_.strayed));
}

bool own_server::unproven_by(const cluster_state& known) const {
    return seen_.position &&
           is_unproven(known, config_.id, durable_.origin, seen_.position->timeline);
}

bool own_server::unproven() const {
    return durable_.state() != nullptr && unproven_by(*durable_.state());
}

void own_server::note_source(node_id source, timeline_id up_to) {
    record({up_to, source, durable_.origin.shown});
}

// A stopped server whose data are being replaced (R25) has no WAL that a candidate could lack: its
// old data do not count any more, and it has no position until a leader starts it. The same is true
// of a server that strayed, which will be cloned, of one that joined diverged, and of another
// database.
bool own_server::holds_nothing() const {
    return strayed() || foreign_ || durable_.origin.diverged ||
           (durable_.rejoining && seen_.state == server_state::stopped);
}

wal_position own_server::worth(const wal_position& position) const {
    // A timeline above all known ones comes from a newer value that this node has not heard of yet.
    const cluster_state* known = durable_.state();
    if (known == nullptr || position.timeline > known->last_timeline()) return position;
    return locate(*known, position).counts;
}

// The part of the own position that certainly counts (R16, R26). On an unknown timeline that is the
// part before it left a known one. More may count, if PostgreSQL followed its upstream to a new
// leader before this daemon heard of that; or less, if somebody promoted a server by hand.
std::optional<wal_position> own_server::own_worth() const {
    const cluster_state* known = durable_.state();
    if (!seen_.position || known == nullptr) return seen_.position;
    const auto counts = [&](timeline_id timeline) {
        return known->gave_out(timeline) &&
               !is_unproven(*known, config_.id, durable_.origin, timeline);
    };
    if (counts(seen_.position->timeline)) return worth(*seen_.position);
    for (auto it = seen_.ancestors.rbegin(); it != seen_.ancestors.rend(); ++it)
        if (counts(it->timeline)) return worth(*it);
    return seen_.position;
}

std::optional<wal_position> own_server::held() const {
    if (!has_data_ || holds_nothing() || durable_.rejoining || seen_.lacks) return std::nullopt;
    if (seen_.left) return worth(*seen_.left);
    if (last_worth_) return last_worth_;
    const auto& written = durable_.written;
    if (!written || written->under.node != config_.id || durable_.voided != 0) return std::nullopt;
    return worth(written->end);
}

// --- R25 ----------------------------------------------------------------------------------------

void own_server::trust_data() {
    out_.change().voided = 0;
    out_.change().data_unsure = false;
}

// The agreed value shows that no other node relies on this member's former data.
void own_server::forget_void(const cluster_state& agreed, nonce heard_by_leader) {
    // Another node leads, which certainly has everything.
    if (durable_.data_unsure && agreed.leader != config_.id) {
        out_.change().data_unsure = false;
        out_.write();
    }
    // A heartbeat that was sent before the loss cannot name its number.
    if (durable_.voided == 0 || heard_by_leader != durable_.voided || strayed()) return;
    if (agreed.sync && agreed.sync->members.contains(config_.id)) {
        const auto known = agreed.sync->readmitted.find(config_.id);
        if (known == agreed.sync->readmitted.end() || known->second != durable_.voided) return;
    }
    out_.change().voided = 0;
    out_.write();
}

void own_server::join(wal_origin found) {
    joining_ = true;
    found.shown = std::max(found.shown, durable_.origin.shown);
    if (in_force(rule::join_remembered)) out_.change().origin = found;
}

void own_server::enter_era(const cluster_state& later) {
    const bool joined = std::exchange(joining_, false) && later.find(config_.id) != nullptr;
    if (config_.role != node_role::data || joined || later.leader == config_.id)
        return out_.change().old_era_data.reset();
    auto& foreign = out_.change().old_era_data;
    if (!foreign) foreign.emplace();
    for (const timeline_entry& own : durable_.state()->timelines)
        if (std::none_of(later.timelines.begin(), later.timelines.end(), [&](const auto& e) {
                return e.timeline == own.timeline && e.by == own.by;
            }))
            foreign->insert(own.timeline);
}

void own_server::leave_old_era() {
    joining_ = false;
    if (!durable_.old_era_data) return;
    out_.change().old_era_data.reset();
    out_.write();
}

bool own_server::is_unsure() const {
    return in_force(rule::unsure_asks_everybody) &&
           (durable_.data_unsure || holds_nothing() ||
            (durable_.voided != 0 && in_force(rule::void_in_s)));
}

}  // namespace repld
