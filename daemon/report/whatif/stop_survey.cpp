#include "report/whatif/stop_survey.hpp"

#include "node/gather.hpp"
#include "platform/boottime.hpp"
#include "report/whatif/whatif.hpp"

namespace repld {

namespace {

constexpr duration survey_answer_limit = std::chrono::seconds(2);
// For the heartbeat that brings a change of which the primary's status has already told.
constexpr duration survey_state_limit = std::chrono::seconds(2);

using reservation_map = std::map<node_id, api::reservation_response>;

// The reservation first: a host that goes down in between then fails to report its status.
task<bool> survey_member(peer_service& peers, node_id id, reservation_map& answers) {
    const api::reservation_request request;
    const auto reply = co_await peers.call(id, request, survey_answer_limit);
    if (!reply.answered) co_return false;
    const bool has_status = co_await peers.refresh_status(id, survey_answer_limit);
    // [previous release] It refuses the request, and takes no reservations.
    if (has_status) answers[id] = reply.value_or(api::reservation_response());
    co_return has_status;
}

}  // namespace

stop_facts known_stop_facts(const cluster_service& cluster, const peer_service& peers,
                            const node_set& reachable) {
    stop_facts facts{collect_input(cluster, peers, reachable)};
    for (const auto& [id, ready] : facts.input.nodes)
        facts.statuses[id] = id == cluster.id() ? peers.own_status() : *peers.status(id);
    return facts;
}

task<stop_facts> survey_stop_facts(cluster_service& cluster, peer_service& peers) {
    reservation_map answers;
    std::vector<task<bool>> calls;
    for (const member& m : cluster.state()->members)
        if (m.id != cluster.id()) calls.push_back(survey_member(peers, m.id, answers));
    if (!calls.empty()) co_await all_of(std::move(calls));
    const auto is_current = [&] {
        const node_status* const primary = peers.status(cluster.state()->leader);
        return primary == nullptr || primary->ready.version <= cluster.state()->version;
    };
    co_await cluster.changes.until(is_current, platform::boot_now() + survey_state_limit);
    node_set reachable;
    for (const auto& [id, answer] : answers) reachable.insert(id);
    stop_facts facts = known_stop_facts(cluster, peers, reachable);
    facts.reservations = std::move(answers);
    co_return facts;
}

}  // namespace repld
