#include "operations/other_servers.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/restored.hpp"
#include "node/gather.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "server/inspect/reach.hpp"

namespace repld {

namespace {

struct address_facts {
    std::string node{};
    std::string port{};
    bool of_primary = false;
    std::string system_identifier{};       // the cluster's
    std::optional<server_identity> own{};  // the member's server; known only on its host
    bool own_is_stopped = false;
};

void judge_address(const address_facts& at, const result<server_identity>& found,
                   other_servers& into) {
    // A new database usually rejects repld's role or lacks its database. A pooler has other errors.
    const std::string sqlstate(found ? "" : postgres::sqlstate_of(found.error()));
    if (!found && !sqlstate.starts_with("28") && !sqlstate.starts_with("3D")) return;
    const bool is_other =
        at.own_is_stopped || (found ? found->system_identifier != at.system_identifier ||
                                          (at.own && at.own->instance != found->instance)
                                    : at.own && at.own->port != at.port);
    const bool writable = !found || found->writable;  // if in doubt
    const std::string which =
        found ? fmt::format("{}, system identifier {}", found->address, found->system_identifier)
              : fmt::format("port {}: {}", at.port, found.error().message);
    const std::string other =
        fmt::format(R"(another database answers at the address of "{}" ({}))", at.node, which);
    if (is_other && (at.of_primary || writable) && !into.refusal)
        into.refusal = error{
            errc::refused, fmt::format("cannot resume the cluster: {}", other),
            "Clients may be writing to it, and the cluster would not have those writes.",
            "Stop that server or move it to another port, then resume. To keep it instead, "
            "see \"Another database has taken a member's address\" in docs/design/recovery.md."};
    else if (is_other)
        into.warnings.push_back(other);
    else if (!found)
        into.warnings.push_back(fmt::format(
            R"(could not identify the server at the address of "{}" ({}))", at.node, which));
    else if (writable && !at.of_primary)
        into.warnings.push_back(
            fmt::format("PostgreSQL on \"{}\" accepts writes although it is not the primary; start "
                        "repld there to fence it",
                        at.node));
}

}  // namespace

task<other_servers> find_other_servers(const node_services& node) {
    const cluster_state state = *node.cluster.state();
    const auto own = co_await identify_server(node.host.conninfo.own_session());
    const auto seen = co_await node.server->observe();
    std::vector<address_facts> addresses;
    std::vector<task<result<server_identity>>> probes;
    for (const member& m : state.members) {
        const auto conninfo = postgres::conninfo::parse(node.host.conninfo.upstream(m.id));
        if (!conninfo || conninfo->entries().empty()) continue;
        address_facts at{m.name, conninfo->get("port").value_or("5432"), m.id == state.leader,
                         fmt::to_string(state.data_identifier())};
        if (m.id == node.cluster.id()) {
            // The core refuses other data in the primary's own directory, and has better advice.
            if (at.of_primary && why_foreign(state, m.id, seen.core) &&
                seen.core.state == server_state::primary)
                continue;
            if (own) at.own = *own;
            at.own_is_stopped = seen.core.state == server_state::stopped;
        } else if (const node_status* status = node.peers.status(m.id)) {
            // It may have been started since its last report.
            if (status->state == node_status::stopped) {
                const bool fresh =
                    co_await node.peers.refresh_status(m.id, std::chrono::seconds(1));
                status = node.peers.status(m.id);
                at.own_is_stopped =
                    fresh && status != nullptr && status->state == node_status::stopped;
            }
        }
        addresses.push_back(std::move(at));
        probes.push_back(identify_server(conninfo->to_string()));
    }
    const auto answers = co_await all_of(std::move(probes));
    other_servers found;
    for (std::size_t i = 0; i < answers.size(); ++i) judge_address(addresses[i], answers[i], found);
    co_return found;
}

void other_server_watch::add_jobs(scheduler& jobs) {
    jobs.add({.name = "other servers",
              .runs_in = situation::any,
              .interval = every(std::chrono::seconds(2)),
              .runs_at_start = false,
              .run = [this] { return check(); }});
}

task<void> other_server_watch::check() {
    const cluster_state* const state = node_.cluster.state();
    std::vector<diagnostic> troubles;
    if (node_.cluster.leads() && state != nullptr && state->paused && state->paused->work == 0 &&
        (state->paused->for_at_most > duration::zero() ||
         node_.server->last().core.state == server_state::stopped)) {
        const other_servers found = co_await find_other_servers(node_);
        if (found.refusal)
            troubles.push_back({found.refusal->message, found.refusal->hint, cause_id::data});
    }
    if (std::exchange(holds_, !troubles.empty()) != !troubles.empty()) node_.server->observe_soon();
    node_.events.health.set("other servers", std::move(troubles));
}

}  // namespace repld
