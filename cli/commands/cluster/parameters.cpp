// `replctl cluster diff` and `replctl cluster parameter`.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <memory>

#include "api/parameters.hpp"
#include "commands/commands.hpp"
#include "output/json_view.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

constexpr duration diff_wait = std::chrono::seconds(30);
constexpr duration parameter_wait = std::chrono::minutes(2);

cell consequence_cell(const api::difference& d) {
    if (d.accepted) return "accepted";
    if (!d.counts_as(api::difference::impact::warning)) return "";
    return {printable(d.consequence),
            d.counts_as(api::difference::impact::problem) ? tint::bad : tint::doubtful};
}

table diff_csv(const api::diff_response& diff) {
    table rows({"node", "kind", "name", "primary_value", "node_value", "impact", "consequence",
                "accepted"});
    for (const api::difference& d : diff.differences)
        rows.add({printable(d.node), printable(d.kind), printable(d.name),
                  printable(d.primary_value), printable(d.node_value),
                  wire_names(d.is).at(static_cast<std::size_t>(d.is)), printable(d.consequence),
                  d.accepted ? "true" : "false"});
    return rows;
}

void show_diff(const session& s, const api::diff_response& diff) {
    table rows({"Standby", "Kind", "Name", fmt::format("On {}", printable(diff.primary)),
                "On the standby", "If promoted"});
    rows.may_drop({"Kind"});
    std::vector<std::string> hints;
    for (const api::difference& d : diff.differences) {
        rows.add({printable(d.node), printable(d.kind), printable(d.name),
                  printable(d.primary_value), printable(d.node_value), consequence_cell(d)});
        if (d.counts_as(api::difference::impact::warning) &&
            std::find(hints.begin(), hints.end(), d.hint) == hints.end())
            hints.push_back(d.hint);
    }
    if (!diff.differences.empty())
        s.out.print(rows);
    else if (!diff.compared.empty())
        s.out.print(printable(fmt::format(R"(no differences between primary "{}" and "{}")",
                                          diff.primary, fmt::join(diff.compared, R"(", ")"))) +
                    "\n");
    else if (diff.not_compared.empty())
        s.out.print("there is no standby to compare\n");
    for (const auto& [node, names] : diff.pending_restart)
        s.out.notice(fmt::format(R"(pending a restart on "{}": {})", node, fmt::join(names, ", ")));
    if (!hints.empty())
        hints.emplace_back(
            "To accept a deliberate difference, add its name to postgres.accept_differences in "
            "repld.yaml, and reload repld.");
    for (const std::string& hint : hints) s.out.remark(fmt::format("HINT: {}", hint));
}

exit_code run_cluster_diff(session& s) {
    const auto [code, answer, result] = ask(s, api::diff_request{}, effect::reads, {diff_wait});
    if (!answer) return code;
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(result)); return code;
        case output_format::as_csv: s.out.print(diff_csv(*answer)); break;
        case output_format::as_table: show_diff(s, *answer); break;
    }
    for (const auto& [node, why] : answer->not_compared)
        s.out.warning(fmt::format(R"(node "{}" was not compared: {})", node, why));
    for (const auto& [node, entries] : answer->unmatched_entries)
        for (const std::string& entry : entries)
            s.out.warning(
                fmt::format(R"("{}" in postgres.accept_differences of node "{}" matches nothing)",
                            entry, node));
    return code;
}

cell parameter_status(const api::node_parameter& node) {
    if (!node.problem.empty() || !node.state) return {printable(node.problem), tint::bad};
    const api::parameter_state& state = *node.state;
    if (!state.running) return state.type.empty() && state.file.empty() ? "not set" : "in force";
    return {fmt::format("pending {} (now {})", state.needs_restart ? "restart" : "reload",
                        state.in_force().empty() ? "''" : printable(state.in_force())),
            tint::doubtful};
}

void show_parameter(const session& s, const api::parameter_request& request,
                    const api::parameter_response& response) {
    const bool csv = s.out.format == output_format::as_csv;
    table rows(
        csv ? std::vector<std::string>{"node", "value", "status", "source"}
            : std::vector<std::string>{"Node", printable(response.name), "Status", "Source"});
    bool pending = false;
    for (const api::node_parameter& node : response.nodes) {
        const api::parameter_state state = node.state.value_or(api::parameter_state{});
        std::string source =
            state.line == 0 ? state.file : fmt::format("{}:{}", state.file, state.line);
        if (source.empty() && node.state) source = "default";
        std::string value = state.value;
        if (!csv && node.previous && node.state && *node.previous != value)
            value = fmt::format("{} -> {}", node.previous->empty() ? "''" : *node.previous,
                                value.empty() ? "''" : value);
        rows.add(
            {printable(node.node), printable(value), parameter_status(node), printable(source)});
        pending = pending || state.needs_restart;
    }
    s.out.print(rows);
    if (response.dry_run && !csv && (request.value || request.reset))
        s.out.print(printable(request.value ? fmt::format("would set {} to '{}'", response.name,
                                                          *request.value)
                                            : fmt::format("would reset {}", response.name)) +
                    "\n");
    if (pending)
        s.out.remark("HINT: " +
                     advised(s, api::propose("cluster restart --pending", "To apply it")));
}

exit_code run_cluster_parameter(session& s, const api::parameter_request& request) {
    const bool changes = (request.value || request.reset) && !request.dry_run;
    const auto [code, answer, result] =
        ask(s, request, changes ? effect::changes : effect::reads, {parameter_wait});
    if (!answer) return code;
    if (s.out.format == output_format::as_json)
        s.out.print(pretty(result));
    else
        show_parameter(s, request, *answer);
    for (const api::node_parameter& node : answer->nodes)
        if (changes && !node.problem.empty())
            s.out.warning(fmt::format(R"(the change is not in effect on node "{}": {})", node.node,
                                      node.problem));
    return code;
}

}  // namespace

void add_cluster_parameters(CLI::App* group, command& chosen) {
    auto* diff = add_command(group, "diff",
                             "Compare each standby's PostgreSQL configuration with the primary's.",
                             "replctl cluster diff");
    diff->callback([&chosen] { chosen = run_cluster_diff; });

    auto* app =
        add_command(group, "parameter", "Show or change a PostgreSQL parameter on all data nodes.",
                    "replctl cluster parameter work_mem 64MB");
    auto request = std::make_shared<api::parameter_request>();
    app->add_option("NAME", request->name, "the parameter")->required();
    auto* value =
        app->add_option("VALUE", "its new value; write a list as one argument, with commas");
    app->add_flag("--reset", request->reset, "remove it from postgresql.auto.conf");
    app->add_flag("--skip-unavailable", request->skip_unavailable,
                  "change the other nodes even if some are down");
    app->add_flag("--dry-run", request->dry_run, "run the checks without changing anything");
    app->callback([request, value, &chosen] {
        if (value->count() > 0) request->value = value->results().front();
        chosen = [request](session& s) { return run_cluster_parameter(s, *request); };
    });
}

}  // namespace repld::cli
