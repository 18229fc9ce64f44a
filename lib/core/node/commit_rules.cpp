#include "core/node/commit_rules.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/placement.hpp"

namespace repld {

namespace {

constexpr duration rule_limit = std::chrono::seconds(10);
constexpr duration rule_retry = std::chrono::milliseconds(200);
constexpr duration repeated_rule_retry = std::chrono::seconds(1);
// Time for late answers to the second round without a majority.
constexpr duration hold_grace = std::chrono::milliseconds(25);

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
      rounds_(rounds),
      reign_(reign),
      standbys_(config, out, postgres, heard, rounds) {}

void commit_rules::begin(bool uncertain) {
    in_effect_.reset();
    uncertain_ = uncertain;
    seen_since_ = local_told_ = false;
    degraded_to_.reset();
    since_ = {};
    standbys_.begin();
    not_before_ = {};
    fails_ = false;
    stuck_.reset();
    listed_.clear();
    listing_.clear();
}

void commit_rules::wake(alarm& next) const {
    next.at(not_before_);
    standbys_.wake(next);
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
    const bool manages = value.sync && !value.sync->keeps_owners_list;
    commit_rule wanted = manages ? matching_rule(*value.sync, config_.id, least_needed(value))
                                 : asynchronous_rule(false);
    // Without a session, a list cannot be seen in effect. If it would be emptied right after the
    // promotion anyway, the first two steps of R21 come before it.
    if (manages && server_.without_session && standbys_.leaves_out_only_standby()) {
        if (rounds_.proposal()) return false;
        if (value.sync->slack() > 0) {
            cluster_state next = value;
            next.sync->quorum += next.sync->slack();
            rounds_.propose(std::move(next), {});
            return false;
        }
        wanted = {};
    }
    if (!in_force(rule::rule_before_promotion)) return true;
    if (in_effect_ == wanted) return true;
    if (!manages && !uncertain_) {
        // Only a server that has answered tells its configuration.
        if (server_.state != server_state::standby) return false;
        if (!server_.commits_wait) {
            in_effect_ = wanted;
            return true;
        }
    }
    if (postgres_.is_busy() || now_ < not_before_) return false;
    if (manages) announce_degradation(wanted);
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

// How far the standbys are, by this look.
void commit_rules::look() {
    seen_since_ = true;
    watch_stuck();
    if (server_.state != server_state::primary) return;
    rounds_.see_rule(rounds_.sent_value().sync && server_.rule && !is_edited());
    if (postgres_.wal_end().valid()) standbys_.look(in_effect_, postgres_.wal_end());
    if (server_.position) find_confirmed();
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
    const bool is_held = in_effect_ && in_effect_->hold;
    // A server that keeps repld's queries waiting may still acknowledge the commits of others.
    const bool may_commit = server_.state == server_state::primary ||
                            (server_.stalled && (uncertain_ || should_hold() != is_held));
    if (!rounds_.is_writable() || !may_commit || !rounds_.committed() ||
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
    if (!is_held && server_.commits_wait) in_effect_.reset();
    if (in_effect_ == rule) return;
    if (is_held)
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

bool commit_rules::may_change_rule() const {
    return rounds_.is_writable() && server_.state == server_state::primary &&
           !postgres_.is_busy() && rounds_.committed() && !rounds_.committed()->switchover &&
           now_ >= not_before_;
}

void commit_rules::keep() {
    if (!may_change_rule() || rounds_.proposal()) return;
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
    const bool adopts = !agreed.sync || agreed.sync->keeps_owners_list;
    synchronous_set set = agreed.sync.value_or(synchronous_set{{config_.id}, 1, {}});
    // A hold from asynchronous mode ends with that mode.
    if (!in_effect_ || has_outdated_names() || (in_effect_->hold && set.keeps_owners_list)) {
        if (adopts) return begin_change(asynchronous_rule(false));
        const commit_rule rule = matching_rule(set, config_.id, least_needed(agreed));
        if (server_.rule && rule.needed < server_.rule->needed) announce_degradation(rule);
        return begin_change(rule);
    }
    const std::vector<standby_choice> choices = standbys_.judge(*in_effect_);
    if (adopts && keep_owners_list(choices)) return;
    set.keeps_owners_list = false;
    sync_target target =
        choose_target(config_.id, wanted, agreed.settings.strict, choices, agreed.sync);
    target.asks_all = may_continue_alone(agreed) && in_force(rule::pause_asks_all);
    const sync_step step = next_step(set, *in_effect_, target, config_.id);
    // The register takes over before the list does.
    if (adopts && step.what != sync_step::kind::change_register) {
        cluster_state next = agreed;
        next.sync = set;
        return rounds_.propose(std::move(next), {});
    }
    take_step(step, target);
}

// R57. True while the list of the server's owner has to stay in force.
bool commit_rules::keep_owners_list(const std::vector<standby_choice>& choices) {
    if (!in_force(rule::owners_list_kept)) return false;
    if (!seen_since_ || !server_.rule || in_effect_->hold) return true;
    const cluster_state& agreed = *rounds_.committed();
    const unsigned needed = std::min(server_.owners_needed, agreed.settings.synchronous);
    const auto is_ready = [](const standby_choice& c) { return c.streaming && c.caught_up; };
    if (std::cmp_greater_equal(std::ranges::count_if(choices, is_ready), needed)) return false;
    if (agreed.sync) return true;
    cluster_state next = agreed;
    next.sync = synchronous_set{{config_.id}, 1, {}, true};
    out_.say(severity::notice, "synchronous_change",
             "the server's own synchronous_standby_names stays in force until standbys have joined "
             "and caught up; until then, no other node can be promoted");
    rounds_.propose(std::move(next), {});
    return true;
}

// R34. keep() takes the steps of R21 in order, so it stops at a proposal that finds no majority.
// While q = |S| in every value that could be adopted, any rule within S is safe without one.
void commit_rules::keep_without_majority() {
    if (!may_change_rule() || !reign_.is_unenforced() || reign_.is_reclaiming() ||
        !in_force(rule::paused_continues_alone))
        return;
    const cluster_state& agreed = *rounds_.committed();
    const cluster_state& sent = rounds_.sent_value();
    if ((!rounds_.proposal() && !agreed.next_voters) || !may_continue_alone(agreed) ||
        agreed.sync->keeps_owners_list || !sent.paused || sent.settings.strict ||
        now_ - rounds_.majority_answered_at() < agreed.settings.heartbeat_interval)
        return;
    const synchronous_set& proposed = sent.sync ? *sent.sync : *agreed.sync;
    if (agreed.sync->slack() + proposed.slack() > 0 && in_force(rule::pause_asks_all)) return;
    std::vector<standby_choice> choices = standbys_.judge(in_effect_.value_or(commit_rule{}));
    std::erase_if(choices, [&](const standby_choice& c) {
        return !agreed.sync->members.contains(c.id) || !proposed.members.contains(c.id);
    });
    sync_target target =
        choose_target(config_.id, agreed.settings.synchronous, false, choices, agreed.sync);
    target.members.erase(config_.id);
    if (const commit_rule rule{target.members, target.needed}; in_effect_ != rule)
        change_rule(rule);
}

void commit_rules::change_rule(const commit_rule& rule) {
    const cluster_state& agreed = *rounds_.committed();
    if (rule.needed < std::max(in_effect_ ? in_effect_->needed : 0, least_needed(agreed)))
        announce_degradation(rule);
    const bool blocks = rule.hold || (rule.needed > 0 && rule.standbys.empty());
    out_.say(severity::info, "synchronous_change",
             fmt::format("commits {} {}", blocks ? "wait for" : "are confirmed by",
                         describe(rule, agreed)));
    begin_change(rule);
}

// Before `rule` comes into effect.
void commit_rules::announce_degradation(const commit_rule& rule) {
    const cluster_state& agreed = *rounds_.committed();
    const unsigned wanted = agreed.settings.synchronous;
    // A single node has nothing to lose.
    if (rule.needed >= wanted || !agreed.has_standby()) return degraded_to_.reset();
    if (std::exchange(degraded_to_, rule.needed).value_or(wanted) <= rule.needed) return;
    out_.say(
        severity::warning, "synchronous_degraded",
        rule.needed == 0
            ? std::string("no synchronous standby is available; commits are asynchronous "
                          "and automatic failover is disabled until one returns")
            : fmt::format(
                  "only {} of {} synchronous standbys are available; commits are confirmed by {}",
                  rule.needed, wanted, describe(rule, agreed)));
}

void commit_rules::take_step(const sync_step& step, const sync_target& target) {
    if (step.what == sync_step::kind::done || step.what == sync_step::kind::wait_for_flush)
        fails_ = false;
    if (step.what == sync_step::kind::done) return;
    if (step.what == sync_step::kind::change_rule) return change_rule(step.rule);
    if (step.what == sync_step::kind::wait_for_flush && !target_has_flushed(target)) return;
    cluster_state next = *rounds_.committed();
    next.sync = step.set;
    if (step.what == sync_step::kind::change_register) {
        out_.say(severity::info, "synchronous_change",
                 fmt::format("failover needs {} to respond", describe(*next.sync, next)));
        return rounds_.propose(std::move(next), {});
    }
    const bool fewer = target.needed < next.settings.synchronous;
    announce_degradation(*in_effect_);
    // R45. Where no other location could take over, `cluster show` says what is missing.
    const bool local = !fewer && next.settings.survive == failure_domain::location &&
                       topology_gaps(next).empty() && !commits_survive_location(next, *next.sync);
    if (local && !local_told_ && !degraded_to_)
        out_.say(severity::warning, "synchronous_degraded",
                 fmt::format("no synchronous standby is available outside location \"{}\"; commits "
                             "are confirmed by {}, and losing that location could lose them",
                             next.find(config_.id)->location,
                             describe(matching_rule(*next.sync, config_.id), next)));
    if (!fewer && !local)
        out_.say(severity::notice, "synchronous",
                 fmt::format("synchronous replication is active: commits are confirmed by {}",
                             describe(matching_rule(*next.sync, config_.id, target.needed), next)));
    local_told_ = local;
    rounds_.propose(std::move(next), {});
}

}  // namespace repld
