#include "features/maintenance/replaced_binary.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/control.hpp"
#include "features/maintenance/planned_stop.hpp"
#include "node/commands/table.hpp"
#include "node/gather.hpp"
#include "node/limits.hpp"
#include "platform/boottime.hpp"
#include "postgres/server/control/package_state.hpp"
#include "process/proc_table.hpp"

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
    if (upgrading.value_or(true) || !may_restart()) co_return std::string();
    const bool has_turn = co_await take_turn();
    if (!has_turn) co_return std::string();
    co_await stops_.wait_until_dispensable();
    std::string refusal;
    if (may_restart()) {
        node_.events.log.info("restarting PostgreSQL because its binary has been replaced");
        const auto done = co_await restart_by_command(commands_, "repld", false);
        if (done) co_return std::string();
        refusal = done.error().detail.empty() ? done.error().message : done.error().detail;
    }
    stops_.cancel_announcement();
    co_return refusal;
}

// A restart would undo an operator's pause of replay. Cloning or a failover comes first.
bool replaced_binary_watch::may_restart() const {
    const postgres::observation& seen = node_.server.last();
    const node_view view = node_.cluster.view();
    return restart_job_.may_run() && !node_.cluster.leads() && view.leader != 0 && view.writable &&
           !node_.cluster.state()->paused && seen.core.state == server_state::standby &&
           !seen.replay_paused;
}

void replaced_binary_watch::report() {
    const pid_t postmaster = node_.server.last().postmaster;
    const bool reported =
        std::exchange(replaced_, postmaster != 0 && process::executable_was_replaced(postmaster));
    if (!replaced_) refusal_.clear();
    std::vector<diagnostic> problems;
    if (replaced_) problems.push_back(replaced_binary_problem(node_, refusal_));
    if (replaced_ && !reported) node_.events.log.warning(problems.front().text);
    if (replaced_ && !reported) restart_job_.wake();
    if (replaced_ || reported) node_.events.health.set("binary", std::move(problems));
}

task<void> replaced_binary_watch::restart() {
    if (replaced_) report();  // the server may have been restarted since
    if (!replaced_ || !may_restart()) co_return;
    refusal_ = co_await restart_standby();
    report();
}

void replaced_binary_watch::add_jobs(scheduler& jobs) {
    jobs.add({.name = "replaced binary check",
              .runs_in = situation::any,
              .interval = every(binary_check_interval),
              .run = at_once([this] { report(); })});
    const auto interval = [this] {
        if (!replaced_) return job::never;
        return refusal_.empty() ? binary_check_interval : refused_restart_delay;
    };
    restart_job_ = jobs.add({.name = "replaced binary restart",
                             .interval = interval,
                             .runs_at_start = false,
                             .run = [this] { return restart(); }});
}

}  // namespace repld
