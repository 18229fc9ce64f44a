#include "operations/control/control.hpp"

#include <spdlog/fmt/fmt.h>

#include "features/maintenance/paused_primary.hpp"
#include "operations/upgrade/major_upgrade.hpp"
#include "policy/advice.hpp"
#include "server/inspect/server_facts.hpp"

namespace repld {

namespace {

constexpr duration replay_limit = std::chrono::seconds(5);  // of each statement

std::string describe_replay(const api::replay_response& now) {
    return fmt::format("replay on \"{}\" is {}{}", now.node, now.paused ? "paused" : "running",
                       now.bytes_behind ? fmt::format("; {} received bytes have not been replayed",
                                                      *now.bytes_behind)
                                        : "");
}

// A pause ends with a promotion, which resumes replay first.
task<result<api::replay_response>> run_replay(const node_services& ctx,
                                              const api::replay_request& request,
                                              const request_context& call) {
    const std::string& action = request.action;
    const bool pauses = action == "pause";
    if (request.changes() && !pauses && action != "resume")
        co_return error{errc::usage, fmt::format("invalid replay action \"{}\"", action), "",
                        "Valid actions are pause, resume and status."};
    if (ctx.server == nullptr)
        co_return error{errc::refused, "this node is a witness and has no PostgreSQL server"};
    const auto before = co_await ctx.server->observe();
    if (before.core.state != server_state::standby)
        co_return error{errc::refused, "PostgreSQL is not running as a standby on this node",
                        before.core.reason};
    if (action == "resume" && before.has_recovery_target)
        co_return error{errc::refused, "this standby has a recovery target",
                        "If replay has reached it, resuming would promote the server.",
                        advise(ctx.cluster, ctx.peers,
                               api::propose("node service --action restart", "To remove it",
                                            ctx.host.config.node.name))};
    if (request.changes() && !request.dry_run) {
        std::string sql = fmt::format("SELECT pg_catalog.pg_wal_replay_{}()::text", action);
        const auto done = co_await ctx.server->instance().query_value(std::move(sql), replay_limit);
        if (!done) co_return done.error();
        ctx.events.record({severity::notice,
                           "replay_" + action + "d",
                           fmt::format("replay was {}d by {}", action, call.by),
                           {}});
    }
    const auto facts = co_await query_server_facts(ctx.host.conninfo.own_session(), replay_limit);
    if (!facts) co_return facts.error();
    const auto seen = co_await ctx.server->observe();
    api::replay_response response{.node = ctx.host.config.node.name,
                                  .dry_run = request.dry_run,
                                  .paused = facts->replay_paused,
                                  .delay_ms = facts->apply_delay_ms,
                                  .bytes_behind = facts->replay_bytes_behind,
                                  .receive = seen.receive,
                                  .replay = seen.replay};
    response.text = describe_replay(response);
    if (request.dry_run)
        response.text = fmt::format("would {} replay; currently {}", action, response.text);
    else if (pauses)
        response.steps = {
            "WAL is still received and acknowledged, and is kept until it is replayed",
            "promoting this node resumes replay first"};
    co_return response;
}

// R32: the core decides whether PostgreSQL may start in its last role. This makes sure that the
// question is about this node's server, without touching the data directory: the caller has
// compared that with the configuration.
task<api::start_check_response> check_start(const control_context& ctx,
                                            const api::start_check_request& request) {
    const auto unmanaged = [](std::string why) {
        return api::start_check_response{
            .member = false, .as_it_is = true, .reason = std::move(why)};
    };
    const auto as_standby = [](std::string why) {
        return api::start_check_response{
            .member = true, .as_it_is = false, .reason = std::move(why)};
    };
    if (!ctx.host.config.postgres) co_return unmanaged("this node is a witness");
    const durable_state& durable = ctx.cluster.durable();
    if (!durable.in_cluster()) co_return unmanaged("this node is not in a cluster yet");
    if (durable.has_left())
        co_return unmanaged(fmt::format("this node has left cluster \"{}\"", durable.cluster));
    const std::filesystem::path& own = ctx.host.config.postgres->data_directory;
    if (std::filesystem::path(request.data_directory).lexically_normal() != own.lexically_normal())
        co_return as_standby(
            fmt::format("the daemon was started with data directory \"{}\"", own.string()));
    // R40: the members may not have agreed on the new data yet.
    if (ctx.upgrade.starts(request.system_identifier))
        co_return api::start_check_response{true, true, "it is being started by a major upgrade",
                                            std::chrono::milliseconds(0)};
    if (request.system_identifier != fmt::to_string(durable.data_identifier()))
        co_return as_standby(
            fmt::format("its system identifier is {}, but that of cluster \"{}\" is {}",
                        request.system_identifier, durable.cluster, durable.data_identifier()));
    const bool after_reboot = co_await ctx.paused_primary->allows_start();
    // R58: after a boot the core may not have seen the server yet.
    if (ctx.server->last().core.state == server_state::unknown) co_await ctx.server->observe();
    ctx.cluster.advance_clock();
    start_verdict verdict = ctx.cluster.core().may_start(platform::boot_now());
    if (after_reboot) verdict = {true, "a majority confirms that the cluster is still paused", {}};
    // R58: the daemon is about to remove that file. In a pause it is an operator's.
    if (verdict.as_it_is && request.has_standby_signal && !ctx.cluster.state()->paused)
        verdict = {false, "repld is about to start it as the primary", {}, true};
    const char* allowed =
        verdict.as_it_is ? "start in its previous role" : "only start as a standby";
    if (verdict.stays_down) allowed = "not, because it would lose its unlogged rows";
    ctx.events.log.info(
        fmt::format("PostgreSQL is about to start and may {}: {}", allowed, verdict.reason));
    co_return api::start_check_response{
        true, verdict.as_it_is, verdict.reason,
        std::chrono::duration_cast<std::chrono::milliseconds>(verdict.lease_left),
        verdict.stays_down};
}

}  // namespace

void add_control_commands(command_table& table, const control_context& ctx) {
    table.add<api::service_request>(run_service, ctx);
    table.add<api::replay_request>(run_replay, ctx);
    table.add<api::start_check_request>(check_start, ctx);
}

}  // namespace repld
