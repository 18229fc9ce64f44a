// `replctl cluster hba`.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <memory>

#include "api/hba.hpp"
#include "commands/commands.hpp"
#include "confirm.hpp"
#include "output/json_view.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

// The daemon reports before each node, and waits 90 s for one that hangs.
constexpr duration hba_silence = std::chrono::minutes(4);

struct hba_options {
    bool dry_run = false;
    bool yes = false;
};

void show_hba_changes(const session& s, const api::hba_response& hba) {
    const bool csv = s.out.format == output_format::as_csv;
    table rows(csv ? std::vector<std::string>{"node", "action", "file", "rule"}
                   : std::vector<std::string>{"Node", "Action", "File", "Rule"});
    bool any = false;
    for (const api::hba_node& node : hba.nodes)
        for (const api::sync_change& c : node.changes) {
            rows.add({printable(node.node), wire_names(c.what).at(static_cast<std::size_t>(c.what)),
                      printable(c.kind), printable(c.name)});
            any = true;
        }
    if (any || csv)
        s.out.print(rows);
    else
        s.out.print("no rules to add or remove\n");
}

exit_code confirm_hba_removals(session& s, const api::hba_response& hba) {
    std::vector<std::string> removed;
    for (const api::hba_node& node : hba.nodes)
        for (const api::sync_change& c : node.changes)
            if (c.what == api::sync_change::action::remove)
                removed.push_back(fmt::format("{}: {}", node.node, c.name));
    if (removed.empty()) return exit_code::done;
    return confirm_lines(s, "These rules will be removed:", removed, hba.source);
}

void show_hba_outcome(const session& s, const api::hba_response& hba) {
    std::vector<std::string> loaded{hba.source};
    bool away = false;
    for (const api::hba_node& node : hba.nodes) {
        for (const std::string& kept : node.kept)
            s.out.notice(fmt::format(R"(node "{}" {})", node.node, kept));
        for (const api::sync_change& c : node.changes)
            if (!c.problem.empty())
                s.out.warning(
                    fmt::format(R"(node "{}" still has "{}": {})", node.node, c.name, c.problem));
        if (node.problem.empty()) {
            loaded.push_back(node.node);
            continue;
        }
        away = true;
        s.out.warning(fmt::format(R"(node "{}" {} the rules: {})", node.node,
                                  hba.dry_run ? "would not get" : "did not get", node.problem));
    }
    if (away && !hba.dry_run) s.out.remark("HINT: Repeat the command when it is back.");
    if (!hba.dry_run && s.out.format == output_format::as_table)
        s.out.print(printable(fmt::format(R"(reloaded "{}")", fmt::join(loaded, R"(", ")"))) +
                    "\n");
}

exit_code run_cluster_hba(session& s, const hba_options& options) {
    const patience wait{hba_silence, hba_silence};
    auto asked = ask(s, api::hba_request{.dry_run = true}, effect::reads, wait);
    auto& [code, answer, result] = asked;
    if (!answer) return code;
    if (s.out.format == output_format::as_table) show_hba_changes(s, *answer);
    if (!options.dry_run) {
        const exit_code sure = options.yes ? exit_code::done : confirm_hba_removals(s, *answer);
        if (sure != exit_code::done) return sure;
        static_cast<void>(console::flush());  // before the progress, which goes to stderr
        progress_display display(isatty(STDERR_FILENO) == 1);
        asked = ask(s, api::hba_request{answer->plan}, effect::changes, wait, &display);
        if (!answer) return code;
    }
    if (s.out.format == output_format::as_json) s.out.print(pretty(result));
    if (s.out.format == output_format::as_csv) show_hba_changes(s, *answer);
    show_hba_outcome(s, *answer);
    return code;
}

}  // namespace

void add_cluster_hba(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "hba",
                            "Apply this node's pg_hba.conf and pg_ident.conf to all data nodes.",
                            "replctl cluster hba --dry-run");
    auto options = std::make_shared<hba_options>();
    app->add_flag("--yes", options->yes, "do not ask before removing rules");
    app->add_flag("--dry-run", options->dry_run, "check and show the difference, change nothing");
    on_parsed(app, chosen, options, run_cluster_hba);
}

}  // namespace repld::cli
