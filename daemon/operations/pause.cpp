#include "operations/pause.hpp"

#include <spdlog/fmt/fmt.h>

#include <tuple>

#include "api/failover.hpp"
#include "core/spans.hpp"
#include "core/sync_set.hpp"
#include "node/commit_waits.hpp"
#include "node/gather.hpp"
#include "node/limits.hpp"
#include "operations/other_servers.hpp"
#include "report/explain/remedies.hpp"

namespace repld {

namespace {

using resume_reply = api::reply<api::resume_response>;

constexpr duration acknowledge_limit = std::chrono::seconds(2);
// A peer that was refused is dialed again after a little more than five seconds.
constexpr duration links_limit = std::chrono::seconds(8);
// Between attempts to resume, for obstacles that the core's view does not show.
constexpr duration resume_again = std::chrono::seconds(1);
constexpr std::chrono::seconds pause_max = std::chrono::days(30);
constexpr std::size_t reason_bytes_max = 400;

struct pause_context : node_services {
    const operation_lock& operations;
};

// What it means to declare the paused primary fenced.
std::vector<std::string> consequences(const std::string& primary, bool needs_its_wal) {
    return {
        fmt::format("You confirm that PostgreSQL on \"{}\" is stopped or unreachable for all "
                    "clients. repld cannot verify this.",
                    primary),
        fmt::format(
            "{} If \"{}\" still accepts writes, there will be two primaries and the commits "
            "on one of them will be lost.",
            needs_its_wal ? "Another node is promoted only once it has that node's WAL, or "
                            "with \"replctl standby promote --accept-data-loss\"."
                          : "Another node is promoted immediately.",
            primary),
        fmt::format(
            "Commits on \"{}\" that no standby has received are lost, as after a host crash.",
            primary),
        fmt::format(
            "When repld returns on \"{}\", it stops PostgreSQL there and rejoins it as a standby.",
            primary)};
}

// The paused primary's own daemon decides, even if it no longer leads.
task<resume_reply> forward_resume(const node_services& node, const api::resume_request& request,
                                  const request_context& call) {
    const cluster_service& cluster = node.cluster;
    if (cluster.leader() != 0 || cluster.state()->paused) {
        // That daemon may be alive although nobody leads, if its server died during the pause.
        const node_id to = cluster.leader() != 0 ? cluster.leader() : cluster.state()->leader;
        auto reply = co_await node.peers.forward(to, request, call);
        if (cluster.leader() != 0 || reply.exit_code != api::exit_code_of(errc::unreachable))
            co_return reply;
    }
    if (!cluster.state()->paused)
        co_return api::resume_response{false, "the cluster is not paused"};
    co_return error{errc::unreachable,
                    fmt::format("{}, the primary of the paused cluster, is unreachable",
                                cluster.quoted_name(cluster.state()->leader)),
                    "Only the daemon on that node can resume the cluster.",
                    "Start repld on that host. If that is impossible and its PostgreSQL is "
                    "definitely stopped, run \"replctl cluster resume --force\" on a data node."};
}

// R26: the next look at the primary compares its WAL with the last records of these standbys.
task<void> refresh_standbys(const node_services& node) {
    std::vector<task<bool>> answers;
    for (const member& m : node.cluster.state()->members)
        if (m.role == node_role::data && m.id != node.cluster.id() && node.peers.is_linked(m.id))
            answers.push_back(node.peers.refresh_status(m.id, acknowledge_limit));
    if (!answers.empty()) co_await all_of(std::move(answers));
}

// `where` is the node on which to run the command.
std::string nobody_is_electable(const std::string& primary, const std::string& where) {
    return fmt::format(
        "no node can be elected, because {0} may have acknowledged commits that no standby has. "
        "Bring it back with its data, or give those commits up with \"replctl standby promote "
        "--accept-data-loss\" on {1}",
        primary, where);
}

// R34: a paused primary that no longer leads cannot end the pause in the register, so an election
// needs its WAL. Empty unless it has lost that, and no election will follow.
task<std::string> why_no_election(const node_services& node) {
    const cluster_service& cluster = node.cluster;
    if (cluster.leads()) co_return std::string();
    survey found = co_await survey_members(node.cluster, node.peers);
    if (!found.reports.at(cluster.id()).unsure) co_return std::string();
    for (auto& [id, report] : found.reports) report.pause_overridden = true;
    const remedy afterwards = recommend(cluster.id(), found.reports);
    if (afterwards.what <= remedy::step::wait) co_return std::string();
    if (afterwards.what != remedy::step::accept_data_loss)
        co_return std::string(R"(no node can be elected yet; see "replctl cluster explain")");
    co_return nobody_is_electable(cluster.quoted_name(cluster.id()),
                                  cluster.quoted_name(afterwards.at));
}

task<resume_reply> resume_normally(const pause_context& node, const api::resume_request& request,
                                   const request_context& call) {
    const cluster_service& cluster = node.cluster;
    const bool was_paused = cluster.state()->paused.has_value();
    if (!cluster.leads() && !(was_paused && cluster.state()->leader == cluster.id()))
        co_return co_await forward_resume(node, request, call);
    if (node.operations.owns_server())
        co_return error{
            errc::refused, "PostgreSQL is being upgraded", "",
            "The cluster resumes automatically when the upgrade has completed or been undone."};
    if (was_paused && cluster.state()->paused->work != 0 &&
        node.operations.find(operation::kind::restart) != nullptr)
        co_return node.operations.check(operation::kind::restart).error();
    other_servers others;
    std::string obstacle;
    if (was_paused) {
        co_await refresh_standbys(node);
        others = co_await find_other_servers(node);
        obstacle = co_await why_no_election(node);
    }
    if (others.refusal) co_return *others.refusal;
    const bool dry_run = request.dry_run;
    const bool manual = cluster.state()->settings.failover == failover_mode::manual;
    const char* const text = !was_paused ? "the cluster is not paused"
                             : dry_run   ? "would resume the cluster"
                             : manual    ? "resumed the cluster"
                                      : "resumed the cluster; automatic failover is enabled again";
    if (was_paused && !dry_run) {
        const auto done = co_await resume_as_leader(node, call.by, request.force);
        if (!done) co_return done.error();
        if (node.server != nullptr && node.server->last().core.state == server_state::primary)
            co_await await_synchronous_standbys(node);
    }
    resume_reply reply(api::resume_response{was_paused && dry_run, text, dry_run, was_paused});
    reply.notices = std::move(others.warnings);
    if (!obstacle.empty())
        reply->text =
            fmt::format("{} the cluster, but {}", dry_run ? "would resume" : "resumed", obstacle);
    else if (const auto* seen = node.server != nullptr ? &node.server->last().core : nullptr;
             was_paused && seen != nullptr && seen->state == server_state::stopped &&
             (!seen->keeps_unlogged || seen->outdated))
        reply.notices.push_back(fmt::format(
            "PostgreSQL is stopped on the primary {}, so another node {} promoted; to avoid that, "
            "{}run \"replctl node service --action start\" before resuming",
            cluster.quoted_name(cluster.id()), dry_run ? "would be" : "will be",
            seen->outdated ? "put the right data directory back and " : ""));
    co_return reply;
}

// A leader without a majority, whose server no operation is working on.
bool is_stranded(const pause_context& node) {
    const active_operation* const restore = node.operations.find(operation::kind::restore);
    const bool restoring = restore != nullptr && restore->at != operation::phase::preparing;
    return node.cluster.leads() && !node.cluster.view().has_quorum &&
           !node.operations.owns_server() && !restoring;
}

task<resume_reply> resume_by_force(const pause_context& node, const api::resume_request& request,
                                   const request_context& call) {
    cluster_service& cluster = node.cluster;
    // This node may have missed the pause.
    survey found = co_await survey_members(cluster, node.peers);
    resume_cluster resume;
    resume.force = true;
    resume.newest = remedy_for(cluster.id(), found.reports).newest;
    const cluster_state newest = resume.newest->value;
    if (!newest.paused)
        co_return error{errc::refused, "the cluster is not paused, as far as this node knows", "",
                        "See \"replctl cluster show\"."};
    const bool stranded = is_stranded(node);
    if (!stranded && cluster.state()->paused && (cluster.leads() || newest.leader == cluster.id()))
        co_return co_await resume_normally(node, request, call);
    const std::string primary = quoted_name(&newest, newest.leader);
    if (cluster.leader() != 0 && !stranded)
        co_return error{errc::refused, fmt::format("the primary {} is reachable", primary), "",
                        "Resume without --force."};
    if (node.server == nullptr)
        co_return error{errc::refused, "this node is a witness", "",
                        "Run it on the data node that is to become the primary."};
    const member* old = newest.find(newest.leader);
    const std::string name = old != nullptr ? old->name : std::to_string(newest.leader);
    // The cluster may have changed while the operator was being asked.
    if (request.primary.value_or(name) != name)
        co_return error{
            errc::refused, "cannot force the cluster to resume",
            fmt::format("You confirmed \"{}\", but {} has become the primary in the meantime.",
                        *request.primary, primary),
            "See \"replctl cluster show\"."};
    other_servers others = co_await find_other_servers(node);
    if (others.refusal) co_return *others.refusal;
    found.reports.at(cluster.id()).pause_overridden = true;
    const remedy afterwards = remedy_for(cluster.id(), found.reports);
    const bool needs_its_wal = afterwards.what == remedy::step::accept_data_loss;
    const bool dry_run = request.dry_run;
    if (!dry_run) {
        const std::string text =
            fmt::format("{} forced the cluster to resume, declaring {} fenced", call.by, primary);
        node.events.record({severity::warning, "", text, {}});
        const auto done = co_await cluster.request(resume, commit_limit);
        if (!done) co_return done.error();
    }
    api::resume_response response{.paused = dry_run,
                                  .dry_run = dry_run,
                                  .primary = name,
                                  .consequences = consequences(name, needs_its_wal)};
    if (stranded)
        response.text = fmt::format(
            "{} accepting writes because no majority is reachable; \"replctl cluster explain\" "
            "shows the next step",
            dry_run ? "would stop" : "stopped");
    else if (dry_run)
        response.text = fmt::format("would resume the cluster without {}", primary);
    else if (needs_its_wal)
        response.text = fmt::format("resumed the cluster without {}, but {}", primary,
                                    nobody_is_electable(primary, "this node"));
    else
        response.text = fmt::format(
            "resumed the cluster without {}; a new primary is being elected, see \"replctl cluster "
            "show\"",
            primary);
    co_return resume_reply(std::move(response), std::move(others.warnings));
}

task<resume_reply> handle_resume(const pause_context& node, api::resume_request request,
                                 request_context call) {
    std::optional<std::vector<api::acknowledgement>> acknowledged;
    if (request.acknowledge.value_or(false)) {
        acknowledged.emplace();
        if (!request.dry_run)
            acknowledged = co_await acknowledge_everywhere(node.cluster, node.peers);
        request.acknowledge.reset();
        if (!node.cluster.state()->paused)
            co_return api::resume_response{
                .text = request.dry_run
                            ? "would acknowledge the failovers on every node"
                            : "acknowledged the failovers and reset the count for failover_limit",
                .dry_run = request.dry_run,
                .acknowledged = acknowledged};
    }
    const auto resume = request.force ? resume_by_force : resume_normally;
    resume_reply reply = co_await resume(node, request, call);
    if (acknowledged && reply) {
        reply->acknowledged = std::move(acknowledged);
        reply.received = nullptr;
    }
    co_return reply;
}

std::optional<error> validate_pause(const api::pause_request& request) {
    if (request.limit < std::chrono::seconds(0) || request.limit > pause_max)
        return error{errc::usage, "the duration of a pause must be between 1s and 30d"};
    if (request.reason.size() > reason_bytes_max)
        return error{errc::usage,
                     fmt::format("the reason must not be longer than {} bytes", reason_bytes_max)};
    return std::nullopt;
}

task<api::reply<api::pause_response>> handle_pause(cluster_service& cluster,
                                                   api::pause_request request,
                                                   request_context call) {
    std::vector<std::string> notices;
    if (const auto before = cluster.state()->paused)
        notices.push_back(fmt::format("the cluster was already paused{}{}",
                                      before->by.empty() ? "" : " by " + before->by,
                                      before->reason.empty() ? "" : ": " + before->reason));
    if (request.dry_run && cluster.state()->switchover)
        co_return error{errc::refused, "cannot pause the cluster", "A switchover is in progress."};
    if (!request.dry_run) {
        pause_cluster pause{{call.by, request.reason, request.limit}};
        const auto done = co_await cluster.request(std::move(pause), commit_limit);
        if (!done) co_return done.error();
    }
    const char* const verb = request.dry_run ? "would pause" : "paused";
    api::pause_response response{
        .paused = !request.dry_run,
        .by = call.by,
        .reason = request.reason,
        .limit = request.limit,
        .dry_run = request.dry_run,
        .text = fmt::format("{} the cluster until \"replctl cluster resume\"", verb),
        .steps = {"there is no failover, whatever fails",
                  "the lease is not enforced: an isolated primary continues to accept writes",
                  "standbys continue to stream",
                  "rebooting the primary's host does not cause a switchover: writes are "
                  "unavailable until it is back"}};
    cluster_state paused = *cluster.state();
    paused.paused = pause_note{};
    if (may_continue_alone(paused) && paused.has_standby())
        response.steps.emplace_back(
            "the primary continues without a synchronous standby that is lost for degrade_delay, "
            "even without a majority; so electing another node now needs the primary's WAL, or "
            "\"replctl standby promote --accept-data-loss\"");
    if (request.limit.count() > 0)
        response.text = fmt::format("{} the cluster; it resumes automatically after {}", verb,
                                    describe_duration(request.limit));
    co_return api::reply<api::pause_response>(std::move(response), std::move(notices));
}

task<resume_reply> handle_accept_loss(node_services node, api::accept_loss_request request,
                                      request_context call) {
    const cluster_state& state = *node.cluster.state();
    api::resume_response response{.paused = state.paused.has_value(),
                                  .text = "there is no loss to accept",
                                  .dry_run = request.dry_run};
    const auto lost = unaccepted_loss(state);
    if (!lost) co_return response;
    const std::string size = describe_lost_wal(state, *lost);
    response.text = fmt::format(
        "{} {}; members that have it are rewound, and \"replctl cluster lost\" then lists the rows",
        request.dry_run ? "would give up" : "gave up", size);
    if (request.dry_run) co_return response;
    node.events.record({severity::warning, "", fmt::format("{} gave up {}", call.by, size), {}});
    const accept_lost_commits order;
    const auto done = co_await node.cluster.request(order, commit_limit);
    if (!done) co_return done.error();
    co_return response;
}

task<result<api::no_fields>> handle_acknowledge(cluster_service& cluster) {
    const acknowledge_failovers order;
    const auto done = co_await cluster.request(order, acknowledge_limit);
    if (!done) co_return done.error();
    co_return api::no_fields{};
}

}  // namespace

void add_pause_commands(command_table& table, const node_services& node,
                        const operation_lock& operations) {
    table.add<api::pause_request>(handle_pause, std::ref(node.cluster));
    table.before_forwarding<api::pause_request>(validate_pause);
    table.add<api::resume_request>(handle_resume, pause_context{node, operations});
    table.add<api::accept_loss_request>(handle_accept_loss, node);
    table.add<api::acknowledge_request>(handle_acknowledge, std::ref(node.cluster));
}

// All daemons may have been restarted during the pause. Their links then need some seconds, and the
// core refuses until they are up.
task<result<void>> resume_as_leader(const node_services& node, std::string by, bool force) {
    node.events.record({severity::notice, "", fmt::format("{} is resuming the cluster", by), {}});
    // The server's data may have been restored a moment ago.
    if (node.server != nullptr) co_await node.server->observe();
    cluster_service& cluster = node.cluster;
    const boot_time deadline = platform::boot_now() + links_limit;
    const auto situation = [&cluster] {
        const node_view view = cluster.view();
        return std::make_tuple(view.state, view.leader, view.reached, view.has_quorum,
                               cluster.core().server().state);
    };
    for (;;) {
        const auto before = situation();
        resume_cluster resume;
        resume.force = force;
        auto done = co_await cluster.request(resume, commit_limit);
        const bool retry = !done && done.error().code == errc::refused;
        if (!retry || platform::boot_now() >= deadline) co_return done;
        const auto changed = [&] { return situation() != before; };
        co_await cluster.changes.until(changed, platform::boot_now() + resume_again);
    }
}

task<std::vector<api::acknowledgement>> acknowledge_everywhere(cluster_service& cluster,
                                                               peer_service& peers) {
    std::vector<api::acknowledgement> outcomes;
    const std::vector<member> members = cluster.state()->members;
    for (const member& m : members) {
        api::acknowledgement outcome{m.name};
        if (m.id == cluster.id()) {
            const auto done = co_await handle_acknowledge(cluster);
            outcome.acknowledged = done.has_value();
            if (!done) outcome.reason = done.error().message;
        } else {
            const api::acknowledge_request request;
            const auto reply = co_await peers.call(m.id, request, acknowledge_limit);
            outcome.acknowledged = reply.succeeded();
            if (!outcome.acknowledged)
                outcome.reason = reply.answered ? "refused" : reply.error().message;
        }
        outcomes.push_back(std::move(outcome));
    }
    co_return outcomes;
}

}  // namespace repld
