#include "report/whatif/wording.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <initializer_list>
#include <string_view>

#include "api/failover.hpp"
#include "api/names.hpp"
#include "api/status.hpp"
#include "core/placement.hpp"
#include "core/quorum.hpp"
#include "core/spans.hpp"
#include "core/sync_set.hpp"
#include "core/units.hpp"
#include "node/reporting.hpp"

namespace repld {

namespace {

std::vector<std::string> plain_names(const cluster_state& state, const node_set& ids) {
    std::vector<std::string> names;
    names.reserve(ids.size());
    for (const node_id id : ids) names.push_back(api::name_or_id(state, id));
    return names;
}

node_set unreachable_members(const forecast_input& input) {
    node_set ids;
    for (const member& m : input.current.value.members)
        if (!input.nodes.contains(m.id)) ids.insert(m.id);
    return ids;
}

class row_writer {
public:
    row_writer(const forecast_input& input, const loss_scenario& scenario,
               const forecast& predicted, api::whatif_row& row)
        : input_(input),
          state_(input.current.value),
          scenario_(scenario),
          predicted_(predicted),
          row_(row) {}

    [[nodiscard]] std::string summary() const;
    void explain_obstacle();
    void explain_outcome();

private:
    [[nodiscard]] std::string name(node_id id) const { return quoted_name(&state_, id); }
    [[nodiscard]] bool survives(node_id id) const {
        return input_.nodes.contains(id) && !scenario_.lost.contains(id);
    }
    [[nodiscard]] bool is_location() const {
        return scenario_.scope == api::whatif_scope::location;
    }
    void detail(std::string sentence) { row_.details.push_back(std::move(sentence)); }
    void suggest(std::string sentence);
    bool suggest_return(const node_set& needed);
    void suggest_placement();
    void explain_majority();
    void explain_synchronous_set();
    void explain_standby(const member& m);
    void explain_no_standby();

