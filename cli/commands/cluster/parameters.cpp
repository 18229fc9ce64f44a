// `replctl cluster diff` and `replctl cluster parameter`.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <memory>

#include "api/parameters.hpp"
#include "commands/commands.hpp"
#include "core/strings.hpp"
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

struct parameter_options : api::parameters_request {
    std::vector<std::string> words;
    bool show = false;

    [[nodiscard]] bool sets() const { return reset || settings.front().value; }
};

// NAME=VALUE or NAME VALUE, repeated. With `only_names`, a word is never the previous one's value.
std::vector<api::parameter_setting> settings_from(const std::vector<std::string>& words,
                                                  bool only_names) {
    std::vector<api::parameter_setting> settings;
    for (std::size_t i = 0; i < words.size(); ++i) {
        const auto equals = words[i].find('=');
        settings.push_back({words[i].substr(0, equals)});
        if (equals != std::string::npos)
            settings.back().value = words[i].substr(equals + 1);
        else if (!only_names && i + 1 < words.size())
            settings.back().value = words[++i];
    }
    return settings;
}

std::vector<cell> parameter_row(const api::node_parameter& node, bool csv) {
    const api::parameter_state state = node.state.value_or(api::parameter_state{});
    std::string source =
        state.line == 0 ? state.file : fmt::format("{}:{}", state.file, state.line);
    if (source.empty() && node.state) source = "default";
    std::string value = state.value;
    if (!csv && node.previous && node.state && *node.previous != value)
        value = fmt::format("{} -> {}", node.previous->empty() ? "''" : *node.previous,
                            value.empty() ? "''" : value);
    return {printable(node.node), printable(value), parameter_status(node), printable(source)};
}

void show_parameters(const session& s, const parameter_options& options,
                     const std::vector<api::parameter_response>& parameters) {
    const bool csv = s.out.format == output_format::as_csv;
    const bool several = parameters.size() != 1;
    std::vector<std::string> columns{"node", "value", "status", "source"};
    if (!csv)
        columns = {"Node", several ? "Value" : printable(parameters.front().name), "Status",
                   "Source"};
    if (several) columns.insert(columns.begin(), csv ? "parameter" : "Parameter");
    table rows(columns);
    bool pending = false;
    for (const api::parameter_response& parameter : parameters)
        for (const api::node_parameter& node : parameter.nodes) {
            std::vector<cell> row = parameter_row(node, csv);
            if (several) row.insert(row.begin(), printable(parameter.name));
            rows.add(std::move(row));
            pending = pending || (node.state && node.state->needs_restart);
        }
    s.out.print(rows);
    for (const auto& [name, value] : options.settings)
        if (options.dry_run && !csv && options.sets())
            s.out.print(printable(value
                                      ? fmt::format("would set {} to '{}'", to_lower(name), *value)
                                      : fmt::format("would reset {}", to_lower(name))) +
                        "\n");
    if (pending)
        s.out.remark("HINT: " +
                     advised(s, api::propose("cluster restart --pending", "To apply it")));
}

// One parameter has a request and a JSON form of its own.
typed_outcome<api::parameters_response> ask_parameters(session& s,
                                                       const api::parameters_request& request,
                                                       effect what) {
    const patience wait{parameter_wait * static_cast<int>(request.settings.size())};
    if (request.settings.size() > 1) return ask(s, request, what, wait);
    const api::parameter_request one{request.settings.front().name, request.settings.front().value,
                                     request.reset, request.skip_unavailable, request.dry_run};
    auto [code, answer, result] = ask(s, one, what, wait);
    if (!answer) return {code};
    return {code, api::parameters_response{{*answer}, answer->dry_run}, std::move(result)};
}

exit_code run_cluster_parameter(session& s, parameter_options options) {
    options.settings = settings_from(options.words, options.reset || options.show);
    const auto has_value = [](const api::parameter_setting& p) { return p.value.has_value(); };
    if (options.show && (options.reset || std::ranges::any_of(options.settings, has_value)))
        return usage_error(s, {errc::usage, "--show cannot be combined with a change"});
    const bool changes = options.sets() && !options.dry_run;
    const auto [code, answer, result] =
        ask_parameters(s, options, changes ? effect::changes : effect::reads);
    if (!answer) return code;
    if (s.out.format == output_format::as_json)
        s.out.print(pretty(result));
    else
        show_parameters(s, options, answer->parameters);
    std::set<std::string> warnings;  // a node that is away has the same one for each parameter
    for (const api::parameter_response& parameter : answer->parameters)
        for (const api::node_parameter& node : parameter.nodes)
            if (changes && !node.problem.empty())
                warnings.insert(fmt::format(R"(the change is not in effect on node "{}": {})",
                                            node.node, node.problem));
    for (const std::string& warning : warnings) s.out.warning(warning);
    return code;
}

}  // namespace

void add_cluster_parameters(CLI::App* group, command& chosen) {
    auto* diff = add_command(group, "diff",
                             "Compare each standby's PostgreSQL configuration with the primary's.",
                             "replctl cluster diff");
    diff->callback([&chosen] { chosen = run_cluster_diff; });

    auto* app =
        add_command(group, "parameter", "Show or change PostgreSQL parameters on all data nodes.",
                    "replctl cluster parameter work_mem=64MB max_connections=200");
    auto options = std::make_shared<parameter_options>();
    auto* first = app->add_option("NAME", "the parameter, or NAME=VALUE")->required();
    auto* more = app->add_option("VALUE",
                                 "its new value, and any further parameters with theirs; "
                                 "write a list as one argument, with commas");
    // CLI11 would split a value in brackets, such as a log_line_prefix, if extra arguments were
    // allowed. It also takes up to the minimum number, which take_all() does not enforce.
    constexpr int words_max = 1000;
    more->take_all()->expected(words_max, -1);
    app->add_flag("--show", options->show, "only show the named parameters");
    app->add_flag("--reset", options->reset, "remove them from postgresql.auto.conf");
    app->add_flag("--skip-unavailable", options->skip_unavailable,
                  "change the other nodes even if some are down");
    app->add_flag("--dry-run", options->dry_run, "run the checks without changing anything");
    app->callback([options, first, more, &chosen] {
        options->words = first->results();
        options->words.insert(options->words.end(), more->results().begin(), more->results().end());
        chosen = [options](session& s) { return run_cluster_parameter(s, *options); };
    });
}

}  // namespace repld::cli
