#include "core/node/keeper.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/assert.hpp"
#include "core/restored.hpp"

namespace repld {

namespace {

constexpr duration retry_most = std::chrono::seconds(30);
constexpr duration rejoin_start_patience = std::chrono::seconds(10);

std::string wal_removed_on(const std::string& upstream) {
    return fmt::format("the WAL it needs has been removed on {}", upstream);
}

std::string beyond_restore(const wal_position& own, const wal_position& restored) {
    return fmt::format("the primary was restored to {}, and this server has later WAL ({})",
                       to_string(restored), to_string(own));
}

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
    distrust_strayed();
    rejoin_.look();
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
    if (e.ok) {
        // An earlier rewind was interrupted, and has been finished before the start.
        if (!e.text.empty()) out_.say(severity::notice, "node_rejoin", e.text);
        start_failures_ = 0;
        rejoin_.end();
        postgres_.start();
        postgres_.explain({});
    } else {
        postgres_.explain(fmt::format("could not start PostgreSQL: {}", e.text));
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
        return postgres_.explain({});
    }
    postgres_.explain(
        fmt::format("could not verify that its WAL on timeline {} is the cluster's ({}); if it "
                    "reads the archive, run \"SELECT pg_switch_wal()\" on the primary; otherwise "
                    "run \"replctl standby clone\"",
                    task.own.timeline, e.text));
    not_before_ = now_ + std::chrono::seconds(1);
    out_.put(observe_now{});
}

void keeper::rejoined(const rejoin_server& task, const server_task_done& e) {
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
            if ((postgres_.stays_down() || server_.lacks) && others_.leader_to_follow() == 0)
                return;
            if (postgres_.is_left_to_person() || server_.start_deferred ||
                postgres_.waits_to_vote())
                return;
            if (const auto lacks = lacks_for_good()) {
                if (!leaving_.is_ending()) clone_only(*durable_.state(), *lacks);
                return;
            }
            standing_.give_way();
            out_.say(severity::notice, "server_start",
                     "PostgreSQL is not running; starting it as a standby");
            postgres_.run(start_standby{others_.leader_to_follow()});
            return;
        case server_state::standby:
            if (leaving_.is_asked() || voter_.is_promising() || standing_.stands()) return;
            follow_leader();
    }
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
    out_.say(severity::notice, "server_stop",
             leader == 0
                 ? "stopping PostgreSQL, which is waiting for WAL from a failed primary"
                 : "stopping PostgreSQL, which is waiting for WAL that was lost in a failover");
    postgres_.run(fence_server{now_ + std::chrono::milliseconds(400), "waiting for WAL"});
}

// After a rewind a start may wait for WAL for a minute. This node can make no promise meanwhile.
bool keeper::waits_in_vain() const {
    const node_id source = postgres_.pointed_at_by_task();
    if (server_.state != server_state::starting || !server_.wants_upstream || source == 0)
        return false;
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
                  server_.start_deferred || identity_.is_copy() || durable_.self() == nullptr)) ||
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
    postgres_.explain("fenced: it was writable without a lease");
    out_.say(severity::warning, "fence",
             "fencing PostgreSQL because it is writable without a lease");
    postgres_.run(fence_server{now_ + std::chrono::milliseconds(400), "writable without a lease"});
}

// --- under the leader (R18) ---------------------------------------------------------------------

