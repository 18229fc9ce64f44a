#include "maintenance/replaced_binary.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/control.hpp"
#include "commands/table.hpp"
#include "maintenance/planned_stop.hpp"
#include "platform/boottime.hpp"
#include "postgres/server/package_state.hpp"
#include "process/proc_table.hpp"
#include "services/gather.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration binary_check_interval = std::chrono::seconds(2);
constexpr duration refused_restart_delay = std::chrono::minutes(1);
constexpr cause_id binary_check = cause_id::binary;

diagnostic replaced_binary_problem(const maintenance_context& node, const std::string& refusal) {
    diagnostic problem{
        .text = "PostgreSQL is still running a binary that has been replaced on disk",
        .check = binary_check,
        .action = api::propose("node service --action restart")};
    if (node.cluster.leads())
        problem.action = api::propose("cluster restart");
    else if (!refusal.empty())
        problem.text = fmt::format("{}, and could not be restarted: {}", problem.text, refusal);
    return problem;
}

// A restart would undo an operator's pause of replay. Cloning or a failover comes first.
bool may_restart_standby(const maintenance_context& node) {
    const postgres::observation& seen = node.server.last();
    const node_view view = node.cluster.view();
    return node.cluster.is_member() && !node.host.leaving() && !node.cluster.leads() &&
           view.leader != 0 && view.writable && !node.cluster.state()->paused &&
           !node.cluster.state()->switchover && seen.core.state == server_state::standby &&
           !seen.replay_paused && !node.server.busy() && !node.host.upgrading();
}

// With the checks of an operator's restart, such as for errors in the configuration.
task<result<void>> restart_by_command(const command_table& commands, std::string by, bool force) {
    request_context restart;
    restart.by = std::move(by);
    restart.arguments = api::encode(api::service_request{.action = "restart", .force = force});
    json body = co_await commands.find(api::service_request::command.name)->run(std::move(restart));
    const auto reply = api::decode_reply<api::service_response>(std::move(body));
    if (!reply) co_return reply.error();
    co_return result<void>();
}

// The lowest id among the other reachable members that have announced a stop; 0: there is none.
node_id first_other_stopping(const maintenance_context& node) {
    node_id first = 0;
    for (const member& m : node.cluster.state()->members)
        if (node.has_announced_stop(m.id) && node.peers.is_linked(m.id) &&
            (first == 0 || m.id < first))
            first = m.id;
    return first;
}

}  // namespace

task<result<api::no_fields>> restart_standby_on_request(const maintenance_context& node,
                                                        planned_stop& stops,
                                                        const command_table& commands,
                                                        api::restart_standby_request request,
                                                        request_context call) {
    const bool from_leader = co_await node.cluster.is_leader(call.from);
    if (!from_leader) co_return error{errc::refused, "only the primary can restart this standby"};
    stops.announce(stop_cause::restart);
    co_await stops.wait_until_dispensable();
    // This refuses if the node has been promoted meanwhile.
    const auto done = co_await restart_by_command(commands, request.by, request.force);
    if (done) co_return api::no_fields{};
    stops.cancel_announcement();
    co_return done.error();
}

// Announces the restart. False: another node goes first. Of two that announce at the same time,
// the lower id does.
task<bool> replaced_binary_watch::take_turn() {
    if (first_other_stopping(node_) != 0) co_return false;
    stops_.announce(stop_cause::restart);
    std::vector<task<bool>> questions;
    for (const member& m : node_.cluster.state()->members)
        if (m.id != node_.cluster.id() && m.role == node_role::data)
            questions.push_back(node_.peers.refresh_status(m.id, look_limit));
    co_await all_of(std::move(questions));
    const node_id other = first_other_stopping(node_);
    if (other == 0 || other > node_.cluster.id()) co_return true;
    stops_.cancel_announcement();
    co_return false;
}

// Returns why the restart was refused or has failed; empty: it is done, or deferred.
task<std::string> replaced_binary_watch::restart_standby() {
    // The same transaction may still replace extensions and libraries.
    std::function<result<bool>()> check = [] {
        return result<bool>(postgres::package_manager_is_running());
    };
    const auto upgrading = co_await node_.host.disk.run(std::move(check), look_limit);
    if (upgrading.value_or(true) || !may_restart_standby(node_)) co_return std::string();
    const bool has_turn = co_await take_turn();
    if (!has_turn) co_return std::string();
    co_await stops_.wait_until_dispensable();
    std::string refusal;
    if (may_restart_standby(node_)) {
        node_.events.log.info("restarting PostgreSQL because its binary has been replaced");
        const auto done = co_await restart_by_command(commands_, "repld", false);
        if (done) co_return std::string();
        refusal = done.error().detail.empty() ? done.error().message : done.error().detail;
    }
    stops_.cancel_announcement();
    co_return refusal;
}

task<void> replaced_binary_watch::run() {
    asio::steady_timer timer(node_.host.loop);
    std::string refusal;
    boot_time next_attempt{};
    bool reported = false;
    while (!node_.host.stopped()) {
        const pid_t postmaster = node_.server.last().postmaster;
        const bool replaced = postmaster != 0 && process::executable_was_replaced(postmaster);
        if (!replaced) refusal.clear();
        std::vector<diagnostic> problems;
        if (replaced) problems.push_back(replaced_binary_problem(node_, refusal));
        if (replaced && !reported) node_.events.log.warning(problems.front().text);
        if (replaced || reported) node_.events.health.set("binary", std::move(problems));
        reported = replaced;
        if (replaced && may_restart_standby(node_) && platform::boot_now() >= next_attempt) {
            refusal = co_await restart_standby();
            if (!refusal.empty()) next_attempt = platform::boot_now() + refused_restart_delay;
            if (node_.server.last().postmaster != postmaster) continue;
        }
        co_await node_.host.beat.next(timer, binary_check_interval);
    }
}

}  // namespace repld
