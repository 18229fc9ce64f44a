#include "report/status/status_reporter.hpp"

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "node/reporting.hpp"
#include "policy/advice.hpp"
#include "policy/root_causes.hpp"
#include "report/status/cluster_show.hpp"

namespace repld {

namespace {

constexpr std::size_t decisions_shown = 20;

api::postgres_report describe_server(const server_service& server) {
    const postgres::observation& o = server.last();
    api::postgres_report report{
        .state = server.doing().empty() ? server_word(o.core.state) : server.doing(),
        .version = o.server_version,
        .in_recovery = o.in_recovery,
        .timeline = o.timeline,
        .wal_end = o.wal_end,
        .reason = o.core.position ? o.core.reason : o.core.position_unknown,
        .streaming = o.core.streaming};
    if (!o.replaying.empty()) report.reason = "replaying WAL segment " + o.replaying;
    if (o.postmaster != 0) report.pid = o.postmaster;
    if (o.core.position) report.position = to_string(*o.core.position);
    return report;
}

}  // namespace

status_reporter::status_reporter(const node_services& services, const status_board& board,
                                 const join_state& joining,
                                 std::function<void(api::daemon_report&)> complete)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server),
      board_(board),
      joining_(joining),
      complete_(std::move(complete)) {}

void status_reporter::add_commands(command_table& table) {
    table.add<api::show_request>(&status_reporter::refresh_and_show, this);
    table.add<api::advice_request>([this](api::advice_request request) {
        if (request.action) request.hint = advise(cluster_, peers_, *request.action);
        return request;
    });
    table.add<api::daemon_status_request>(&status_reporter::daemon, this);
}

status_board status_reporter::current_board() const {
    status_board board = board_;
    board.put(peers_.own_status(), platform::boot_now());
    if (cluster_.state() != nullptr)
        board.track_planned_work(*cluster_.state(), platform::boot_now());
    return board;
}

task<api::reply<api::cluster_report>> status_reporter::refresh_and_show() {
    // Right after a start the links are still coming up, which must not look like lost nodes.
    const auto settled = [this] {
        const auto report = show();
        return !report || (report.exit_code == 0 && cluster_.leader() != 0);
    };
    const boot_time linked_by = host_.process.started + std::chrono::seconds(1);
    if (platform::boot_now() < linked_by) co_await cluster_.changes.until(settled, linked_by);
    co_await peers_.refresh_statuses();
    co_return show();
}

api::reply<api::cluster_report> status_reporter::show() const {
    auto report = show_all();
    if (report) keep_root_causes(report->warnings);
    return report;
}

api::reply<api::cluster_report> status_reporter::show_all() const {
    if (cluster_.state() == nullptr) {
        if (!cluster_.durable().in_cluster()) return cluster_.not_in_a_cluster();
        return error{errc::refused, "this node has not received the cluster state yet"};
    }
    const status_board board = current_board();
    api::cluster_report report =
        describe_cluster(board, *cluster_.state(), cluster_.view(), cluster_.id(),
                         platform::boot_now(), peers_.links());
    const int exit_code = report.has_problems() ? api::exit_problems : 0;
    // A node that was removed or declared lost gets no answers, which says nothing about the
    // others.
    if (const auto& other = cluster_.durable().other_era;
        other && includes(other->era, cluster_.durable().era()))
        std::erase_if(report.warnings, [](const diagnostic& w) {
            return w.check == cause_id::daemon || w.check == cause_id::voters;
        });
    if (!cluster_.is_member() || cluster_.view().removed)
        report.warnings = {
            {.text = "this node is no longer a member of the cluster",
             .hint = fmt::format(
                 "This output may be out of date; run the command on another node. "
                 "To add this node again, run \"replctl {} join ADDRESS\" with a new token.",
                 server_ ? "node" : "witness")}};
    return {std::move(report), {}, exit_code};
}

api::cluster_summary status_reporter::summary() const {
    api::cluster_summary summary;
    if (cluster_.state() != nullptr) {
        const status_board board = current_board();
        summary = summarize(board, *cluster_.state(), cluster_.view(), cluster_.id(),
                            platform::boot_now());
    }
    const durable_state& d = cluster_.durable();
    summary.cluster = d.cluster.empty() ? std::nullopt : std::optional(d.cluster);
    summary.term = d.promise.to.term;
    return summary;
}

api::daemon_report status_reporter::daemon() const {
    const node_view v = cluster_.view();
    const boot_time now = platform::boot_now();
    api::daemon_report report{summary()};
    report.node = host_.config.node.name;
    report.id = cluster_.id();
    report.role = server_ ? "data" : "witness";
    report.pid = getpid();
    report.version = host_.process.program_version;
    report.uptime_seconds = seconds(now - host_.process.started);
    report.state =
        joining_.under_way() ? fmt::format("joining: {}", joining_.step()) : to_string(v.role);
    report.reason = v.state;
    report.promised = to_string(cluster_.durable().promise.to);
    report.lease = {report.leader, v.lease_left / std::chrono::milliseconds(1)};
    report.why_not_candidate = v.why_not_candidate;
    report.generation = cluster_.durable().generation;
    report.disk = v.state_written ? "ok" : "cannot be written";
    if (server_) report.postgres = describe_server(*server_);
    for (const net::link_status& link : peers_.links()) {
        api::link_report peer{link.peer, {}, link.up, link.address, link.last_failure};
        if (const member* m = cluster_.find(link.peer)) peer.name = m->name;
        if (link.up) peer.age_seconds = seconds(link.received_age);
        report.peers.push_back(std::move(peer));
    }
    const auto& decisions = events_.history.decisions();
    for (auto it = decisions.rbegin();
         it != decisions.rend() && report.decisions.size() < decisions_shown; ++it)
        report.decisions.push_back({seconds(now - it->at), it->what.text});
    complete_(report);
    return report;
}

}  // namespace repld