void keeper::follow_leader() {
    const bool led = others_.leader_to_follow() != 0 && others_.knows_its_value();
    // Without a leader this node may be the only one that could become the next. But a start clears
    // the upstream, and a primary without repld may be waiting for this standby (R14).
    const bool may_restart = led || (!server_.streaming && durable_.accepted &&
                                     !others_.pause_forbids(*durable_.accepted));
    if (!server_.start_again.empty() && may_restart && !durable_.is_out_of_service()) {
        out_.say(severity::warning, "server_start",
                 fmt::format("restarting PostgreSQL: {}", server_.start_again));
        postgres_.run(start_standby{others_.leader_to_follow()});
        return;
    }
    if (postgres_.foreign())
        return postgres_.explain(fmt::format(
            "{}; put the right one back, or run \"replctl standby clone\"", *postgres_.foreign()));
    // Its upstream may be repaired, and would then overwrite the evidence.
    if (postgres_.strayed() && server_.upstream != 0) {
        not_before_ = now_ + std::chrono::milliseconds(200);
        return static_cast<void>(postgres_.run(freeze_server{}));
    }
    if (!led) return stalled_since_.reset();
    const cluster_state* s = durable_.state();
    if (needs_proof()) return verify();
    if (durable_.is_out_of_service()) return follow_while_drained(upstream_.choose());
    const upstream_choice chosen = upstream_.choose();
    upstream_.explain(chosen.reason);
    if (chosen.upstream == 0) return;  // looked at again with the next answer
    if (server_.upstream == chosen.upstream && server_.streaming) {
        rejoin_failures_ = 0;
        standing_.forget_failed_promotions();
        timeline_released_ = false;
        stalled_since_.reset();
        left_dead_end_.reset();
        if (server_.position && server_.position->timeline == s->last_timeline() &&
            !durable_.origin.diverged) {
            postgres_.leave_old_era();
            postgres_.note_source(chosen.upstream, s->last_timeline());
        }
        postgres_.explain({});
        return;
    }
    // Only once: a start does not change a setting that comes from the server's command line.
    if (server_.keeps_timeline && !timeline_released_ && server_.position &&
        server_.position->timeline != s->last_timeline()) {
        timeline_released_ = true;
        out_.say(severity::warning, "server_start",
                 fmt::format("recovery_target_timeline keeps PostgreSQL on timeline {}; restarting "
                             "it with \"latest\"",
                             server_.position->timeline));
        return static_cast<void>(postgres_.run(start_standby{followed_->leader}));
    }
    if (postgres_.strayed()) return clone_only(*s, server_.position_unknown);
    if (!server_.position) {
        postgres_.explain(postgres_.why_no_position());
        not_before_ = now_ + std::chrono::milliseconds(200);
        out_.put(observe_now{});
        return;
    }
    if (upstream_.ahead_of_the_news()) {
        postgres_.explain(
            fmt::format("its WAL ({}) comes from a newer primary that this node does not know yet",
                        to_string(*server_.position)));
        return;
    }
    // This node is leaving, and neither a vote nor a commit depends on it any more. Its slot is
    // dropped, so it need not follow.
    if (const member* me = durable_.self();
        me == nullptr || (me->leaving && !s->is_voter(config_.id) &&
                          !(s->sync && s->sync->members.contains(config_.id))))
        return;
    if (is_before_upgrade(*s, *server_.position)) {
        postgres_.explain(fmt::format("waiting for its turn to be upgraded to PostgreSQL {}",
                                      s->upgraded->version));
        not_before_ = now_ + std::chrono::seconds(1);
        return;
    }
    const lineage where = locate(*s, *server_.position);
    if (where.is == lineage::relation::on_branch) {
        postgres_.leave_old_era();
        if (server_.upstream != chosen.upstream) {
            if (chosen.failed && server_.upstream == upstream_.wished()) upstream_.give_up();
            point_at(chosen.upstream);
        } else if (server_.wal_gone && chosen.upstream == followed_->leader) {
            clone_only(*s, wal_removed_on(durable_.name_of(followed_->leader)));
        } else if (!leave_dead_end(*s)) {
            postgres_.explain(
                server_.reason.empty()
                    ? fmt::format("not streaming from {}", durable_.name_of(chosen.upstream))
                    : fmt::format("not streaming from {}: {}", durable_.name_of(chosen.upstream),
                                  server_.reason));
            not_before_ = now_ + std::chrono::seconds(1);
        }
        return;
    }
    rejoin_diverged(*s, where);
}

void keeper::rejoin_diverged(const cluster_state& known, const lineage& where) {
    if (left_by_restore(known, *server_.position))
        return clone_only(known, beyond_restore(*server_.position, where.counts));
    if (keeps_old_era_data("replctl node rejoin") ||
        gives_up(diverged(*server_.position, where.counts)))
        return;
    if (known.settings.rejoin == rejoin_policy::follow) {
        postgres_.explain(
            fmt::format("{}, and \"rejoin\" is follow; run \"replctl node rejoin --allow rewind\" "
                        "to discard the diverged WAL",
                        diverged(*server_.position, where.counts)));
        not_before_ = now_ + std::chrono::seconds(5);
        return;
    }
    out_.say(severity::notice, "node_rejoin_started",
             fmt::format("rejoining this node: {}", diverged(*server_.position, where.counts)));
    rejoin_.begin({followed_->leader, where.counts.end, *server_.position, known.settings.rejoin});
}

