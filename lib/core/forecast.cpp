#include "core/forecast.hpp"

#include <algorithm>
#include <set>

#include "core/quorum.hpp"
#include "core/ranking.hpp"
#include "core/sync_set.hpp"
#include "core/upstream.hpp"

namespace repld {

namespace {

// Under load every standby is behind by the WAL in flight, which says nothing about their order at
// the moment of a failure.
constexpr std::uint64_t wal_in_flight = 1U << 20U;

enum class outlook_bias { cautious, hopeful };

ballot_answer yes_if(bool condition) {
    return condition ? ballot_answer::yes : ballot_answer::no;
}

enum class given_up { none, failed_primary, lost, all };

class forecaster {
public:
    forecaster(const forecast_input& input, const node_set& lost, const readiness& primary,
               wal_position end)
        : input_(input), state_(input.current.value), lost_(lost), primary_(primary), end_(end) {}

    [[nodiscard]] forecast predict() const;

private:
    [[nodiscard]] const readiness* survivor(node_id id) const;
    [[nodiscard]] const standby_lag* measured_lag(node_id id) const;
    [[nodiscard]] bool is_direct(node_id id) const;
    [[nodiscard]] bool is_stalled(node_id id) const;
    [[nodiscard]] std::uint64_t lag_of_node(node_id id) const;
    [[nodiscard]] bool exceeds_limit(std::uint64_t lag) const;
    [[nodiscard]] node_reports reports_after_loss() const;
    [[nodiscard]] node_id catch_up(node_reports& reports, outlook_bias bias) const;
    [[nodiscard]] std::vector<contender> winners(const node_reports& reports) const;
    [[nodiscard]] node_set missing_link() const;
    [[nodiscard]] node_id unusable_source(node_id candidate) const;
    [[nodiscard]] bool holds_every_commit() const;
    [[nodiscard]] bool can_confirm(node_id id, node_id primary) const;
    [[nodiscard]] loss_obstacle obstacle_to(const remedy& needed) const;
    [[nodiscard]] sync_target target_of(node_id primary, given_up which) const;
    [[nodiscard]] duration round_trip(node_id from, node_id to) const;
    [[nodiscard]] duration until_majority(const auto& time_of) const;
    [[nodiscard]] duration election_time(node_id candidate) const;
    void predict_commits(node_id primary, bool may_degrade, forecast& result) const;
    void predict_election(forecast& result) const;
    void predict_operator(const node_reports& reports, forecast& result) const;