    const forecast_input& input_;
    const cluster_state& state_;
    const loss_scenario& scenario_;
    const forecast& predicted_;
    api::whatif_row& row_;
};

void row_writer::suggest(std::string sentence) {
    if (std::find(row_.remedies.begin(), row_.remedies.end(), sentence) == row_.remedies.end())
        row_.remedies.push_back(std::move(sentence));
}

// False: none of `needed` is down already.
bool row_writer::suggest_return(const node_set& needed) {
    node_set down;
    for (const node_id id : needed)
        if (!input_.nodes.contains(id) && !scenario_.lost.contains(id)) down.insert(id);
    if (!down.empty()) suggest(fmt::format("Bring back {}.", quoted_names(state_, down)));
    return !down.empty();
}

void row_writer::suggest_placement() {
    cluster_state by_location = state_;
    by_location.settings.survive = failure_domain::location;
    for (const placement_gap& gap : topology_gaps(by_location)) suggest(gap.hint);
    if (state_.settings.survive != failure_domain::location)
        suggest(
            "Run \"replctl cluster settings survive location\" to spread votes and synchronous "
            "standbys over the locations.");
    else if (row_.remedies.empty())
        suggest("Run \"replctl cluster show\" to see what the placement lacks.");
}

void row_writer::explain_majority() {
    const auto left = std::count_if(state_.voters.begin(), state_.voters.end(),
                                    [this](node_id id) { return survives(id); });
    detail(fmt::format("Of the voters ({}), {} would remain; a majority is {}.",
                       quoted_names(state_, state_.voters), left,
                       majority_of(state_.voters.size())));
    if (predicted_.verdict == loss_verdict::manual && survives(state_.leader))
        detail(
            fmt::format("Without a majority, primary {} would be fenced and stop accepting writes.",
                        name(state_.leader)));
    for (const auto& [id, ready] : input_.nodes)
        if (survives(id) && !ready.cannot_vote.empty())
            detail(fmt::format("{} cannot vote: {}.", name(id), ready.cannot_vote));
    if (suggest_return(state_.voters)) return;
    if (is_location()) return suggest_placement();
    if (wanted_voters(state_).size() > state_.voters.size())
        return suggest("Wait until the new members have their votes.");
    suggest(state_.voters.size() < 3 ? "Add a witness with \"replctl witness join ADDRESS\"."
                                     : "Add voters: it takes five to survive the loss of two.");
}

void row_writer::explain_synchronous_set() {
    if (!state_.sync) return;
    const synchronous_set& set = *state_.sync;
    if (set.slack() == 0)
        detail(describe_sole_holder(state_));
    else
        detail(
            fmt::format("A commit is acknowledged once it is on {} of {}, so it may be on none "
                        "of the remaining nodes.",
                        set.slack() + 1, quoted_names(state_, set.members)));
    node_set standbys;
    for (const member& m : state_.members)
        if (m.role == node_role::data) standbys.insert(m.id);
    if (suggest_return(standbys)) return;
    if (may_continue_alone(state_) && required_standbys(state_) > 0)
        suggest("Run \"replctl cluster resume\".");
    else if (set.slack() < state_.settings.synchronous)
        suggest("Run \"replctl cluster show\" to see why too few standbys are synchronous.");
    else if (is_location())
        suggest_placement();
    else
        suggest(
            fmt::format("Run \"replctl cluster settings synchronous {}\" to keep more copies "
                        "of each commit.",
                        state_.settings.synchronous + 1));
}

void row_writer::explain_standby(const member& m) {
    const readiness& ready = input_.nodes.at(m.id);
    if (!ready.ineligible.empty()) {
        detail(fmt::format("{} is not eligible: {}.", name(m.id), ready.ineligible));
    } else if (predicted_.exceed_max_lag.contains(m.id)) {
        detail(fmt::format("{} is more than max_lag ({}) behind the primary.", name(m.id),
                           format_size(state_.settings.max_lag_bytes)));
        suggest("Run \"replctl cluster show\" to see why it lags.");
    } else if (state_.sync && !state_.sync->members.contains(m.id)) {
        detail(fmt::format("{} is not a synchronous standby.", name(m.id)));
    } else {
        detail(
            fmt::format("{} would not get enough votes: another node has more WAL, or its "
                        "WAL position is unknown.",
                        name(m.id)));
    }
    if (m.drained) suggest(fmt::format("Run \"replctl node undrain {}\".", m.name));
    if (m.priority <= 0)
        suggest(fmt::format("Run \"replctl node set {} priority=100\" to make it a candidate.",
                            m.name));
}

void row_writer::explain_no_standby() {
    detail("No standby that can be promoted would remain.");
    node_set standbys;
    for (const member& m : state_.members) {
        if (m.role != node_role::data) continue;
        standbys.insert(m.id);
        if (survives(m.id)) explain_standby(m);
    }
    if (suggest_return(standbys)) return;
    suggest(is_location() ? "Add a standby in another location with \"replctl node join ADDRESS\"."
                          : "Add a standby with \"replctl node join ADDRESS\".");
}

void row_writer::explain_obstacle() {
    const std::string involved = quoted_names(state_, predicted_.involved);
    switch (predicted_.obstacle) {
        case loss_obstacle::none:
        case loss_obstacle::no_primary:
        case loss_obstacle::stale_state: return;  // the same for all rows: see describe_cluster()
        case loss_obstacle::no_standby: return explain_no_standby();
        case loss_obstacle::paused:
            detail("The cluster is paused, so no standby is promoted.");
            return suggest("Run \"replctl cluster resume\".");
        case loss_obstacle::no_majority:
            explain_majority();
            if (predicted_.loss != commit_loss::none) explain_synchronous_set();
            return;
        case loss_obstacle::synchronous_set: return explain_synchronous_set();
        case loss_obstacle::no_candidate:
            for (const member& m : state_.members)
                if (m.role == node_role::data && survives(m.id)) explain_standby(m);
            if (state_.settings.failover == failover_mode::manual)
                suggest("Run \"replctl cluster settings failover automatic\".");
            if (row_.remedies.empty())
                suggest("Run \"replctl cluster explain\" to see the state of each standby.");
            return;
        case loss_obstacle::too_few_standbys:
            if (state_.sync && state_.sync->keeps_owners_list) {
                detail(
                    "Too few standbys would remain for the primary's own "
                    "synchronous_standby_names, which is still in force.");
                return suggest("Join the standbys that it lists.");
            }
            if (state_.settings.synchronous == 0) {
                detail(
                    "Too few standbys would remain for the primary's synchronous_standby_names, "
                    "which repld does not manage.");
                return suggest(
                    "Run \"replctl cluster settings synchronous 1\" to let repld manage it.");
            }
            detail(
                fmt::format("Too few standbys would remain to confirm commits (synchronous = "
                            "{}, strict = {}).",
                            state_.settings.synchronous, state_.settings.strict ? "on" : "off"));
            return suggest(state_.settings.strict
                               ? "Add or repair a standby, or run \"replctl cluster settings "
                                 "strict off\" to let commits continue without one."
                               : "Add a witness with \"replctl witness join ADDRESS\".");
        case loss_obstacle::slow_link:
            detail(
                fmt::format("{} is too far from the remaining voters to hold a lease.", involved));
            return suggest("Raise lease_duration with \"replctl cluster settings\".");
        case loss_obstacle::missing_link:
            detail(fmt::format(
                "The daemons of {} cannot reach each other, or one is slow to respond.", involved));
            return suggest("Run \"replctl cluster matrix\" to see the failing connections.");
        case loss_obstacle::catch_up:
            detail(
                fmt::format("{} would first have to fetch WAL from {}, which cannot be promoted "
                            "itself.",
                            name(predicted_.successor), involved));
            return suggest("Run \"replctl doctor\" to check replication between the standbys.");
    }
}

void row_writer::explain_outcome() {
    if (predicted_.exit && row_.command)
        detail(fmt::format("You would have to run \"{}\" on {}.", *row_.command,
                           name(predicted_.successor)));
    if (predicted_.loss == commit_loss::everything)
        detail(
            "You would have to restore a backup with \"replctl cluster restore --new-cluster\".");
    if (predicted_.downtime && predicted_.slowness >= std::chrono::seconds(1))
        detail(fmt::format(
            "Long links or slow disks account for about {}; see \"replctl doctor\".",
            describe_duration(std::chrono::round<std::chrono::seconds>(predicted_.slowness))));
    if (predicted_.verdict == loss_verdict::not_needed && predicted_.downtime > duration::zero())
        detail(fmt::format("Commits would wait for degrade_delay ({}).",
                           describe_duration(state_.settings.degrade_delay)));
    if (predicted_.loss == commit_loss::possible && !input_.unsafe_commits.empty())
        detail(fmt::format("On the primary, {}.", input_.unsafe_commits));
    if (predicted_.verdict != loss_verdict::automatic) return;
    const readiness& successor = input_.nodes.at(predicted_.successor);
    if (!predicted_.alternatives.empty())
        detail(
            fmt::format("{} is preferred to {}, but the standby with the most WAL at that "
                        "moment wins.",
                        name(predicted_.successor), quoted_names(state_, predicted_.alternatives)));
    if (successor.has_promotion_hook)
        detail(fmt::format("hooks.before_promotion on {} may still refuse the promotion.",
                           name(predicted_.successor)));
    if (state_.sync) return;
    if (successor.streams_from == 0)
        detail(
            fmt::format("{} is not streaming, and becomes ineligible once it is more than "
                        "max_lag ({}) behind.",
                        name(predicted_.successor), format_size(state_.settings.max_lag_bytes)));
    detail("Replication is asynchronous: commits that have not reached a standby would be lost.");
    if (!state_.settings.file_edits)
        detail(
            fmt::format("file_edits is off: they would also be lost, up to max_lag ({}), if only "
                        "PostgreSQL crashed, because its unsent WAL is not fetched.",
                        format_size(state_.settings.max_lag_bytes)));
    if (state_.settings.synchronous == 0)
        suggest("Run \"replctl cluster settings synchronous 1\" if no commit may be lost.");
}

std::string row_writer::summary() const {
    switch (predicted_.verdict) {
        case loss_verdict::not_needed: return "no failover is needed";
        case loss_verdict::automatic:
            return fmt::format("automatic failover to {}", name(predicted_.successor));
        case loss_verdict::manual: return "no primary until an operator acts";
        case loss_verdict::blocked: return "commits block until an operator acts";
        case loss_verdict::unknown: break;
    }
    return "the outcome is uncertain";
}

// The standbys that would still stream, other than the new primary.
bool leaves_a_replica(const forecast_input& input, const node_set& lost, node_id successor) {
    return std::any_of(input.nodes.begin(), input.nodes.end(), [&](const auto& each) {
        return each.second.streams_from != 0 && !lost.contains(each.first) &&
               each.first != successor;
    });
}

// Whether `found` is a reason why the loss in `row` is not survived safely.
bool is_cause_of(const cluster_state& state, const diagnostic& found, const api::whatif_row& row) {
    if (found.severity < severity_level::problem) return false;
    const auto is_any = [&](std::initializer_list<cause_id> checks) {
        return std::find(checks.begin(), checks.end(), found.check.id()) != checks.end();
    };
    const member* node = state.find(found.node.value_or(""));
    const bool standby_fails =
        node != nullptr && node->role == node_role::data && node->id != state.leader &&
        std::find(row.lost.begin(), row.lost.end(), node->name) == row.lost.end() &&
        is_any({cause_id::server, cause_id::streaming, cause_id::upstream, cause_id::connections,
                cause_id::replication_connections, cause_id::start, cause_id::rejoin,
                cause_id::follow, cause_id::lease, cause_id::disk, cause_id::replay,
                cause_id::guard, cause_id::state_directory});
    switch (row.obstacle) {
        case loss_obstacle::none: return is_any({cause_id::durability, cause_id::synchronous});
        case loss_obstacle::paused: return is_any({cause_id::pause, cause_id::operation});
        case loss_obstacle::no_primary:
            // Without a session, the position of the primary is not known.
            return is_any({cause_id::primary, cause_id::lease, cause_id::voters,
                           cause_id::operation}) ||
                   (node != nullptr && node->id == state.leader &&
                    is_any({cause_id::configuration}));
        case loss_obstacle::no_majority:
            return is_any({cause_id::voters, cause_id::state_directory});
        case loss_obstacle::slow_link: return is_any({cause_id::latency});
        case loss_obstacle::stale_state:
        case loss_obstacle::missing_link: return is_any({cause_id::links, cause_id::peer_ports});
        case loss_obstacle::no_candidate:
            if (state.settings.failover == failover_mode::manual) return false;
            return is_any({cause_id::failover}) || (standby_fails && node->electable());
        case loss_obstacle::no_standby:
        case loss_obstacle::catch_up: return standby_fails && node->electable();
        case loss_obstacle::synchronous_set:
        case loss_obstacle::too_few_standbys:
            return is_any({cause_id::synchronous}) || (standby_fails && node->may_be_synchronous());
    }
    return false;
}

diagnostic whatif_warning(const api::whatif_row& row) {
    const bool is_location = row.scope == api::whatif_scope::location;
    const std::string outcome =
        row.is_survived() ? "acknowledged commits may be lost" : row.summary;
    const std::string command = fmt::format("replctl cluster whatif {} {}",
                                            is_location ? "--lose-location" : "--lose", row.name);
    std::vector<std::string> hints = row.remedies;
    hints.push_back(fmt::format("Run \"{}\" for details.", command));
    return api::diagnose(std::nullopt, cause_id::whatif,
                         fmt::format("if {} \"{}\" is lost: {}", is_location ? "location" : "host",
                                     row.name, outcome),
                         fmt::format("{}", fmt::join(hints, " ")));
}

}  // namespace

std::string describe_sole_holder(const cluster_state& state) {
    const char* why = "Synchronous mode is degraded";
    if (state.sync->keeps_owners_list)
        why = "The server's own synchronous_standby_names is still in force";
    else if (required_standbys(state) > 0)
        why = "In a pause the primary may continue without its synchronous standbys";
    else if (!state.has_standby())
        why = "Synchronous mode begins when a standby joins";
    return fmt::format("{}: only {} is certain to have every acknowledged commit.", why,
                       quoted_name(&state, state.leader));
}

api::whatif_response describe_cluster(const forecast_input& input) {
    const cluster_state& state = input.current.value;
    api::whatif_response response{state.cluster};
    const node_set down = unreachable_members(input);
    response.unreachable = plain_names(state, down);
    if (!down.empty())
        response.notes.push_back(fmt::format(
            "Unreachable now, and counted as lost in every row: {}.", quoted_names(state, down)));
    const loss_obstacle obstacle = forecast_loss(input, {}).obstacle;
    if (obstacle == loss_obstacle::no_primary) {
        response.notes.emplace_back(
            "No prediction is possible, because this node cannot reach a running primary or an "
            "operation is in progress. Run \"replctl cluster explain\".");
        return response;
    }
    response.primary = api::name_or_id(state, state.leader);
    node_set not_running;
    for (const auto& [id, ready] : input.nodes)
        if (const member* m = state.find(id); m != nullptr && m->electable() && !ready.position)
            not_running.insert(id);
    if (!not_running.empty())
        response.notes.push_back(
            fmt::format("Not counted as a standby now: {}. If a node is starting or rejoining, try "
                        "again afterwards.",
                        quoted_names(state, not_running)));
    if (obstacle == loss_obstacle::stale_state)
        response.notes.emplace_back(
            "No prediction is possible, because this node's cluster state is out of date. Try "
            "again, or run the command on the primary.");
    if (state.sync && state.sync->slack() == 0)
        response.notes.push_back(describe_sole_holder(state));
    else if (const unsigned guaranteed = required_standbys(state);
             guaranteed < state.settings.synchronous)
        response.notes.push_back(fmt::format(
            "Synchronous mode is degraded: {} of {} required standbys have every commit.",
            guaranteed, state.settings.synchronous));
    else if (state.sync && state.settings.survive == failure_domain::location &&
             !commits_survive_location(state, *state.sync))
        response.notes.emplace_back(
            "Synchronous mode is degraded: no other location is certain to have every commit.");
    return response;
}

api::whatif_row describe_forecast(const forecast_input& input, const loss_scenario& scenario,
                                  const forecast& predicted) {
    const cluster_state& state = input.current.value;
    api::whatif_row row{.scope = scenario.scope,
                        .name = scenario.name,
                        .lost = plain_names(state, scenario.lost),
                        .verdict = predicted.verdict,
                        .obstacle = predicted.obstacle,
                        .alternatives = plain_names(state, predicted.alternatives),
                        .data_loss = predicted.loss};
    if (predicted.successor != 0) {
        row.successor = api::name_or_id(state, predicted.successor);
        row.lag_bytes = predicted.lag_bytes;
    }
    if (predicted.downtime) row.downtime_seconds = rounded(seconds(*predicted.downtime), 0.125);
    if (predicted.exit) row.command = api::remedy_command(*predicted.exit);
    row_writer writer(input, scenario, predicted, row);
    row.summary = writer.summary();
    const auto is_lost = [&](const member& m) { return scenario.lost.contains(m.id); };
    if (scenario.scope == api::whatif_scope::location &&
        std::all_of(state.members.begin(), state.members.end(), is_lost))
        row.details.emplace_back("All nodes are in this location, so this is the whole cluster.");
    writer.explain_obstacle();
    writer.explain_outcome();
    return row;
}

void add_side_effects(const forecast_input& input, const loss_scenario& scenario,
                      const forecast& predicted, const std::vector<promotion_concern>& concerns,
                      api::whatif_row& row) {
    const cluster_state& state = input.current.value;
    for (const promotion_concern& concern : concerns) {
        if (concern.node != predicted.successor && !predicted.alternatives.contains(concern.node))
            continue;
        row.stops_working.push_back(
            fmt::format("on {}: {}", quoted_name(&state, concern.node), concern.text));
        if (!concern.hint.empty() &&
            std::find(row.remedies.begin(), row.remedies.end(), concern.hint) == row.remedies.end())
            row.remedies.push_back(concern.hint);
    }
    if (!row.is_survived()) return;
    if (predicted.degrades)
        row.stops_working.push_back(
            state.settings.synchronous == 1
                ? std::string(
                      "commits would continue without a synchronous standby until one returns")
                : fmt::format(
                      "commits would continue with fewer synchronous standbys than required ({})",
                      state.settings.synchronous));
    if (leaves_a_replica(input, {}, 0) &&
        !leaves_a_replica(input, scenario.lost, predicted.successor))
        row.stops_working.emplace_back("no standby would be left for reads or another failover");
    for (const auto& [id, ready] : input.nodes)
        if (!scenario.lost.contains(id) && scenario.lost.contains(ready.streams_from) &&
            ready.streams_from != state.leader && id != predicted.successor)
            row.details.push_back(fmt::format("{} would stream from the primary instead of {}.",
                                              quoted_name(&state, id),
                                              quoted_name(&state, ready.streams_from)));
}

void add_whatif_findings(const cluster_state& state, const std::vector<api::whatif_row>& rows,
                         std::vector<diagnostic>& findings) {
    const bool host_is_down =
        std::any_of(findings.begin(), findings.end(), [](const diagnostic& f) {
            return f.check == cause_id::daemon && f.peer.empty() &&
                   f.severity != severity_level::ok;
        });
    if (rows.empty() || host_is_down) return;
    const auto is_safe = [&](const api::whatif_row& row) {
        return row.is_survived() &&
               (state.settings.synchronous == 0 || row.data_loss == commit_loss::none);
    };
    const auto locations = std::find_if(rows.begin(), rows.end(), [](const api::whatif_row& row) {
        return row.scope == api::whatif_scope::location;
    });
    const auto needs_warning = [&](const api::whatif_row& row) {
        return !is_safe(row) &&
               std::none_of(findings.begin(), findings.end(),
                            [&](const diagnostic& f) { return is_cause_of(state, f, row); });
    };
    const bool hosts_are_safe = std::all_of(rows.begin(), locations, is_safe);
    const auto unsafe_host = std::find_if(rows.begin(), locations, needs_warning);
    // The check "voters" reports a cluster that is too small.
    if (unsafe_host != locations && state.voters.size() >= 3)
        findings.push_back(whatif_warning(*unsafe_host));
    if (hosts_are_safe)
        findings.push_back(api::diagnose(severity_level::ok, std::nullopt, cause_id::whatif,
                                         "the cluster survives the loss of any one host"));
    // Nothing survives the loss of the only location.
    if (rows.end() - locations < 2) return;
    for (auto row = locations; row != rows.end(); ++row)
        if (hosts_are_safe ? !is_safe(*row) : needs_warning(*row))
            findings.push_back(whatif_warning(*row));
}

}  // namespace repld
