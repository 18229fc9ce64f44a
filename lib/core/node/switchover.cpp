#include "core/node/switchover.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/ranking.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

constexpr duration checkpoint_limit = std::chrono::minutes(5);
constexpr duration stop_stall_limit = std::chrono::seconds(10);
// A shutdown cannot be called back. Killing it costs a crash recovery, and the unlogged tables.
constexpr duration aborted_stop_limit = std::chrono::seconds(2);
constexpr duration receive_limit = std::chrono::seconds(2);
constexpr duration successor_limit = std::chrono::milliseconds(400);
// Includes the time that the old postmaster takes to exit.
constexpr duration vote_limit = std::chrono::seconds(3);
constexpr duration undo_limit = std::chrono::seconds(30);
constexpr duration majority_interval = std::chrono::milliseconds(100);

}  // namespace

switchover::switchover(const node_config& config, outbox& out, own_server& postgres, rounds& rounds,
                       reign& reign, const commit_rules& rules)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      postgres_(postgres),
      server_(postgres.seen()),
      rounds_(rounds),
      reign_(reign),
      rules_(rules) {}

void switchover::wake(alarm& next) const {
    if (work_.stopped) next.at(work_.ask_again);
    if ((work_.stopped && now_ < work_.deadline) || !work_.undone.empty()) next.at(work_.deadline);
}

// Why `to` cannot take over now; nothing when it can. `blind`: the primary cannot list its
// standbys.
std::optional<std::string> switchover::why_not_successor(node_id to, bool blind) const {
    const cluster_state& agreed = *rounds_.committed();
    const member* m = agreed.find(to);
    if (m == nullptr) return "it is not a member";
    if (to == config_.id) return "it is already the primary";
    if (m->role != node_role::data) return "it is a witness";
    if (m->drained) return "it is drained";
    if (m->priority <= 0) return "its priority is 0";
    if (m->leaving) return "it is being removed";
    if (server_.shutting_down.contains(to)) return "its PostgreSQL server is about to be stopped";
    if (!rounds_.answered_lately(to)) return "it is unreachable";
    if (!rounds_.data_counts(to)) return "its data was replaced, and it has not caught up yet";
    if (agreed.sync) {
        const auto electors = with_successor(*agreed.sync, *m);
        if (!electors) return "it is not a synchronous standby, and may not become one";
        const auto can_vote = [&](node_id id) {
            return id == config_.id || id == to ||
                   (rounds_.answered_lately(id) && rounds_.data_counts(id) &&
                    !rounds_.report_of(id).cannot_promise);
        };
        if (std::cmp_less(std::ranges::count_if(electors->members, can_vote), electors->quorum))
            return fmt::format("its election needs {} to respond", describe(*electors, agreed));
    }
    if (blind) return std::nullopt;
    const auto seen = std::find_if(server_.standbys.begin(), server_.standbys.end(),
                                   [&](const auto& s) { return s.id == to; });
    if (seen == server_.standbys.end()) return "it is not streaming from the primary";
    if (server_.position &&
        server_.position->end.value > seen->flushed.value + agreed.settings.max_lag_bytes)
        return fmt::format("it is {} behind, more than max_lag",
                           format_size(server_.position->end.value - seen->flushed.value));
    return std::nullopt;
}

// Each would receive all WAL before it takes over, so positions do not differ.
node_id switchover::best_successor(const node_set& unsuitable) const {
    const std::optional<synchronous_set>& set = rounds_.committed()->sync;
    std::vector<contender> able;
    for (const member& m : rounds_.committed()->members)
        if (!unsuitable.contains(m.id) && (!set || set->members.contains(m.id)) &&
            !why_not_successor(m.id))
            able.push_back({m.id,
                            {},
                            rounds_.report_of(m.id).replay_time,
                            server_.cannot_follow.contains(m.id) ? 1U : 0U,
                            rounds_.report_of(m.id).slot_readiness,
                            rounds_.report_of(m.id).fit});
    able = ranked(*rounds_.committed(), std::move(able));
    return able.empty() ? 0 : able.front().id;
}

std::string switchover::one_is_planned(const planned_switchover& plan) const {
    return fmt::format("a switchover to {} is already scheduled by {} (operation {})",
                       durable_.name_of(plan.to), plan.by.empty() ? "an operator" : plan.by,
                       plan.id);
}

std::string switchover::one_is_running(const switchover_plan& plan) const {
    return fmt::format("a switchover to {} is in progress (operation {})",
                       durable_.name_of(plan.to), plan.id);
}

