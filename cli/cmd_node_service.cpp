// `replctl node service`: the PostgreSQL of this node started, stopped, restarted or reloaded.
#include <unistd.h>

#include <memory>

#include "commands.hpp"
#include "outcome_view.hpp"

namespace repld::cli {
namespace {

struct service_options {
    std::string action;
    bool list = false;
    bool checkpoint = false;
    bool failover = false;
    bool force = false;
    bool dry_run = false;
};

void show_actions(const session& s, const json& result) {
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(result));
        return;
    }
    table rows(s.out.format == output_format::as_csv
                   ? std::vector<std::string>{"action", "command"}
                   : std::vector<std::string>{"Action", "What it runs"});
    for (const auto& action : array_of(result, "actions"))
        rows.add({text_of(action, "action"), text_of(action, "command")});
    s.out.print(rows);
}

exit_code run_service(session& s, const service_options& options) {
    if (options.list == !options.action.empty()) {
        s.out.fail(
            {errc::usage,
             options.list ? "--list-actions and --action exclude each other" : "no action is given",
             {},
             "Give --action start, stop, restart or reload."});
        return exit_code::usage;
    }
    if (options.list) {
        request question{"node service"};
        question.args = {{"list", true}};
        auto [code, answer] = ask(s, question, {reading_limit});
        if (answer) show_actions(s, answer->result);
        return code;
    }
    request question{"node service", effect::changes};
    question.args = {{"action", options.action},
                     {"checkpoint", options.checkpoint},
                     {"failover", options.failover},
                     {"force", options.force},
                     {"dry_run", options.dry_run}};
    progress_display display(isatty(STDERR_FILENO) == 1);
    // The daemon reports while a stop or a start makes progress, and not during a checkpoint.
    const duration patience = std::chrono::minutes(options.checkpoint ? 13 : 3);
    return ask_and_show(s, question, {patience, patience}, &display);
}

}  // namespace

void add_node_service(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "service",
                            "Start, stop, restart or reload the PostgreSQL of this node, where it "
                            "does no harm.",
                            "replctl node service --action restart --dry-run");
    auto options = std::make_shared<service_options>();
    app->add_option("--action", options->action, "start, stop, restart or reload")
        ->type_name("ACTION");
    app->add_flag("--list-actions", options->list, "show the command of each action on this host");
    app->add_flag("--checkpoint", options->checkpoint,
                  "write a checkpoint before a stop, which is then short");
    app->add_flag("--failover", options->failover,
                  "also if it is the primary: another node is then elected");
    app->add_flag("-F,--force", options->force,
                  "also if commits will wait for this node, or errors in its files keep it "
                  "from starting again; ends a shutdown that is stuck, by an immediate one");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    app->callback([options, &chosen] {
        chosen = [options](session& s) { return run_service(s, *options); };
    });
}

}  // namespace repld::cli
