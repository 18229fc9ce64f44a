// For `doctor` all nodes collect their facts at the same time, and the one that was asked runs the
// checks.
#include "report/doctor/doctor.hpp"

#include <sched.h>

#include <algorithm>

#include "api/node_status.hpp"
#include "features/lost_rows/unsaved_tables.hpp"
#include "features/parameters/diff.hpp"
#include "features/poolers/pooled_server.hpp"
#include "features/security/proofs.hpp"
#include "features/slots/slots.hpp"
#include "node/commands/table.hpp"
#include "node/gather.hpp"
#include "node/unprotected.hpp"
#include "platform/boottime.hpp"
#include "policy/advice.hpp"
#include "report/doctor/access.hpp"
#include "report/doctor/clock_survey.hpp"
#include "report/doctor/connections.hpp"
#include "report/doctor/doctor_checks.hpp"
#include "report/status/server_inquiry.hpp"
#include "report/status/status_reporter.hpp"
#include "report/whatif/stop_survey.hpp"
#include "report/whatif/whatif.hpp"
#include "report/whatif/wording.hpp"
#include "server/inspect/host_facts.hpp"
#include "server/inspect/server_disks.hpp"
#include "server/inspect/server_facts.hpp"

namespace repld {

namespace {

constexpr duration switchover_patience = std::chrono::seconds(1);
constexpr duration disk_facts_limit = std::chrono::seconds(3);
constexpr duration service_command_limit = std::chrono::seconds(2);
constexpr duration node_report_limit = std::chrono::seconds(12);

// --- this node's report: each collector fills in its own members --------------------------------

task<bool> collect_host(const doctor_context& c, api::node_report& report) {
    host_question question;
    question.state_directory = c.host.config.paths.state;
    if (c.server != nullptr) {
        question.data_directory = c.host.config.postgres->data_directory;
        question.bin_directory = c.server->instance().settings().bin_directory;
        question.service = configured_commands(c.host.config.postgres->service);
    }
    std::function<result<api::host_facts>()> job = [question] { return inspect_host(question); };
    const auto found = co_await c.host.disk.run(std::move(job), disk_facts_limit);
    if (found) report.host = *found;
    report.service_commands = co_await test_service_commands(question, service_command_limit);
    co_return true;
}

task<bool> collect_tablespaces(const doctor_context& c, api::node_report& report) {
    if (c.server == nullptr) co_return true;
    const auto disks = co_await ask_for_server_disks(
        c.server_disks, c.host.config.postgres->data_directory, disk_facts_limit);
    report.tablespaces = tablespaces_of(disks);
    co_return true;
}

task<bool> collect_server(const doctor_context& c, api::node_report& report) {
    if (c.server == nullptr) co_return true;
    report.server = co_await collect_server_facts(c.host, c.server);
    c.slots.annotate(report.server);
    report.configuration = co_await collect_config_facts(c.host);
    co_return true;
}

task<bool> collect_connections(const doctor_context& c, api::node_report& report) {
    report.connections = co_await probe_members(c, c.proofs, probe_scope::everything);
    co_return true;
}

task<bool> collect_unsaved_tables(const doctor_context& c, api::node_report& report) {
    const node_services& services = c;
    if (auto survey = co_await lost::find_unsaved_tables(services)) {
        report.unsaved_tables = std::move(survey->tables);
        report.unsaved_unchecked = std::move(survey->unchecked);
    }
    co_return true;
}

task<bool> collect_access(const doctor_context& c, api::node_report& report) {
    auto read = async::job(read_access_facts, c.host.config, c.cluster.own_member().conninfo);
    const auto facts = co_await c.host.disk.run(std::move(read), disk_facts_limit);
    if (facts) report.access = check_node_access(*facts);
    co_return true;
}

api::credential_facts credentials_of(const doctor_context& c) {
    api::credential_facts facts{c.proofs.secrets().key().has_value()};
    facts.key_origin = c.proofs.secrets().key_origin();
    if (c.server != nullptr) facts.password_origin = c.proofs.secrets().password_origin();
    for (const net::link_status& link : c.peers.links())
        if (link.up && !link.certified) facts.linked_by_key.push_back(link.peer);
    if (!c.proofs.certificate()) return facts;
    const net::certificate& first = c.proofs.certificate()->first_to_end;
    facts.file = c.proofs.certificate()->files.certificate;
    facts.expires = first.end();
    facts.seconds_left = first.left() / std::chrono::seconds(1);
    facts.lifetime_seconds = first.lifetime() / std::chrono::seconds(1);
    return facts;
}

// Asks the kernel, so it also works after chrt.
bool guard_has_normal_priority(const doctor_context& c) {
    const auto guard = c.status.daemon().guard;
    const auto pid = guard.find("pid");
    if (pid == guard.end() || !pid->is_number()) return false;
    const int policy = ::sched_getscheduler(pid->get<pid_t>()) & ~SCHED_RESET_ON_FORK;
    return policy >= 0 && policy != SCHED_RR && policy != SCHED_FIFO;
}

task<api::reply<api::node_report>> make_node_report(const doctor_context& c) {
    co_await c.inquiry.check_health();
    api::node_report report{c.host.process.program_version, c.peers.own_status().guard,
                            c.events.history.clock_jumps(), c.cluster.view().state_written};
    report.problems = c.peers.own_status().troubles;
    report.accepted_warnings = c.host.config.node.accept_warnings;
    report.credentials = credentials_of(c);
    std::vector<task<bool>> collectors;
    for (const auto collect : {collect_host, collect_tablespaces, collect_server,
                               collect_connections, collect_unsaved_tables, collect_access})
        collectors.push_back(collect(c, report));
    co_await all_of(std::move(collectors));
    report.guard_normal_priority = guard_has_normal_priority(c);
    const readiness ready = c.cluster.core().report_readiness();
    report.write_ms = ready.write_ms;
    report.links = ready.links;
    co_return report;
}

// --- `doctor` -----------------------------------------------------------------------------------

api::cluster_report full_report(const doctor_context& c) {
    auto shown = c.status.show_all();
    return shown ? std::move(*shown) : api::cluster_report();
}

task<api::node_status_response> run_node_status(const doctor_context& c) {
    constexpr duration size_patience = std::chrono::milliseconds(300);
    api::node_status_response r;
    r.server = co_await collect_server_facts(c.host, c.server);
    const auto bytes = co_await c.inquiry.database_size(size_patience);
    if (bytes) r.server.database_size = static_cast<std::int64_t>(*bytes);
    const cluster_state& state = *c.cluster.state();
    const node_status own = c.peers.own_status();
    const node_view view = c.cluster.view();
    r.status = encode(own);
    r.status.erase("archive");  // the verdict is among the server's facts
    r.name = c.host.config.node.name;
    r.cluster = state.cluster;
    if (const member* me = state.find(own.id)) {
        r.is_member = true;
        r.location = me->location;
        r.priority = me->priority;
    }
    r.voter = state.is_voter(own.id);
    if (view.leader != 0) r.leader = c.cluster.quoted_name(view.leader);
    r.why_not_candidate = view.why_not_candidate;
    if (own.upstream != 0) r.upstream = c.cluster.quoted_name(own.upstream);
    r.receive = own.receive;
    r.replay = own.replay;
    r.paused = state.paused.has_value();
    if (state.paused) r.pause = api::describe_pause(*state.paused, {});
    co_return r;
}

task<api::reply<api::doctor_response>> run_doctor(const doctor_context& c) {
    const api::cluster_report at_first = full_report(c);
    const cluster_state state = *c.cluster.state();  // it may change while the others answer
    std::vector<node_id> others;
    for (const member& m : state.members)
        if (m.id != c.cluster.id()) others.push_back(m.id);
    clock_survey clocks(c.peers, state.settings.clock_drift_max_ppm);
    co_await clocks.begin(others);
    std::vector<task<api::reply<api::node_report>>> calls;
    for (const member& m : state.members)
        calls.push_back(m.id == c.cluster.id()
                            ? make_node_report(c)
                            : c.peers.call(m.id, api::node_report_request(), node_report_limit));
    auto replies = co_await all_of(std::move(calls));
    const node_services& services = c;
    auto differences = co_await difference_findings(services);

    doctor_view view;
    view.state = &state;
    for (std::size_t i = 0; i < replies.size(); ++i) {
        if (replies[i])
            view.reports[state.members[i].id] = std::move(*replies[i]);
        else
            view.failures[state.members[i].id] = replies[i].error().message;
    }
    view.clocks = co_await clocks.finish();
    for (const node_id id : others)
        if (!view.clocks.contains(id)) view.unmeasured_clocks.insert(id);
    view.leader = c.cluster.leader();
    view.differences = std::move(differences);
    co_await c.peers.refresh_statuses();
    const api::cluster_report shown = full_report(c);
    view.warnings = shown.warnings;
    for (const api::cluster_report* report : {&at_first, &shown})
        for (const api::member_report& line : report->nodes)
            if (!line.planned.empty()) view.excused.insert(line.id);
    view.unprotected = unprotected_members(state, c.peers);

    std::vector<diagnostic> found = run_doctor_checks(view);
    node_set responding;
    for (const auto& [id, report] : view.reports) responding.insert(id);
    add_margin_finding(known_stop_facts(c.cluster, c.peers, responding), found);
    add_whatif_findings(state, whatif_rows(c.cluster, c.peers), found);
    for (diagnostic& each : found)
        if (each.action) add_advice(each, snapshot_of(c.cluster, c.peers), each.node.value_or(""));
    const bool has_problems = std::ranges::any_of(found, &diagnostic::is_problem);
    api::reply<api::doctor_response> reply(api::doctor_response{
        state.cluster, c.host.config.node.name, present_findings(view, std::move(found))});
    if (has_problems) reply.exit_code = api::exit_problems;
    co_return reply;
}

// --- `node check` -------------------------------------------------------------------------------

task<api::reply<api::node_check_response>> check_once(const doctor_context& c,
                                                      api::node_check_request request) {
    node_check_view view;
    const auto note_excuses = [&view](const api::cluster_report& report) {
        for (const api::member_report& line : report.nodes)
            if (!line.planned.empty()) view.excused[line.id] = line.planned;
    };
    // Planned work may end between the query of the server and the exchange of statuses.
    note_excuses(full_report(c));
    view.facts = co_await collect_server_facts(c.host, c.server);
    co_await c.inquiry.check_health();
    co_await c.peers.refresh_statuses();
    view.has_server = c.server != nullptr;
    if (view.has_server) c.slots.annotate(view.facts);
    view.state = c.cluster.state();
    view.leader = c.cluster.leader();
    view.own = c.peers.own_status();
    view.assigned_upstream = c.cluster.view().upstream;
    const api::cluster_report shown = full_report(c);
    view.warnings = shown.warnings;
    note_excuses(shown);
    view.thresholds = request;
    api::reply<api::node_check_response> reply(
        api::node_check_response{c.host.config.node.name, check_node(view)});
    for (const api::node_check& check : reply->checks)
        if (check.is != api::check_level::ok) reply.exit_code = api::exit_problems;
    co_return reply;
}

// A check that overlaps a switchover combines facts from before and after it, so it is repeated.
task<api::reply<api::node_check_response>> run_node_check(const doctor_context& c,
                                                          api::node_check_request request) {
    const node_id leader = c.cluster.state()->leader;
    auto reply = co_await check_once(c, request);
    const auto is_over = [&c] { return !c.cluster.state() || !c.cluster.state()->switchover; };
    if (reply.exit_code == 0 || (is_over() && c.cluster.leader() == leader)) co_return reply;
    co_await c.cluster.changes.until(is_over, platform::boot_now() + switchover_patience);
    if (c.cluster.state() != nullptr) reply = co_await check_once(c, request);
    co_return reply;
}

}  // namespace

void add_doctor_commands(command_table& table, const doctor_context& context) {
    table.add<api::doctor_request>(run_doctor, context);
    table.add<api::node_report_request>(make_node_report, context);
    table.add<api::clock_request>(
        [] { return api::clock_response{platform::boot_now().time_since_epoch()}; });
    table.add<api::node_check_request>(run_node_check, context);
    table.add<api::node_status_request>(run_node_status, context);
    add_matrix_commands(table, context, context.proofs);
}

}  // namespace repld