void switchover::request(std::uint64_t id, const switch_over& r) {
    if (!reign_.may_change(id, r)) return;
    const node_id to = r.to != 0 ? r.to : best_successor(r.unsuitable);
    if (to == 0)
        return out_.put(
            reply{id, error{errc::refused, "cannot switch over", "no standby can take over"}});
    const auto refuse = [&](const std::string& why) {
        out_.put(
            reply{id, error{errc::refused,
                            fmt::format("cannot switch over to {}", durable_.name_of(to)), why}});
    };
    if (rounds_.committed()->switchover)
        return refuse(one_is_running(*rounds_.committed()->switchover));
    const auto& planned = rounds_.committed()->planned;
    if (planned && (planned->id != r.planned || planned->from != config_.id))
        return refuse(one_is_planned(*planned));
    // Cancelled while the checks were made for it.
    if (!planned && r.planned != 0) return refuse("it is no longer scheduled");
    if (rounds_.committed()->paused) return refuse("the cluster is paused");
    if (!rounds_.is_writable() || server_.state != server_state::primary)
        return refuse("the primary is not writable");
    if (const auto why = why_not_successor(to, r.force && server_.without_session))
        return refuse(*why);
    cluster_state next = *rounds_.committed();
    next.switchover =
        switchover_plan{out_.random(), config_.id, to, switchover_plan::phase::preparing};
    next.planned.reset();
    work_ = {};
    work_.stop_limit = r.stop_limit;
    work_.forced = r.force;
    out_.say(severity::notice, "switchover",
             r.cause.empty()
                 ? fmt::format("starting a switchover to {}", durable_.name_of(to))
                 : fmt::format("starting a switchover to {}: {}", durable_.name_of(to), r.cause));
    rounds_.propose(std::move(next), {id});
}

// Possible until the phase `handing_over` is proposed. After that the switchover is completed.
void switchover::request(std::uint64_t id, const abort_switchover& r) {
    const auto refuse = [&](const std::string& why) {
        out_.put(reply{id, error{errc::refused, "cannot abort the switchover", why}});
    };
    if (!reign_.is(reign::phase::leading) || !rounds_.committed())
        return refuse("this node is not the leader");
    if (!rounds_.committed()->switchover) return refuse("no switchover is in progress");
    const switchover_plan& plan = rounds_.proposal() && rounds_.proposal()->switchover
                                      ? *rounds_.proposal()->switchover
                                      : *rounds_.committed()->switchover;
    if (plan.at == switchover_plan::phase::handing_over)
        return refuse(
            fmt::format("the lease is already being handed over to {}", durable_.name_of(plan.to)));
    out_.put(reply{id, {}});
    const std::string why = fmt::format("aborted by {}", r.by.empty() ? "an operator" : r.by);
    if (work_.stopped) return start_again(why);
    if (work_.undone.empty()) work_.latest = work_.deadline = now_ + aborted_stop_limit;
    work_.undone = why;
    drive();
}

// --- its phases, in this order ------------------------------------------------------------------

void switchover::drive() {
    if (reign_.is(reign::phase::leading) && postgres_.doing<stop_server>() != nullptr &&
        !work_.undone.empty() && work_.undone_at == boot_time{} && now_ >= work_.deadline)
        return start_again(std::string(work_.undone));
    if (!reign_.is(reign::phase::leading) || !rounds_.committed() ||
        !rounds_.committed()->switchover || rounds_.proposal() || postgres_.is_busy() ||
        reign_.is_reclaiming() || work_.undone_at != boot_time{})
        return;
    // The server is not stopped while no majority answers.
    if (!work_.stopped && rules_.should_hold()) return;
    const switchover_plan plan = *rounds_.committed()->switchover;
    if (!work_.undone.empty()) return undo(work_.undone);
    if (plan.from != config_.id) return undo("another node is now the primary");
    switch (plan.at) {
        case switchover_plan::phase::preparing:
            if (const auto why = why_not_successor(
                    plan.to, work_.forced && (server_.without_session ||
                                              server_.state == server_state::starting)))
                return undo(
                    fmt::format("{} cannot take over: {}", durable_.name_of(plan.to), *why));
            if (!work_.checkpointed) {
                postgres_.run(checkpoint_server{now_ + checkpoint_limit, work_.forced});
                return;
            }
            return next_phase(switchover_plan::phase::stopping);
        case switchover_plan::phase::stopping:
            if (work_.stopped) return await_successor();
            // A plan in this phase with a running server was left by a daemon that ended.
            if (!work_.checkpointed) return undo("repld was restarted during the switchover");
            if (work_.stop_limit > duration::zero()) {
                work_.latest = now_ + work_.stop_limit;
                postgres_.run(stop_server{work_.latest, false, plan.to});
            } else {
                work_.latest = boot_time::max();
                postgres_.run(stop_server{now_ + stop_stall_limit + out_.speeds().for_own_disk(),
                                          true, plan.to});
            }
            return;
        case switchover_plan::phase::handing_over:
            if (!work_.stopped) return undo("repld was restarted during the switchover");
            if (work_.sealed) return consent();
            postgres_.run(seal_server{});
    }
}

