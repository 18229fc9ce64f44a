#include "poolers/hold_clients.hpp"

#include <algorithm>

#include "checks/server_facts.hpp"
#include "platform/boottime.hpp"
#include "poolers/pooler_checks.hpp"
#include "runtime/node_parts.hpp"
#include "services/gather.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

// Opens sessions to the consoles and writes the record. Clients do not notice it.
constexpr duration prepare_limit = std::chrono::seconds(3);
// Each pooler has a shorter one of its own.
constexpr duration pause_limit = std::chrono::seconds(65);
// After this time each node resumes its poolers by itself.
constexpr duration start_span = std::chrono::minutes(1);
constexpr duration links_span = std::chrono::seconds(3);

task<json> ask_for_poolers(local_node& here, node_id of, std::string command, json args,
                           duration limit) {
    if (of == here.config.node.id)
        co_return co_await here.ask_leader(std::move(command), std::move(args), {}, limit);
    json request = {{"command", std::move(command)}, {"args", std::move(args)}};
    auto told = co_await here.mesh.call(of, std::move(request), limit, {});
    if (!told) co_return refuse(told.error());
    co_return std::move(*told);
}

task<std::vector<json>> ask_for_poolers(local_node& here, std::vector<node_id> nodes,
                                        std::string command, json args, duration limit) {
    std::vector<task<json>> all;
    all.reserve(nodes.size());
    for (const node_id id : nodes) all.push_back(ask_for_poolers(here, id, command, args, limit));
    return all_of(std::move(all));
}

std::vector<node_id> data_nodes(const local_node& here) {
    std::vector<node_id> ids;
    for (const member& m : here.state()->members)
        if (m.role == node_role::data) ids.push_back(m.id);
    return ids;
}

task<result<void>> hold_clients_of_all(local_node& here, nonce operation, bool forced) {
    const std::vector<node_id> nodes = data_nodes(here);
    json which = {{"operation", operation}};
    const auto ready =
        co_await ask_for_poolers(here, nodes, "poolers prepare", std::move(which), prepare_limit);
    std::vector<node_id> with_poolers;
    for (std::size_t i = 0; i < ready.size(); ++i) {
        const json& told = member_of(ready[i], "result");
        if (told.is_object() && number_in(told, "count") > 0) with_poolers.push_back(nodes[i]);
        std::string aborts = text_in(told, "aborts");
        const member* const silent = told.is_object() ? nullptr : here.state()->find(nodes[i]);
        if (const auto unreached =
                silent != nullptr ? check_unreached_poolers(here, *silent) : std::nullopt) {
            here.tell({severity::warning, "pooler_not_paused", unreached->text, {}});
            if (unreached->is == finding::verdict::blocked) aborts = unreached->text;
        }
        if (!aborts.empty() && !forced) co_return error{errc::refused, aborts};
    }
    if (with_poolers.empty()) co_return result<void>();
    json none = json::object();
    const auto paused =
        co_await ask_for_poolers(here, with_poolers, "poolers pause", std::move(none), pause_limit);
    std::string aborts;
    for (std::size_t i = 0; i < paused.size(); ++i) {
        const json& told = member_of(paused[i], "result");
        const std::string why = told.is_object() ? text_in(told, "given_up")
                                                 : here.quoted_name(with_poolers[i]) +
                                                       " did not say that its poolers are paused";
        if (why.empty()) continue;
        here.tell({severity::warning, "pooler_not_paused", why, {}});
        if (told.is_object() && flag_in(told, "aborts")) aborts = why;
    }
    if (!aborts.empty()) co_return error{errc::refused, aborts};
    co_return result<void>();
}

bool reaches_all(const local_node& here) {
    const std::vector<node_id> nodes = data_nodes(here);
    const auto links = here.mesh.links();
    return std::all_of(nodes.begin(), nodes.end(), [&](node_id id) {
        return id == here.config.node.id ||
               std::any_of(links.begin(), links.end(),
                           [id](const auto& link) { return link.peer == id && link.up; });
    });
}

}  // namespace

task<void> hold_for_switchover(node_parts& here) {
    const auto& plan = here.state()->switchover;
    if (!here.poolers.in_switchover() || !plan) co_return;
    const auto held = co_await hold_clients_of_all(here, plan->id, here.poolers.is_forced());
    if (held) co_return;
    abort_switchover order;
    order.by = "when_busy (" + held.error().message + ")";
    const auto aborted = co_await here.core.request(order, commit_limit);
    if (!aborted) here.log.warning(to_string(aborted.error()));
}

task<result<void>> hold_for_restart(local_node& here) {
    return hold_clients_of_all(here, 0, false);
}

task<void> release_clients_of_all(local_node& here) {
    json none = json::object();
    std::vector<node_id> nodes = data_nodes(here);
    static_cast<void>(co_await ask_for_poolers(here, std::move(nodes), "poolers resume",
                                               std::move(none), prepare_limit));
}

task<void> release_clients_at_start(local_node& here) {
    if (!here.server) co_return;
    const auto serves = [&here] {
        // While `cluster create` is agreed on, this node leads a cluster that has no state yet.
        return here.stopped ||
               (here.state() != nullptr && here.leads() && here.core.core().view().writable &&
                here.server->last().core.state == server_state::primary);
    };
    const bool primary = co_await here.changes.until(serves, here.process.started + start_span);
    if (!primary || here.stopped) co_return;
    const auto reached = [&here] { return here.stopped || !here.leads() || reaches_all(here); };
    static_cast<void>(co_await here.changes.until(reached, platform::boot_now() + links_span));
    if (!here.stopped && here.leads()) co_await release_clients_of_all(here);
}

}  // namespace repld
