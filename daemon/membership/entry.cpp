#include "membership/entry.hpp"

#include "checks/own_address.hpp"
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

constexpr duration entry_limit = std::chrono::seconds(15);

// This node's entry as it should be. Name, vote and upstream stay as the cluster has decided.
std::optional<member> wished_entry(const local_node& here) {
    const member* known =
        here.state() != nullptr ? here.state()->find(here.config.node.id) : nullptr;
    if (known == nullptr || known->leaving ||
        known->identity != here.core.core().durable().identity)
        return std::nullopt;
    member wished = here.own_member();
    wished.name = known->name;
    wished.role = known->role;
    wished.machine_id = known->machine_id;
    wished.votes = known->votes;
    // Earlier versions ignored a change of these two: an upgrade must not bring it to the cluster.
    wished.location = known->location;
    wished.priority = known->priority;
    wished.upstream = known->upstream;
    if (wished == *known) return std::nullopt;
    return wished;
}

}  // namespace

task<std::string> keep_own_entry(local_node& here) {
    const auto wished = wished_entry(here);
    if (!wished || here.joining.under_way() || here.leader() == 0 || here.state()->switchover)
        co_return std::string();
    const std::string keeps = "the list of members keeps the old entry of this node: ";
    if (here.server && wished->conninfo != here.state()->find(here.config.node.id)->conninfo) {
        const address_check own = co_await try_own_address(here, true);
        if (own.wrong) co_return keeps + own.wrong->message + ": " + own.wrong->detail;
        if (own.unreachable)
            co_return keeps + "postgres.conninfo leads nowhere: " + own.unreachable->message;
    }
    json args = {{"member", protocol::encode(*wished)}};
    const json reply = co_await here.ask_leader("join.finish", std::move(args), {}, entry_limit);
    const json& why = member_of(reply, "error");
    if (why.is_object()) co_return keeps + text_in(why, "message") + " " + text_in(why, "detail");
    note n{severity::notice, "node_moved", "", {}};
    n.text = "the list of members has the new settings of this node: " + wished->address +
             (wished->conninfo.empty() ? "" : ", " + wished->conninfo);
    here.tell(n);
    co_return std::string();
}

}  // namespace repld
