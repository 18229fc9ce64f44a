#include "core/placement.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/quorum.hpp"
#include "core/strings.hpp"

namespace repld {

namespace {

// The first location without which `voters` have no majority.
std::optional<std::string> indispensable_location(const cluster_state& state,
                                                  const voter_set& voters) {
    std::map<std::string, std::size_t> votes;
    for (const member& m : state.members)
        if (voters.contains(m.id)) ++votes[m.location];
    for (const auto& [location, held] : votes)
        if (voters.size() - held < majority_of(voters.size())) return location;
    return std::nullopt;
}

std::optional<placement_gap> missing_votes(const cluster_state& state) {
    const auto location = indispensable_location(state, wanted_voters(state));
    if (!location) return std::nullopt;
    std::set<std::string> locations;
    for (const member& m : state.members)
        if (!m.leaving) locations.insert(m.location);
    if (locations.size() >= 3)
        return placement_gap{
            fmt::format("losing location \"{}\" would leave no majority, because votes were "
                        "assigned manually",
                        *location),
            "Run \"replctl node voter NODE auto\" for those nodes."};
    return placement_gap{
        fmt::format("losing location \"{}\" would leave no majority: automatic failover needs "
                    "members in 3 locations, and the cluster has {}",
                    *location, locations.size()),
        "Add a witness in a third location with \"replctl witness join ADDRESS\", or correct "
        "the locations with \"replctl node set NODE location=NAME\"."};
}

bool can_take_over(const cluster_state& state, const member& m) {
    return is_remote(state, m) && m.electable() &&
           (state.settings.synchronous == 0 || m.may_be_synchronous());
}

bool has_remote_successor(const cluster_state& state) {
    return std::any_of(state.members.begin(), state.members.end(),
                       [&](const member& m) { return can_take_over(state, m); });
}

}  // namespace

bool votes_survive_location(const cluster_state& state, const voter_set& voters) {
    return !indispensable_location(state, voters);
}

bool is_remote(const cluster_state& state, const member& m) {
    const member* primary = state.find(state.leader);
    return primary != nullptr && primary->location != m.location;
}

bool commits_survive_location(const cluster_state& state, const synchronous_set& set) {
    unsigned remote = 0;
    bool electable = false;
    for (const member& m : state.members) {
        if (!set.members.contains(m.id) || !is_remote(state, m)) continue;
        ++remote;
        electable = electable || m.electable();
    }
    return electable && remote >= set.quorum;
}

std::vector<placement_gap> topology_gaps(const cluster_state& state) {
    const member* primary = state.find(state.leader);
    if (state.settings.survive != failure_domain::location || primary == nullptr) return {};
    std::vector<placement_gap> gaps;
    if (auto votes = missing_votes(state)) gaps.push_back(std::move(*votes));
    if (!has_remote_successor(state))
        gaps.push_back(
            {fmt::format("losing location \"{}\" would leave no standby that can be promoted",
                         primary->location),
             "Another location needs a data node that has a priority above 0, is not drained, "
             "and in synchronous mode may be a synchronous standby. Use \"replctl node join "
             "ADDRESS\", \"replctl node set NODE KEY=VALUE\" or \"replctl node undrain NODE\"."});
    return gaps;
}

std::optional<placement_gap> similar_locations(const cluster_state& state) {
    std::map<std::string, const member*> seen;
    for (const member& m : state.members) {
        std::string key = to_lower(m.location);
        std::erase(key, ' ');
        const member& first = *seen.try_emplace(key, &m).first->second;
        if (first.location == m.location) continue;
        return placement_gap{
            fmt::format(R"(location "{}" of node "{}" and "{}" of node "{}" count as two sites)",
                        first.location, first.name, m.location, m.name),
            fmt::format(R"(If they are one site, run "replctl node set {} 'location={}'".)", m.name,
                        first.location)};
    }
    return std::nullopt;
}

std::vector<placement_gap> placement_gaps(const cluster_state& state) {
    std::vector<placement_gap> gaps = topology_gaps(state);
    const member* primary = state.find(state.leader);
    if (state.settings.survive != failure_domain::location || primary == nullptr) return gaps;
    const auto location = indispensable_location(state, state.voters);
    if (location && !missing_votes(state))
        gaps.push_back({fmt::format("losing location \"{}\" would leave no majority, because the "
                                    "votes have not been moved yet",
                                    *location),
                        "Bring back the unreachable members; a vote moves only to a node that "
                        "responds."});
    if (state.sync && has_remote_successor(state) && !commits_survive_location(state, *state.sync))
        gaps.push_back(
            {fmt::format("synchronous replication is degraded: losing location \"{}\" could lose "
                         "commits, because no standby in another location has to confirm them",
                         primary->location),
             "Bring back a standby in another location; it takes over once it is within "
             "max_lag."});
    return gaps;
}

}  // namespace repld
