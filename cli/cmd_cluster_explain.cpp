// `replctl cluster explain`: the leader and the reason for it, or the obstacles, in sentences.
#include <spdlog/fmt/fmt.h>

#include "api/failover.hpp"
#include "commands.hpp"
#include "text.hpp"

namespace repld::cli {
namespace {

// Each node is asked with a limit of its own.
constexpr duration explain_limit = std::chrono::seconds(15);
constexpr std::size_t decisions_shown = 3;

void show_text(const session& s, const api::explain_response& explained) {
    std::string text = fmt::format("Cluster {}, as seen by {}\n", printable(explained.cluster),
                                   printable(explained.source));
    for (const auto& line : explained.sentences) text += fmt::format("  {}\n", printable(line));
    for (const api::node_explanation& node : explained.nodes) {
        text += fmt::format("\n{} (id {})\n", printable(node.name), node.id);
        for (const auto& line : node.sentences) text += fmt::format("  {}\n", printable(line));
        std::size_t shown = 0;
        for (const api::decision& decision : node.decisions) {
            if (!s.out.verbose && shown == decisions_shown) break;
            if (shown++ == 0) text += "  Last decisions:\n";
            text += fmt::format("    {} ago: {}\n", seconds_text(decision.age_seconds),
                                printable(decision.text));
        }
    }
    s.out.print(text);
}

void show_explained_csv(const session& s, const api::explain_response& explained) {
    table rows({"node", "age_seconds", "text"});
    for (const auto& line : explained.sentences) rows.add({"", "", printable(line)});
    for (const api::node_explanation& node : explained.nodes) {
        const std::string name = printable(node.name);
        for (const auto& line : node.sentences) rows.add({name, "", printable(line)});
        for (const api::decision& decision : node.decisions)
            rows.add({name, text_of(json(decision.age_seconds)), printable(decision.text)});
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
    auto* app = add_command(group, "explain", "Explain which node leads and why, or why none does.",
                            "replctl cluster explain --verbose");
    app->callback([&chosen] { chosen = run_explain; });
}

}  // namespace repld::cli
