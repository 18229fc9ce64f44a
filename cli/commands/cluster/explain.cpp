// `replctl cluster explain`: which node is the primary and why, or what prevents an election.
#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/failover.hpp"
#include "commands/cluster/show.hpp"
#include "commands/commands.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

// The daemon applies a shorter limit to each node.
constexpr duration explain_limit = std::chrono::seconds(15);

std::string indented(const std::vector<std::string>& sentences) {
    std::string text;
    for (const std::string& line : sentences) text += fmt::format("  {}\n", printable(line));
    return text;
}

std::string decision_text(const api::decision& decision) {
    if (decision.evidence.empty()) return printable(decision.text);
    return fmt::format("{} ({})", printable(decision.text), printable(decision.evidence));
}

std::string recent_events(const api::node_explanation& node, bool has_summary) {
    std::string text;
    for (const api::decision& decision : node.decisions) {
        if (has_summary && decision.event == "failover_summary") continue;
        if (text.empty()) text = "  Recent events:\n";
        text += fmt::format("    {} ago: {}\n", seconds_text(decision.age_seconds),
                            decision_text(decision));
    }
    return text;
}

// `part`: the explanation of the cluster, of a node or of a failover.
std::vector<std::string> sentences_of(const auto& part, bool verbose) {
    std::vector<std::string> shown = part.sentences;
    std::erase_if(shown, [&](const std::string& line) {
        return !verbose && std::ranges::count(part.routine, line) > 0;
    });
    return shown;
}

// What the text above the nodes' sections says about that node.
std::string said_about(const api::explain_response& explained, const std::string& name) {
    std::string said;
    for (const std::string& line : sentences_of(explained, false))
        if (line.find('"' + name + '"') != std::string::npos) said += line + "\n";
    for (const diagnostic& problem : explained.problems)
        if (problem.node == name && problem.caused_by.empty())
            said += fmt::format("{}.\n{}\n{}\n", problem.text, problem.detail, problem.hint);
    return said;
}

// A sentence such as "Problem: X." counts as said if X was.
bool is_said(std::string_view sentence, const std::string& said) {
    if (const std::size_t label = sentence.find(": "); label != std::string_view::npos)
        sentence.remove_prefix(label + 2);
    return said.find(sentence) != std::string::npos;
}

std::string node_section(const api::explain_response& explained, const api::node_explanation& node,
                         bool verbose) {
    std::vector<std::string> lines;
    std::string said = said_about(explained, node.name);
    for (const std::string& line : sentences_of(node, verbose)) {
        if (verbose || !is_said(line, said)) lines.push_back(line);
        said += line + "\n";
    }
    if (lines.empty() && !verbose) return {};
    std::string text =
        fmt::format("\n{} (id {})\n{}", printable(node.name), node.id, indented(lines));
    if (verbose)
        text += indented(node.details) + recent_events(node, explained.last_failover.has_value());
    return text;
}

void show_text(const session& s, const api::explain_response& explained) {
    const bool verbose = s.out.verbose;
    std::string text = fmt::format("Cluster {}, as seen by {}\n", printable(explained.cluster),
                                   printable(explained.source));
    text += indented(sentences_of(explained, verbose));
    if (!explained.problems.empty())
        text += "\n" + diagnostics_text(explained.problems, s.out.stdout_colours);
    if (const auto& failover = explained.last_failover)
        text += fmt::format("\nLast failover, {} ago\n{}", seconds_text(failover->age_seconds),
                            indented(sentences_of(*failover, verbose)));
    for (const api::node_explanation& node : explained.nodes)
        text += node_section(explained, node, verbose);
    if (!verbose) text += "\n--verbose adds each node's state and recent events.\n";
    s.out.print_wrapped(text);
}

void show_explained_csv(const session& s, const api::explain_response& explained) {
    table rows({"node", "age_seconds", "text"});
    for (const auto& line : explained.sentences) rows.add({"", "", printable(line)});
    for (const diagnostic& problem : explained.problems)
        rows.add({printable(problem.node.value_or("")), "", printable(problem.text)});
    if (const auto& failover = explained.last_failover)
        for (const auto& line : failover->sentences)
            rows.add({"", text_of(json(failover->age_seconds)), printable(line)});
    for (const api::node_explanation& node : explained.nodes) {
        const std::string name = printable(node.name);
        for (const auto& line : node.sentences) rows.add({name, "", printable(line)});
        for (const api::decision& decision : node.decisions)
            rows.add({name, text_of(json(decision.age_seconds)), decision_text(decision)});
    }
    s.out.print(rows);
}

exit_code run_explain(session& s) {
    const auto [code, answer, result] =
        ask(s, api::explain_request{}, effect::reads, {explain_limit});
    if (!answer) return code;
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(result)); break;
        case output_format::as_csv: show_explained_csv(s, *answer); break;
        case output_format::as_table: show_text(s, *answer); break;
    }
    return code;
}

}  // namespace

void add_cluster_explain(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "explain",
                            "Explain which node is the primary and why, or why there is none.",
                            "replctl cluster explain --verbose");
    app->callback([&chosen] { chosen = run_explain; });
}

}  // namespace repld::cli
