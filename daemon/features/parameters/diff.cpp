#include "features/parameters/diff.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "features/parameters/accepted.hpp"
#include "features/parameters/comparison.hpp"
#include "features/parameters/fitness.hpp"
#include "features/parameters/hba_comparison.hpp"
#include "features/parameters/node_configuration.hpp"
#include "logging/redact.hpp"
#include "node/commands/table.hpp"
#include "node/gather.hpp"
#include "platform/boottime.hpp"
#include "policy/advice.hpp"
#include "server/inspect/parameter_values.hpp"

namespace repld {

namespace {

using diff_impact = api::difference::impact;
using configuration_reply = api::reply<api::node_configuration>;

constexpr duration diff_check_limit = std::chrono::seconds(5);
constexpr duration diff_limit_max = std::chrono::seconds(10);
constexpr duration comparison_limit = std::chrono::seconds(2);
// systemd's stop job waits for it.
constexpr duration unit_stop_diff_limit = std::chrono::milliseconds(1500);

task<configuration_reply> configuration_of(node_services node, node_id id, bool scan_databases,
                                           duration limit) {
    if (id == node.cluster.id())
        co_return co_await collect_configuration(node, scan_databases, limit);
    const api::configuration_request request{scan_databases};
    co_return co_await node.peers.call(id, request, limit);
}

task<configuration_reply> answer_configuration(const node_services& node,
                                               api::configuration_request request,
                                               const request_context& call) {
    if (node.server == nullptr || !may_see_secrets(node.cluster, call))
        co_return error{errc::refused, "only data nodes exchange their configurations"};
    co_return co_await collect_configuration(node, request.scan_databases, diff_check_limit);
}

void add_pending(api::diff_response& diff, const std::string& name,
                 const api::node_configuration& configuration) {
    for (const api::parameter_state& parameter : configuration.parameters)
        if (parameter.needs_restart) diff.pending_restart[name].push_back(parameter.name);
}

task<void> add_differences(node_services node, api::diff_response& diff, std::string name,
                           api::node_configuration primary, api::node_configuration standby,
                           bool hide_secrets) {
    add_pending(diff, name, standby);
    const bool complete = primary.software_in_use || !lacks_software(primary, standby);
    const std::string unparsed =
        standby.settings_error.empty() ? primary.settings_error : standby.settings_error;
    const comparison_options options{node.host.conninfo.remote_role(), hide_secrets};
    // Long pg_hba.conf files take time.
    auto found = co_await node.host.disk.run(
        async::job(compare_configurations, std::move(primary), std::move(standby), options),
        comparison_limit);
    if (!found) {
        diff.not_compared[name] = found.error().message;
        co_return;
    }
    if (unparsed.empty())
        diff.compared.push_back(name);
    else
        diff.not_compared[name] = fmt::format("PostgreSQL cannot parse {}", unparsed);
    diff.verdicts[name] = fitness_of(*found, complete && unparsed.empty());
    for (api::difference& d : *found) {
        d.node = name;
        if (d.needs_restart) d.action = api::propose("cluster restart --pending");
        if (d.action) add_advice(d, snapshot_of(node.cluster, node.peers));
        d.primary_value = logging::redact(d.primary_value);
        d.node_value = logging::redact(d.node_value);
        diff.differences.push_back(std::move(d));
    }
}

using entries_by_node = std::map<std::string, std::vector<std::string>>;

// Finds none unless every node's rules are known.
task<entries_by_node> find_unmatched_entries(node_services node, const std::vector<member>& members,
                                             const std::vector<configuration_reply>& replies,
                                             boot_time deadline) {
    entries_by_node found;
    if (std::ranges::any_of(replies, [](const auto& r) { return !r || !r->hba_error.empty(); }) ||
        std::ranges::all_of(replies, [](const auto& r) { return r->accepted.empty(); }))
        co_return found;
    // A configuration lists only the parameters that are set.
    const auto session = co_await postgres::connection::open(node.host.conninfo.own_session(),
                                                             deadline - platform::boot_now());
    if (!session) co_return found;
    const auto parameters = co_await read_parameters(**session, deadline - platform::boot_now());
    if (!parameters) co_return found;
    std::set<std::string> names;
    for (const api::parameter_state& parameter : *parameters) names.insert(parameter.name);
    for (const configuration_reply& reply : replies) {
        for (const api::parameter_state& parameter : reply->parameters)
            names.insert(parameter.name);
        for (const api::hba_rule& rule : reply->hba) names.insert(hba_rule_name(rule));
        names.insert(reply->ident.begin(), reply->ident.end());
    }
    for (std::size_t i = 0; i < members.size(); ++i)
        if (auto entries = unmatched_entries(replies[i]->accepted, names); !entries.empty())
            found[members[i].name] = std::move(entries);
    co_return found;
}

struct diff_scope {
    duration limit{};
    bool hide_secrets = true;
    node_id only = 0;  // 0: all standbys
    bool primary_restarts = false;
    bool standbys_restart = false;
    bool tests_logins = false;    // the caller does, which is newer than the background trials
    bool checks_entries = false;  // of accept_differences
};

task<result<api::diff_response>> compare_nodes(node_services node, diff_scope scope) {
    const boot_time deadline = platform::boot_now() + scope.limit;
    const member* const leader = node.cluster.find(node.cluster.leader());
    if (leader == nullptr)
        co_return error{errc::unreachable,
                        "there is no primary to compare the standbys with",
                        {},
                        R"(Run "replctl cluster show".)"};
    std::vector<member> members{*leader};
    if (node.server == nullptr) {
        const api::diff_request request{
            std::chrono::duration_cast<std::chrono::milliseconds>(scope.limit * 4 / 5)};
        auto reply = co_await node.peers.call(members.front().id, request, scope.limit);
        if (reply && scope.tests_logins)
            std::erase_if(reply->differences,
                          [](const auto& d) { return d.kind == "replication"; });
        if (reply) co_return *reply;
        co_return error{errc::unreachable,
                        fmt::format(R"(could not get the differences from primary "{}": {})",
                                    members.front().name, why_unavailable(reply, reply.error()))};
    }
    for (const member& m : node.cluster.state()->members)
        if (m.role == node_role::data && m.id != leader->id &&
            (scope.only == 0 || m.id == scope.only))
            members.push_back(m);
    std::vector<task<configuration_reply>> calls;
    calls.reserve(members.size());
    // A silent host must leave time for the scan.
    for (const member& m : members)
        calls.push_back(configuration_of(node, m.id, false, scope.limit * 2 / 3));
    auto replies = co_await all_of(std::move(calls));
    configuration_reply& primary = replies.front();
    if (!primary)
        co_return error{
            errc::unreachable,
            fmt::format(R"(could not read the configuration of primary "{}": {})",
                        members.front().name, why_unavailable(primary, primary.error()))};
    const auto needs_scan = [&](const configuration_reply& r) {
        return r && lacks_software(*primary, *r);
    };
    if (std::any_of(replies.begin(), replies.end(), needs_scan)) {
        const auto scanned = co_await configuration_of(node, members.front().id, true,
                                                       deadline - platform::boot_now());
        if (scanned) primary->software_in_use = scanned->software_in_use;
    }
    api::diff_response diff{members.front().name};
    if (scope.checks_entries)
        diff.unmatched_entries = co_await find_unmatched_entries(node, members, replies, deadline);
    add_pending(diff, diff.primary, *primary);
    if (scope.primary_restarts) *primary = after_restart(std::move(*primary));
    for (std::size_t i = 1; i < members.size(); ++i) {
        diff.verdicts[members[i].name] = fitness::unknown;
        if (replies[i] && scope.tests_logins) replies[i]->refuses_standbys = false;
        if (replies[i] && scope.standbys_restart)
            *replies[i] = after_restart(std::move(*replies[i]));
        if (replies[i])
            co_await add_differences(node, diff, members[i].name, *primary, std::move(*replies[i]),
                                     scope.hide_secrets);
        else
            diff.not_compared[members[i].name] = why_unavailable(replies[i], replies[i].error());
    }
    co_return diff;
}

task<api::reply<api::diff_response>> run_diff(const node_services& node, api::diff_request request,
                                              const request_context& call) {
    const diff_scope scope{
        .limit = std::min(request.limit,
                          std::chrono::duration_cast<std::chrono::milliseconds>(diff_limit_max)),
        .hide_secrets = !may_see_secrets(node.cluster, call),
        // `cluster whatif` on a witness has no time for it.
        .checks_entries = request.limit > comparison_limit};
    api::reply<api::diff_response> reply(co_await compare_nodes(node, scope));
    if (!reply) co_return reply;
    const auto is_problem = [](const api::difference& d) {
        return d.counts_as(diff_impact::problem);
    };
    if (!reply->not_compared.empty() ||
        std::any_of(reply->differences.begin(), reply->differences.end(), is_problem))
        reply.exit_code = api::exit_problems;
    co_return reply;
}

std::string not_compared_text(const std::string& name, const std::string& why) {
    return fmt::format(R"(the configuration of "{}" could not be compared with the primary's: {})",
                       name, why);
}

constexpr const char* diff_hint = R"(Run "replctl cluster diff".)";

bool server_is_up(const node_services& node, node_id id) {
    const node_status* const status = node.peers.status(id);
    return status != nullptr && status->is_running() &&
           (id == node.cluster.id() || node.peers.is_linked(id));
}

}  // namespace

task<std::vector<diagnostic>> difference_findings(node_services node) {
    constexpr cause_id check = cause_id::differences;
    constexpr cause_id skipped =
        cause_id::comparison;  // any other finding of that node explains it
    const diff_scope scope{.limit = diff_check_limit, .tests_logins = true, .checks_entries = true};
    const auto diff = co_await compare_nodes(node, scope);
    std::vector<diagnostic> found;
    const member* const primary = node.cluster.find(node.cluster.leader());
    if (!diff && primary != nullptr && server_is_up(node, primary->id))
        found.push_back(api::diagnose(primary->name, skipped, diff.error().message, diff_hint));
    if (!diff || node.cluster.state() == nullptr) co_return found;
    const std::vector<difference_group> groups = groups_of(diff->differences);
    for (const member& m : node.cluster.state()->members) {
        const std::size_t before = found.size();
        for (const difference_group& g : groups)
            if (g.node == m.name)
                found.push_back(api::diagnose(g.is >= diff_impact::problem
                                                  ? severity_level::critical
                                                  : severity_level::warning,
                                              m.name, check, g.sentence(), g.hint));
        if (diff->not_compared.contains(m.name) && server_is_up(node, m.id))
            found.push_back(api::diagnose(m.name, skipped,
                                          not_compared_text(m.name, diff->not_compared.at(m.name)),
                                          diff_hint));
        if (diff->unmatched_entries.contains(m.name))
            for (const std::string& entry : diff->unmatched_entries.at(m.name))
                found.push_back(api::diagnose(
                    severity_level::warning, m.name, check,
                    fmt::format(R"("{}" in postgres.accept_differences matches nothing)", entry),
                    R"(Remove it, or copy the name from "replctl cluster diff".)"));
        if (found.size() == before &&
            std::count(diff->compared.begin(), diff->compared.end(), m.name) != 0)
            found.push_back(
                api::diagnose(severity_level::ok, m.name, check,
                              "no difference from the primary would break a promotion"));
    }
    co_return found;
}

task<std::vector<api::finding>> difference_checks(node_services node, node_id to, bool restarted) {
    using verdict = api::finding::verdict;
    constexpr cause_id check = cause_id::configuration;
    const diff_scope scope{diff_check_limit, true, to, restarted, restarted, true};
    const auto diff = co_await compare_nodes(node, scope);
    std::vector<api::finding> found;
    if (!diff) {
        found.push_back({check, verdict::warning, diff.error().message, diff_hint});
        co_return found;
    }
    for (const auto& [name, why] : diff->not_compared)
        found.push_back({check, verdict::warning, not_compared_text(name, why), diff_hint});
    for (const difference_group& g : groups_of(diff->differences)) {
        if (g.is == diff_impact::blocking)
            found.push_back({check, verdict::blocked, g.sentence(),
                             fmt::format("{} Use --force to switch over anyway.", g.hint)});
        else
            found.push_back({check, verdict::warning, g.sentence(), g.hint});
    }
    if (found.empty())
        found.push_back({check, verdict::good,
                         "no difference between the two nodes would affect clients or archiving"});
    co_return found;
}

task<node_set> find_unfit_standbys(node_services node) {
    const diff_scope scope{.limit = unit_stop_diff_limit, .primary_restarts = true};
    const auto diff = co_await compare_nodes(node, scope);
    node_set unfit;
    for (const member& m : node.cluster.state()->members) {
        fitness verdict = fitness::unknown;
        if (diff && diff->verdicts.contains(m.name)) verdict = diff->verdicts.at(m.name);
        const node_status* const status = node.peers.status(m.id);
        if (verdict == fitness::unknown && status != nullptr) verdict = status->fit();
        if (verdict == fitness::unfit && m.id != node.cluster.id()) unfit.insert(m.id);
    }
    co_return unfit;
}

task<std::vector<std::string>> own_differences(node_services node) {
    const diff_scope scope{diff_check_limit, true, node.cluster.id()};
    const auto diff = co_await compare_nodes(node, scope);
    std::vector<std::string> found;
    if (!diff) co_return found;
    for (const difference_group& g : groups_of(diff->differences))
        found.push_back(fmt::format("{}. {}", g.sentence(), g.hint));
    const auto is_minor = [](const api::difference& d) {
        return !d.accepted && d.is == diff_impact::harmless;
    };
    if (std::ranges::any_of(diff->differences, is_minor))
        found.emplace_back(
            R"(this node is not configured like the primary; see "replctl cluster diff")");
    co_return found;
}

task<std::vector<promotion_concern>> difference_concerns(node_services node, duration limit) {
    const diff_scope scope{limit};
    const auto diff = co_await compare_nodes(node, scope);
    std::vector<promotion_concern> concerns;
    if (node.cluster.state() == nullptr) co_return concerns;
    const auto groups = diff ? groups_of(diff->differences) : std::vector<difference_group>();
    for (const member& m : node.cluster.state()->members) {
        if (m.role != node_role::data || m.id == node.cluster.leader()) continue;
        if (!diff || diff->not_compared.contains(m.name))
            concerns.push_back(
                {m.id, "unknown: its configuration could not be compared with the primary's",
                 diff_hint});
        for (const difference_group& g : groups)
            if (g.node == m.name) concerns.push_back({m.id, g.clause(), g.hint});
    }
    co_return concerns;
}

std::string why_unavailable(const api::reply_base& reply, const error& failure) {
    return reply.answered ? failure.message : "repld is not responding";
}

bool may_see_secrets(const cluster_service& cluster, const request_context& call) {
    const member* const caller = cluster.find(call.from);
    return call.from == 0 || (caller != nullptr && caller->role == node_role::data);
}

void add_diff_commands(command_table& table, const node_services& node) {
    table.add<api::diff_request>(run_diff, node);
    table.add<api::configuration_request>(answer_configuration, node);
}

}  // namespace repld
