#include "operations/dissolve.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/dissolve.hpp"
#include "core/admission.hpp"
#include "core/sync_set.hpp"
#include "core/upstream.hpp"
#include "features/peers/peers.hpp"
#include "features/security/proofs.hpp"
#include "features/slots/slots.hpp"
#include "features/subscriptions/subscription_keeper.hpp"
#include "node/join_state.hpp"
#include "node/limits.hpp"
#include "node/operation_lock.hpp"
#include "operations/paused_server.hpp"
#include "operations/refusal.hpp"
#include "postgres/client/silence.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/server_controller.hpp"
#include "schema/cluster_objects.hpp"

namespace repld {

namespace {

using dissolve_reply = api::reply<api::steps_response>;
using line_list = std::vector<std::string>;

constexpr duration dissolve_news_limit = std::chrono::seconds(10);
constexpr duration hand_over_limit = std::chrono::seconds(15);
// DROP DATABASE waits for a checkpoint.
constexpr duration drop_database_limit = std::chrono::minutes(20);
constexpr duration farewell_time = std::chrono::minutes(25);

bool is_dissolving(const cluster_service& cluster) {
    return cluster.state()->paused && cluster.state()->paused->dissolves;
}

bool is_stranded(const node_services& ctx) {
    return ctx.server != nullptr && ctx.server->last().core.state == server_state::standby &&
           !ctx.server->last().core.streaming;
}

error cannot_dissolve(std::string detail, std::string hint) {
    return {errc::refused, "cannot dissolve the cluster", std::move(detail), std::move(hint)};
}

node_id upstream_of(const node_services& ctx, node_id id) {
    const node_status* const seen = ctx.peers.status(id);
    if (seen != nullptr && seen->streaming) return seen->upstream;
    const node_id wished = wished_upstream(*ctx.cluster.state(), id);
    return wished != 0 ? wished : ctx.cluster.state()->leader;
}

// --- one member ---------------------------------------------------------------------------------

std::optional<error> why_node_stays(const dissolve_context& ctx) {
    const std::string own = ctx.cluster.quoted_name(ctx.cluster.id());
    if (const active_operation* running = ctx.operations.current())
        return cannot_dissolve(
            fmt::format("An operation is running on {}: {}.", own, running->title),
            R"(Wait for it, or run "replctl cluster abort" there.)");
    if (ctx.joining.under_way())
        return cannot_dissolve(fmt::format("{} is joining or leaving.", own), "Try again.");
    if (ctx.server == nullptr) return std::nullopt;
    const postgres::observation& seen = ctx.server->last();
    const bool runs =
        seen.core.state == server_state::primary || seen.core.state == server_state::standby;
    if (!runs || seen.by_files)
        return cannot_dissolve(
            fmt::format("PostgreSQL on {} is not accepting repld's sessions.", own),
            R"(Run "replctl node service --action start" there, or "replctl node leave".)");
    if (is_dissolving(ctx.cluster) || !ctx.cluster.is_member()) return std::nullopt;
    // Without a leader as well: this may be a failover, which needs the node's vote.
    if (is_stranded(ctx))
        return cannot_dissolve(fmt::format("{} is not streaming.", own),
                               R"(Repair it, or run "replctl node leave" there.)");
    if (ctx.cluster.leads() && ctx.slots.awaits_acknowledgement())
        return cannot_dissolve("A logical consumer may be ahead of the primary.",
                               R"(See "replctl cluster slots", and acknowledge it first.)");
    return std::nullopt;
}

// The leader's core refuses while a change of the register or an order to the guard is pending,
// such as the admission of a standby that has just joined. Both end by themselves.
// `released`: the members that the leader will tell to leave. One that it missed would stay marked.
task<result<void>> leave_when_settled(const dissolve_context& ctx,
                                      std::optional<node_set> released) {
    const boot_time deadline = platform::boot_now() + hand_over_limit;
    // Between two commit rules there is a hold, which nobody would end.
    const auto settled = [&ctx] {
        if (ctx.server == nullptr) return true;
        return !ctx.server->busy() &&
               !(ctx.cluster.leads() &&
                 postgres::is_hold(ctx.server->last().synchronous_standby_names));
    };
    const dissolve_membership order;
    for (;;) {
        const bool quiet = co_await ctx.cluster.changes.until(settled, deadline);
        if (!quiet) co_return cannot_dissolve("repld is still changing PostgreSQL.", "Try again.");
        const auto missed = [&released](const member& m) { return !released->contains(m.id); };
        if (released && ctx.cluster.leads() &&
            std::ranges::any_of(ctx.cluster.state()->members, missed))
            co_return cannot_dissolve("A node has joined meanwhile.", "Try again.");
        const auto done = co_await ctx.cluster.request(order, commit_limit);
        const bool pending = !done && done.error().code == errc::refused && ctx.cluster.leads() &&
                             is_dissolving(ctx.cluster);
        if (!pending || platform::boot_now() >= deadline) co_return done;
        co_await ctx.cluster.changes.next(deadline);
    }
}

// Until the core has agreed, a failure or a crash leaves a member, which restores its slots and
// its mark.
task<result<void>> end_membership(const dissolve_context& ctx, std::optional<node_set> released) {
    const cluster_state state = *ctx.cluster.state();
    for (const member& m : state.members)
        if (m.id != ctx.cluster.id()) ctx.addresses.keep_for(m.id, m.address, farewell_time);
    if (ctx.server != nullptr) {
        const auto seen = co_await ctx.server->observe();
        const node_id upstream = upstream_of(ctx, ctx.cluster.id());
        // It was restarted, and no leader has told it whom to follow.
        if (seen.in_recovery && seen.primary_conninfo.empty() && upstream != ctx.cluster.id()) {
            borrowed_step follow =
                [to = postgres::with_bounded_silence(ctx.host.conninfo.upstream(upstream)),
                 slot = postgres::slot_name(ctx.cluster.id())](postgres::server_controller& s) {
                    return s.follow(to, slot);
                };
            if (auto done = co_await ctx.server->borrow(std::move(follow)); !done) co_return done;
        }
        line_list used;
        for (const member& m : state.members)
            if (m.role == node_role::data && m.id != ctx.cluster.id() && m.id != state.leader &&
                upstream_of(ctx, m.id) == ctx.cluster.id())
                used.push_back(postgres::slot_name(m.id));
        auto done = co_await ctx.server->instance().ensure_slots(std::move(used));
        if (done)
            done = co_await ctx.server->instance().on_disk(
                async::job(postgres::remove_mark, ctx.host.config.postgres->data_directory),
                hand_over_limit);
        if (!done) co_return done;
        co_await ctx.server->observe();
    }
    co_return co_await leave_when_settled(ctx, released);
}

// Returns what is left on this host.
task<result<line_list>> leave_for_good(const dissolve_context& ctx,
                                       std::optional<node_set> released = {}) {
    if (auto why = why_node_stays(ctx)) co_return std::move(*why);
    // Keeps the jobs off the server, and the archive gate in force, until the hand-over is done.
    std::optional<join_state::attempt> exclusive(std::in_place, ctx.joining);
    if (ctx.cluster.is_member())
        if (const auto ended = co_await end_membership(ctx, released); !ended)
            co_return ended.error();
    line_list left;
    if (ctx.server == nullptr) co_return left;
    if (ctx.server->last().core.state == server_state::primary)
        left = co_await restore_subscriptions(ctx);
    borrowed_step hand_over =
        [passfile = ctx.proofs.secrets().passfile()](postgres::server_controller& server) {
            return server.hand_over(passfile, hand_over_limit);
        };
    const auto handed = co_await ctx.server->borrow(std::move(hand_over));
    exclusive.reset();
    if (!handed) co_return handed.error();
    const auto slots = co_await ctx.slots.end_failover();
    if (!slots) co_return slots.error();
    const auto seen = co_await ctx.server->observe();
    if (is_stranded(ctx))
        left.emplace_back(
            "a standby that is not streaming; if no server is the primary, run "
            "\"SELECT pg_promote()\" on the most advanced one");
    for (const postgres::slot_facts& slot : seen.slots) {
        if (!slot.name.starts_with("repld_") && !seen.in_recovery) continue;
        left.push_back(fmt::format(R"(replication slot "{}")", slot.name));
        if (!slot.physical && !slot.active)
            left.back() += fmt::format(
                ", which retains WAL and can hold back VACUUM; if it is the copy of a failover "
                "slot and no longer advances, stop this standby and delete pg_replslot/{}",
                slot.name);
    }
    if (!seen.in_recovery && !seen.synchronous_standby_names.empty())
        left.push_back(
            fmt::format("synchronous_standby_names = '{}'; commits block while these are down",
                        seen.synchronous_standby_names));
    if (ctx.host.config.postgres->service.start.empty())
        left.emplace_back(
            "PostgreSQL was started by repld; enable its unit (on Debian: \"auto\" in start.conf), "
            "or it will not start at boot");
    co_return left;
}

// Last, because the other daemons use it.
task<void> drop_own_database(const node_services& ctx, line_list& left) {
    if (ctx.server == nullptr || ctx.server->last().core.state != server_state::primary) co_return;
    schema::cluster_objects objects{ctx.host.conninfo.own_session(),
                                    ctx.host.conninfo.remote_role()};
    if (const auto own = postgres::conninfo::parse(ctx.host.config.postgres->conninfo))
        objects.database = own->get("dbname").value_or(objects.database);
    const auto dropped = co_await schema::drop_database(objects, drop_database_limit);
    if (!dropped)
        left.push_back(
            fmt::format(R"(database "{}": {})", objects.database, one_line(dropped.error())));
    left.push_back(fmt::format(R"(role "{}" and its lines in pg_hba.conf, which the standbys use)",
                               objects.role));
}

task<dissolve_reply> answer_leader(const dissolve_context& ctx,
                                   api::dissolve_node_request request) {
    api::steps_response response{ctx.host.config.node.name, !request.leave};
    if (request.leave) {
        auto left = co_await leave_for_good(ctx);
        if (!left) co_return left.error();
        response.left = std::move(*left);
        co_return response;
    }
    const auto ready = [&] { return !request.paused || is_dissolving(ctx.cluster); };
    const bool told =
        co_await ctx.cluster.changes.until(ready, platform::boot_now() + dissolve_news_limit);
    if (!told) co_return cannot_dissolve("It has not received the pause.", "Try again.");
    if (auto why = why_node_stays(ctx)) co_return std::move(*why);
    co_return response;
}

// --- the leader ---------------------------------------------------------------------------------

task<result<void>> check_members(const dissolve_context& ctx, std::vector<member> others,
                                 bool paused) {
    if (auto why = why_node_stays(ctx)) co_return std::move(*why);
    const api::dissolve_node_request question{.paused = paused};
    for (const member& m : others) {
        const auto reply = co_await ctx.peers.call(m.id, question, 2 * dissolve_news_limit);
        if (reply) continue;
        error why = reply.error();
        if (!reply.answered || why.hint.empty())
            why = cannot_dissolve(
                fmt::format(R"("{}" does not answer: {})", m.name, one_line(reply.error())),
                R"(Start repld there, or remove the node with "replctl standby )"
                R"(unregister" or "replctl witness unregister".)");
        if (paused)
            why.hint +=
                R"( The cluster stays paused: repeat the command, or "replctl cluster resume".)";
        co_return why;
    }
    co_return result<void>();
}

line_list dissolve_steps(const node_services& ctx) {
    line_list steps{
        "end automatic failover and fencing for good; PostgreSQL keeps running on every node",
        fmt::format(
            "keep the standbys streaming, with the password in \"{}\" in their data directory",
            postgres::standby_passfile),
        "drop the copies of replication slots, and repld's database with its event history",
        "set synchronous_commit back to off for the subscriptions where repld has raised it"};
    steps.emplace_back(
        "WARNING: the standbys' slots are no longer limited by slot_retention; a standby that "
        "stays down fills the primary's disk unless max_slot_wal_keep_size is set");
    if (const cluster_state& state = *ctx.cluster.state();
        required_standbys(state) > 0 || blocks_commits(state))
        steps.emplace_back(
            "WARNING: synchronous mode becomes a fixed synchronous_standby_names; commits block "
            "while its standbys are down, unless you reset it with ALTER SYSTEM");
    if (ctx.host.config.http)
        steps.emplace_back(
            "WARNING: health checks are answered only until repld is stopped; point load balancers "
            "and virtual IPs at the primary before that");
    return steps;
}

void add_left(api::steps_response& response, const std::string& node, const line_list& left) {
    for (const std::string& line : left) response.left.push_back(fmt::format("{}: {}", node, line));
}

dissolve_reply describe_dissolved(api::steps_response response, const line_list& unfinished) {
    for (const std::string& line : response.left) response.steps.push_back("left on " + line);
    if (unfinished.empty()) return response;
    return error{
        errc::needs_person, "the cluster is dissolved, but not every node has finished",
        fmt::format("{}", fmt::join(unfinished, "\n")),
        R"(Run "replctl cluster dissolve --force" on each of them before you remove repld.)"};
}

task<dissolve_reply> dissolve_as_leader(const dissolve_context& ctx, api::dissolve_options request,
                                        request_context call) {
    cluster_service& cluster = ctx.cluster;
    if (!cluster.leads()) co_return cannot_dissolve("The primary has changed.", "Try again.");
    const cluster_state state = *cluster.state();
    if (state.switchover || state.planned || (state.paused && state.paused->work != 0))
        co_return cannot_dissolve("An operation is running or scheduled.",
                                  R"(See "replctl cluster status --operation".)");
    if (ctx.server->last().core.state != server_state::primary)
        co_return cannot_dissolve("The primary is not writable.", R"(See "replctl cluster show".)");
    std::vector<member> others = state.members;
    std::erase_if(others, [&](const member& m) { return m.id == cluster.id(); });
    const bool checks = !request.force || !is_dissolving(cluster);
    result<void> done;
    if (checks) done = co_await check_members(ctx, others, false);
    if (!done && is_dissolving(cluster))
        co_return cannot_dissolve(
            done.error().detail,
            "To finish without that node, add --force; then run the command there.");
    if (!done) co_return done.error();
    api::steps_response response{ctx.host.config.node.name, request.dry_run,
                                 fmt::format(R"({} cluster "{}"; "{}" stays the primary)",
                                             request.dry_run ? "would dissolve" : "dissolved",
                                             state.cluster, ctx.host.config.node.name),
                                 dissolve_steps(ctx)};
    if (request.dry_run) co_return response;

    call.report("pause", "ending automatic failover");
    pause_note note{call.by, R"(being dissolved; "replctl cluster dissolve" finishes that)"};
    note.dissolves = true;
    if (!is_dissolving(cluster)) done = co_await pause_for_work(ctx, std::move(note));
    if (done && checks) done = co_await check_members(ctx, others, true);
    if (!done) co_return done.error();
    node_set released;
    for (const member& m : state.members) released.insert(m.id);
    auto left = co_await leave_for_good(ctx, released);
    if (!left && cluster.is_member())
        co_return error{errc::needs_person, "could not dissolve the cluster",
                        one_line(left.error()),
                        R"(It stays paused: repeat the command, or run "replctl cluster resume".)"};
    line_list unfinished;
    if (!left) unfinished.push_back(fmt::format("{}: {}", response.node, one_line(left.error())));
    const api::dissolve_node_request order{.leave = true};
    for (const member& m : others) {
        call.report("leave", fmt::format(R"(releasing "{}")", m.name));
        const auto reply = co_await ctx.peers.call(m.id, order);
        if (reply)
            add_left(response, m.name, reply->left);
        else
            unfinished.push_back(fmt::format("{}: {}", m.name, one_line(reply.error())));
    }
    if (left) {
        call.report("database", "dropping repld's database");
        co_await drop_own_database(ctx, *left);
        add_left(response, response.node, *left);
    }
    co_return describe_dissolved(std::move(response), unfinished);
}

task<dissolve_reply> dissolve_cluster(const dissolve_context& ctx, api::dissolve_request request,
                                      request_context call) {
    const cluster_service& cluster = ctx.cluster;
    if (cluster.leads()) co_return co_await dissolve_as_leader(ctx, request, std::move(call));
    if (cluster.leader() != 0 && !(request.force && is_dissolving(cluster))) {
        const api::dissolve_lead_request order{request};
        co_return co_await ctx.peers.forward(cluster.leader(), order, call);
    }
    if (!cluster.is_member() && !cluster.durable().is_dissolved())
        co_return cannot_dissolve("This node has left it.", "Run the command on a member.");
    // A primary that has not left yet may need this node to confirm its pause.
    const bool was_leader = is_dissolving(cluster) && cluster.state()->leader == cluster.id();
    if (cluster.is_member() && !was_leader && !request.force)
        co_return cannot_dissolve(
            "This node knows of no primary.",
            is_dissolving(cluster)
                ? "Run the command on the primary's host first, and then here with --force."
                : R"(See "replctl cluster explain". If the others are dissolved, add --force.)");
    api::steps_response response{
        ctx.host.config.node.name,
        request.dry_run,
        fmt::format(
            R"({} this node's part of dissolving cluster "{}"; run the command with --force )"
            "on every other host that is still a member",
            request.dry_run ? "would finish" : "finished", cluster.durable().cluster),
        {"stop managing this node for good; PostgreSQL keeps its current role"}};
    if (auto why = why_node_stays(ctx)) co_return std::move(*why);
    if (request.dry_run) co_return response;
    auto left = co_await leave_for_good(ctx);
    if (!left) co_return left.error();
    co_await drop_own_database(ctx, *left);
    add_left(response, response.node, *left);
    co_return describe_dissolved(std::move(response), {});
}

}  // namespace

void add_dissolve_commands(command_table& table, const dissolve_context& ctx) {
    table.add<api::dissolve_request>(dissolve_cluster, ctx);
    table.add<api::dissolve_lead_request>(dissolve_as_leader, ctx);
    table.add<api::dissolve_node_request>(answer_leader, ctx);
}

}  // namespace repld
