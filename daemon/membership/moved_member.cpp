#include "membership/moved_member.hpp"

#include <algorithm>

#include "checks/own_address.hpp"
#include "checks/own_reach.hpp"
#include "checks/reach.hpp"
#include "checks/server_facts.hpp"
#include "config/endpoint.hpp"
#include "net/call_peer.hpp"
#include "postgres/client/conninfo.hpp"
#include "protocol/state_codec.hpp"
#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration reach_limit = std::chrono::seconds(2);

task<result<json>> daemon_status_at(local_node& here, node_id id, std::string address,
                                    std::string name) {
    const auto at = config::parse_endpoint(address);
    if (!at) co_return at.error();
    if (!here.proofs.has_own()) co_return error{errc::refused, "this node has no cluster key"};
    json request = {{"command", "daemon status"}, {"args", json::object()}};
    const auto reply = co_await net::call_peer(
        here.loop.get_executor(), at->host, at->port, here.proofs.own_for(id), here.own_hello(),
        std::move(request), reach_limit, {}, std::move(name));
    if (!reply) co_return reply.error();
    co_return member_of(*reply, "result");
}

task<result<node_id>> who_answers_at(local_node& here, node_id id, std::string address,
                                     std::string name) {
    const auto status = co_await daemon_status_at(here, id, std::move(address), std::move(name));
    if (!status) co_return status.error();
    const auto told = number_in(*status, "id");
    co_return told ? static_cast<node_id>(*told) : node_id{0};
}

}  // namespace

task<std::optional<member>> find_moved_member(local_node& here, std::string address) {
    // One attempt for each, since a certificate is checked against the member's name.
    const std::vector<member> members = here.state()->members;
    for (const member& m : members) {
        if (m.id == here.id() || m.address == address || link_to(here, m.id).ok) continue;
        const auto there = co_await who_answers_at(here, m.id, address, m.name);
        if (there && *there == m.id) co_return m;
        if (!there && there.error().code != errc::refused) break;
    }
    co_return std::nullopt;
}

task<result<node_id>> identify_member_at(local_node& here, std::string address) {
    const std::vector<member> members = here.state()->members;
    const auto listed = std::ranges::find(members, address, &member::address);
    const node_id expected = listed != members.end() ? listed->id : 0;
    std::string name = expected != 0 ? listed->name : std::string();
    const auto there = co_await daemon_status_at(here, expected, address, std::move(name));
    if (!there && there.error().code != errc::refused && expected != 0) co_return expected;
    if (!there) co_return there.error();
    const member* found = here.state()->find(text_in(*there, "node"));
    if (found == nullptr || number_in(*there, "id") != found->id ||
        text_in(*there, "cluster") != here.state()->cluster)
        co_return error{errc::refused, "the daemon there is not a member of this cluster"};
    co_return found->id;
}

task<std::optional<error>> why_not_moved(local_node& here, member before, member now) {
    const auto refused = [&](std::string what, std::string why, const char* setting) {
        return std::optional(error{errc::refused, std::move(what), std::move(why),
                                   std::string("Check ") + setting + " in its repld.yaml."});
    };
    if (now.address != before.address) {
        const auto there = co_await who_answers_at(here, now.id, now.address, before.name);
        const std::string what = "could not reach \"" + before.name + "\" at " + now.address;
        if (!there) co_return refused(what, there.error().message, "peer.advertise");
        if (*there != now.id)
            co_return refused(what, "Node " + std::to_string(*there) + " answers there.",
                              "peer.advertise");
    }
    // The leader's own daemon has checked its address before.
    const bool server = now.role == node_role::data && now.id != here.config.node.id;
    if (now.conninfo == before.conninfo || !server) co_return std::nullopt;
    auto conninfo = postgres::conninfo::parse(here.conninfo.streaming(now.conninfo));
    if (!conninfo) co_return conninfo.error();
    conninfo->set("application_name", trial_name);
    std::string way = conninfo->to_string();
    const tried one = co_await try_server(std::move(way), sql_kind::query,
                                          here.state()->data_identifier(), reach_limit);
    if (one.ok) co_return std::nullopt;
    co_return refused("could not connect to the PostgreSQL of \"" + before.name + "\"", one.failure,
                      "postgres.conninfo");
}

}  // namespace repld