// R46: a reload is all that repld does to a drained server. Restarts, rewinds and clones wait.
void keeper::follow_while_drained(const upstream_choice& chosen) {
    upstream_.explain(chosen.reason);
    const bool follows = server_.upstream == chosen.upstream;
    postgres_.explain(follows && server_.streaming ? "" : "drained");
    if (follows || chosen.upstream == 0 || !server_.position || postgres_.strayed()) return;
    if (locate(*durable_.state(), *server_.position).is == lineage::relation::on_branch)
        point_at(chosen.upstream);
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

// Clones the server, if the setting `rejoin` allows that. `why`: the reason why only a clone helps.
// Precondition: there is a leader to follow, and its newest value has been accepted.
void keeper::clone_only(const cluster_state& known, const std::string& why) {
    REPLD_ASSERT(others_.leader_to_follow() != 0 && others_.knows_its_value());
    if (keeps_old_era_data("replctl standby clone") || gives_up(why)) return;
    // A rewind has discarded this server's own WAL already, so the setting has nothing to protect.
    const bool nothing_to_lose = durable_.rejoining && lacks_for_good();
    if (known.settings.rejoin != rejoin_policy::clone && !nothing_to_lose) {
        postgres_.explain(
            fmt::format("{}; it must be re-cloned: run \"replctl standby clone\", or allow "
                        "automatic re-cloning with \"replctl cluster settings rejoin clone\"",
                        why));
        not_before_ = now_ + std::chrono::seconds(5);
        return;
    }
    out_.say(severity::notice, "node_rejoin_started", fmt::format("re-cloning this node: {}", why));
    rejoin_server task;
    task.upstream = followed_->leader;
    task.own.timeline = postgres_.strayed() ? server_.strayed : 0;
    task.allowed = rejoin_policy::clone;
    task.clone_only = true;
    rejoin_.begin(std::move(task));
}

// R25. `why`: the reason for another repair.
bool keeper::gives_up(const std::string& why) {
    if (!rejoin_.is_exhausted()) return false;
    std::string text = fmt::format(
        "{}; the last repair did not help, so it is not repeated: find the cause in PostgreSQL's "
        "log, then run \"replctl standby clone --from {}\"",
        why, durable_.state()->find(followed_->leader)->name);
    if (text != postgres_.explanation()) out_.say(severity::error, "rejoin_failed", text);
    postgres_.explain(std::move(text));
    not_before_ = now_ + std::chrono::seconds(5);
    return true;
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
                   "lost or changed; run \"replctl node join\" to rejoin that cluster, or "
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

// How a server comes back under the leader: the ladder, and the way out of a dead end.

using rung = rejoin_outlook::rung;

namespace {

rejoin_outlook refused(rejoin_outlook found, std::string why) {
    found.next = rung::refused;
    found.reason = std::move(why);
    return found;
}

rejoin_outlook climb(rejoin_outlook found, rung next, std::string why) {
    found.next = next;
    found.reason = std::move(why);
    return found;
}

}  // namespace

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
    if (postgres_.is_busy() && !is_starting())
        return postgres_.doing<rejoin_server>() != nullptr || rejoin_.is_freezing(postgres_.task())
                   ? "a rejoin is already in progress"
                   : "another operation on PostgreSQL is in progress";
    // A server that somebody else is starting may become writable, so this node has granted the
    // leader nothing. That ends when repld restarts it.
    if (others_.leader_to_follow() == 0 && others_.leader_claims() && is_starting() &&
        !postgres_.is_busy())
        return std::nullopt;
    if (others_.leader_to_follow() == 0) return "there is no primary to follow";
    if (!others_.knows_its_value()) return "it has not received the latest cluster state yet";
    return std::nullopt;
}

// R41: the writes of an earlier era are discarded only when an operator runs `command`.
bool keeper::keeps_old_era_data(const std::string& command) {
    if (!durable_.old_era_data || !in_force(rule::old_era_data_kept)) return false;
    postgres_.explain(
        fmt::format("it may hold writes that the cluster lost when a quorum was forced; copy what "
                    "you need, then discard them with \"{}\"",
                    command));
    not_before_ = now_ + std::chrono::seconds(5);
    return true;
}

// A rewound server is consistent only with the WAL that its source wrote meanwhile. If the source
// is lost before all of that came, the next leader continues without it. Then no start brings the
// server up, nor a second rewind, which would have to read that WAL. Nothing: that WAL may still
// come, or no leader can tell.
std::optional<std::string> keeper::lacks_for_good() const {
    if (!server_.lacks || others_.leader_to_follow() == 0 || !others_.knows_its_value())
        return std::nullopt;
    const lineage where = locate(*durable_.state(), *server_.lacks);
    if (where.is == lineage::relation::on_branch) return std::nullopt;
    return fmt::format("it was rewound and needs WAL up to {}, which was lost in a failover",
                       to_string(*server_.lacks));
}

rejoin_outlook keeper::outlook(const rejoin_now& wish) const {
    rejoin_outlook found;
    found.allowed = wish.allow         ? *wish.allow
                    : durable_.state() ? durable_.state()->settings.rejoin
                                       : rejoin_policy::follow;
    if (server_.position) found.own = *server_.position;
    if (const auto why = why_not_rejoin()) return refused(std::move(found), *why);
    found.leader = found.upstream = others_.leader_to_follow();
    if (found.leader == 0) return climb(std::move(found), rung::start, "PostgreSQL is starting");
    if (wish.afresh) {
        found.allowed = rejoin_policy::clone;
        if (server_.state != server_state::standby && server_.state != server_state::stopped &&
            !is_starting())
            return refused(std::move(found), "PostgreSQL is neither a standby nor stopped");
        if (found.own.end.valid())
            if (const lineage where = locate(*durable_.state(), found.own);
                where.is != lineage::relation::on_branch)
                found.branch = where.counts;
        return climb(std::move(found), rung::clone, "a re-clone was requested");
    }
    switch (is_starting() ? server_state::stopped : server_.state) {
        case server_state::none:
        case server_state::unknown:
            return refused(std::move(found), "PostgreSQL is not responding");
        case server_state::starting: return refused(std::move(found), "PostgreSQL is starting");
        case server_state::orphaned:
        case server_state::primary:
            return refused(std::move(found), "PostgreSQL must be stopped first");
        case server_state::stopped:
            if (const auto lacks = lacks_for_good()) {
                if (durable_.rejoining) found.allowed = rejoin_policy::clone;  // see clone_only()
                if (found.allowed != rejoin_policy::clone)
                    return refused(std::move(found),
                                   fmt::format("{}; it must be re-cloned", *lacks));
                return climb(std::move(found), rung::clone, *lacks);
            }
            if (is_starting())
                return climb(std::move(found), rung::start, "PostgreSQL is starting");
            if (!durable_.rejoining || found.allowed == rejoin_policy::follow)
                return climb(std::move(found), rung::start, "PostgreSQL is not running");
            return climb(std::move(found), rung::rewind, "an earlier rejoin was interrupted");
        case server_state::standby: break;
    }
    if (needs_proof())
        return refused(std::move(found), "its WAL has not been verified against the primary yet");
    const upstream_choice chosen = upstream_.choose();
    if (chosen.upstream != 0) found.upstream = chosen.upstream;
    if (server_.streaming && server_.upstream == found.upstream)
        return climb(found, rung::none,
                     fmt::format("it is streaming from {}", durable_.name_of(found.upstream)));
    if (!server_.position) return refused(std::move(found), postgres_.why_no_position());
    const lineage where = locate(*durable_.state(), *server_.position);
    if (where.is == lineage::relation::on_branch && server_.wal_gone &&
        server_.upstream == found.leader) {
        const std::string gone = wal_removed_on(durable_.name_of(found.leader));
        if (found.allowed != rejoin_policy::clone)
            return refused(std::move(found),
                           fmt::format("{}, and \"rejoin\" does not allow a clone", gone));
        return climb(std::move(found), rung::clone, gone);
    }
    if (where.is == lineage::relation::on_branch)
        return climb(
            found, rung::follow,
            fmt::format("its WAL ({}) has not diverged from the cluster", to_string(found.own)));
    found.branch = where.counts;
    if (left_by_restore(*durable_.state(), *server_.position)) {
        const std::string lacks = beyond_restore(found.own, where.counts);
        if (found.allowed != rejoin_policy::clone)
            return refused(std::move(found), fmt::format("{}; it must be re-cloned", lacks));
        return climb(std::move(found), rung::clone, lacks);
    }
    // Its timeline is not in the register: the fork is where that timeline left a known one.
    if (!found.branch.end.valid())
        if (const auto worth = postgres_.own_worth(); worth && worth->end < found.own.end)
            found.branch = *worth;
    const std::string left = diverged(found.own, found.branch);
    if (found.allowed == rejoin_policy::follow)
        return refused(std::move(found), fmt::format("{}, and \"rejoin\" is follow", left));
    return climb(std::move(found), rung::rewind, left);
}

void keeper::request(std::uint64_t id, const rejoin_now& r) {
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
        case rung::start: postgres_.run(start_standby{found.leader}); break;
        case rung::follow: point_at(found.upstream); break;
        case rung::rewind:
        case rung::clone: {
            out_.say(severity::notice, "node_rejoin_started",
                     r.automatic
                         ? fmt::format("rejoining this node automatically: {}", found.reason)
                         : fmt::format("rejoining this node at an operator's request: {}",
                                       found.reason));
            // The fork counts only if it lies on the server's own timeline.
            const bool own = found.branch.timeline == found.own.timeline;
            const lsn fork = own ? found.branch.end : lsn{};
            const bool clone_only = found.next == rung::clone && !r.afresh;
            rejoin_server what{found.leader, fork, found.own, found.allowed, r.afresh, clone_only};
            if (r.afresh)
                rejoin_.begin_afresh(std::move(what), is_starting());
            else
                rejoin_.begin(std::move(what));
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
    out_.say(severity::warning, "server_start",
             fmt::format("PostgreSQL is not streaming and may be waiting for abandoned timeline "
                         "{}; restarting it",
                         *dead));
    postgres_.run(start_standby{followed_->leader});
    return true;
}

}  // namespace repld
