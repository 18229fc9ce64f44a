#include "operations/promotion.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/ranking.hpp"
#include "core/spans.hpp"
#include "core/units.hpp"
#include "features/security/access_keeper.hpp"
#include "node/limits.hpp"
#include "policy/advice.hpp"
#include "protocol/base64.hpp"
#include "report/explain/remedies.hpp"
#include "server/server_host.hpp"

namespace repld {

namespace {

using promotion_reply = api::reply<api::promotion_response>;

constexpr duration promotion_report_interval = std::chrono::seconds(5);

error witness_cannot_be_promoted() {
    return {errc::refused, "cannot promote this node, because it is a witness", "",
            "Run the command on the data node that should become the primary."};
}

// R43: the core has withdrawn the request, because it could not fetch the WAL up to `must_reach`.
std::optional<error> why_given_up(const cluster_service& cluster, const wal_position& must_reach) {
    const node_report own = cluster.core().report();
    if (cluster.leads() || !own.salvage_failed || !own.position) return std::nullopt;
    const std::uint64_t bytes = wal_lacking(*own.position, must_reach);
    if (bytes == 0) return std::nullopt;
    return error{errc::refused, "cannot promote this node",
                 fmt::format("It could not fetch {} of WAL that a reachable node holds.",
                             format_size(bytes)),
                 "Run \"replctl cluster explain\" to see which node. To give up those commits, run "
                 "\"replctl standby promote --accept-data-loss\"."};
}

// Waits until this node, which stands for election, or another one is the primary. Without `limit`
// it waits for as long as the promotion runs (R42).
task<promotion_reply> wait_until_primary(const promotion_context& ctx,
                                         api::promotion_response response,
                                         std::optional<std::chrono::seconds> limit,
                                         const request_context& call,
                                         wal_position must_reach = {}) {
    cluster_service& cluster = ctx.cluster;
    const boot_time deadline = platform::boot_now() + limit.value_or(api::wait_default);
    boot_time report_at = platform::boot_now() + promotion_report_interval;
    for (;;) {
        const node_view view = cluster.view();
        if (view.leader == cluster.id() && view.writable) break;
        if (view.leader != 0 && view.writable)
            co_return error{errc::failed_undone,
                            fmt::format("{} is the primary now", cluster.quoted_name(view.leader)),
                            "It was elected instead, because it has more WAL or its promotion was "
                            "also requested."};
        if (auto why = why_given_up(cluster, must_reach)) co_return std::move(*why);
        const boot_time now = platform::boot_now();
        if (now >= deadline &&
            (limit ||
             (!cluster.leads() && now >= deadline + 4 * cluster.core().speeds().for_any_vote())))
            co_return error{errc::timed_out,
                            "timed out waiting for this node to become the primary", view.state,
                            "Run \"replctl cluster explain\" to see why."};
        if (now >= report_at) {
            call.report("promotion", view.state);
            report_at = now + promotion_report_interval;
        }
        const boot_time wake = now < deadline ? std::min(deadline, report_at) : report_at;
        co_await cluster.changes.next(wake);
    }
    // failover_limit counts only the failovers that no operator requested. This runs in the
    // background, because a member that is down does not answer.
    if (cluster.state()->settings.failover_limit.count != 0)
        ctx.host.spawn(ctx.acknowledge_failovers());
    response.text = fmt::format("{} is the primary", cluster.quoted_name(cluster.id()));
    co_return response;
}

// What becomes of the WAL that only the archive has.
void add_archive_consequence(const promotion_context& ctx, api::promotion_response& response) {
    if (!ctx.server->last().has_restore_command()) return;
    response.consequences.push_back(fmt::format(
        "This node first replays the WAL that the archive delivers. If restore_command fails, or "
        "hangs for up to {} (primary_wait), the remaining archived commits are left behind, and "
        "\"replctl cluster show\" reports them.",
        describe_duration(ctx.cluster.state()->settings.primary_wait)));
}

// For a primary that is lost while failover is not automatic.
task<promotion_reply> promote(const promotion_context& ctx, const api::promote_request& request,
                              const request_context& call) {
    cluster_service& cluster = ctx.cluster;
    if (ctx.server == nullptr) co_return witness_cannot_be_promoted();
    if (cluster.leads()) co_return error{errc::refused, "this node is already the primary"};
    if (cluster.state()->paused && !cluster.core().report().pause_overridden)
        co_return error{errc::refused, "cannot promote this node", "The cluster is paused.",
                        "Run \"replctl cluster resume\" first, or \"replctl cluster resume "
                        "--force\" if the primary's host is down."};
    const survey found = co_await survey_members(cluster, ctx.peers);
    const remedy needed = remedy_for(cluster.id(), found.reports);
    stand_for_election order;
    order.accept_loss = request.force;
    order.accept_data_loss = request.accept_data_loss;
    order.newest = needed.newest;
    order.must_reach = needed.must_reach;
    if (const auto why = why_promotion_fails(needed, found.reports, order)) co_return *why;
    api::promotion_response response{ctx.host.config.node.name, request.dry_run,
                                     describe_loss(needed)};
    if (cluster.leader() != 0)
        co_return error{
            errc::refused, "cannot promote this node",
            fmt::format("The primary {} is still running, or its lease has not expired.",
                        cluster.quoted_name(cluster.leader())),
            advise(cluster, ctx.peers,
                   api::propose("standby switchover --to " + ctx.host.config.node.name,
                                "To make this node the primary"))};
    if (ctx.peers.own_status().replay_delay_seconds > 0)
        response.consequences.emplace_back(
            "The promotion ignores the replay delay, and applies every change that this node has "
            "received.");
    if (request.force || request.accept_data_loss) add_archive_consequence(ctx, response);
    if (request.dry_run) {
        response.text = "would start an election to promote this node";
        co_return response;
    }
    ctx.events.record({severity::notice,
                       "",
                       fmt::format("{} requested the promotion of this node", call.by),
                       {}});
    const auto standing = co_await cluster.request(order, commit_limit);
    if (!standing) co_return standing.error();
    const wal_position kept = order.accept_data_loss ? wal_position{} : order.must_reach;
    co_return co_await wait_until_primary(ctx, std::move(response), request.wait, call, kept);
}

std::vector<std::string> force_consequences(const cluster_state& state, const std::string& lost) {
    return {fmt::format("You confirm that {} will never come back with their current data. repld "
                        "cannot verify this.",
                        lost),
            "If enough of them are still running where this node cannot reach them, there may be "
            "two primaries, and the commits on one of them will be lost.",
            state.sync
                ? fmt::format("Commits on {} that no remaining standby has received will be lost, "
                              "even though the cluster is synchronous.",
                              quoted_name(&state, state.leader))
                : fmt::format("Commits on {} that no remaining standby has received will be lost.",
                              quoted_name(&state, state.leader)),
            fmt::format(
                "{} will be removed from the cluster. A removed host that returns stops accepting "
                "writes as soon as it reaches this cluster, unless its repld is too old to be "
                "a member. It keeps its data until you run \"replctl node join ADDRESS\" there.",
                lost)};
}

// The nodes that the request names, by name or by location.
result<std::vector<std::string>> named_as_lost(const cluster_state& state,
                                               const api::force_quorum_request& request) {
    std::vector<std::string> names = request.lost;
    for (const std::string& location : request.lost_locations) {
        if (std::ranges::count(state.members, location, &member::location) == 0)
            return error{errc::usage, fmt::format("there is no node in location \"{}\"", location),
                         "", "Run \"replctl cluster show\" to list the locations."};
        for (const member& m : state.members)
            if (m.location == location && std::ranges::count(names, m.name) == 0)
                names.push_back(m.name);
    }
    return names;
}

// Fills `order.lost`, and returns the lost nodes as a phrase.
result<std::string> resolve_lost(const cluster_service& cluster,
                                 const std::vector<std::string>& lost, force_quorum& order) {
    const std::optional<era_notice>& other_era = cluster.durable().other_era;
    std::vector<std::string> names;
    for (const std::string& name : lost) {
        const member* m = cluster.state()->find(name);
        if (m == nullptr) m = order.newest->value.find(name);
        if (m == nullptr && other_era && other_era->leader == name) continue;
        if (m == nullptr)
            return error{errc::usage, fmt::format("there is no node \"{}\"", name), "",
                         "Run \"replctl cluster show\" to list the members."};
        order.lost.insert(m->id);
        names.push_back(quoted_name(&order.newest->value, m->id));
    }
    if (other_era)
        return fmt::format("{}{}the nodes on the side of \"{}\"", fmt::join(names, ", "),
                           names.empty() ? "" : " and ", other_era->leader);
    if (names.empty())
        return error{errc::usage, "no lost nodes were specified", "",
                     "Name each lost node, for example \"--lost n1 --lost w\"."};
    return fmt::format("{}", fmt::join(names, ", "));
}

// The link to a witness of many clusters stays up for a minute when the witness hangs. It gets as
// long to answer as any other link may be silent.
task<bool> still_answers(const cluster_service& cluster, peer_service& peers, node_id linked) {
    const duration limit = std::max<duration>(3 * cluster.interval(), std::chrono::seconds(2));
    if (const auto silence = peers.silence(linked); silence && *silence <= limit) co_return true;
    co_return co_await peers.refresh_status(linked, limit);
}

task<promotion_reply> run_force_quorum(const promotion_context& ctx,
                                       const api::force_quorum_request& request,
                                       const request_context& call) {
    cluster_service& cluster = ctx.cluster;
    if (const auto why = api::check_wait(request.wait)) co_return *why;
    if (ctx.server == nullptr) co_return witness_cannot_be_promoted();
    const survey found = co_await survey_members(cluster, ctx.peers);
    force_quorum order;
    order.newest = remedy_for(cluster.id(), found.reports).newest;
    order.by = call.by;
    const auto named =
        named_as_lost(order.newest ? order.newest->value : *cluster.state(), request);
    if (!named) co_return named.error();
    const auto lost = resolve_lost(cluster, *named, order);
    if (!lost) co_return lost.error();
    for (const auto& link : ctx.peers.links()) {
        if (!link.up || !order.lost.contains(link.peer)) continue;
        if (co_await still_answers(cluster, ctx.peers, link.peer))
            order.reachable.insert(link.peer);
    }
    if (const auto why = cluster.core().why_not_force(order)) co_return *why;
    api::promotion_response response{ctx.host.config.node.name, request.dry_run,
                                     force_consequences(*cluster.state(), *lost)};
    response.lost = *named;
    add_archive_consequence(ctx, response);
    for (const std::string& advice : ctx.access.removal_advice())
        response.consequences.push_back(fmt::format("Afterwards, {}.", advice));
    if (request.dry_run) {
        response.text = fmt::format("would start an election without {}", *lost);
        co_return response;
    }
    const auto standing = co_await cluster.request(std::move(order), commit_limit);
    if (!standing) co_return standing.error();
    co_return co_await wait_until_primary(ctx, std::move(response), request.wait, call);
}

task<result<api::unsent_wal_response>> serve_unsent_wal(server_host* server,
                                                        api::unsent_wal_request request) {
    if (server == nullptr) co_return error{errc::refused, "a witness has no WAL"};
    const auto bytes = co_await server->unsent_wal(request.from);
    if (!bytes) co_return bytes.error();
    co_return api::unsent_wal_response{protocol::to_base64(*bytes)};
}

}  // namespace

void add_promotion_commands(command_table& table, const promotion_context& ctx) {
    table.add<api::promote_request>(promote, ctx);
    table.add<api::force_quorum_request>(run_force_quorum, ctx);
    table.add<api::unsent_wal_request>(serve_unsent_wal, ctx.wal_source);
}

}  // namespace repld
