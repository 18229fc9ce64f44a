#include "operations/paused_server.hpp"

#include <spdlog/fmt/fmt.h>

#include <map>

#include "core/paused_start.hpp"
#include "core/work_pause.hpp"
#include "node/limits.hpp"
#include "server/inspect/next_start.hpp"

namespace repld {

namespace {

constexpr duration own_stop_limit = std::chrono::seconds(60);
constexpr duration own_question_limit = std::chrono::seconds(3);
// Other hosts may be starting, too.
constexpr duration majority_limit = std::chrono::minutes(10);
constexpr duration majority_again = std::chrono::seconds(1);
constexpr duration work_pause_interval = std::chrono::seconds(5);
const activity late_resume{cause_id::pause, "resume the cluster",
                           "Run \"replctl cluster resume\"."};

// The part of `cluster show` that is needed here.
struct pause_report {
    bool paused = false;
    std::optional<std::string> leader{};

    void fields(auto& field) {
        field("paused", paused);
        field("leader", leader);
    }
};
struct pause_query : api::no_fields {
    static constexpr api::command_spec command{.name = "cluster show"};
    using response = pause_report;
};

result<void> refusal(const std::string& why) {
    return error{errc::needs_person, "cannot start PostgreSQL on this node", why,
                 "See \"replctl cluster show\"."};
}

// This daemon was started in the pause and does not lead yet.
task<result<void>> still_paused_for_us(const node_services& node) {
    const cluster_state known = *node.cluster.state();
    std::map<node_id, pause_answer> answers;
    std::string leads;
    for (const member& m : known.members) {
        if (m.id == node.cluster.id()) continue;
        const pause_query query;
        const auto reply = co_await node.peers.call(m.id, query, own_question_limit);
        if (!reply.answered) continue;
        const pause_report seen = reply.value_or(pause_report{});
        pause_answer answer{seen.paused, 0};
        for (const member& each : known.members)
            if (seen.leader == each.name) answer.leader = each.id;
        if (answer.leader != 0 && answer.leader != node.cluster.id()) leads = *seen.leader;
        answers[m.id] = answer;
    }
    switch (judge_paused_start(known, node.cluster.id(), answers)) {
        case paused_start::may: co_return result<void>();
        case paused_start::another_leads:
            co_return refusal(fmt::format("\"{}\" is now the primary.", leads));
        case paused_start::unconfirmed: break;
    }
    co_return refusal(
        "A majority must confirm that the cluster is still paused with this node as its primary.");
}

// The core answers this when no earlier change is under way any more. Another leader's value has
// no such pause: with it nobody is elected.
task<bool> earlier_changes_are_settled(const node_services& node, pause_note note) {
    const change_settings nothing{};
    const auto settled = co_await node.cluster.request(nothing, commit_limit);
    const auto& paused = node.cluster.state()->paused;
    co_return settled.has_value() ||
        (another_leads(node.cluster) && !(paused && paused->is_for(note.work, note.reason)));
}

}  // namespace

task<result<void>> pause_for_work(const node_services& node, pause_note note,
                                  std::function<bool()> wanted) {
    const boot_time asked = platform::boot_now();
    pause_cluster order{note};
    auto done = co_await node.cluster.request(std::move(order), commit_limit);
    if (done || done.error().code != errc::timed_out) co_return done;
    node.events.log.warning(
        fmt::format("waiting for a majority to confirm the pause: {}", note.reason));
    for (;;) {
        const bool settled = co_await earlier_changes_are_settled(node, note);
        if (settled || node.host.stopped()) break;
        const auto waits = judge_pause_wait(!wanted || wanted(), platform::boot_now() - asked);
        if (waits == pause_wait::called_off)
            co_return error{errc::refused, "cancelled by an operator"};
        if (waits == pause_wait::too_late)
            co_return error{errc::timed_out, "could not pause the cluster",
                            "No majority has responded for two minutes.",
                            "See \"replctl cluster explain\"."};
        const auto news = [&node, leader = node.cluster.leader()] {
            return node.host.stopped() || node.cluster.leader() != leader;
        };
        co_await node.cluster.changes.until(news, platform::boot_now() + majority_again);
    }
    co_return done;
}

task<result<void>> may_start_own(const node_services& node) {
    const boot_time end = platform::boot_now() + majority_limit;
    for (;;) {
        node.cluster.advance_clock();
        if (node.cluster.core().may_start(platform::boot_now()).as_it_is) co_return result<void>();
        const auto may = co_await still_paused_for_us(node);
        const bool later = may_start_later(node.cluster.id(), node.cluster.leader());
        if (may || !later || node.host.stopped() || platform::boot_now() >= end) co_return may;
        const auto news = [&node, leader = node.cluster.leader()] {
            return node.host.stopped() || node.cluster.leader() != leader ||
                   node.cluster.core().may_start(platform::boot_now()).as_it_is;
        };
        co_await node.cluster.changes.until(news, platform::boot_now() + majority_again);
    }
}

task<std::optional<std::string>> why_no_next_start(const node_services& node) {
    const auto next = co_await check_next_start(node.host, *node.server);
    if (!next || next->obstacles.empty()) co_return std::nullopt;
    co_return fmt::format("PostgreSQL would not start again: {}", fmt::join(next->obstacles, "; "));
}

task<result<void>> stop_own(const node_services& node) {
    co_await node.server->observe();
    if (node.server->last().postmaster == 0) co_return result<void>();
    const auto stopped = co_await node.server->stop(postgres::stop_mode::fast, own_stop_limit);
    if (!stopped) co_return stopped;
    co_await node.server->observe();
    co_return result<void>();
}

task<result<void>> start_own(const node_services& node) {
    co_await node.server->observe();
    if (node.server->last().postmaster != 0) co_return result<void>();
    const auto may = co_await may_start_own(node);
    if (!may) co_return may;
    const auto up = co_await node.server->start_as_primary(true);
    co_await node.server->observe();
    co_return up;
}

task<result<void>> start_own_as_primary(const node_services& node) {
    server_service& server = *node.server;
    co_await server.observe();
    const auto known = [&node, &server] {
        const server_state seen = server.last().core.state;
        return node.host.stopped() ||
               (seen != server_state::starting && seen != server_state::unknown);
    };
    co_await node.cluster.changes.until(known, platform::boot_now() + start_limit);
    if (server.last().core.state == server_state::standby) {
        // A standby of another primary serves readers, and may confirm that primary's commits.
        auto done = co_await may_start_own(node);
        if (done) done = co_await stop_own(node);
        if (!done) co_return done;
    }
    co_return co_await start_own(node);
}

work_pause_watch::work_pause_watch(const node_services& node, question is_needed)
    : cluster_(node.cluster),
      events_(node.events),
      host_(node.host),
      is_needed_(std::move(is_needed)) {}

void work_pause_watch::add_jobs(scheduler& jobs) {
    job_ = jobs.add({.name = "leftover pause",
                     .runs_in = all_but(situation::shutdown),
                     .interval = every(work_pause_interval),
                     .runs_at_start = false,
                     .run = [this] { return check(); }});
}

task<void> work_pause_watch::check() {
    if (!cluster_.leads() || cluster_.state() == nullptr || !cluster_.state()->paused)
        co_return events_.health.clear(late_resume);
    const nonce work = cluster_.state()->paused->work;
    if (work == 0) co_return;
    const bool needed = co_await is_needed_(work);
    // The pause may be another one by now.
    const cluster_state* known = cluster_.state();
    if (!host_.stopped() && cluster_.leads() && known != nullptr &&
        outlasts_its_work(*known, cluster_.id(), work, needed))
        co_await end_pause(work);
}

task<void> work_pause_watch::end_pause(nonce work) {
    const std::string reason = cluster_.state()->paused->reason;
    const resume_cluster order;
    const auto done = co_await cluster_.request(order, commit_limit);
    const auto& left = cluster_.state()->paused;
    if (!done && left && left->work == work)
        events_.health.failed(late_resume, done.error());
    else
        events_.health.clear(late_resume);
    if (done)
        events_.record(
            {severity::notice,
             "",
             fmt::format("resumed the cluster, which was still paused for a finished operation: {}",
                         reason),
             {}});
}

}  // namespace repld
