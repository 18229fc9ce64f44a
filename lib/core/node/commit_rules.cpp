#include "core/node/commit_rules.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/placement.hpp"
#include "core/upstream.hpp"

namespace repld {

namespace {

constexpr duration rule_limit = std::chrono::seconds(10);
constexpr duration rule_retry = std::chrono::milliseconds(200);
constexpr duration repeated_rule_retry = std::chrono::seconds(1);
// Time for late answers to the second round without a majority.
constexpr duration hold_grace = std::chrono::milliseconds(25);
constexpr duration look_slack = std::chrono::milliseconds(5);

// In asynchronous mode the names are the owner's.
commit_rule asynchronous_rule(bool hold) {
    commit_rule rule;
    rule.hold = hold;
    rule.owners = !hold;
    return rule;
}

}  // namespace

commit_rules::commit_rules(const node_config& config, outbox& out, own_server& postgres,
                           const others& heard, rounds& rounds, reign& reign)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(heard),
      rounds_(rounds),
      reign_(reign) {}

void commit_rules::begin(bool uncertain) {
    in_effect_.reset();
    uncertain_ = uncertain;
    seen_since_ = local_told_ = false;
    degraded_to_.reset();
    lags_.clear();
    commit_due_ = {};
    since_ = {};
    away_since_.clear();
    inherited_.clear();
    progress_.clear();
    not_before_ = {};
    fails_ = false;
    stuck_.reset();
    listed_.clear();
    listing_.clear();
}

void commit_rules::take_over_delays() {
    const std::optional<synchronous_set>& set = rounds_.sent_value().sync;
    if (!set || !in_force(rule::delay_spans_failover)) return;
    for (const node_id id : set->members) inherited_[id] = others_.primary_heard_at();
}

void commit_rules::wake(alarm& next) const {
    next.at(not_before_);
    next.at(commit_due_);
    for (const auto& [id, since] : away_since_) next.at(gone_at(id, since));
    if (rounds_.sent_value().sync)
        for (const auto& [id, progress] : progress_)
            if (progress.is_stalled())
                next.at(*progress.owes_since() + rounds_.sent_value().settings.degrade_delay);
    if (holds_without_majority()) next.at(hold_due());
}

// With `strict` the number never falls below the setting. Otherwise it never falls below the
// number of standbys in S, whatever q says: only announce_degradation() goes lower.
unsigned commit_rules::least_needed(const cluster_state& value) {
    const unsigned wanted = value.settings.synchronous;
    if (value.settings.strict || !value.sync) return wanted;
    const auto standbys = static_cast<unsigned>(value.sync->members.size() - 1);
    return std::min(wanted, in_force(rule::rule_never_weaker) ? standbys : value.sync->slack());
}

void commit_rules::begin_change(const commit_rule& rule) {
    // From now on the old rule is uncertain, also if the change fails.
    in_effect_.reset();
    uncertain_ = true;
    listing_.clear();
    if (degraded_to_) degraded_to_ = std::max(*degraded_to_, rule.needed);
    if (degraded_to_ >= rounds_.committed()->settings.synchronous) degraded_to_.reset();
    for (const member& m : rounds_.committed()->members)
        if (rule.standbys.contains(m.id)) listed_[m.name] = listing_[m.name] = m.id;
    postgres_.run(set_commit_rule{rule, now_ + rule_limit + 2 * out_.speeds().for_own_disk()});
}

bool commit_rules::fits_promotion() {
    const cluster_state& value = *rounds_.committed();
    const commit_rule wanted = value.sync
                                   ? matching_rule(*value.sync, config_.id, least_needed(value))
                                   : asynchronous_rule(false);
    if (!in_force(rule::rule_before_promotion)) return true;
    if (in_effect_ == wanted) return true;
    if (!value.sync && !uncertain_) {
        // Only a server that has answered tells its configuration.
        if (server_.state != server_state::standby) return false;
        if (!server_.commits_wait) {
            in_effect_ = wanted;
            return true;
        }
    }
    if (postgres_.is_busy() || now_ < not_before_) return false;
    if (value.sync) announce_degradation(wanted);
    begin_change(wanted);
    return false;
}

bool commit_rules::done(const set_commit_rule& task, const server_task_done& e) {
    if (!reign_.goes_on()) return false;
    if (!e.ok || (!task.rule.hold && !e.position)) {
        const std::string text =
            fmt::format("could not change synchronous_standby_names: {}", e.text);
        // Each attempt reloads the server, and each event runs hooks.
        const bool repeated = text == postgres_.explanation();
        not_before_ = now_ + (repeated ? repeated_rule_retry : rule_retry);
        // A successor may have the same error in its files.
        fails_ = !e.failure || e.failure->code != errc::configuration;
        postgres_.explain(text);
        if (!repeated) out_.say(severity::warning, "synchronous_change_failed", text);
        return false;
    }
    postgres_.explain({});
    in_effect_ = task.rule;
    listed_ = listing_;
    uncertain_ = false;
    seen_since_ = false;
    if (e.position) since_ = e.position->end;
    if (task.rule.hold && !reign_.is(reign::phase::electing))
        out_.say(severity::warning, "commits_held",
                 rounds_.stops_cost_majority()
                     ? "blocking commits because voters that the majority needs are shutting down"
                     : "blocking commits because two consecutive heartbeats did not reach a "
                       "majority");
    return true;
}

// A standby was renamed, and streams under its new name.
bool commit_rules::has_outdated_names() const {
    return std::any_of(listed_.begin(), listed_.end(), [this](const auto& entry) {
        const member* m = rounds_.committed()->find(entry.second);
        return m != nullptr && m->name != entry.first;
    });
}

bool commit_rules::lists_as_another(const std::string& name, node_id id) const {
    const auto found = listed_.find(name);
    return found != listed_.end() && found->second != id;
}

// --- commit hold --------------------------------------------------------------------------------

// A change that no majority has accepted may be lost with this lead. Until its commit the value
// before it counts as well: otherwise a pause that is asked for on a host that is cut off would
// release the held commits, and they would be lost.
bool commit_rules::holds_without_majority() const {
    const auto holds = [](const cluster_state& value) {
        return !value.sync && !value.paused && value.settings.hold_commits;
    };
    const bool wanted =
        holds(rounds_.sent_value()) || (rounds_.committed() && holds(*rounds_.committed()));
    return wanted && !reign_.is_reclaiming();
}

bool commit_rules::should_hold() const {
    return holds_without_majority() && (now_ >= hold_due() || (rounds_.stops_cost_majority() &&
                                                               in_force(rule::holds_before_stop)));
}

bool commit_rules::may_acknowledge(boot_time since) const {
    return !holds_without_majority() || rounds_.majority_answered_at() >= since ||
           !in_force(rule::answered_before_start);
}

// When two rounds in a row will have found no majority.
boot_time commit_rules::hold_due() const {
    duration interval = rounds_.sent_value().settings.heartbeat_interval;
    if (rounds_.committed())
        interval = std::min(interval, rounds_.committed()->settings.heartbeat_interval);
    return rounds_.majority_answered_at() + 2 * interval + hold_grace;
}

// --- R25 ----------------------------------------------------------------------------------------

// A member of S whose data went back has lost the commits that it confirmed. For every such member
// an election must ask one more of S, until step 3 has seen the member flush again.
bool commit_rules::readmit_voided() {
    const cluster_state& agreed = *rounds_.committed();
    for (const node_id id : agreed.sync->members) {
        if (id == config_.id || rounds_.data_counts(id)) continue;
        cluster_state next = agreed;
        next.sync->readmitted[id] = rounds_.voided(id);
        if (next.sync->slack() > 0) ++next.sync->quorum;
        out_.say(severity::notice, "synchronous_readmit",
                 fmt::format("{} may have lost confirmed commits; until it has caught up, failover "
                             "needs {} to respond",
                             durable_.name_of(id), describe(*next.sync, next)));
        // The standbys must flush all commits up to now again before q may fall.
        in_effect_.reset();
        rounds_.propose(std::move(next), {});
        return true;
    }
    return false;
}

// --- R21 ----------------------------------------------------------------------------------------

std::vector<standby_choice> commit_rules::standby_choices() {
    const cluster_state& agreed = *rounds_.committed();
    std::vector<standby_choice> others;
    for (const member& m : agreed.members) {
        if (m.id == config_.id || !m.may_be_synchronous()) continue;
        const auto seen = std::find_if(server_.standbys.begin(), server_.standbys.end(),
                                       [&](const auto& s) { return s.id == m.id; });
        standby_choice c{m.id, m.priority, false, false};
        c.cascades = wished_upstream(agreed, m.id) != 0;
        c.streaming = seen != server_.standbys.end() && seen->connections == 1 &&
                      seen->flushed.valid() && rounds_.data_counts(m.id);
        c.remote = agreed.settings.survive == failure_domain::location && is_remote(agreed, m);
        c.lags = c.streaming && server_.position &&
                 server_.position->end.value > seen->flushed.value + agreed.settings.max_lag_bytes;
        const auto progress = progress_.find(m.id);
        const bool silent = c.streaming && progress != progress_.end() &&
                            progress->second.silent_for(agreed.settings.degrade_delay);
        const bool blocks = lags_.contains(m.id) && lags_.at(m.id).blocks;
        if (c.streaming) inherited_.erase(m.id);
        if (silent || blocks || server_.shutting_down.contains(m.id)) {
            c.streaming = false;
            c.gone = true;
        } else if (c.streaming) {
            away_since_.erase(m.id);
            if (progress != progress_.end() && progress->second.is_stalled())
                look_at(*progress->second.owes_since() + agreed.settings.degrade_delay);
        } else if (rounds_.report_of(m.id).withholds && rounds_.answered_lately(m.id)) {
            away_since_[m.id] = now_;  // R20: that is no reason to weaken the rule
        } else {
            const auto [it, first] = away_since_.emplace(m.id, absent_since(m.id));
            c.gone = now_ >= gone_at(m.id, it->second);
        }
        others.push_back(c);
    }
    look_at(commit_due_);
    return others;
}

// Only a look can show that a standby is silent, and commits should not wait for the regular one.
void commit_rules::look_at(boot_time due) {
    if (now_ < due || look_requested_ >= due) return;
    look_requested_ = now_;
    out_.put(observe_now{});
}

// One clock runs for a standby from its last confirmation, with or without a connection: the end of
// a walsender by wal_sender_timeout does not restart it.
boot_time commit_rules::absent_since(node_id standby) const {
    const auto progress = progress_.find(standby);
    if (progress != progress_.end() && progress->second.is_stalled())
        return *progress->second.owes_since();
    return now_ -
           std::min(server_.longest_commit_wait, rounds_.committed()->settings.heartbeat_interval);
}

// Nor does a failover restart it, unless the node's daemon answers and may bring the server back.
boot_time commit_rules::gone_at(node_id standby, boot_time away_since) const {
    const cluster_settings& settings = rounds_.sent_value().settings;
    const auto inherited = inherited_.find(standby);
    if (inherited == inherited_.end() || settings.strict || rounds_.answered_lately(standby))
        return away_since + settings.degrade_delay;
    boot_time heard = inherited->second;
    if (const auto silent = others_.silent_for(standby)) heard = std::max(heard, now_ - *silent);
    return std::min(away_since, heard) + settings.degrade_delay;
}

// How far the standbys are, by this look.
void commit_rules::look() {
    seen_since_ = true;
    std::map<node_id, flush_progress> present;
    watch_stuck();
    if (server_.state != server_state::primary) return;
    rounds_.see_rule(rounds_.sent_value().sync && server_.rule && !is_edited());
    if (!server_.position) return;
    for (const auto& [id, progress] : progress_)
        if (progress.is_stalled()) present[id] = progress;
    for (const standby_seen& s : server_.standbys) {
        auto& p = present[s.id] = progress_[s.id];
        p.see(s.flushed, server_.position->end, now_, server_.longest_commit_wait);
    }
    progress_ = std::move(present);
    find_blocked_replay();
    find_confirmed();
}

// R42. Only a session shows that commits wait. If it is lost later, the standbys' reports show
// whether they have caught up.
void commit_rules::watch_stuck() {
    const auto& set = rounds_.sent_value().sync;
    if (!fails_ || !set || server_.state != server_state::primary) return stuck_.reset();
    const auto confirms = [this](const standby_seen& s) {
        return server_.rule->standbys.contains(s.id) && !is_stalled(s.id);
    };
    const auto has_caught_up = [this](node_id id) {
        return rounds_.report_of(id).position >= stuck_->at;
    };
    if (!server_.rule || !server_.position) {
        if (stuck_ && std::ranges::any_of(set->members, has_caught_up)) stuck_.reset();
    } else if (!server_.rule->hold &&
               std::ranges::count_if(server_.standbys, confirms) >= server_.rule->needed) {
        stuck_.reset();
    } else if (!stuck_) {
        stuck_ = {now_, *server_.position};
    }
}

// R54: such WAL is as safe as an acknowledged commit (R20), so it never blocks a healthy election.
void commit_rules::find_confirmed() {
    const auto& agreed = rounds_.committed();
    if (!agreed || !agreed->sync || !in_effect_ || server_.rule != in_effect_ ||
        !rounds_.has_fork() || server_.position->timeline != agreed->last_timeline())
        return;
    std::vector<standby_seen> sound = server_.standbys;
    std::erase_if(sound, [this](const standby_seen& s) { return !rounds_.data_counts(s.id); });
    const lsn end = confirmed_by(*in_effect_, sound);
    if (end > agreed->timelines.back().fork) rounds_.see_confirmed({agreed->last_timeline(), end});
}

// With remote_apply a commit waits for replay. PostgreSQL does not tell what a commit waits for, so
// replay is blamed only if enough standbys keep up with flushing.
void commit_rules::find_blocked_replay() {
    const duration delay = rounds_.sent_value().settings.degrade_delay;
    const duration waited = server_.longest_commit_wait;
    const duration slow = std::max<duration>(delay / 2, look_slack);
    commit_due_ = waited > duration::zero() && waited < delay ? now_ + delay - waited + look_slack
                                                              : boot_time{};
    std::map<node_id, lags> present;
    unsigned flushing = 0;
    for (const standby_seen& s : server_.standbys) {
        lags& its = present[s.id] = lags_[s.id];
        its.flush.see(s.flushed, server_.position->end, now_);
        its.replay.see(s.replayed, server_.position->end, now_);
        if (in_effect_ && in_effect_->standbys.contains(s.id) && its.flush.lag() < slow) ++flushing;
    }
    const bool by_replay = in_effect_ && !in_effect_->hold && waited > duration::zero() &&
                           waited >= delay && flushing >= in_effect_->needed;
    for (auto& [id, its] : present)
        its.blocks = its.replay.lag() >= slow &&
                     (its.blocks || (by_replay && in_effect_->standbys.contains(id)));
    lags_ = std::move(present);
}

bool commit_rules::target_has_flushed(const sync_target& target) const {
    if (!in_force(rule::flushed_before_shrinking)) return true;
    unsigned have = 0;
    for (const standby_seen& s : server_.standbys)
        if (target.members.contains(s.id) && s.id != config_.id && s.connections == 1 &&
            s.flushed >= since_ && rounds_.data_counts(s.id))
            ++have;
    return have >= std::min<std::size_t>(target.needed, target.members.size() - 1);
}

// Asynchronous mode: commits wait for nothing, or all of them are held. This does not wait for the
// register, in which a leader without a majority cannot change anything.
void commit_rules::keep_asynchronous() {
    if (!reign_.is_reclaiming() && (!should_hold() || (in_effect_ && in_effect_->hold)))
        rounds_.confirm_stops();
    if (!rounds_.is_writable() || server_.state != server_state::primary || !rounds_.committed() ||
        rounds_.committed()->sync || now_ < not_before_)
        return;
    const commit_rule rule = asynchronous_rule(should_hold());
    // Synchronous mode begins with the commit of this proposal, and sets its own rule then. A
    // leader that is cut off before that has to hold commits as any other.
    if (rounds_.proposal() && rounds_.proposal()->sync && !rule.hold) return;
    // A hold is set even during a checkpoint, or a stop whose command has not reached the server.
    // Its release waits for the end of every task and of a switchover.
    const bool yields =
        postgres_.doing<checkpoint_server>() != nullptr ||
        (postgres_.doing<shut_down_server>() != nullptr && server_.state == server_state::primary &&
         postgres_.task_age() >= std::chrono::seconds(1));
    if ((postgres_.is_busy() && !(yields && rule.hold)) ||
        (rounds_.committed()->switchover && !rule.hold))
        return;
    if (!in_effect_ && !uncertain_ && !server_.commits_wait) in_effect_ = asynchronous_rule(false);
    // Another session changed the setting, or the belief was wrong.
    if (in_effect_ && !in_effect_->hold && server_.commits_wait) in_effect_.reset();
    if (in_effect_ == rule) return;
    if (in_effect_ && in_effect_->hold)
        out_.say(severity::notice, "commits_released",
                 "a majority is reachable again; commits are no longer blocked");
    begin_change(rule);
}

// R20: the server's list is not the one that was set. If that is not known, as after a restart of
// the daemon, it is at least one that the register does not allow.
bool commit_rules::is_edited() const {
    const std::optional<commit_rule>& seen = server_.rule;
    if (!seen || !rounds_.committed() || !rounds_.committed()->sync || has_outdated_names() ||
        postgres_.doing<set_commit_rule>() != nullptr || !in_force(rule::rule_verified))
        return false;
    if (in_effect_ && (in_effect_->needed > 0 || in_effect_->hold))
        return *seen != *in_effect_ || !server_.commits_wait;
    if (in_effect_ && !in_effect_->owners) return *seen != commit_rule{};
    const synchronous_set& set = *rounds_.committed()->sync;
    return set.slack() > 0 && (seen->owners || !covers(set, *seen, config_.id));
}

// The rule guarantees nothing any more. From now on an election needs all of S, and the three steps
// start over. Only the primary is certain to hold the commits that were acknowledged meanwhile.
bool commit_rules::undo_edit() {
    if (!seen_since_ || !is_edited()) return false;
    in_effect_.reset();
    uncertain_ = true;
    const char* const text =
        "synchronous_standby_names was changed outside repld, so commits may have been "
        "acknowledged without confirmation from a standby; restoring the setting";
    if (server_.rule == commit_rule{})
        out_.say(severity::error, "synchronous_names_emptied", text);
    else
        out_.say(severity::error, "synchronous_names_changed", text);
    cluster_state next = *rounds_.committed();
    const auto all = static_cast<unsigned>(next.sync->members.size());
    if (next.sync->quorum == all) return false;
    next.sync->quorum = all;
    rounds_.propose(std::move(next), {});
    return true;
}

void commit_rules::keep() {
    if (!rounds_.is_writable() || server_.state != server_state::primary || postgres_.is_busy() ||
        rounds_.proposal() || !rounds_.committed() || rounds_.committed()->switchover ||
        now_ < not_before_)
        return;
    const cluster_state& agreed = *rounds_.committed();
    const unsigned wanted = agreed.settings.synchronous;
    if (!agreed.sync && wanted == 0) return;
    if (wanted == 0) {
        // The register first: from its commit on, asynchronous rules hold for elections.
        cluster_state next = agreed;
        next.sync.reset();
        out_.say(severity::notice, "synchronous_off", "switching to asynchronous replication");
        return rounds_.propose(std::move(next), {});
    }
    if (agreed.sync && (undo_edit() || readmit_voided())) return;
    const synchronous_set alone{{config_.id}, 1, {}};
    const synchronous_set& set = agreed.sync ? *agreed.sync : alone;
    if (!in_effect_ || has_outdated_names()) {
        if (!agreed.sync) return begin_change(asynchronous_rule(false));
        const commit_rule rule = matching_rule(set, config_.id, least_needed(agreed));
        if (server_.rule && rule.needed < server_.rule->needed) announce_degradation(rule);
        return begin_change(rule);
    }
    const sync_target target =
        choose_target(config_.id, wanted, agreed.settings.strict, standby_choices(), agreed.sync);
    const sync_step step = next_step(set, *in_effect_, target, config_.id);
    take_step(step, target);
}

// Before `rule` comes into effect.
void commit_rules::announce_degradation(const commit_rule& rule) {
    const cluster_state& agreed = *rounds_.committed();
    const unsigned wanted = agreed.settings.synchronous;
    if (rule.needed >= wanted) return degraded_to_.reset();
    if (std::exchange(degraded_to_, rule.needed).value_or(wanted) <= rule.needed) return;
    out_.say(
        severity::warning, "synchronous_degraded",
        rule.needed == 0
            ? std::string("no synchronous standby is available; commits are asynchronous "
                          "and automatic failover is disabled until one returns")
            : fmt::format("only {} of {} synchronous standbys are available; commits wait for {}",
                          rule.needed, wanted, describe(rule, agreed)));
}

void commit_rules::take_step(const sync_step& step, const sync_target& target) {
    if (step.what == sync_step::kind::done || step.what == sync_step::kind::wait_for_flush)
        fails_ = false;
    // Judged after each answer of each member: the value is copied only to be changed.
    if (step.what == sync_step::kind::done && rounds_.committed()->sync) return;
    cluster_state next = *rounds_.committed();
    switch (step.what) {
        case sync_step::kind::done:
            next.sync = step.set;
            return rounds_.propose(std::move(next), {});
        case sync_step::kind::change_register:
            next.sync = step.set;
            out_.say(severity::info, "synchronous_change",
                     fmt::format("failover needs {} to respond", describe(*next.sync, next)));
            return rounds_.propose(std::move(next), {});
        case sync_step::kind::change_rule:
            if (!next.sync) {
                next.sync = step.set;
                return rounds_.propose(std::move(next), {});
            }
            if (step.rule.needed < std::max(in_effect_->needed, least_needed(next)))
                announce_degradation(step.rule);
            out_.say(severity::info, "synchronous_change",
                     fmt::format("commits wait for {}", describe(step.rule, next)));
            return begin_change(step.rule);
        case sync_step::kind::wait_for_flush: break;
    }
    if (!target_has_flushed(target)) return;
    next.sync = step.set;
    const bool fewer = target.needed < next.settings.synchronous;
    announce_degradation(*in_effect_);
    // R45. Where no other location could take over, `cluster show` says what is missing.
    const bool local = !fewer && next.settings.survive == failure_domain::location &&
                       topology_gaps(next).empty() && !commits_survive_location(next, *next.sync);
    if (local && !local_told_ && !degraded_to_)
        out_.say(severity::warning, "synchronous_degraded",
                 fmt::format("no synchronous standby is available outside location \"{}\"; commits "
                             "wait for {}, and losing that location could lose them",
                             next.find(config_.id)->location,
                             describe(matching_rule(*next.sync, config_.id), next)));
    if (!fewer && !local)
        out_.say(severity::notice, "synchronous",
                 fmt::format("synchronous replication is active: commits wait for {}",
                             describe(matching_rule(*next.sync, config_.id, target.needed), next)));
    local_told_ = local;
    rounds_.propose(std::move(next), {});
}

}  // namespace repld
