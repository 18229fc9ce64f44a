#include "operations/membership/members.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/member_attributes.hpp"
#include "api/membership.hpp"
#include "api/names.hpp"
#include "core/quorum.hpp"
#include "node/limits.hpp"
#include "policy/advice.hpp"

namespace repld {

namespace {

result<voter_choice> parse_votes(const std::string& votes) {
    if (votes == "on") return voter_choice::always;
    if (votes == "off") return voter_choice::never;
    if (votes == "auto") return voter_choice::automatic;
    return error{errc::usage,
                 fmt::format("vote must be \"on\", \"off\" or \"auto\", not \"{}\"", votes)};
}

std::optional<error> check_votes(const api::voter_request& request) {
    const auto votes = parse_votes(request.votes);
    return votes ? std::nullopt : std::optional(votes.error());
}

// Precondition: check_votes().
task<api::reply<api::voter_response>> set_voter(cluster_service& cluster, const peer_service& peers,
                                                const api::voter_request& request) {
    cluster_state next = *cluster.state();
    const member* target = member_called(next, request.node);
    if (target == nullptr) co_return no_such_member(next, request.node);
    const choose_voter order{target->id, *parse_votes(request.votes)};
    for (member& m : next.members)
        if (m.id == target->id) m.votes = order.votes;
    const voter_set voters = wanted_voters(
        next, [&](node_id id) { return id == cluster.id() || peers.status(id) != nullptr; });
    api::reply<api::voter_response> reply = api::voter_response{
        target->name, request.votes, quoted_names(next, voters), request.dry_run};
    reply->text = fmt::format("{} the vote of \"{}\" to {}; voters: {}",
                              request.dry_run ? "would set" : "set", target->name, request.votes,
                              reply->voters);
    if (voters.size() % 2 == 0)
        reply.notices.push_back(fmt::format("{} voters tolerate no more failures than {} voters",
                                            voters.size(), voters.size() - 1));
    if (request.dry_run) co_return reply;
    const auto done = co_await cluster.request(order, commit_limit);
    if (!done) co_return done.error();
    co_return reply;
}

// R24: a decision of this node alone; it needs no leader.
task<result<api::adopt_response>> adopt(cluster_service& cluster, const host_service& host,
                                        const api::adopt_request& request) {
    const std::string& name = host.config.node.name;
    api::adopt_response response{name, request.dry_run, cluster.view().role == election_role::idle};
    response.consequences = {
        fmt::format("This machine becomes node \"{}\". The machine that its state directory was "
                    "copied from must never run as that node again.",
                    name),
        "It will vote again after it has heard from the other members and one lease period has "
        "passed."};
    if (!response.adopted) {
        response.text = fmt::format("this machine is already node \"{}\"", name);
    } else if (request.dry_run) {
        response.text = fmt::format("would make this machine node \"{}\"", name);
    } else {
        response.text = fmt::format("this machine is now node \"{}\"", name);
        const adopt_node order{};
        const auto done = co_await cluster.request(order, commit_limit);
        if (!done) co_return done.error();
    }
    co_return response;
}

enum class register_as { primary, standby };

// repld registers nodes by itself, so this shows the state of the node, or what to type instead.
api::reply<api::register_response> show_registration(const node_services& ctx, register_as wanted) {
    if (ctx.server == nullptr)
        return error{errc::refused, "this node is a witness", "",
                     "Run \"replctl cluster token\" on a member, then the \"replctl witness join\" "
                     "that it prints here."};
    const member* own = ctx.cluster.find(ctx.cluster.id());
    if (own == nullptr || own->leaving)
        return error{
            errc::refused, "this node is not in a cluster", "",
            wanted == register_as::primary
                ? "Run \"replctl cluster create\" on the primary's host."
                : "Run \"replctl cluster token\" on a member, then the \"replctl node "
                  "join\" that it prints here. Without --replace, existing data is reused."};
    const member_role role = ctx.peers.own_status().role;
    const bool is_primary = role == member_role::primary;
    api::reply<api::register_response> reply = api::register_response{
        own->name, own->id, role,
        fmt::format("node \"{}\" (id {}) is already registered in cluster \"{}\" as {}", own->name,
                    own->id, ctx.cluster.state()->cluster,
                    is_primary ? "the primary" : "a standby")};
    if (wanted == register_as::primary && !is_primary)
        reply.notices.push_back(
            advise(ctx.cluster, ctx.peers,
                   api::propose("standby switchover --to " + own->name, "to make it the primary")));
    return reply;
}

// With --force, as in repmgr, the node's record takes the values in its configuration file.
task<api::reply<api::register_response>> run_register(const node_services& ctx, register_as wanted,
                                                      api::register_options options) {
    auto reply = show_registration(ctx, wanted);
    const member* own = ctx.cluster.find(ctx.cluster.id());
    if (!reply || own == nullptr || !options.force) co_return reply;
    const config::node_section& file = ctx.host.config.node;
    api::node_set_request change{.node = own->name, .dry_run = options.dry_run};
    if (file.states_location && file.location != own->location)
        change.assignments.push_back("location=" + file.location);
    if (file.states_priority && file.priority != own->priority)
        change.assignments.push_back(fmt::format("priority={}", file.priority));
    if (change.assignments.empty()) co_return reply;
    const duration limit = api::node_set_request::command.limit;
    const auto changed = co_await ctx.peers.call_leader(change, limit);
    if (!changed) co_return changed.error();
    reply->text = changed->text;
    co_return reply;
}

template <class Request>
task<api::reply<api::register_response>> register_node(const node_services& ctx, register_as wanted,
                                                       const Request& request) {
    return run_register(ctx, wanted, request);
}

}  // namespace

void add_member_commands(command_table& table, const node_services& services) {
    table.add<api::voter_request>(set_voter, std::ref(services.cluster), std::ref(services.peers));
    table.before_forwarding<api::voter_request>(check_votes);
    table.add<api::adopt_request>(adopt, std::ref(services.cluster), std::ref(services.host));
    table.add<api::register_primary_request>(register_node<api::register_primary_request>, services,
                                             register_as::primary);
    table.add<api::register_standby_request>(register_node<api::register_standby_request>, services,
                                             register_as::standby);
}

}  // namespace repld