    const forecast_input& input_;
    const cluster_state& state_;
    const node_set& lost_;
    const readiness& primary_;
    wal_position end_;  // of the primary's WAL
};

const readiness* forecaster::survivor(node_id id) const {
    const auto it = input_.nodes.find(id);
    return it == input_.nodes.end() || lost_.contains(id) ? nullptr : &it->second;
}

// --- WAL positions ------------------------------------------------------------------------------

const standby_lag* forecaster::measured_lag(node_id id) const {
    const auto it = std::find_if(primary_.lag.begin(), primary_.lag.end(),
                                 [id](const standby_lag& one) { return one.id == id; });
    return it == primary_.lag.end() ? nullptr : &*it;
}

// The primary has measured this standby's lag. That is exact, whereas the positions of two nodes
// date from different moments.
bool forecaster::is_direct(node_id id) const {
    return !primary_.without_sender.contains(id) &&
           input_.nodes.at(id).streams_from == state_.leader;
}

bool forecaster::is_stalled(node_id id) const {
    const standby_lag* lag = measured_lag(id);
    return lag != nullptr && lag->stalled;
}

std::uint64_t forecaster::lag_of_node(node_id id) const {
    if (id == state_.leader) return 0;
    if (is_direct(id)) {
        const standby_lag* lag = measured_lag(id);
        return lag != nullptr ? lag->bytes : 0;
    }
    const wal_position own = input_.nodes.at(id).position.value_or(wal_position{});
    return end_.end.value - std::min(end_.end.value, locate(state_, own).counts.end.value);
}

bool forecaster::exceeds_limit(std::uint64_t lag) const {
    return !state_.sync && exceeds_max_lag(state_.settings, lag);
}

// --- the election -------------------------------------------------------------------------------

// What the survivors would report once the lease has expired. A surviving primary has fenced itself
// and is a standby by then.
node_reports forecaster::reports_after_loss() const {
    node_reports reports;
    for (const auto& [id, ready] : input_.nodes) {
        if (lost_.contains(id)) continue;
        node_report& report = reports[id];
        report.accepted = input_.current;
        report.written = last_written{input_.current.under, end_};
        report.cannot_vote = ready.cannot_vote;
        report.position = ready.position;
        report.holds_nothing = ready.holds_nothing;
        report.abstains = ready.abstains;
        report.held = ready.stored;
        report.held_is_read = report.serves_held = ready.stored.has_value();
        report.unsure = ready.unsure;
        report.why_not_candidate = ready.ineligible;
        if (!ready.position) continue;
        const std::uint64_t lag = lag_of_node(id);
        if (ready.streams_from != 0 && !is_stalled(id) && lag <= wal_in_flight)
            report.position = end_;
        else if (is_direct(id) && ready.position->timeline == end_.timeline)
            report.position = wal_position{end_.timeline, lsn{end_.end.value - lag}};
        if (exceeds_limit(lag)) report.why_not_candidate = "max_lag";
    }
    return reports;
}

// R16: candidates fetch the WAL that they lack from the standby that has the most. Returns that
// standby. Cautiously, only a healthy candidate does so, and over a short distance.
node_id forecaster::catch_up(node_reports& reports, outlook_bias bias) const {
    const auto on_branch = [&](const wal_position& position) {
        return locate(state_, position).is == lineage::relation::on_branch;
    };
    node_id source = 0;
    wal_position most{};
    for (const auto& [id, report] : reports) {
        if (!report.position || !on_branch(*report.position) || *report.position <= most) continue;
        source = id;
        most = *report.position;
    }
    if (source == 0 || exceeds_limit(lag_of_node(source))) return 0;
    for (auto& [id, report] : reports) {
        const readiness& ready = input_.nodes.at(id);
        if (!report.position || !on_branch(*report.position) ||
            ready.cannot_follow.contains(source))
            continue;
        const bool likely = ready.streams_from != 0 && !is_stalled(id) &&
                            !exceeds_max_lag(state_.settings, lag_of_node(id));
        if (likely || bias == outlook_bias::hopeful) report.position = most;
        if (bias == outlook_bias::hopeful) report.why_not_candidate = ready.ineligible;
    }
    return source;
}

// The nodes that could be elected without an operator, the best first.
std::vector<contender> forecaster::winners(const node_reports& reports) const {
    std::vector<contender> all;
    for (const auto& [id, report] : reports) {
        if (!report.position || !report.why_not_candidate.empty() ||
            remedy_for(id, reports).what != remedy::step::wait)
            continue;
        contender one = contender_of(id, input_.nodes.at(id));
        one.position = *report.position;
        for (const auto& [other, unused] : reports)
            if (input_.nodes.at(other).cannot_follow.contains(id)) ++one.refuses;
        all.push_back(one);
    }
    return ranked(state_, std::move(all));
}

// Two survivors that cannot reach each other. remedy_for() assumes that there are none.
node_set forecaster::missing_link() const {
    for (const auto& [id, ready] : input_.nodes) {
        if (lost_.contains(id)) continue;
        for (const node_set* ids : {&ready.unlinked, &ready.silent})
            for (const node_id other : *ids)
                if (survivor(other) != nullptr) return {id, other};
    }
    return {};
}

// R16: a member of S that cannot be promoted may end up with the most WAL. It then refuses every
// candidate that cannot fetch that WAL from it. 0: there is no such member.
node_id forecaster::unusable_source(node_id candidate) const {
    if (!state_.sync) return 0;
    for (const node_id id : input_.nodes.at(candidate).cannot_follow) {
        const readiness* source = survivor(id);
        if (source != nullptr && state_.sync->members.contains(id) && !source->ineligible.empty())
            return id;
    }
    return 0;
}

// R20: any q members of S together have every acknowledged commit.
bool forecaster::holds_every_commit() const {
    if (survivor(state_.leader) != nullptr) return true;
    return state_.sync && count_sync(*state_.sync, [&](node_id id) {
                              const readiness* ready = survivor(id);
                              return yes_if(ready != nullptr &&
                                            (ready->position || ready->stored) && !ready->unsure);
                          }) == tally::won;
}

loss_obstacle forecaster::obstacle_to(const remedy& needed) const {
    switch (needed.what) {
        case remedy::step::no_usable_data: return loss_obstacle::no_standby;
        case remedy::step::resume:
        case remedy::step::resume_by_force: return loss_obstacle::paused;
        case remedy::step::force_quorum: return loss_obstacle::no_majority;
        default: break;
    }
    return state_.sync && !holds_every_commit() ? loss_obstacle::synchronous_set
                                                : loss_obstacle::no_candidate;
}

void forecaster::predict_operator(const node_reports& reports, forecast& result) const {
    result.verdict = loss_verdict::manual;
    result.obstacle = loss_obstacle::no_standby;
    if (std::none_of(reports.begin(), reports.end(),
                     [](const auto& each) { return each.second.position.has_value(); })) {
        // R46: a drained server may be stopped, with its data intact.
        const bool has_data = std::ranges::any_of(reports, [this](const auto& each) {
            return state_.is_out_of_service(each.first) && !each.second.holds_nothing;
        });
        result.loss = has_data ? commit_loss::possible : commit_loss::everything;
        return;
    }
    const remedy needed = survivor(state_.leader) != nullptr
                              ? remedy_for(state_.leader, reports)
                              : recommend(reports.begin()->first, reports);
    result.obstacle = obstacle_to(needed);
    if (result.obstacle == loss_obstacle::no_standby) return;
    result.successor = needed.at;
    result.exit = needed;
    for (const auto& [id, report] : reports)
        if (report.position && exceeds_limit(lag_of_node(id))) result.exceed_max_lag.insert(id);
}

duration forecaster::round_trip(node_id from, node_id to) const {
    const std::vector<long_link>& links = input_.nodes.at(from).links;
    const auto found = std::ranges::find(links, to, &long_link::to);
    return replay_time_of(found != links.end() ? found->round_trip_ms : 0);
}

duration forecaster::until_majority(const auto& time_of) const {
    std::set<duration> times;
    for (const auto& [id, ready] : input_.nodes) times.insert(time_of(id));
    for (const duration time : times) {
        const auto votes = [&](node_id id) {
            return yes_if(survivor(id) != nullptr && survivor(id)->cannot_vote.empty() &&
                          time_of(id) <= time);
        };
        if (count_votes(state_, votes) == tally::won) return time;
    }
    return {};
}

// R53, in round trips and in writes of the state file, whose disk stands in for PostgreSQL's.
duration forecaster::election_time(node_id candidate) const {
    constexpr int rounds = 3;        // opinions, promises, and the first value
    constexpr int login_trips = 12;  // until a standby streams
    constexpr int vote_writes = 3;
    constexpr int freeze_writes = 3;
    constexpr int follow_writes = 10;
    constexpr int promotion_writes = 18;
    const auto write = [this](node_id id) { return replay_time_of(input_.nodes.at(id).write_ms); };
    const auto vote = [&](node_id id) {
        const int writes = vote_writes + (input_.nodes.at(id).position ? freeze_writes : 0);
        return id == candidate ? duration::zero()
                               : rounds * round_trip(candidate, id) + writes * write(id);
    };
    duration votes = until_majority(vote);
    std::optional<duration> confirms;
    for (const node_id id : state_.sync ? state_.sync->members : node_set{}) {
        if (id == candidate || survivor(id) == nullptr) continue;
        votes = std::max(votes, vote(id));
        confirms = std::min(confirms.value_or(duration::max()),
                            login_trips * round_trip(candidate, id) + follow_writes * write(id));
    }
    if (confirms && !state_.settings.strict)
        confirms = std::min(*confirms, state_.settings.degrade_delay + votes / 2);
    return votes + promotion_writes * write(candidate) + confirms.value_or(duration::zero());
}

void forecaster::predict_election(forecast& result) const {
    result.loss = holds_every_commit() ? commit_loss::none : commit_loss::possible;
    const node_reports as_they_are = reports_after_loss();
    node_reports reports = as_they_are;
    std::vector<contender> best = winners(reports);
    const bool fetches = best.empty() || best.front().fit == fitness::unfit ||
                         is_much_sooner(state_.settings, {}, best.front().replay_time);
    if (fetches && catch_up(reports, outlook_bias::cautious) != 0) best = winners(reports);
    if (best.empty()) {
        reports = as_they_are;
        const node_id source = catch_up(reports, outlook_bias::hopeful);
        best = winners(reports);
        if (best.empty()) return predict_operator(as_they_are, result);
        result.obstacle = loss_obstacle::catch_up;
        result.involved = {source};
    } else if (node_set pair = missing_link(); !pair.empty()) {
        result.obstacle = loss_obstacle::missing_link;
        result.involved = std::move(pair);
    } else if (const node_id source = unusable_source(best.front().id); source != 0) {
        result.obstacle = loss_obstacle::catch_up;
        result.involved = {source};
    }
    const contender& first = best.front();
    result.successor = first.id;
    for (const contender& other : best)
        if (other.id != first.id && other.position == first.position)
            result.alternatives.insert(other.id);
    if (result.obstacle != loss_obstacle::none) return;
    const cluster_settings& settings = state_.settings;
    const duration distance = until_majority([&](node_id id) { return round_trip(first.id, id); });
    if (distance > settings.usable(settings.lease_duration) - settings.demote_margin() -
                       settings.time_to_renew()) {
        result.obstacle = loss_obstacle::slow_link;
        result.involved = {first.id};
        return;
    }
    result.slowness = election_time(first.id);
    result.verdict = loss_verdict::automatic;
    result.downtime = settings.lease_duration + first.replay_time + result.slowness;
    predict_commits(first.id, true, result);
}

// --- commits ------------------------------------------------------------------------------------

// Whether that standby would stream from `primary`, once the synchronous set asks for it.
bool forecaster::can_confirm(node_id id, node_id primary) const {
    const readiness* ready = survivor(id);
    if (ready == nullptr || ready->streams_from == 0 || is_stalled(id)) return false;
    if (ready->streams_from == state_.leader && primary_.without_sender.contains(id)) return false;
    return ready->streams_from == primary || !ready->cannot_follow.contains(primary);
}

// The set that `primary` would aim for when it has given up those of the absent standbys.
sync_target forecaster::target_of(node_id primary, given_up which) const {
    const cluster_settings& settings = state_.settings;
    const member* own = state_.find(primary);
    std::vector<standby_choice> standbys;
    for (const member& m : state_.members) {
        if (m.id == primary || !m.may_be_synchronous()) continue;
        standby_choice c{m.id, m.priority, can_confirm(m.id, primary)};
        c.gone = (which >= given_up::failed_primary && m.id == state_.leader) ||
                 (which >= given_up::lost && survivor(m.id) == nullptr) ||
                 (which == given_up::all && !c.streaming);
        c.cascades = wished_upstream(state_, m.id) != 0 && m.upstream != primary;
        c.remote = settings.survive == failure_domain::location && own != nullptr &&
                   m.location != own->location;
        c.lags = c.streaming && lag_of_node(m.id) > settings.max_lag_bytes;
        standbys.push_back(c);
    }
    return choose_target(primary, settings.synchronous, settings.strict, standbys, state_.sync);
}

// R21: commits wait for a lost synchronous standby until degrade_delay has passed, and then
// continue if the leader can agree on a set that confirms them.
void forecaster::predict_commits(node_id primary, bool may_degrade, forecast& result) const {
    if (!state_.sync || state_.sync->keeps_owners_list) return;
    const cluster_settings& settings = state_.settings;
    const auto confirms = [&](const node_set& ids, unsigned needed) {
        return std::count_if(ids.begin(), ids.end(), [&](node_id id) {
                   return id != primary && can_confirm(id, primary);
               }) >= static_cast<std::ptrdiff_t>(needed);
    };
    const commit_rule in_effect = matching_rule(
        *state_.sync, primary, settings.strict ? settings.synchronous : required_standbys(state_));
    const sync_target at_first = target_of(primary, given_up::none);
    const sync_target at_last = target_of(primary, given_up::all);
    if (may_degrade) result.degrades = at_last.needed < settings.synchronous;
    if (confirms(in_effect.standbys, in_effect.needed) &&
        (!may_degrade || confirms(at_first.members, at_first.needed)))
        return;
    if (may_degrade && confirms(at_last.members, at_last.needed)) {
        // A failed primary is not waited for (R56). For another lost node the delay runs during the
        // failover, and for a surviving one only after it.
        const auto suffices = [&](given_up which) {
            const sync_target rest = target_of(primary, which);
            return !settings.strict && confirms(rest.members, rest.needed);
        };
        if (primary != state_.leader && suffices(given_up::failed_primary)) return;
        const duration failover = result.downtime.value_or(duration::zero());
        result.downtime = suffices(given_up::lost) ? std::max(failover, settings.degrade_delay)
                                                   : failover + settings.degrade_delay;
        return;
    }
    result.verdict = loss_verdict::blocked;
    result.obstacle = loss_obstacle::too_few_standbys;
    result.downtime.reset();
}

forecast forecaster::predict() const {
    forecast result;
    const bool has_majority =
        count_votes(state_, [&](node_id id) {
            return yes_if(survivor(id) != nullptr && !primary_.silent.contains(id));
        }) == tally::won;
    // R34: in a pause the lease is not enforced.
    if (survivor(state_.leader) != nullptr && (has_majority || state_.paused)) {
        result.verdict = loss_verdict::not_needed;
        result.loss = commit_loss::none;
        result.downtime = duration::zero();
        predict_commits(state_.leader, has_majority || may_continue_alone(state_), result);
        return result;
    }
    predict_election(result);
    if (result.loss == commit_loss::none && !input_.unsafe_commits.empty() &&
        survivor(state_.leader) == nullptr)
        result.loss = commit_loss::possible;
    if (result.successor != 0) result.lag_bytes = lag_of_node(result.successor);
    return result;
}

}  // namespace

forecast forecast_loss(const forecast_input& input, const node_set& lost) {
    const cluster_state& state = input.current.value;
    const auto leader = input.nodes.find(state.leader);
    // An upgrade or a restore has taken the server from the core.
    const bool in_operation = state.switchover || (state.paused && state.paused->work != 0);
    if (leader == input.nodes.end() || in_operation) return {.obstacle = loss_obstacle::no_primary};
    const readiness& primary = leader->second;
    if (!primary.is_primary || !primary.position) return {.obstacle = loss_obstacle::no_primary};
    if (primary.version > state.version) return {.obstacle = loss_obstacle::stale_state};
    return forecaster(input, lost, primary, *primary.position).predict();
}

}  // namespace repld
