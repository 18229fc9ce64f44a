// `replctl node service`: the PostgreSQL of this node started, stopped, restarted or reloaded.
#include <unistd.h>

#include <memory>

#include "api/control.hpp"
#include "commands/commands.hpp"
#include "node_option.hpp"
#include "output/outcome_view.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

exit_code list_actions(session& s, const api::service_request& question) {
    const auto [code, answer, result] = ask(s, question, effect::reads, {reading_limit});
    if (!answer) return code;
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(result));
        return code;
    }
    table rows(s.out.format == output_format::as_csv
                   ? std::vector<std::string>{"action", "command"}
                   : std::vector<std::string>{"Action", "Command"});
    for (const api::service_command& one : answer->actions)
        rows.add({printable(one.action), printable(one.command)});
    s.out.print(rows);
    return code;
}

exit_code run_service(session& s, const api::service_request& options) {
    if (options.list == !options.action.empty())
        return fail(s, {errc::usage,
                        options.list ? "--list-actions and --action cannot be used together"
                                     : "no action specified",
                        {},
                        "Use --action start, stop, restart or reload."});
    if (options.list) return list_actions(s, options);
    progress_display display(isatty(STDERR_FILENO) == 1);
    // The daemon reports while a stop or a start makes progress, and not during a checkpoint.
    const duration patience = std::chrono::minutes(options.checkpoint ? 13 : 3);
    return ask_and_show(s, to_request(options, effect::changes), {patience, patience}, &display);
}

}  // namespace

void add_node_service(CLI::App* group, command& chosen) {
    auto* app = add_command(
        group, "service",
        "Start, stop, restart or reload this node's PostgreSQL server, if that is safe.",
        "replctl node service --action restart --dry-run");
    auto options = std::make_shared<api::service_request>();
    app->add_option("--action", options->action, "start, stop, restart or reload")
        ->type_name("ACTION");
    app->add_flag("--list-actions", options->list, "show the command of each action on this host");
    app->add_flag("--checkpoint", options->checkpoint,
                  "run a checkpoint first, which shortens the shutdown");
    app->add_flag("--failover", options->failover,
                  "proceed even on the primary; another node is then promoted");
    app->add_flag("-F,--force", options->force,
                  "proceed even if commits would block on this node, or configuration errors would "
                  "prevent a restart; turns a stuck shutdown into an immediate one");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    on_parsed_for_node(app, chosen, options, run_service);
}

}  // namespace repld::cli