void switchover::next_phase(switchover_plan::phase at) {
    cluster_state next = *rounds_.committed();
    next.switchover->at = at;
    // As late as possible, because a failover then needs one more member of S.
    if (next.sync && at == switchover_plan::phase::stopping)
        next.sync =
            with_successor(*next.sync, *next.find(next.switchover->to)).value_or(*next.sync);
    rounds_.propose(std::move(next), {});
}

void switchover::checkpoint_done(const server_task_done& e) {
    if (!reign_.is(reign::phase::leading)) return;
    if (!e.ok && work_.undone.empty() && !work_.forced)
        return undo(fmt::format("the checkpoint failed: {}", e.text));
    if (!e.ok) out_.say(severity::warning, "", fmt::format("the checkpoint failed: {}", e.text));
    work_.checkpointed = true;
    drive();
}

void switchover::stop_done(const server_task_done& e) {
    if (!reign_.is(reign::phase::leading)) return;
    // As after a crash: the fence finds the end of the WAL, and the standbys salvage it (R35).
    if (work_.forced && work_.undone.empty() && e.failure &&
        e.failure->kind == error_kind::unclean_stop)
        return reign_.stop("PostgreSQL did not shut down cleanly in a forced switchover", now_);
    if (!e.ok || !e.position)
        return start_again(fmt::format("could not stop PostgreSQL: {}", e.text));
    postgres_.stop();
    if (!work_.undone.empty()) return start_again(std::string(work_.undone));
    work_.stopped = true;
    work_.checkpoint = *e.position;
    work_.deadline = now_ + receive_patience();
    work_.ask_again = {};
    await_successor();
}

// Short, because this server is down meanwhile.
duration switchover::receive_patience() const {
    const cluster_state& agreed = *rounds_.committed();
    return std::min<duration>(receive_limit, agreed.settings.lease_duration / 2);
}

// Received *beyond* the location: that is where the shutdown checkpoint's record starts.
void switchover::await_successor() {
    const switchover_plan& plan = *rounds_.committed()->switchover;
    // R53: the target's answers may show only now that it is slow.
    if (now_ >= work_.deadline + out_.speeds().for_vote(plan.to))
        return start_again(
            fmt::format("{} did not receive all WAL in time: {}", durable_.name_of(plan.to),
                        work_.answered.empty() ? "it is not responding" : work_.answered));
    if (now_ < work_.ask_again) return;
    work_.ask_again = now_ + handover_interval;
    out_.post(plan.to, handover_question{plan.id, work_.checkpoint});
}

void switchover::hear(const envelope& from, const handover_answer& m) {
    if (!reign_.is(reign::phase::leading) || !rounds_.committed() || rounds_.proposal() ||
        !rounds_.committed()->switchover || m.id != rounds_.committed()->switchover->id ||
        !work_.stopped || rounds_.committed()->switchover->at != switchover_plan::phase::stopping ||
        from.from != rounds_.committed()->switchover->to)
        return;
    if (!m.ready) {
        work_.answered = m.reason;
        // The wait goes on while the target receives more, within an explicit limit of the stop.
        // WAL beyond the checkpoint is its own: somebody has promoted it.
        if (m.position && m.position->end > work_.reached &&
            work_.reached <= work_.checkpoint.end) {
            work_.reached = m.position->end;
            const duration more = receive_patience();
            work_.deadline = std::max(work_.deadline, std::min(work_.latest, now_ + more));
        }
        return;
    }
    out_.say(severity::info, "",
             fmt::format("{} has received the shutdown checkpoint", durable_.name_of(from.from)));
    next_phase(switchover_plan::phase::handing_over);
    // At the same time the others accept the phase. If the daemon restarts now, it undoes the plan
    // in either phase.
    postgres_.run(seal_server{});
}

void switchover::seal_done(const server_task_done& e) {
    if (!reign_.is(reign::phase::leading) || !rounds_.committed() ||
        !rounds_.committed()->switchover)
        return;
    if (!e.ok) return start_again(fmt::format("could not write standby.signal: {}", e.text));
    work_.sealed = true;
    drive();
}

