#include "core/node/primary.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/node/hung_server.hpp"
#include "core/quorum.hpp"
#include "core/ranking.hpp"
#include "core/spans.hpp"
#include "core/sync_set.hpp"

namespace repld {

namespace {

// R42: both count from the last progress.
constexpr duration promote_limit = std::chrono::seconds(60);
constexpr duration restart_limit = std::chrono::seconds(30);
constexpr duration crash_loop_window = std::chrono::minutes(5);
// For this long after the promotion a look may still show the server as a standby.
constexpr duration seen_late = std::chrono::seconds(2);
// R58: for the second half of "pg_ctl restart".
constexpr duration own_start_patience = std::chrono::seconds(3);

// The observation distinguishes a clean shutdown from a crash.
std::string how_it_stopped(const server_observation& server) {
    return server.reason.empty() ? "PostgreSQL is not running" : server.reason;
}

}  // namespace

primary::primary(const node_config& config, outbox& out, standing& role, own_server& postgres,
                 const guard_watch& guard, rounds& rounds, reign& reign, commit_rules& rules,
                 const switchover& switchover)
    : config_(config),
      out_(out),
      now_(out.now()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      guard_(guard),
      rounds_(rounds),
      reign_(reign),
      rules_(rules),
      switchover_(switchover) {}

void primary::begin() {
    unknown_since_ = recovering_since_ = advanced_at_ = away_since_ = {};
    requested_ = standing_.is_asked();
    promoted_at_ = reign_.is(reign::phase::leading) ? now_ : boot_time{};
    fork_ = {};
    timeline_ = 0;
    retries_ = resumes_ = starts_unlogged_ = false;
    asks_archive_ = true;
}

void primary::promote_when_safe() {
    const bool retries = retries_ && reign_.is(reign::phase::promoting) && !rounds_.proposal();
    if (!(reign_.is(reign::phase::electing) || retries) || !rounds_.committed()) return;
    // A person has promoted it, to a timeline that the register did not give out (R26).
    if (server_.state == server_state::primary)
        return reign_.stop("PostgreSQL was promoted outside repld", now_);
    if (timeline_ > rounds_.committed()->last_timeline()) {
        cluster_state next = *rounds_.committed();
        next.timelines.back().timeline = timeline_;
        return rounds_.propose(std::move(next), {});
    }
    const auto end = rounds_.lease_end();
    const boot_time needed = now_ + rounds_.least_lease();
    if (!end || *end < needed || !guard_.covers(needed - rounds_.guard_margin())) return;
    if (resumes_) return resume();
    if (!rules_.fits_promotion()) return;
    if (postgres_.is_busy()) return;
    reign_.enter(reign::phase::promoting);
    retries_ = false;
    promoting_since_ = now_;
    const timeline_id timeline = rounds_.committed()->last_timeline();
    out_.say(severity::notice, "promote",
             fmt::format("promoting PostgreSQL to timeline {}", timeline));
    const std::optional<last_written>& written = out_.durable().written;
    const bool knows_file = written && in_force(rule::archive_must_answer);
    postgres_.run(promote_server{in_force(rule::timelines_from_register) ? timeline : 0,
                                 now_ + promote_limit, asks_archive_,
                                 knows_file ? written->archived : "", reach_});
}

// R58. Its files have the commit rule with which it was shut down, and S has not changed since.
void primary::resume() {
    if (server_.state != server_state::stopped || !server_.keeps_unlogged)
        return reign_.stop("PostgreSQL was started outside repld", now_);
    if (postgres_.is_busy() || server_.start_deferred) return;
    reign_.enter(reign::phase::leading);
    rounds_.see_writable(false);
    rounds_.list_fork(false);
    promoted_at_ = now_;
    postgres_.explain({});
    start_again();
}

// A checkpointer that is syncing applies no list. Another election would only add to that wait.
bool primary::outwaits_rule_change(duration waited) const {
    if (!rounds_.committed() || !rules_.is_changing() || server_.state != server_state::standby ||
        server_.hangs)
        return false;
    const auto limit = disk_stall_limit(rounds_.sent_value().settings);
    return waited < limit.value_or(promote_limit) && !fastest_alternative(std::nullopt);
}

bool primary::promoted(const server_task_done& e) {
    if (!reign_.is(reign::phase::promoting)) return false;
    timeline_ = e.timeline;
    const timeline_id assigned = rounds_.committed()->last_timeline();
    if (timeline_ > assigned)
        out_.say(severity::warning, "timeline_skipped",
                 fmt::format("skipping timeline {}: {}", assigned, e.text));
    if (!e.ok && timeline_ > assigned) {
        retries_ = true;
        asks_archive_ = e.untouched;
        promote_when_safe();
        return false;
    }
    if (!e.ok) {
        // R54: its next start shows where the valid WAL ends.
        if (e.position) postgres_.note_flushed(*e.position);
        standing_.step_back();
        reign_.stop(fmt::format("the promotion failed: {}", e.text), now_);
        return false;
    }
    standing_.be_promoted();
    reign_.enter(reign::phase::leading);
    yielded_ = false;
    rounds_.see_writable(false);
    promoted_at_ = now_;
    rounds_.list_fork(false);
    if (e.position) fork_ = *e.position;
    const std::string timeline = std::to_string(std::max(timeline_, assigned));
    out_.say(severity::notice, "promoted",
             e.position
                 ? fmt::format("this node is now the primary on timeline {}, which begins at {}",
                               timeline, to_string(e.position->end))
                 : fmt::format("this node is now the primary on timeline {}", timeline),
             {{"timeline", timeline}});
    out_.put(observe_now{});
    return true;
}

// --- watched ------------------------------------------------------------------------------------

bool primary::look() {
    const bool leading = reign_.is(reign::phase::leading);
    if (!leading && !reign_.is(reign::phase::promoting)) return false;
    // R34: a person has it in hand.
    if (switchover_.stopped_by_plan()) return false;
    if (reign_.is_unenforced()) {
        if (server_.state == server_state::primary) rounds_.see_writable(!postgres_.foreign());
        return false;
    }
    if (postgres_.foreign() && server_.state == server_state::primary) {
        reign_.stop(*postgres_.foreign(), now_);
        return false;
    }
    if (server_.state != server_state::unknown) unknown_since_ = {};
    if (server_.advances) advanced_at_ = now_;
    switch (server_.state) {
        case server_state::none: break;
        case server_state::starting: await_recovery(); break;
        case server_state::unknown: await_answer(); break;
        case server_state::stopped:
        case server_state::orphaned: judge_death(); break;
        case server_state::primary:
            if (!leading) {
                yield_to_faster();
                break;
            }
            if (yield_stalled_commits()) return false;
            recovering_since_ = {};
            if (std::exchange(away_since_, {}) != boot_time{}) rules_.forget();
            if (!rounds_.is_writable()) {
                rounds_.see_writable(true);
                postgres_.explain({});
            }
            return true;
        case server_state::standby:
            if (!leading) yield_to_faster();
            if (leading && (rounds_.is_writable() || now_ - promoted_at_ > seen_late))
                reign_.stop("PostgreSQL came up as a standby", now_);
    }
    return false;
}

void primary::await_answer() {
    if (!reign_.is(reign::phase::leading)) return;
    if (unknown_since_ == boot_time{}) unknown_since_ = now_;
    const auto& settings = rounds_.sent_value().settings;
    const duration patience =
        std::max<duration>(settings.lease_duration / 2, 3 * settings.heartbeat_interval) +
        3 * out_.speeds().write_time();
    const duration waited = now_ - unknown_since_;
    if (waited < patience) return;
    // R42: a stall is no hang, and the server needs a moment to answer after one.
    if (postgres_.was_stalled(patience)) {
        const auto limit = disk_stall_limit(settings);
        // A restart ends a wait for a lock, but not one for the disk.
        if (limit && waited >= *limit &&
            (!postgres_.waited_for_disk(*limit) || fastest_alternative(std::nullopt)))
            reign_.stop(fmt::format("PostgreSQL has not responded for {} (recovery_limit): {}",
                                    describe_duration(*limit), server_.reason),
                        now_);
        return;
    }
    // R42: killing a shutdown that advances would only add a crash recovery to the outage.
    const bool planned = server_.shutting_down.contains(config_.id) || server_.keeps_unlogged;
    if (now_ - advanced_at_ < patience && (planned || !has_alternative_within(waited))) return;
    reign_.stop(server_.reason.empty()
                    ? std::string("PostgreSQL is not responding")
                    : fmt::format("PostgreSQL is not responding: {}", server_.reason),
                now_);
}

void primary::judge_death() {
    if (postgres_.doing<restart_server>() != nullptr) return;
    // The server died during a pause whose end is being committed. That comes first, since
    // otherwise it would be unclear whether the cluster is paused. If no majority answers, the
    // lease runs out.
    if (rounds_.proposal() && rounds_.committed() && rounds_.committed()->paused &&
        !rounds_.proposal()->paused)
        return;
    // R26.9: a start in place would make it writable.
    if (postgres_.foreign()) return reign_.stop(*postgres_.foreign(), now_);
    // R58: it was shut down cleanly without notice, as by pg_ctl.
    const bool keeps_tables = server_.keeps_unlogged &&
                              !server_.shutting_down.contains(config_.id) &&
                              in_force(rule::unlogged_kept);
    if ((server_.keeps_role || keeps_tables) && reign_.is(reign::phase::leading) &&
        !reign_.is_reclaiming())
        return await_return();
    // A second crash soon after the first: hand over.
    if (reign_.is(reign::phase::leading) && !reign_.is_reclaiming() && !server_.keeps_unlogged &&
        (crashed_at_ == boot_time{} || now_ - crashed_at_ > crash_loop_window) &&
        rounds_.sent_value().settings.on_crash == crash_policy::restart)
        return restart_in_place();
    reign_.stop(how_it_stopped(server_), now_);
}

// R32: the lease goes on and the guard stays armed. If systemd or the package manager leaves the
// server stopped, this node starts it.
void primary::await_return() {
    const duration limit = rounds_.sent_value().settings.primary_wait;
    if (away_since_ == boot_time{}) away_since_ = now_;
    if (now_ - away_since_ >= limit)
        return reign_.stop(fmt::format("PostgreSQL was not restarted within primary_wait ({})",
                                       describe_duration(limit)),
                           now_);
    // R28: it would acknowledge commits before they could be held.
    if (server_.start_deferred || rules_.should_hold()) return;
    if (server_.keeps_role || now_ - away_since_ >= own_start_patience) start_again();
}

void primary::start_again() {
    starts_unlogged_ = server_.keeps_unlogged;
    out_.say(severity::notice, "restart", "starting PostgreSQL again as the primary");
    rules_.forget();
    postgres_.run(restart_server{now_ + restart_limit});
}

void primary::restart_in_place() {
    out_.say(severity::warning, "restart",
             fmt::format("{}; restarting it in place (on_crash)", how_it_stopped(server_)));
    crashed_at_ = now_;
    rules_.forget();
    postgres_.run(restart_server{now_ + restart_limit});
}

void primary::started_again(const server_task_done& e) {
    // R58: the server may still be as it was shut down, so this node would be elected again.
    if (std::exchange(starts_unlogged_, false)) {
        if (e.ok)
            standing_.be_promoted();
        else
            standing_.step_back();
    }
    if (!e.ok && reign_.leads())
        return reign_.stop(fmt::format("could not restart PostgreSQL: {}", e.text), now_);
    if (reign_.leads()) {
        rules_.forget();
        postgres_.start();
    }
    out_.put(observe_now{});
}

// A crash of a backend causes no failover, because PostgreSQL recovers by itself. After
// recovery_limit another node takes over, if recovery has stalled or that node is faster (R42).
void primary::await_recovery() {
    if (!reign_.is(reign::phase::leading) || !rounds_.is_writable()) return;
    if (recovering_since_ == boot_time{}) recovering_since_ = now_;
    const cluster_state& value = rounds_.sent_value();
    const duration limit = value.settings.recovery_limit;
    const duration waited = now_ - recovering_since_;
    if (limit == duration::zero() || waited < limit) return;
    const bool stalled = now_ - advanced_at_ >= limit;
    // PostgreSQL does not report how much is left, so it is assumed to need as long again.
    const bool replaced = stalled ? std::any_of(value.members.begin(), value.members.end(),
                                                [&](const member& m) { return is_available(m); })
                                  : has_alternative_within(waited);
    if (replaced)
        reign_.stop(fmt::format("crash recovery has exceeded recovery_limit ({})",
                                describe_duration(limit)),
                    now_);
}

// --- alternatives to work that advances (R42) ---------------------------------------------------

// A standby that was away during the election may have the same WAL and nothing to replay. The
// estimates get a lease to settle, and another lease pays for the second election.
void primary::yield_to_faster() {
    const auto& settings = rounds_.sent_value().settings;
    if (requested_ || yielded_ || !server_.position ||
        now_ - promoting_since_ < settings.lease_duration)
        return;
    const auto other = fastest_alternative(server_.position);
    if (!other ||
        !is_much_sooner(settings, rounds_.report_of(*other).replay_time + settings.lease_duration,
                        server_.replay_time))
        return;
    yielded_ = true;
    standing_.step_back();
    reign_.stop(
        fmt::format("the promotion needs about {} more of replay, and {} can be writable sooner "
                    "with the same WAL",
                    describe_duration(std::chrono::ceil<std::chrono::seconds>(server_.replay_time)),
                    out_.durable().name_of(*other)),
        now_);
}

// Such a server answers queries, and commits nothing.
bool primary::yield_stalled_commits() {
    const auto configured = disk_stall_limit(rounds_.sent_value().settings);
    if (!configured) return false;
    const duration limit = *configured;
    const char* cause = nullptr;
    if (server_.flush_stall >= limit && fastest_alternative(std::nullopt))
        cause = "its disk has not completed a WAL write";
    // R21 has raised q for the change, so the election needs this node too. Its server is dead by
    // then, and its disk works.
    else if (rules_.stuck_for() >= limit && fastest_alternative(std::nullopt, true))
        cause = "commits are blocked, and synchronous_standby_names could not be changed";
    if (cause == nullptr) return false;
    reign_.stop(fmt::format("{} for {} (recovery_limit)", cause, describe_duration(limit)), now_);
    return true;
}

bool primary::is_available(const member& m) const {
    const auto& sync = rounds_.sent_value().sync;
    return m.id != config_.id && m.electable() && (!sync || sync->members.contains(m.id)) &&
           rounds_.answered_lately(m.id);
}

std::optional<node_id> primary::fastest_alternative(const std::optional<wal_position>& least,
                                                    bool with_own_vote) const {
    const cluster_state& value = rounds_.sent_value();
    if (value.settings.failover == failover_mode::manual ||
        standing_.failovers_rest() > duration::zero())
        return std::nullopt;
    // Usually without this node: it gives no vote until its server has recovered.
    if (!rounds_.others_can_elect(with_own_vote)) return std::nullopt;
    const std::optional<last_written>& written = out_.durable().written;
    const auto has_enough = [&](const wal_position& at) {
        if (locate(value, at).is != lineage::relation::on_branch) return false;
        if (least) return at >= *least;
        return value.sync || !written || written->end.end <= at.end ||
               !exceeds_max_lag(value.settings, written->end.end.value - at.end.value);
    };
    std::optional<node_id> best;
    for (const member& m : value.members) {
        const auto report = rounds_.report_of(m.id);
        if (!is_available(m) || !report.position || !has_enough(*report.position)) continue;
        if (!best || report.replay_time < rounds_.report_of(*best).replay_time) best = m.id;
    }
    return best;
}

bool primary::has_alternative_within(duration time) const {
    const auto other = fastest_alternative(std::nullopt);
    return other && rounds_.report_of(*other).replay_time < time;
}

}  // namespace repld
