#include "operations/membership/leave.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/membership.hpp"
#include "api/names.hpp"
#include "async/delay.hpp"
#include "core/admission.hpp"
#include "core/quorum.hpp"
#include "features/peers/peers.hpp"
#include "features/security/access_keeper.hpp"
#include "features/security/proofs.hpp"
#include "features/slots/slots.hpp"
#include "features/subscriptions/subscription_keeper.hpp"
#include "node/join_state.hpp"
#include "node/limits.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/server/control/start_gate.hpp"
#include "postgres/server/server_files.hpp"

namespace repld {

namespace {

using leave_reply = api::reply<api::leave_response>;

constexpr duration removal_limit = std::chrono::seconds(30);
constexpr duration own_change_limit = std::chrono::seconds(3);
constexpr duration removal_news_limit = std::chrono::seconds(5);
constexpr duration slot_poll_interval = std::chrono::milliseconds(50);
constexpr duration slot_limit = std::chrono::seconds(5);
constexpr duration leave_files_limit = std::chrono::seconds(5);

// A former member holds its slot as long as it streams, so its walsender is terminated first.
task<result<void>> drop_slot_of(const leave_context& ctx, node_id id) {
    postgres::local_server& server = ctx.server->instance();
    const std::string slot = "FROM pg_catalog.pg_replication_slots WHERE slot_name = " +
                             postgres::quote_literal(postgres::slot_name(id));
    const std::string terminate = fmt::format(
        "SELECT count(pg_catalog.pg_terminate_backend(active_pid))::text {} AND active", slot);
    const std::string drop = fmt::format(
        "SELECT count(pg_catalog.pg_drop_replication_slot(slot_name))::text {} AND NOT active",
        slot);
    const std::string count = fmt::format("SELECT count(*)::text {}", slot);
    const boot_time deadline = platform::boot_now() + slot_limit;
    for (;;) {
        const auto terminated = co_await server.query_value(terminate, look_limit);
        if (!terminated) co_return terminated.error();
        const auto dropped =
            co_await server.query_value(drop, look_limit, postgres::disk_wait::possible);
        const auto left = co_await server.query_value(count, look_limit);
        if (left && *left == "0") co_return result<void>();
        if (platform::boot_now() >= deadline) {
            ctx.slots.soon();
            if (!dropped) co_return dropped.error();
            co_return error{errc::timed_out, "the slot is still active"};
        }
        co_await async::delay(slot_poll_interval);
    }
}

// Whether logical subscribers would wait for that member's slot. False on a server that lacks the
// setting or does not answer.
task<bool> is_synchronized_slot(postgres::local_server& server, node_id id) {
    std::string sql =
        "SELECT count(*)::text FROM pg_catalog.unnest(pg_catalog.string_to_array("
        "pg_catalog.current_setting('synchronized_standby_slots', true), ',')) AS slot WHERE "
        "pg_catalog.btrim(slot, ' \"') = " +
        postgres::quote_literal(postgres::slot_name(id));
    const auto found = co_await server.query_value(std::move(sql), look_limit);
    co_return found.has_value() && *found != "0";
}

task<std::vector<std::string>> removal_steps(const leave_context& ctx, const member& target) {
    std::vector<std::string> steps;
    const cluster_state& state = *ctx.cluster.state();
    if (state.is_voter(target.id)) steps.emplace_back("remove its vote");
    if (state.sync && state.sync->members.contains(target.id))
        steps.emplace_back("remove it from the synchronous standbys");
    steps.emplace_back("remove it from the member list");
    if (target.role == node_role::witness) co_return steps;
    steps.emplace_back("drop its replication slots on every node");
    // Asked before the removal, since slot_keeper may drop the slot before this command does.
    const bool synchronized = co_await is_synchronized_slot(ctx.server->instance(), target.id);
    if (synchronized)
        steps.push_back(
            fmt::format("remove {} from synchronized_standby_slots, so that logical subscribers do "
                        "not wait for it",
                        postgres::slot_name(target.id)));
    steps.emplace_back(
        "stop replicating to it; its PostgreSQL remains a read-only standby until you promote it");
    co_return steps;
}

error cannot_remove(const member& target, const char* detail, const char* hint) {
    return {errc::refused, fmt::format("cannot remove \"{}\"", target.name), detail, hint};
}

error cannot_remove_primary(const cluster_state& state, const member& primary) {
    const bool has_standby = state.has_standby();
    return cannot_remove(primary, "It is the primary.",
                         has_standby ? "Switch over to another node first."
                                     : "There is no other data node. To keep this server running "
                                       "without repld, run \"replctl cluster dissolve\".");
}

bool has_members_for_failover(const cluster_state& state) {
    const auto data_nodes = std::ranges::count_if(
        state.members, [](const member& m) { return m.role == node_role::data && !m.leaving; });
    return data_nodes >= 2 && wanted_voters(state).size() >= 3;
}

bool ends_failover(cluster_state state, node_id leaving) {
    if (!has_members_for_failover(state)) return false;
    for (member& m : state.members) m.leaving = m.leaving || m.id == leaving;
    return !has_members_for_failover(state);
}

task<leave_reply> remove_other_member(const leave_context& ctx, member target,
                                      const api::leave_request& request, const std::string& by) {
    const node_status* status = ctx.peers.status(target.id);
    const bool streams = status != nullptr && status->streaming;
    // repmgr's `primary unregister` is for a primary that has failed.
    if (request.role == member_role::primary && streams && !request.force)
        co_return cannot_remove(target, "It is a streaming standby, not a former primary.",
                                "Use \"replctl standby unregister\" or \"replctl node leave\".");
    leave_reply reply = api::leave_response{
        target.name, target.id, request.dry_run,
        fmt::format("{} \"{}\" from the cluster{}", request.dry_run ? "would remove" : "removed",
                    target.name, request.dry_run && streams ? "; it is currently streaming" : "")};
    std::vector<std::string> steps = co_await removal_steps(ctx, target);
    const std::vector<std::string> rotations = ctx.access.removal_steps();
    steps.insert(steps.end(), rotations.begin(), rotations.end());
    reply->steps = std::move(steps);
    reply.notices = ctx.access.removal_advice();
    // Its archive_command belongs to the operator, and stays.
    if (target.role == node_role::data && ctx.server->last().has_archiving())
        reply.notices.push_back(fmt::format(
            "before you promote PostgreSQL on \"{}\", give it its own archive or restart it with "
            "archive_mode = off; otherwise a restore from the cluster's archive would follow that "
            "server's timeline and miss the cluster's changes",
            target.name));
    if (ends_failover(*ctx.cluster.state(), target.id))
        reply.notices.push_back(fmt::format(
            "without \"{}\" the cluster cannot fail over; that takes a standby and 3 voters",
            target.name));
    if (request.dry_run) co_return reply;

    ctx.events.record({severity::notice,
                       "",
                       fmt::format("{} requested the removal of \"{}\"", by, target.name),
                       {}});
    ctx.addresses.keep_for(target.id, target.address, removal_limit + commit_limit);
    const remove_member order{target.id, request.force};
    auto removed = co_await ctx.cluster.request(order, commit_limit);
    if (removed)
        removed = co_await await_removal(ctx.cluster, target.id, removal_limit,
                                         "See \"replctl cluster show\".");
    if (!removed) co_return removed.error();
    if (target.role == node_role::data) {
        co_await ctx.slots.forget_synchronized();
        const auto dropped = co_await drop_slot_of(ctx, target.id);
        if (!dropped)
            reply.notices.push_back(
                fmt::format("could not drop replication slot \"{}\", will retry: {}",
                            postgres::slot_name(target.id), dropped.error().message));
    }
    if (rotations.empty()) co_return reply;
    const auto pending = co_await ctx.access.end_access();
    if (pending) reply.notices.push_back(fmt::format("{}. {}", pending->text, pending->hint));
    co_return reply;
}

std::string what_stays(const leave_context& ctx) {
    const config::host_config& config = ctx.host.config;
    const bool by_key = ctx.proofs.secrets().key().has_value();
    return fmt::format(
        "the {} key ({}) and the state directory ({}){} remain on this host; see docs/uninstall.md "
        "to remove them",
        by_key ? "cluster" : "private",
        (by_key ? config.peer.key_file : config.peer.private_key_file).string(),
        config.paths.state.string(),
        ctx.server != nullptr ? ", as well as repld's database and role," : "");
}

// Removes everything that would fence the server later, or keep WAL in it for no consumer.
task<result<void>> free_server(const node_services& ctx) {
    std::vector<std::string> none;
    const auto dropped = co_await ctx.server->instance().ensure_slots(std::move(none));
    if (!dropped) co_return dropped.error();
    std::function<result<void>()> files = [data = ctx.host.config.postgres->data_directory] {
        auto done = postgres::drop_spare_signal(data);
        if (auto gone = postgres::drop_reservations(data); done && !gone) done = gone;
        auto unmarked = postgres::remove_mark(data);
        return unmarked ? done : unmarked;
    };
    co_return co_await ctx.server->instance().on_disk(std::move(files), leave_files_limit);
}

// Precondition: the cluster is paused. If this fails, the slots and the mark are recreated.
task<result<void>> remove_last_member(const leave_context& ctx) {
    const join_state::attempt exclusive(ctx.joining);  // nothing recreates them meanwhile
    auto ended = co_await free_server(ctx);
    co_await ctx.server->observe();
    const remove_member last{ctx.cluster.id(), false};
    if (!ended) co_return ended;
    // The core refuses while it commits a change of its own, as it does after `cluster create`.
    for (const boot_time deadline = platform::boot_now() + own_change_limit;;) {
        ended = co_await ctx.cluster.request(last, commit_limit);
        if (ended || ended.error().code != errc::refused || platform::boot_now() >= deadline)
            co_return ended;
        co_await ctx.cluster.changes.next(deadline);
    }
}

// The only member leaves: its cluster ends, and its server continues as a standalone primary.
task<leave_reply> end_cluster(const leave_context& ctx, std::string by, bool dry_run) {
    cluster_service& cluster = ctx.cluster;
    const std::string name = cluster.state()->cluster;
    if (blocks_commits(*cluster.state()))
        co_return error{errc::refused, fmt::format("cannot dissolve cluster \"{}\"", name),
                        "\"strict\" is on, so commits would wait forever for a standby.",
                        "Run \"replctl cluster settings strict off\" first."};
    leave_reply reply =
        api::leave_response{ctx.host.config.node.name, cluster.id(), dry_run,
                            fmt::format("{} cluster \"{}\"; this was its last member",
                                        dry_run ? "would end" : "ended", name)};
    reply->steps = {"pause the cluster, so that the lease is no longer enforced",
                    "remove repld's replication slots and marker file",
                    "leave PostgreSQL running as a standalone primary"};
    if (dry_run) co_return reply;
    const bool was_paused = cluster.state()->paused.has_value();
    if (!was_paused) {
        pause_note why{std::move(by), "the last member is leaving", {}};
        const auto paused = co_await ctx.pause(std::move(why));
        if (!paused && !cluster.state()->paused) co_return paused.error();
    }
    const auto ended = co_await remove_last_member(ctx);
    if (!ended) {
        error why = ended.error();
        const resume_cluster resume{};
        if (!was_paused)
            if (const auto undone = co_await cluster.request(resume, commit_limit); !undone)
                why.hint = "The cluster is still paused; run \"replctl cluster resume\".";
        co_return why;
    }
    const std::vector<std::string> left = co_await restore_subscriptions(ctx);
    for (const std::string& line : left) reply.notices.push_back("left: " + line);
    reply.notices.push_back(what_stays(ctx));
    co_return reply;
}

// On the host that leaves, after the leader has removed it.
task<void> release_own_server(const leave_context& ctx, std::vector<std::string>& notices) {
    // The owner's next step may be a restart of the unit.
    co_await ctx.server->instance().gate().command().wait();
    const auto has_left = [&ctx] { return ctx.cluster.durable().has_left(); };
    co_await ctx.cluster.changes.until(has_left, platform::boot_now() + removal_news_limit);
    const auto seen = co_await ctx.server->observe();
    if (!has_left() || seen.core.state != server_state::standby) {
        const auto frozen = co_await ctx.server->detach();
        notices.push_back(fmt::format(
            "replication to this host has ended{}; repld will release its PostgreSQL once this "
            "node has learned of its removal and the server is running as a standby",
            frozen ? ""
                   : fmt::format(", but its WAL receiver could not be stopped: {}",
                                 frozen.error().message)));
        co_return;
    }
    if (!seen.core.marked.empty())
        if (const std::string wrong = co_await ctx.slots.let_server_go(); !wrong.empty())
            notices.push_back(
                fmt::format("could not remove all of repld's changes from PostgreSQL: {}", wrong));
    notices.emplace_back(
        "replication to this host has ended; PostgreSQL remains a read-only standby until you "
        "promote it with \"pg_ctl promote\" or join it again with a new token");
}

api::leave_response nothing_to_remove(const std::string& name, const std::string& why) {
    return {.node = name, .text = fmt::format("{}; nothing to do", why), .already_done = true};
}

// --if-needed, repeated on the node that left. No leader would listen to it.
std::optional<api::leave_response> has_left_already(const node_services& ctx,
                                                    const api::leave_request& request) {
    const std::string& own = ctx.host.config.node.name;
    const bool means_own = request.node.empty() || request.node == own ||
                           request.node == fmt::to_string(ctx.cluster.id());
    if (!request.if_needed || !means_own || !ctx.cluster.durable().has_left()) return std::nullopt;
    return nothing_to_remove(own, "this node has already left");
}

task<leave_reply> run_leave(const leave_context& ctx, api::leave_request request,
                            const request_context& call) {
    const std::string own = ctx.host.config.node.name;
    if (request.node.empty()) request.node = own;
    if (!ctx.cluster.leads()) {
        auto reply =
            co_await ctx.peers.forward_to_leader(request, call, removal_limit + commit_limit);
        if (request.node != own || call.forwarded || request.dry_run || !reply.succeeded())
            co_return reply;
        reply.notices.push_back(what_stays(ctx));
        if (ctx.server != nullptr) co_await release_own_server(ctx, reply.notices);
        co_return reply;
    }
    const cluster_state& state = *ctx.cluster.state();
    const member* target = member_called(state, request.node);
    if (target == nullptr && request.if_needed)
        co_return nothing_to_remove(request.node,
                                    fmt::format("there is no member \"{}\"", request.node));
    if (target == nullptr) co_return no_such_member(state, request.node);
    const bool witness = target->role == node_role::witness;
    if (witness && request.role != member_role::unknown && request.role != member_role::witness)
        co_return cannot_remove(*target, "It is a witness.", "Use \"replctl witness unregister\".");
    if (!witness && request.role == member_role::witness)
        co_return cannot_remove(*target, "It is a data node.",
                                "Use \"replctl standby unregister\".");
    if (target->id != ctx.cluster.id())
        co_return co_await remove_other_member(ctx, *target, request, call.by);
    if (state.members.size() > 1 || request.role != member_role::unknown)
        co_return cannot_remove_primary(state, *target);
    co_return co_await end_cluster(ctx, call.by, request.dry_run);
}

}  // namespace

task<result<void>> await_removal(cluster_service& cluster, node_id id, duration limit,
                                 const char* hint) {
    const std::string name = cluster.quoted_name(id);
    const auto settled = [&] { return cluster.find(id) == nullptr || !cluster.leads(); };
    co_await cluster.changes.until(settled, platform::boot_now() + limit);
    if (cluster.find(id) == nullptr) co_return result<void>();
    co_return error{errc::timed_out, fmt::format("{} is still a member", name),
                    "Its removal is recorded and will complete as soon as neither the quorum nor "
                    "synchronous commits depend on it.",
                    hint};
}

void add_leave_command(command_table& table, const leave_context& ctx) {
    table.add<api::leave_request>(run_leave, ctx);
    table.answer_early<api::leave_request>(has_left_already, ctx);
}

}  // namespace repld
