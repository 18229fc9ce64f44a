#include "checks/own_reach.hpp"

#include <algorithm>

#include "checks/try_order.hpp"
#include "config/endpoint.hpp"
#include "doctor/connection_matrix.hpp"
#include "net/call_peer.hpp"
#include "postgres/client/conninfo.hpp"
#include "runtime/local_node.hpp"
#include "services/gather.hpp"

namespace repld {

namespace {

constexpr duration try_limit = std::chrono::seconds(2);

tried from_reply(const result<json>& reply) {
    if (!reply) return {false, reply.error().message};
    return {true, {}};
}

// As a client, so that the links between the daemons are left alone.
task<tried> try_peer_port(local_node& here, node_id id, std::string address, std::string name) {
    const auto at = config::parse_endpoint(address);
    if (!at) co_return tried{false, at.error().message};
    if (!here.proofs.has_own()) co_return tried{false, "this node has no cluster key"};
    json request = {{"command", "daemon status"}, {"args", json::object()}};
    const auto reply = co_await net::call_peer(here.loop.get_executor(), at->host, at->port,
                                               here.proofs.own_for(id), here.own_hello(),
                                               std::move(request), try_limit, {}, std::move(name));
    co_return from_reply(reply);
}

task<tried> started_after(duration pause, task<tried> work) {
    if (pause > duration::zero()) {
        asio::steady_timer timer(co_await asio::this_coro::executor, pause);
        co_await timer.async_wait(as_result);
    }
    co_return co_await std::move(work);
}

}  // namespace

tried link_to(const local_node& here, node_id id) {
    for (const auto& link : here.mesh.links()) {
        if (link.peer != id) continue;
        if (link.up) return {true, {}};
        return {false, link.last_failure.empty() ? "no connection" : link.last_failure};
    }
    return {false, "no connection"};
}

task<tried> try_to_stream(local_node& here, node_id id) {
    auto conninfo = postgres::conninfo::parse(here.conninfo.upstream(id));
    if (!conninfo) co_return tried{false, conninfo.error().message};
    conninfo->set("application_name", trial_name);
    co_return co_await try_server(conninfo->to_string(), sql_kind::replication,
                                  here.state()->data_identifier(), try_limit);
}

task<std::vector<reach>> own_reach(local_node& here, reach_wish wish) {
    std::vector<reach> all;
    // One entry per trial: which row, which way.
    std::vector<std::pair<std::size_t, std::string>> places;
    std::vector<task<tried>> work;
    const std::vector<member> members = here.state()->members;
    const std::uint64_t identifier = here.state()->data_identifier();
    const auto own = std::find_if(members.begin(), members.end(),
                                  [&](const member& m) { return m.id == here.config.node.id; });
    const auto own_place = static_cast<std::size_t>(own - members.begin());
    for (const member& m : members) {
        reach r;
        r.to = m.id;
        const std::size_t row = all.size();
        const duration pause = pause_before_try(own_place, row, members.size());
        if (m.id != here.config.node.id) {
            r.ways["link"] = link_to(here, m.id);
            if (wish == reach_wish::everything) {
                places.emplace_back(row, "peer port");
                work.push_back(started_after(pause, try_peer_port(here, m.id, m.address, m.name)));
            }
        }
        all.push_back(std::move(r));
        if (!here.server || m.role != node_role::data || m.conninfo.empty()) continue;
        auto conninfo = postgres::conninfo::parse(here.conninfo.streaming(m.conninfo));
        if (!conninfo) continue;
        conninfo->set("application_name", trial_name);
        places.emplace_back(row, "sql");
        work.push_back(started_after(
            pause, try_server(conninfo->to_string(), sql_kind::query, identifier, try_limit)));
        if (wish != reach_wish::everything || m.id == here.config.node.id) continue;
        places.emplace_back(row, "replication");
        work.push_back(started_after(pause, try_server(conninfo->to_string(), sql_kind::replication,
                                                       identifier, try_limit)));
    }
    auto outcomes = co_await all_of(std::move(work));
    for (std::size_t i = 0; i < places.size(); ++i)
        all[places[i].first].ways[places[i].second] = std::move(outcomes[i]);
    co_return all;
}

}  // namespace repld
