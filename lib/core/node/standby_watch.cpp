#include "core/node/standby_watch.hpp"

#include <algorithm>
#include <utility>

#include "core/placement.hpp"
#include "core/upstream.hpp"

namespace repld {

namespace {

constexpr duration look_slack = std::chrono::milliseconds(5);
// While too few standbys confirm: how often the server is observed, and their daemons are asked.
constexpr duration shortage_look_interval = std::chrono::milliseconds(250);
constexpr duration shortage_round_interval = std::chrono::milliseconds(100);
// The server dates a wait by its own clock, before the observation arrives here.
constexpr duration wait_dating_error = std::chrono::milliseconds(50);
// How long a commit waits for the replay of WAL from before a standby's admission.
constexpr duration old_replay_limit = std::chrono::seconds(1);

}  // namespace

standby_watch::standby_watch(const node_config& config, outbox& out, const own_server& postgres,
                             const others& heard, rounds& rounds)
    : config_(config),
      out_(out),
      now_(out.now()),
      server_(postgres.seen()),
      others_(heard),
      rounds_(rounds) {}

void standby_watch::begin() {
    records_.clear();
    commit_due_ = next_look_ = sampled_at_ = {};
    end_ = end_before_reports_ = sampled_end_ = {};
}

void standby_watch::succeed(const cluster_state& previous) {
    const std::optional<synchronous_set>& set = rounds_.sent_value().sync;
    if (!set) return;
    if (in_force(rule::delay_spans_failover))
        for (const node_id id : set->members) records_[id].inherited = others_.primary_heard_at();
    const bool handed_over =
        previous.switchover && previous.switchover->at == switchover_plan::phase::handing_over;
    records_[previous.leader].was_primary =
        handed_over ? sync_facts::predecessor::handed_over : sync_facts::predecessor::failed;
}

bool standby_watch::is_stalled(node_id standby) const {
    const auto found = records_.find(standby);
    return found != records_.end() && found->second.progress.is_stalled();
}

void standby_watch::wake(alarm& next) const {
    if (!rounds_.sent_value().sync) return;
    const duration delay = rounds_.sent_value().settings.degrade_delay;
    next.at(commit_due_);
    next.at(next_look_);
    for (const auto& [id, its] : records_) {
        if (its.away_since) next.at(silent_since(id, its) + delay);
        if (!its.progress.is_stalled()) continue;
        next.at(*its.progress.owes_since() + delay / 2 + look_slack);
        next.at(*its.progress.owes_since() + delay);
    }
}

// --- observations -------------------------------------------------------------------------------

// Without a session the walsenders are not visible, so the standby's own report stands in.
std::optional<standby_seen> standby_watch::find_sender(node_id id) const {
    if (server_.without_session) {
        const auto position = rounds_.report_of(id).position;
        if (!position || !rounds_.answered_lately(id)) return std::nullopt;
        return standby_seen{id, position->end, 1, position->end};
    }
    const auto found = std::ranges::find(server_.standbys, id, &standby_seen::id);
    return found != server_.standbys.end() ? std::optional(*found) : std::nullopt;
}

void standby_watch::look(const std::optional<commit_rule>& in_effect, lsn end) {
    const cluster_state& value = rounds_.sent_value();
    looked_at_ = now_;
    end_ = end;
    if (!sampled_end_.valid()) sampled_end_ = end;
    if (now_ - sampled_at_ >= 3 * value.settings.heartbeat_interval / 2) {
        end_before_reports_ = std::exchange(sampled_end_, end);
        sampled_at_ = now_;
    }
    std::erase_if(records_, [&](const auto& entry) { return value.find(entry.first) == nullptr; });
    for (const member& m : value.members) {
        if (m.id == config_.id || m.role != node_role::data) continue;
        record& its = records_[m.id];
        its.seen = find_sender(m.id);
        if (!its.seen) {
            if (!its.progress.is_stalled()) its.progress = {};
            its.link = {};
            continue;
        }
        its.progress.see(its.seen->flushed, end, now_, server_.longest_commit_wait);
        its.link.flushed.see(its.seen->flushed, end, now_);
        if (its.seen->replayed.valid()) its.link.replay_backlog.see(its.seen->replayed, end, now_);
        its.link.replayed.see(its.seen->replayed, end, now_, server_.longest_commit_wait);
        // A standby that falls silent has to show its rate again.
        if (!its.seen->flushed.valid() || server_.without_session ||
            its.progress.silent_for(value.settings.degrade_delay))
            its.link.backlog = {};
        else
            its.link.backlog.see(its.seen->flushed, end, now_);
    }
    find_blocked_replay(in_effect);
}

// With remote_apply a commit waits for replay. PostgreSQL does not tell what a commit waits for, so
// replay is blamed only if enough standbys have flushed that commit. A standby then blocks commits
// if its replay has stopped, or if it was admitted with WAL that it still has not replayed.
void standby_watch::find_blocked_replay(const std::optional<commit_rule>& in_effect) {
    const cluster_settings& settings = rounds_.sent_value().settings;
    const duration waited = server_.longest_commit_wait;
    const duration early = std::min(old_replay_limit, settings.degrade_delay);
    const auto is_listed = [&](node_id id) {
        return in_effect && in_effect->standbys.contains(id);
    };
    unsigned flushing = 0;
    unsigned flushed = 0;
    for (const auto& [id, its] : records_) {
        if (!its.seen || !is_listed(id)) continue;
        if (!its.progress.is_stalled()) ++flushing;
        // The commit was written after `now_ - waited`, and before the next look.
        if (its.link.flushed.reached_earlier() > now_ - waited + wait_dating_error) ++flushed;
    }
    const bool waits = waited > duration::zero() && in_effect && !in_effect->hold;
    const bool waits_for_replay = waits && flushed >= in_effect->needed;
    commit_due_ = {};
    if (waits && waited < early)
        commit_due_ = now_ + early - waited + look_slack;
    else if (waits && flushing >= in_effect->needed)
        commit_due_ = now_ + shortage_look_interval;
    for (auto& [id, its] : records_) {
        if (!its.seen || !its.seen->replayed.valid()) continue;
        connection& link = its.link;
        const bool has_old_backlog = its.seen->replayed < its.admitted_at;
        if (link.blocks) {
            link.blocks = has_old_backlog || !link.replay_backlog.has_caught_up(early / 2);
        } else if (is_listed(id) && waits_for_replay) {
            const bool has_stopped = waited >= settings.degrade_delay &&
                                     link.replayed.silent_for(settings.degrade_delay / 2);
            link.blocks = has_stopped || (has_old_backlog && waited >= early && !settings.strict);
        }
    }
}

// Only a look can show that a standby is silent, and commits should not wait for the regular one.
void standby_watch::look_at(boot_time due) {
    if (now_ < due || look_requested_ >= due) return;
    look_requested_ = now_;
    out_.put(observe_now{});
}

// --- verdicts -----------------------------------------------------------------------------------

// A failover does not restart the delay, unless the node's daemon responds and may bring the server
// back. Precondition: it does not stream.
boot_time standby_watch::silent_since(node_id id, const record& its) const {
    if (!its.inherited || rounds_.sent_value().settings.strict || rounds_.answered_lately(id))
        return *its.away_since;
    boot_time heard = *its.inherited;
    if (const auto silent = others_.silent_for(id)) heard = std::max(heard, now_ - *silent);
    return std::min(*its.away_since, heard);
}

sync_facts standby_watch::gather_facts(node_id id, record& its) {
    const cluster_state& agreed = *rounds_.committed();
    const cluster_settings& settings = agreed.settings;
    const auto is_near = [&](lsn at, lsn end) {
        return end.value <= at.value + settings.max_lag_bytes;
    };
    sync_facts f;
    f.listed = agreed.sync && agreed.sync->members.contains(id) && !its.left_out;
    f.streams = its.seen && its.seen->connections == 1 && its.seen->flushed.valid() &&
                rounds_.data_counts(id);
    f.caught_up = its.link.backlog.has_caught_up(settings.degrade_delay);
    f.lags = f.streams && !is_near(its.seen->flushed, end_);
    f.blocks = its.link.blocks;
    f.stops = server_.shutting_down.contains(id);
    if (rounds_.answered_lately(id)) {
        const rounds::standby_report report = rounds_.report_of(id);
        // [previous release] It only reports a position.
        f.is_standby = report.is_standby || report.position.has_value();
        f.cannot_confirm = report.cannot_confirm;
        f.withholds = report.withholds;
        f.is_near = report.position && is_near(report.position->end, end_before_reports_);
    }
    if (f.streams) {
        its.away_since = its.inherited = std::nullopt;
        its.was_primary = sync_facts::predecessor::no;
        // Only the time between observations counts.
        if (its.progress.is_stalled()) {
            f.silent_for = looked_at_ - *its.progress.owes_since();
            look_at(*its.progress.owes_since() + settings.degrade_delay / 2 + look_slack);
            look_at(*its.progress.owes_since() + settings.degrade_delay);
        }
        return f;
    }
    // One clock runs from the last confirmation, with or without a connection: the end of a
    // walsender by wal_sender_timeout does not restart it.
    if (f.withholds)
        its.away_since = now_;
    else if (!its.away_since && its.progress.is_stalled())
        its.away_since = its.progress.owes_since();
    else if (!its.away_since)
        its.away_since = now_ - std::min(server_.longest_commit_wait, settings.heartbeat_interval);
    f.silent_for = now_ - silent_since(id, its);
    f.was_primary = its.was_primary;
    return f;
}

bool standby_watch::leaves_out_only_standby() {
    const cluster_state& agreed = *rounds_.committed();
    record* former = nullptr;
    for (const member& m : agreed.members) {
        if (m.id == config_.id || !m.may_be_synchronous()) continue;
        former = &records_[m.id];
        if (former->was_primary != sync_facts::predecessor::failed) return false;
        record trial = *former;  // the delay does not begin yet
        const auto verdicts = judge_standbys(agreed.settings, {gather_facts(m.id, trial)});
        if (agreed.settings.strict || verdicts.front() != sync_verdict::left_out) return false;
    }
    if (former != nullptr) former->left_out = true;
    return former != nullptr;
}

std::vector<standby_choice> standby_watch::judge(const commit_rule& in_effect) {
    const cluster_state& agreed = *rounds_.committed();
    std::vector<standby_choice> choices;
    std::vector<sync_facts> facts;
    for (const member& m : agreed.members) {
        if (m.id == config_.id) continue;
        if (!m.may_be_synchronous()) {
            records_[m.id].left_out = true;
            continue;
        }
        facts.push_back(gather_facts(m.id, records_[m.id]));
        choices.push_back(
            {.id = m.id,
             .priority = m.priority,
             .cascades = wished_upstream(agreed, m.id) != 0,
             .remote = agreed.settings.survive == failure_domain::location && is_remote(agreed, m),
             .lags = facts.back().lags,
             .caught_up = facts.back().caught_up});
    }
    const std::vector<sync_verdict> verdicts = judge_standbys(agreed.settings, facts);
    node_set failing;
    unsigned confirming = 0;
    bool awaits_report = false;
    bool may_come = false;
    for (std::size_t i = 0; i < choices.size(); ++i) {
        standby_choice& c = choices[i];
        record& its = records_[c.id];
        c.streaming = verdicts[i] == sync_verdict::confirms;
        c.gone = its.left_out = verdicts[i] == sync_verdict::left_out;
        if (c.streaming && !facts[i].listed) its.admitted_at = end_;
        if (c.streaming)
            ++confirming;
        else
            failing.insert(c.id);
        const bool awaited = verdicts[i] == sync_verdict::awaited && !agreed.settings.strict &&
                             rounds_.answered_lately(c.id) && !facts[i].withholds;
        awaits_report |= awaited;
        may_come |= awaited || (c.gone && facts[i].streams && !facts[i].blocks &&
                                facts[i].silent_for < agreed.settings.degrade_delay);
    }
    rounds_.see_failing(std::move(failing));
    if (awaits_report && confirming < in_effect.needed)
        rounds_.send_next_round_by(now_ + shortage_round_interval);
    next_look_ = may_come && confirming < agreed.settings.synchronous
                     ? looked_at_ + shortage_look_interval
                     : boot_time{};
    look_at(next_look_);
    look_at(commit_due_);
    return choices;
}

}  // namespace repld
