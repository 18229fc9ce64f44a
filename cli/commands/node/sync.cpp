// `replctl node sync`.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <memory>
#include <set>

#include "api/sync.hpp"
#include "commands/commands.hpp"
#include "confirm.hpp"
#include "node_option.hpp"
#include "output/json_view.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

constexpr duration sync_wait = std::chrono::minutes(10);

struct sync_options {
    api::sync_request request;
    bool yes = false;
};

void show_sync_changes(const session& s, const api::sync_response& sync) {
    const bool csv = s.out.format == output_format::as_csv;
    if (sync.changes.empty() && !csv)
        return s.out.print(printable(fmt::format(R"(nothing to copy from "{}")", sync.source)) +
                           "\n");
    table rows(
        csv ? std::vector<std::string>{"action", "kind", "name", "node_value", "source_value"}
            : std::vector<std::string>{"Action", "Kind", "Name",
                                       s.node.empty() ? "Here" : "On " + printable(sync.node),
                                       fmt::format("On {}", printable(sync.source))});
    for (const api::sync_change& c : sync.changes)
        rows.add({wire_names(c.what).at(static_cast<std::size_t>(c.what)), printable(c.kind),
                  printable(c.name), printable(c.node_value), printable(c.source_value)});
    s.out.print(rows);
}

void show_sync_problems(const session& s, const api::sync_response& sync) {
    std::set<std::string> hints;
    for (const api::sync_change& c : sync.changes) {
        if (!c.problem.empty())
            s.out.warning(fmt::format("{} is not synchronized: {}", c.name, c.problem));
        if (!c.hint.empty()) hints.insert(c.hint);
        if (c.needs_restart)
            hints.insert(
                advised(s, api::propose("cluster restart --pending", "To apply all parameters")));
    }
    for (const std::string& hint : hints) s.out.remark(fmt::format("HINT: {}", printable(hint)));
}

exit_code run_node_sync(session& s, const sync_options& options) {
    api::sync_request request = options.request;
    request.dry_run = true;
    auto asked = ask(s, request, effect::reads, {sync_wait});
    auto& [code, answer, result] = asked;
    if (!answer) return code;
    if (s.out.format == output_format::as_table) show_sync_changes(s, *answer);
    if (!options.request.dry_run && !answer->changes.empty()) {
        std::vector<std::string> removed;
        for (const api::sync_change& c : answer->changes)
            if (c.what == api::sync_change::action::remove) removed.push_back(c.name);
        if (!removed.empty() && !options.yes) {
            const exit_code sure =
                confirm_lines(s,
                              fmt::format(R"(These rules exist only on "{}", and will be removed:)",
                                          printable(answer->node)),
                              removed, answer->node);
            if (sure != exit_code::done) return sure;
        }
        request.dry_run = false;
        request.removals = answer->removals;
        asked = ask(s, request, effect::changes, {sync_wait});
        if (!answer) return code;
        const auto made = std::ranges::count(answer->changes, "", &api::sync_change::problem);
        if (s.out.format == output_format::as_table)
            s.out.print(fmt::format("made {} of {} changes\n", made, answer->changes.size()));
    }
    if (s.out.format == output_format::as_json) s.out.print(pretty(result));
    if (s.out.format == output_format::as_csv) show_sync_changes(s, *answer);
    show_sync_problems(s, *answer);
    return code;
}

}  // namespace

void add_node_sync(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "sync",
                            "Copy another node's pg_hba.conf, pg_ident.conf and parameters, once.",
                            "replctl node sync --dry-run");
    auto options = std::make_shared<sync_options>();
    app->add_option("--from", options->request.from, "the node to copy; by default the primary")
        ->type_name("NODE");
    app->add_flag("--yes", options->yes,
                  "do not ask before removing rules that only this node has");
    app->add_flag("--dry-run", options->request.dry_run, "only check and report, change nothing");
    on_parsed_for_node(app, chosen, options, run_node_sync);
}

}  // namespace repld::cli