// R10: standby.signal is on disk, so this server comes up as a standby in any case.
void switchover::consent() {
    const node_id to = rounds_.committed()->switchover->to;
    if (!in_force(rule::new_ballot_after_consent)) {
        // The mutant: consents, and still undoes the plan under its own lease.
        out_.post_all(rounds_.everybody(), release{rounds_.under(), to});
        work_.stopped = false;
        postgres_.run(restart_server{now_ + undo_limit});
        return;
    }
    if (!rounds_.others_can_elect())
        postgres_.stay_down_to_vote(vote_limit + out_.speeds().for_any_vote());
    reign_.end(fmt::format("switchover to {}", durable_.name_of(to)), to);
    // R13: it cannot write any more, but may still be alive.
    postgres_.shut_down();
    out_.put(observe_now{});
    // Until the successor is writable this server has no upstream. In synchronous mode commits may
    // wait for it, so it starts at once. Otherwise it starts when there is a primary to follow.
    if (durable_.state() != nullptr && !durable_.state()->sync)
        postgres_.stay_down(successor_limit);
}

// --- undone -------------------------------------------------------------------------------------

void switchover::undo(const std::string& why) {
    if (!rounds_.committed() || !rounds_.committed()->switchover || rounds_.proposal()) return;
    out_.say(severity::warning, "switchover_undone",
             fmt::format("the switchover was rolled back: {}", why));
    cluster_state next = *rounds_.committed();
    next.switchover.reset();
    work_ = {};
    rounds_.propose(std::move(next), {});
}

// Undone before consent: still inside the own lease.
void switchover::start_again(const std::string& why) {
    work_.stopped = false;
    work_.sealed = false;
    work_.undone = why;
    work_.undone_at = now_;
    out_.say(severity::warning, "switchover_undone",
             fmt::format("restarting the old primary: {}", why));
    if (!rules_.may_acknowledge(now_)) rounds_.send_round_to_all();
    start_when_answered();
}

// If this host is cut off, the server stays down until the lease ends: it would acknowledge writes
// before this daemon could hold them.
void switchover::start_when_answered() {
    if (work_.undone_at == boot_time{} || !reign_.is(reign::phase::leading)) return;
    if (!rules_.may_acknowledge(work_.undone_at))
        return rounds_.send_next_round_by(now_ + majority_interval);
    work_.undone_at = {};
    // Whatever has blocked the shutdown may block the start too, and a standby could take over.
    const bool is_stuck = postgres_.seen().state != server_state::stopped &&
                          work_.latest == boot_time::max() &&
                          rounds_.sent_value().settings.failover == failover_mode::automatic;
    const duration limit = is_stuck ? stop_stall_limit + out_.speeds().for_own_disk() : undo_limit;
    postgres_.run(restart_server{now_ + limit});
}

bool switchover::stopped_by_plan() const {
    if (!reign_.leads() || !rounds_.committed() || !rounds_.committed()->switchover) return false;
    return work_.stopped || work_.undone_at != boot_time{} ||
           postgres_.doing<stop_server>() != nullptr ||
           postgres_.doing<restart_server>() != nullptr ||
           postgres_.doing<seal_server>() != nullptr;
}

// --- planned for later --------------------------------------------------------------------------

// It need not be possible now: that is checked when it begins.
void switchover::request(std::uint64_t id, const plan_switchover& r) {
    if (!reign_.may_change(id, r)) return;
    const auto refuse = [&](const std::string& why) {
        out_.put(reply{id, error{errc::refused, "cannot schedule a switchover", why}});
    };
    if (rounds_.committed()->planned) return refuse(one_is_planned(*rounds_.committed()->planned));
    if (rounds_.committed()->switchover)
        return refuse(one_is_running(*rounds_.committed()->switchover));
    cluster_state next = *rounds_.committed();
    next.planned = r.plan;
    next.planned->id = out_.random();
    next.planned->from = config_.id;
    rounds_.propose(std::move(next), {id});
}

void switchover::request(std::uint64_t id, const forget_planned& r) {
    if (!reign_.may_change(id, r)) return;
    if (!rounds_.committed()->planned || rounds_.committed()->planned->id != r.id)
        return out_.put(reply{id, error{errc::refused, "that switchover is no longer scheduled"}});
    cluster_state next = *rounds_.committed();
    next.planned.reset();
    rounds_.propose(std::move(next), {id});
}

}  // namespace repld
