#include "report/doctor/connections.hpp"

#include <algorithm>

#include "async/delay.hpp"
#include "config/endpoint.hpp"
#include "features/security/proofs.hpp"
#include "net/call_peer.hpp"
#include "node/commands/table.hpp"
#include "node/gather.hpp"
#include "node/services.hpp"
#include "server/inspect/reach.hpp"

namespace repld {

namespace {

using connections_reply = api::reply<api::connections_response>;

// A node's probes, plus the round trip.
constexpr duration report_limit = std::chrono::seconds(3);
constexpr duration relay_limit = std::chrono::milliseconds(3500);

// Connects as a client, which leaves the links between the daemons alone.
task<api::probe_result> probe_peer_port(const node_services& services, const host_proofs& proofs,
                                        member to) {
    const auto at = config::parse_endpoint(to.address);
    if (!at) co_return api::probe_result{false, at.error().message};
    if (!proofs.has_own()) co_return api::probe_result{false, "this node has no cluster key"};
    json request = {{"command", "daemon status"}, {"args", json::object()}};
    const auto reply = co_await net::call_peer(
        services.host.loop.get_executor(), at->host, at->port, proofs.own_for(to.id),
        services.peers.own_hello(), std::move(request), probe_limit, {}, to.name);
    if (!reply) co_return api::probe_result{false, reply.error().message};
    co_return api::probe_result{true};
}

task<api::probe_result> delayed(duration delay, task<api::probe_result> probe) {
    if (delay > duration::zero()) co_await async::delay(delay);
    co_return co_await std::move(probe);
}

task<connections_reply> report_connections(const node_services& services, const host_proofs& proofs,
                                           api::connections_request request) {
    if (const node_id of = request.of.value_or(services.cluster.id());
        of != services.cluster.id()) {
        request.of.reset();
        co_return co_await services.peers.call(of, request, report_limit);
    }
    auto own = co_await probe_members(services, proofs, probe_scope::links_and_sql);
    co_return api::connections_response{std::move(own)};
}

// Asks every node that has answered about every node that has not. The first answer counts.
task<void> ask_through_others(peer_service& peers, matrix_view& view) {
    std::vector<std::pair<node_id, node_id>> routes;
    std::vector<task<connections_reply>> calls;
    for (const auto& [of, failure] : view.failures)
        for (const auto& [through, report] : view.reports) {
            if (through == view.self) continue;
            routes.emplace_back(of, through);
            calls.push_back(peers.call(through, api::connections_request{of}, relay_limit));
        }
    auto replies = co_await all_of(std::move(calls));
    for (std::size_t i = 0; i < routes.size(); ++i) {
        const auto [of, through] = routes[i];
        if (!replies[i] || view.reports.contains(of)) continue;
        view.reports[of] = {through, std::move(replies[i]->connections)};
        view.failures.erase(of);
    }
}

enum class relay { never, if_unreachable };

task<api::reply<api::matrix_response>> collect_matrix(const node_services& services,
                                                      const host_proofs& proofs, relay mode) {
    const cluster_state state = *services.cluster.state();  // it may change while the others answer
    matrix_view view;
    view.state = &state;
    view.self = services.cluster.id();
    std::vector<task<connections_reply>> calls;
    for (const member& m : state.members) {
        const api::connections_request request{m.id};
        calls.push_back(m.id == view.self ? report_connections(services, proofs, request)
                                          : services.peers.call(m.id, request, report_limit));
    }
    auto replies = co_await all_of(std::move(calls));
    for (std::size_t i = 0; i < replies.size(); ++i) {
        const node_id id = state.members[i].id;
        if (replies[i])
            view.reports[id] = {view.self, std::move(replies[i]->connections)};
        else
            view.failures[id] = replies[i].error().message;
    }
    if (mode == relay::if_unreachable) co_await ask_through_others(services.peers, view);
    api::reply<api::matrix_response> reply(build_matrix(view));
    if (!all_connected(*reply)) reply.exit_code = api::exit_problems;
    co_return reply;
}

api::matrix_node describe_node(const matrix_view& view, const member& m) {
    api::matrix_node node{m.id, m.name, m.role == node_role::witness ? "witness" : "data",
                          view.reports.contains(m.id)};
    if (view.failures.contains(m.id)) node.failure = view.failures.at(m.id);
    if (node.answered && view.reports.at(m.id).through != view.self)
        if (const member* other = view.state->find(view.reports.at(m.id).through))
            node.through = other->name;
    return node;
}

api::matrix_cell describe_cell(const matrix_view& view, const member& from, const member& to) {
    api::matrix_cell cell{from.id, to.id, from.name, to.name};
    if (!view.reports.contains(from.id)) return cell;
    for (const api::node_connections& row : view.reports.at(from.id).connections) {
        // A witness has nothing to test about itself.
        if (row.to != to.id || (row.probes.empty() && from.id != to.id)) continue;
        cell.probes = row.probes;
        const bool ok = std::all_of(row.probes.begin(), row.probes.end(),
                                    [](const auto& probe) { return probe.second.ok; });
        cell.state = ok ? api::connection_state::ok : api::connection_state::failed;
    }
    return cell;
}

}  // namespace

void add_matrix_commands(command_table& table, const node_services& services,
                         const host_proofs& proofs) {
    table.add<api::connections_request>(report_connections, services, std::ref(proofs));
    table.add<api::matrix_request>(collect_matrix, services, std::ref(proofs), relay::never);
    table.add<api::crosscheck_request>(collect_matrix, services, std::ref(proofs),
                                       relay::if_unreachable);
}

duration probe_delay(std::size_t from, std::size_t to, std::size_t members) {
    const auto count = static_cast<duration::rep>(members);
    const auto distance = static_cast<duration::rep>((to + members - from) % members);
    return distance * std::min<duration>(probe_interval, probe_spread_max / count);
}

task<std::vector<api::node_connections>> probe_members(const node_services& services,
                                                       const host_proofs& proofs,
                                                       probe_scope scope) {
    const std::vector<member> members = services.cluster.state()->members;
    const std::uint64_t identifier = services.cluster.state()->data_identifier();
    const node_id self = services.cluster.id();
    const auto own_index = static_cast<std::size_t>(
        std::find_if(members.begin(), members.end(), [&](auto& m) { return m.id == self; }) -
        members.begin());
    std::vector<api::node_connections> rows(members.size());
    std::vector<api::probe_result*> slots;  // where the result of each probe goes
    std::vector<task<api::probe_result>> probes;
    for (std::size_t i = 0; i < members.size(); ++i) {
        const member& m = members[i];
        const auto start = [&](const char* kind, task<api::probe_result> probe) {
            slots.push_back(&rows[i].probes[kind]);
            probes.push_back(delayed(probe_delay(own_index, i, members.size()), std::move(probe)));
        };
        const bool thorough = scope == probe_scope::everything && m.id != self;
        rows[i].to = m.id;
        if (m.id != self) rows[i].probes[api::probe::link] = link_state(services.peers, m.id);
        if (thorough) start(api::probe::peer_port, probe_peer_port(services, proofs, m));
        if (services.server == nullptr || m.role != node_role::data || m.conninfo.empty()) continue;
        const std::string conninfo = services.host.conninfo.streaming(m.conninfo);
        start(api::probe::sql, probe_member(services, m));
        if (thorough)
            start(api::probe::replication,
                  probe_server(conninfo, sql_kind::replication, identifier));
    }
    auto results = co_await all_of(std::move(probes));
    for (std::size_t i = 0; i < slots.size(); ++i) *slots[i] = std::move(results[i]);
    co_return rows;
}

api::matrix_response build_matrix(const matrix_view& view) {
    api::matrix_response matrix{view.state->cluster};
    for (const member& from : view.state->members) {
        if (from.id == view.self) matrix.source = from.name;
        matrix.nodes.push_back(describe_node(view, from));
        for (const member& to : view.state->members)
            matrix.cells.push_back(describe_cell(view, from, to));
    }
    return matrix;
}

bool all_connected(const api::matrix_response& matrix) {
    return std::all_of(matrix.cells.begin(), matrix.cells.end(),
                       [](const auto& cell) { return cell.state == api::connection_state::ok; });
}

}  // namespace repld
