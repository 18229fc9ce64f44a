#include "core/node/keeper.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/assert.hpp"
#include "core/node/hung_server.hpp"
#include "core/restored.hpp"

namespace repld {

namespace {

constexpr duration retry_most = std::chrono::seconds(30);
constexpr duration rejoin_start_patience = std::chrono::seconds(10);
// R15: a stopped server has a vote, and its daemon can read its WAL.
constexpr duration time_to_vote = std::chrono::seconds(10);

std::string diverged(const wal_position& own, const wal_position& fork) {
    if (!fork.end.valid())
        return fmt::format("its WAL ({}) has diverged from the cluster", to_string(own));
    return fmt::format("its WAL ({}) has diverged from the cluster at {}", to_string(own),
                       to_string(fork));
}

duration growing(duration first, unsigned failures) {
    return std::min(retry_most, first * (1U << std::min(failures, 6U)));
}

}  // namespace

keeper::keeper(const node_config& config, outbox& out, standing& role, own_server& postgres,
               const others& heard, guard_watch& guard, const voter& votes,
               const identity& identity, leaving& leaving, leader& leader, successor& successor)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(heard),
      followed_(heard.leader()),
      guard_(guard),
      voter_(votes),
      identity_(identity),
      leaving_(leaving),
      leader_(leader),
      successor_(successor),
      upstream_(config, out, role, postgres, heard, votes),
      rejoin_(out, postgres) {}

void keeper::look() {
    // R25: it lets clients in, so its data are whole. The rejoin ended before it could report
    // success.
    if (server_.state == server_state::standby && !postgres_.is_busy() && !rejoin_.is_waiting())
        rejoin_.end();
    if (server_.state == server_state::standby) failed_start_.reset();
    if (standing_.leads()) failed_rejoin_.reset();
    if (std::exchange(paused_primary_, server_.paused_primary) != server_.paused_primary)
        not_before_ = now_;
    distrust_strayed();
    rejoin_.look();
    postgres_.see_unable(cannot_confirm());
}

bool keeper::cannot_confirm() const {
    if (standing_.leads() || durable_.state() == nullptr || server_.streaming) return false;
    if (failed_start_ && !server_.start_deferred) return true;
    const step_action next = decide_next_step(gather_facts(nullptr)).action;
    return next == step_action::rewind || next == step_action::clone;
}

void keeper::wake(alarm& next) const {
    next.at(not_before_);
    next.at(fence_again_);
    upstream_.wake(next);
}

void keeper::show(node_view& v) const {
    if (durable_.state() == nullptr || others_.leader_to_follow() == 0) return;
    const upstream_choice chosen = upstream_.choose();
    v.upstream = chosen.upstream;
    v.upstream_reason = chosen.reason;
    v.step = decide_next_step(gather_facts(nullptr));
    v.step_failed = failed_start_ || failed_rejoin_;
}

// --- results of its tasks -----------------------------------------------------------------------

void keeper::ended(const server_task& task, const server_task_done& e) {
    if (std::holds_alternative<fence_server>(task)) return fenced(e);
    if (std::holds_alternative<start_standby>(task)) return started(e);
    if (const auto* rejoin = std::get_if<rejoin_server>(&task)) return rejoined(*rejoin, e);
    if (const auto* proof = std::get_if<verify_wal>(&task)) return verified(*proof, e);
    if (const auto* follow = std::get_if<follow_upstream>(&task)) pointed(*follow, e);
}

void keeper::fenced(const server_task_done& e) {
    if (e.ok) postgres_.stop_for_good(e.position);
    if (rejoin_.is_freezing(e.task)) rejoin_.frozen(e);
    if (e.ok) return;
    out_.say(severity::error, "fence_failed", fmt::format("could not stop PostgreSQL: {}", e.text));
    fence_again_ = now_ + std::chrono::milliseconds(100);
}

void keeper::started(const server_task_done& e) {
    failed_start_ = e.ok ? std::nullopt : std::optional(e);
    if (e.ok) {
        // An earlier rewind was interrupted, and has been finished before the start.
        if (!e.text.empty()) out_.say(severity::notice, "node_rejoin", e.text);
        start_failures_ = 0;
        rejoin_.end();
        postgres_.start();
        postgres_.explain({});
    } else {
        const std::string failed = "could not start PostgreSQL";
        const bool says_so = e.text.starts_with(failed);  // display only
        postgres_.explain(says_so ? e.text : fmt::format("{}: {}", failed, e.text));
        if (server_.start_deferred)
            out_.say(severity::info, "", postgres_.explanation());
        else
            out_.say(severity::error, "start_failed", postgres_.explanation());
        not_before_ = now_ + growing(std::chrono::seconds(1), start_failures_++);
    }
    out_.put(observe_now{});
}

void keeper::pointed(const follow_upstream& task, const server_task_done& e) {
    if (e.ok) {
        out_.say(severity::notice, "standby_follow",
                 upstream_.reason().empty()
                     ? fmt::format("now following {}", durable_.name_of(task.upstream))
                     : fmt::format("now following {} ({})", durable_.name_of(task.upstream),
                                   upstream_.reason()));
        postgres_.point_at(task.upstream);
        stalled_since_ = now_;
        postgres_.explain({});
    } else {
        postgres_.explain(
            fmt::format("could not follow {}: {}", durable_.name_of(task.upstream), e.text));
        out_.say(severity::warning, "follow_failed", postgres_.explanation());
    }
    not_before_ = now_ + (e.ok ? std::chrono::seconds(2) : std::chrono::seconds(1));
    out_.put(observe_now{});
}

void keeper::verified(const verify_wal& task, const server_task_done& e) {
    if (e.ok) {
        const cluster_state& known = *durable_.state();
        postgres_.note_source(durable_.origin.source, task.own.timeline);
        // It was in doubt as the parent of a later timeline.
        if (is_unproven(known, config_.id, durable_.origin, task.own.timeline))
            postgres_.note_source(task.source, known.last_timeline());
        failed_rejoin_.reset();
        return postgres_.explain({});
    }
    postgres_.explain(
        fmt::format("could not verify that its WAL on timeline {} is the cluster's ({}); if it "
                    "reads the archive, run \"SELECT pg_switch_wal()\" on the primary",
                    task.own.timeline, e.text));
    failed_rejoin_ = e;
    not_before_ = now_ + std::chrono::seconds(1);
    out_.put(observe_now{});
}

void keeper::rejoined(const rejoin_server& task, const server_task_done& e) {
    failed_rejoin_ = e.ok ? std::nullopt : std::optional(e);
    if (rejoin_.done(task, e)) {
        rejoin_failures_ = 0;
    } else {
        if (rejoin_failures_ == 0)
            out_.say(severity::error, "rejoin_failed", postgres_.explanation());
        not_before_ = retry_at_ = now_ + growing(std::chrono::seconds(2), rejoin_failures_++);
    }
    postgres_.change();
    out_.put(observe_now{});
}

// --- time ---------------------------------------------------------------------------------------

void keeper::time_passes() {
    upstream_.time_passes();
    if (leaving_.has_left()) return;
    if (!standing_.leads()) guard_.settle(server_.state);
    finish_leaving();
    if (fence_marked() || durable_.has_left() || leaving_.has_left()) return;
    if (config_.role != node_role::data || !durable_.in_cluster() || standing_.leads()) return;
    // R16: a catch-up may last minutes, and its election is lost once another node has the lease.
    if (postgres_.doing<catch_up>() != nullptr && voter_.lease_granted()) {
        standing_.give_way();
        postgres_.run(freeze_server{});
    }
    if (const hang_remedy remedy = remedy_for_hang(postgres_, others_, durable_);
        remedy != hang_remedy::none) {
        const bool to_vote = remedy == hang_remedy::kill_to_vote;
        if (to_vote) postgres_.stay_down(time_to_vote);
        out_.say(
            severity::warning, "server_stop",
            fmt::format("killing PostgreSQL, which hangs, {}{}{}",
                        to_vote ? "so that this node can vote in the election" : "to restart it",
                        server_.reason.empty() ? "" : ": ", server_.reason));
        postgres_.run(fence_server{now_, "it hangs"});
        return;
    }
    if (postgres_.is_busy() && server_.state != server_state::primary && !waits_in_vain()) return;
    if (server_.state == server_state::standby && successor_.makes_room())
        return successor_.freeze();
    // Synchronous commits on a new leader may be waiting for this server, so no delay outlasts the
    // leader under which it began.
    if (others_.leader_to_follow() != 0 &&
        std::exchange(led_under_, followed_->under) != followed_->under)
        not_before_ = now_;
    const bool may_write =
        server_.state == server_state::primary || server_.state == server_state::orphaned;
    if (now_ < not_before_ && !may_write) return;
    switch (server_.state) {
        case server_state::none:
        case server_state::unknown: return;
        case server_state::starting:
            if (server_.wants_upstream && !durable_.is_out_of_service()) end_waiting();
            return;
        case server_state::primary:
            if (durable_.state() != nullptr && leader_.reclaim_paused()) return;
            return fence_if_writable();
        case server_state::orphaned: return fence_if_writable();
        case server_state::stopped:
            if (durable_.self() == nullptr)
                return;  // a node that is joining sees to its server itself
            if (durable_.is_out_of_service()) return postgres_.explain("drained");
            // R34: a person may have stopped it for the pause, and will start it again.
            if (others_.pause_forbids(*durable_.accepted)) return;
            // R26.9: an operator is about to put the right data directory back.
            if (server_.outdated && postgres_.foreign())
                return postgres_.explain(*postgres_.foreign());
            if (postgres_.awaits_lease(others_.newest().value)) return stay_down();
            if ((postgres_.stays_down() || server_.lacks) && others_.leader_to_follow() == 0)
                return;
            if (postgres_.is_left_to_person() || server_.start_deferred ||
                postgres_.waits_to_vote())
                return;
            break;
        case server_state::standby:
            if (leaving_.is_asked() || voter_.is_promising() || standing_.stands()) return;
    }
    take(decide_next_step(gather_facts(nullptr)));
}

// R58
void keeper::stay_down() {
    const char* const text =
        "PostgreSQL stays down until this node is the primary again, because a start as a standby "
        "would empty its unlogged tables";
    if (postgres_.explanation() == text) return;
    postgres_.explain(text);
    out_.say(severity::notice, "unlogged_kept", text);
}

// The server waits for WAL, as after a rewind. Only a leader has that WAL.
void keeper::end_waiting() {
    const node_id leader = others_.leader_to_follow();
    if (leader != 0 && !lacks_for_good()) {
        out_.say(severity::notice, "server_start",
                 fmt::format("PostgreSQL is waiting for WAL; restarting it as a standby of {}",
                             durable_.name_of(leader)));
        postgres_.run(start_standby{leader});
        return;
    }
    // While it waits, this node can make no promise, and without one it can follow no leader.
    if (leader == 0) postgres_.stay_down(time_to_vote);
    out_.say(severity::notice, "server_stop",
             leader == 0
                 ? "stopping PostgreSQL, which is waiting for WAL from a failed primary"
                 : "stopping PostgreSQL, which is waiting for WAL that was lost in a failover");
    postgres_.run(fence_server{now_ + std::chrono::milliseconds(400), "waiting for WAL"});
}

// After a rewind a start may wait for WAL for a minute. This node can make no promise meanwhile.
bool keeper::waits_in_vain() const {
    const node_id source = postgres_.pointed_at_by_task();
    if (server_.state != server_state::starting || !server_.wants_upstream) return false;
    if (source == 0) return postgres_.is_out_of_order() && others_.leader_to_follow() == 0;
    return lacks_for_good() || (source != others_.leader_to_follow() && !voter_.lease_granted());
}

// The daemon may end when no server here is writable, and none can become writable without a
// daemon. During a pause a server that is down or out of sight is no obstacle: a person looks after
// it, and may have moved its data directory.
void keeper::finish_leaving() {
    const bool works = postgres_.is_busy() && postgres_.doing<lend_server>() == nullptr;
    if (!leaving_.is_asked() || standing_.leads() || works) return;
    const bool down = server_.state == server_state::stopped;
    const bool unseen = server_.state == server_state::unknown;
    const bool quiet =
        config_.role != node_role::data || !durable_.in_cluster() || !durable_.accepted ||
        durable_.has_left() || server_.state == server_state::standby ||
        (down && (leaving_.host_ends() || start_failures_ > 0 || server_.lacks ||
                  postgres_.foreign() || server_.start_deferred || identity_.is_copy() ||
                  durable_.self() == nullptr || postgres_.awaits_lease(others_.newest().value))) ||
        ((down || unseen) &&
         (others_.pause_forbids(*durable_.accepted) || durable_.is_out_of_service()));
    if (quiet && voter_.may_stop()) leaving_.leave();
}

// Writable without a lease: by a person, by an old unit file, or by a daemon that died. Or its
// postmaster is dead and a backend may still commit.
void keeper::fence_if_writable() {
    if (config_.role != node_role::data || !durable_.in_cluster() || standing_.leads()) return;
    // The fence ends any other task (a repointing, a long rewind). No such task makes a server
    // writable, so a person did.
    if (postgres_.is_busy() &&
        (server_.state != server_state::primary || postgres_.doing<fence_server>() != nullptr))
        return;
    // Only a failed fence delays the next one. The delay of other tasks (not_before_) may be
    // seconds, and a server that was promoted by hand would go on writing.
    if (now_ < fence_again_) return;
    if (server_.state == server_state::orphaned) {
        postgres_.run(fence_server{now_, "the postmaster exited unexpectedly"});
        return;
    }
    if (server_.state != server_state::primary) return;
    // It may have been a synchronous standby. It is not known any more which of the commits that it
    // confirmed it still has (R25).
    const cluster_state* s = durable_.state();
    if (s != nullptr && s->sync && s->sync->members.contains(config_.id) && server_.position &&
        is_of_another(*s, config_.id, server_.position->timeline) && !identity_.is_copy()) {
        postgres_.void_data();
        out_.write();
    }
    rejoin_.start_over();
    // Until repld starts it, a start by hand would stream from its former upstream (R26.8).
    not_before_ = now_;
    postgres_.explain("fenced: it was writable without a lease");
    out_.say(severity::warning, "fence",
             "fencing PostgreSQL because it is writable without a lease");
    postgres_.run(fence_server{now_ + std::chrono::milliseconds(400), "writable without a lease"});
}

// --- under the leader (R18) ---------------------------------------------------------------------

// Precondition: there is a cluster state.
wal_history keeper::history() const {
    const cluster_state& known = *durable_.state();
    if (!server_.position) return wal_history::unknown;
    if (upstream_.ahead_of_the_news()) return wal_history::newer_primary;
    if (is_before_upgrade(known, *server_.position)) return wal_history::before_upgrade;
    if (locate(known, *server_.position).is == lineage::relation::on_branch)
        return wal_history::shared;
    return left_by_restore(known, *server_.position) ? wal_history::past_restore
                                                     : wal_history::diverged;
}

// Invalid: it has not left the cluster's history, or that is not known.
wal_position keeper::fork_point() const {
    if (!server_.position) return {};
    const lineage where = locate(*durable_.state(), *server_.position);
    if (where.is == lineage::relation::on_branch) return {};
    // Its timeline is not in the register: the fork is where that timeline left a known one.
    const auto worth = postgres_.own_worth();
    return !where.counts.end.valid() && worth && worth->end < server_.position->end ? *worth
                                                                                    : where.counts;
}

standby_facts keeper::gather_facts(const rejoin_now* wish) const {
    standby_facts f;
    f.server = is_starting() ? server_state::starting : server_.state;
    f.requested = wish != nullptr;
    f.clone_requested = wish != nullptr && wish->afresh;
    f.has_primary = others_.leader_to_follow() != 0 && others_.knows_its_value();
    f.paused = !durable_.accepted || others_.pause_forbids(*durable_.accepted);
    f.drained = durable_.is_out_of_service();
    if (server_.upstream != 0) f.link = standby_facts::link_state::elsewhere;
    f.streaming = server_.streaming;
    f.needs_restart = !server_.start_again.empty();
    f.foreign = postgres_.foreign().has_value();
    f.strayed = postgres_.strayed();
    if (f.paused && durable_.state() != nullptr) {
        const node_id primary = durable_.state()->leader;
        f.paused_primary = server_.paused_primary;
        f.points_at_primary = server_.upstream == primary;
        f.primary_is_silent = !others_.leader_claims() && durable_.promise.to.node == primary;
    }
    if (!f.has_primary) return f;

    const cluster_state& known = *durable_.state();
    f.allowed =
        wish != nullptr ? wish->allow.value_or(known.settings.rejoin) : known.settings.rejoin;
    f.history = history();
    const auto& failed = failed_start_ ? failed_start_ : failed_rejoin_;
    if (failed && failed->failure) f.fault = failed->failure->kind;
    if (f.fault == error_kind::other) f.fault = server_.fault;
    const member* me = durable_.self();
    f.leaving = me == nullptr || (me->leaving && !known.is_voter(config_.id) &&
                                  !(known.sync && known.sync->members.contains(config_.id)));
    node_id upstream = upstream_.choose().upstream;
    if (upstream == 0 && f.requested) upstream = others_.leader_to_follow();
    f.upstream_chosen = upstream != 0;
    if (upstream != 0 && upstream == server_.upstream) f.link = standby_facts::link_state::chosen;
    // Only once: a start does not change a setting that comes from the server's command line.
    f.pinned = server_.keeps_timeline && !timeline_released_ && server_.position &&
               server_.position->timeline != known.last_timeline();
    f.unverified = needs_proof();
    f.wal_gone = f.server == server_state::standby
                     ? server_.wal_gone && upstream == others_.leader_to_follow()
                     : lacks_for_good();
    f.cannot_rewind = server_.cannot_rewind;
    f.rejoining = durable_.rejoining;
    f.old_era = durable_.old_era_data && in_force(rule::old_era_data_kept) &&
                (wish == nullptr || wish->automatic);
    f.exhausted = rejoin_.is_exhausted();
    const wal_position end = server_.position.value_or(server_.left.value_or(durable_.flushed));
    for (const auto& lost : {unaccepted_loss(known), unaccepted_loss(known, durable_.confirmed)})
        f.has_lost_wal |= lost && !durable_.rejoining && has_lost_wal(known, end, *lost);
    return f;
}

std::string keeper::describe(const standby_step& step) const {
    const wal_position own = server_.position.value_or(wal_position{});
    const std::string upstream = durable_.name_of(server_.upstream);
    switch (step.cause) {
        case step_cause::streaming: return fmt::format("it is streaming from {}", upstream);
        case step_cause::not_streaming:
            if (step.action == step_action::follow)
                return fmt::format("its WAL ({}) has not diverged from the cluster",
                                   to_string(own));
            return fmt::format("not streaming from {}{}{}", upstream,
                               server_.reason.empty() ? "" : ": ", server_.reason);
        case step_cause::not_running:
            return is_starting() ? "PostgreSQL is starting" : "PostgreSQL is not running";
        case step_cause::unresponsive: return "PostgreSQL is not responding";
        case step_cause::may_be_writable: return "PostgreSQL must be stopped first";
        case step_cause::needs_restart: return server_.start_again;
        case step_cause::pinned:
            return fmt::format("recovery_target_timeline keeps it on timeline {}", own.timeline);
        case step_cause::no_primary: return "there is no primary to follow";
        case step_cause::no_upstream: return "its upstream has not answered yet";
        case step_cause::drained: return "drained";
        case step_cause::leaving: return "this node is no longer a member";
        case step_cause::unverified: return "its WAL has not been verified against the primary yet";
        case step_cause::unmatched:
            return fmt::format(
                "it does not stream until the paused primary is seen to have its last WAL "
                "record{}{}",
                server_.reason.empty() ? "" : ": ", server_.reason);
        case step_cause::no_position: return postgres_.why_no_position();
        case step_cause::newer_primary:
            return fmt::format(
                "its WAL ({}) comes from a newer primary that this node does not know yet",
                to_string(own));
        case step_cause::upgrade_pending:
            return fmt::format("waiting for its turn to be upgraded to PostgreSQL {}",
                               durable_.state()->upgraded.value_or(upgraded_data{}).version);
        case step_cause::requested: return "a re-clone was requested";
        case step_cause::interrupted: return "an earlier rejoin was interrupted";
        case step_cause::diverged: return diverged(own, fork_point());
        case step_cause::cannot_rewind:
            return diverged(own, fork_point()) +
                   ", and pg_rewind needs wal_log_hints = on or data checksums";
        case step_cause::past_restore:
            return fmt::format("the primary was restored to {}, and this server has later WAL ({})",
                               to_string(fork_point()), to_string(own));
        case step_cause::wal_removed:
            return fmt::format("the WAL it needs has been removed on {}", upstream);
        case step_cause::wal_lost:
            return fmt::format(
                "it was rewound and needs WAL up to {}, which was lost in a failover",
                to_string(server_.lacks.value_or(own)));
        case step_cause::strayed:
        case step_cause::foreign: break;
    }
    return server_.position_unknown;
}

// Without an operator.
void keeper::take(const standby_step& step) {
    upstream_choice chosen;
    if (others_.leader_to_follow() != 0 && others_.knows_its_value() &&
        server_.state == server_state::standby) {
        chosen = upstream_.choose();
        upstream_.explain(chosen.reason);
        upstream_.await_news(step.cause == step_cause::newer_primary);
    }
    if (step.cause == step_cause::not_streaming || step.cause == step_cause::wal_removed)
        postgres_.leave_old_era();
    switch (step.action) {
        case step_action::none: return note_streaming();
        case step_action::wait: return wait(step);
        case step_action::start:
            if (step.cause == step_cause::not_running) {
                standing_.give_way();
                out_.say(severity::notice, "server_start",
                         "PostgreSQL is not running; starting it as a standby");
            } else {
                out_.say(severity::warning, "server_start",
                         fmt::format("restarting PostgreSQL: {}", describe(step)));
            }
            timeline_released_ = timeline_released_ || step.cause == step_cause::pinned;
            if (step.cause == step_cause::pinned) restarted_at_ = server_.position;
            postgres_.run(start_standby{others_.leader_to_follow()});
            return;
        case step_action::detach:
            not_before_ = now_ + std::chrono::milliseconds(200);
            postgres_.run(freeze_server{});
            return;
        case step_action::verify: return verify();
        case step_action::follow:
            if (chosen.upstream == 0) return point_at(durable_.state()->leader);
            if (chosen.failed && server_.upstream == upstream_.wished()) upstream_.give_up();
            return point_at(chosen.upstream);
        case step_action::rewind:
        case step_action::clone: return repair(step);
    }
}

void keeper::note_streaming() {
    rejoin_failures_ = 0;
    failed_rejoin_.reset();
    standing_.forget_failed_promotions();
    stalled_since_.reset();
    // A walreceiver also shows "streaming" just before the primary refuses it.
    if (server_.position > restarted_at_) {
        timeline_released_ = false;
        left_dead_end_.reset();
    }
    const timeline_id last = durable_.state()->last_timeline();
    if (server_.position && server_.position->timeline == last && !durable_.origin.diverged) {
        postgres_.leave_old_era();
        postgres_.note_source(server_.upstream, last);
    }
    postgres_.explain({});
}

void keeper::wait(const standby_step& step) {
    switch (step.cause) {
        case step_cause::no_primary: return stalled_since_.reset();
        case step_cause::no_upstream:
        case step_cause::leaving: return;
        case step_cause::no_position:
            not_before_ = now_ + std::chrono::milliseconds(200);
            out_.put(observe_now{});
            break;
        case step_cause::not_streaming:
            if (leave_dead_end(*durable_.state())) return;
            [[fallthrough]];
        case step_cause::upgrade_pending: not_before_ = now_ + std::chrono::seconds(1); break;
        default: break;
    }
    postgres_.explain(describe(step));
}

void keeper::repair(const standby_step& step) {
    if (server_.state == server_state::stopped && leaving_.is_ending()) return;
    if (step.hold == step_hold::none) {
        out_.say(severity::notice, "node_rejoin_started",
                 fmt::format("{} this node: {}",
                             step.action == step_action::clone ? "re-cloning" : "rejoining",
                             describe(step)));
        return begin_repair(step);
    }
    const member* primary = durable_.state()->find(others_.leader_to_follow());
    std::string text =
        describe(step) + describe_hold(step, {.primary = primary != nullptr ? primary->name : ""});
    const bool has_failed =
        step.hold == step_hold::exhausted ||
        (step.cause == step_cause::cannot_rewind && step.allowed == rejoin_policy::rewind);
    if (has_failed && text != postgres_.explanation())
        out_.say(severity::error, "rejoin_failed", text);
    postgres_.explain(std::move(text));
    if (step.hold != step_hold::confirmation && step.hold != step_hold::lost_commits)
        not_before_ = now_ + std::chrono::seconds(5);
}

void keeper::begin_repair(const standby_step& step) {
    REPLD_ASSERT(others_.leader_to_follow() != 0 && others_.knows_its_value());
    rejoin_server task{.upstream = others_.leader_to_follow(), .allowed = step.allowed};
    task.own = server_.position.value_or(wal_position{});
    if (step.cause == step_cause::strayed) task.own.timeline = server_.strayed;
    // For a clone, the fork counts only if it lies on the server's own timeline.
    if (const wal_position fork = fork_point(); fork.timeline == task.own.timeline)
        task.fork = fork.end;
    // A dead end is rewound to where it left the cluster's history.
    if (step.cause == step_cause::diverged || step.cause == step_cause::cannot_rewind)
        task.fork = locate(*durable_.state(), task.own).counts.end;
    task.afresh = step.cause == step_cause::requested;
    task.clone_only = step.action == step_action::clone && !task.afresh;
    if (task.clone_only) task.why_clone = describe(step);
    if (task.afresh) return rejoin_.begin_afresh(std::move(task), is_starting());
    rejoin_.begin(std::move(task));
}

void keeper::point_at(node_id upstream) {
    postgres_.note_source(upstream, durable_.state()->last_timeline());
    postgres_.run(follow_upstream{upstream});
}

// R26. WAL on a dead end is rewound whatever its origin, and so is that of a diverged joiner.
bool keeper::needs_proof() const {
    if (!postgres_.unproven()) return false;
    const cluster_state& known = *durable_.state();
    return durable_.origin.diverged
               ? locate(known, *server_.position).is == lineage::relation::on_branch
               : !is_dead_end(known, server_.position->timeline);
}

void keeper::verify() {
    const auto* running = postgres_.doing<verify_wal>();
    if (running != nullptr && running->source == followed_->leader) return;
    postgres_.run(verify_wal{followed_->leader, *server_.position,
                             server_.position->timeline == durable_.state()->contested});
}

// --- data that is not this cluster's ------------------------------------------------------------

// From here on its data count neither in an election nor for a commit (R25).
void keeper::distrust_strayed() {
    if (!postgres_.strayed() || standing_.leads()) return;
    const bool old_era = durable_.old_era_data && durable_.old_era_data->contains(server_.strayed);
    postgres_.distrust(old_era
                           ? fmt::format("its data predates a forced quorum and is on timeline "
                                         "{}, which belongs to another node",
                                         server_.strayed)
                           : fmt::format("its WAL on timeline {} was not written by the node that "
                                         "the cluster promoted to that timeline",
                                         server_.strayed));
    if (durable_.voided != 0 || identity_.is_copy()) return;
    out_.say(severity::error, "strayed",
             fmt::format("this node must be re-cloned: {}", server_.position_unknown),
             {{"timeline", std::to_string(server_.strayed)}});
    postgres_.void_data();
    out_.write();
}

// Fences a writable server whose data directory bears a cluster's mark although this node is in no
// cluster. Either the state directory is lost, or this daemon reads another configuration than the
// one before it, so no lease is known here. Or this node has left, and its server has not run as a
// standby since. Only after that the server is let go and the mark removed. True when a fence has
// begun.
bool keeper::fence_marked() {
    const bool left = durable_.has_left();
    if (config_.role != node_role::data || (durable_.in_cluster() && !left)) return false;
    if (server_.marked.empty() || !in_force(rule::mark_counts)) {
        postgres_.explain({});
        return false;
    }
    postgres_.explain(
        left ? fmt::format("its data directory is still marked as belonging to {}; the mark is "
                           "removed once it has run as a standby",
                           server_.marked)
             : fmt::format(
                   "its data directory is marked as belonging to {}, but the state directory was "
                   "lost or changed; run \"replctl node join ADDRESS\" to rejoin that cluster, or "
                   "\"replctl cluster create --adopt-marked\" to create a new one",
                   server_.marked));
    const bool writes =
        server_.state == server_state::primary || server_.state == server_state::orphaned;
    if (!writes || postgres_.doing<fence_server>() != nullptr || now_ < fence_again_) return false;
    out_.say(severity::error, "fence",
             fmt::format("fencing PostgreSQL: {}", postgres_.explanation()));
    postgres_.run(
        fence_server{now_ + std::chrono::milliseconds(400), "writable without a cluster"});
    return true;
}

// --- at an operator's request -------------------------------------------------------------------

// A start as a standby, which an operator may interrupt. A rejoin is left to finish and to report
// its result, unless its start has stalled.
bool keeper::is_starting() const {
    if (server_.borrowed) return false;
    if (server_.state == server_state::starting)
        return !postgres_.is_busy() || postgres_.doing<start_standby>() != nullptr ||
               (postgres_.doing<rejoin_server>() != nullptr &&
                postgres_.start_stalled_for() >= rejoin_start_patience);
    return postgres_.doing<start_standby>() != nullptr && !durable_.rejoining &&
           (server_.state == server_state::stopped || server_.state == server_state::unknown);
}

// Why no step of the ladder may be taken now, in any state of the server; nothing: one may.
std::optional<std::string> keeper::why_not_rejoin() const {
    if (config_.role != node_role::data) return "a witness has no PostgreSQL";
    if (!durable_.in_cluster() || durable_.state() == nullptr)
        return "this node is not in a cluster yet";
    if (identity_.is_copy()) return "its state directory was copied from another machine";
    if (durable_.self() == nullptr || durable_.self()->leaving)
        return "this node is no longer a member";
    if (standing_.leads()) return "this node is the primary";
    if (leaving_.is_ending()) return "repld is shutting down";
    if (voter_.is_promising() || standing_.stands()) return "an election is in progress";
    if (server_.borrowed || (postgres_.is_busy() && !is_starting()))
        return postgres_.doing<rejoin_server>() != nullptr || rejoin_.is_freezing(postgres_.task())
                   ? "a rejoin is already in progress"
                   : "another operation on PostgreSQL is in progress";
    // A server that somebody else is starting may become writable, so this node has granted the
    // leader nothing. That ends when repld restarts it.
    if (others_.leader_to_follow() == 0 && others_.leader_claims() && !postgres_.is_busy() &&
        (is_starting() || server_.state == server_state::unknown))
        return std::nullopt;
    if (others_.leader_to_follow() == 0) return "there is no primary to follow";
    if (!others_.knows_its_value()) return "it has not received the latest cluster state yet";
    return std::nullopt;
}

// A rewound server is consistent only with the WAL that its source wrote meanwhile. If the source
// is lost before all of that came, the next leader continues without it. Then no start brings the
// server up, nor a second rewind, which would have to read that WAL. False: that WAL may still
// come, or no leader can tell.
bool keeper::lacks_for_good() const {
    return server_.lacks && others_.leader_to_follow() != 0 && others_.knows_its_value() &&
           locate(*durable_.state(), *server_.lacks).is != lineage::relation::on_branch;
}

rejoin_outlook keeper::outlook(const rejoin_now& wish) const {
    using rung = rejoin_outlook::rung;
    rejoin_outlook found;
    if (server_.position) found.own = *server_.position;
    if (const auto why = why_not_rejoin()) {
        found.reason = *why;
        return found;
    }
    found.step = decide_next_step(gather_facts(&wish));
    found.reason = describe(found.step);
    if (found.step.hold == step_hold::lost_commits) found.reason += describe_hold(found.step, {});
    found.leader = others_.leader_to_follow();
    if (found.leader != 0) found.upstream = upstream_.choose().upstream;
    if (found.upstream == 0) found.upstream = found.leader;
    found.branch = fork_point();
    if (const auto& failed = failed_start_ ? failed_start_ : failed_rejoin_)
        found.failure = failed->text;
    switch (found.step.hold == step_hold::none ? found.step.action : step_action::wait) {
        case step_action::none: found.next = rung::none; break;
        case step_action::start: found.next = rung::start; break;
        case step_action::follow: found.next = rung::follow; break;
        case step_action::rewind: found.next = rung::rewind; break;
        case step_action::clone: found.next = rung::clone; break;
        default: break;
    }
    return found;
}

void keeper::request(std::uint64_t id, const rejoin_now& r) {
    using rung = rejoin_outlook::rung;
    const rejoin_outlook found = outlook(r);
    if (found.next == rung::refused)
        return out_.put(reply{
            id, error{errc::refused, fmt::format("cannot rejoin this node: {}", found.reason)}});
    if (r.automatic && (rejoin_.is_exhausted() || now_ < retry_at_))
        return out_.put(reply{id, error{errc::refused, "the last repair of this node did not help",
                                        "", R"(See "replctl cluster show".)"}});
    // The operator has seen the earlier failures, so the next attempt begins at once, and its
    // failure is reported again.
    if (!r.automatic) {
        start_failures_ = rejoin_failures_ = 0;
        rejoin_.start_over();
    }
    not_before_ = retry_at_ = now_;
    switch (found.next) {
        case rung::none:
        case rung::refused: break;
        case rung::start:
            // It is started once it is certainly down.
            if (found.step.cause == step_cause::unresponsive)
                postgres_.run(
                    fence_server{now_ + std::chrono::milliseconds(400), "it is to be re-cloned"});
            else
                postgres_.run(start_standby{found.leader});
            break;
        case rung::follow: point_at(found.upstream); break;
        case rung::rewind:
        case rung::clone: {
            out_.say(severity::notice, "node_rejoin_started",
                     r.automatic
                         ? fmt::format("rejoining this node automatically: {}", found.reason)
                         : fmt::format("rejoining this node at an operator's request: {}",
                                       found.reason));
            begin_repair(found.step);
            break;
        }
    }
    out_.put(reply{id, {}});
}

// R26. Recovery aims at the newest timeline that it has heard of, and from then on only at
// descendants of that one. After a dead end it never streams again, though all its WAL is the
// cluster's. PostgreSQL does not tell its aim, and a start ends all sessions: so it is given the
// time to connect by itself, and is started again once.
bool keeper::leave_dead_end(const cluster_state& known) {
    // PostgreSQL tries again after wal_retrieve_retry_interval, 5 s by default.
    constexpr duration patience = std::chrono::seconds(7);
    if (!stalled_since_) stalled_since_ = now_;
    const auto dead = std::find_if(server_.heard_of.begin(), server_.heard_of.end(),
                                   [&](timeline_id t) { return is_dead_end(known, t); });
    if (dead == server_.heard_of.end() || now_ - *stalled_since_ < patience ||
        left_dead_end_ == followed_->under)
        return false;
    left_dead_end_ = followed_->under;
    restarted_at_ = server_.position;
    out_.say(severity::warning, "server_start",
             fmt::format("PostgreSQL is not streaming and may be waiting for abandoned timeline "
                         "{}; restarting it",
                         *dead));
    postgres_.run(start_standby{followed_->leader});
    return true;
}

}  // namespace repld
