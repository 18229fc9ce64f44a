// `replctl node rejoin`, `standby follow`, `standby clone`: this node's PostgreSQL back under the
// primary, now; and `register`, which repmgr's users type.
#include <unistd.h>

#include <memory>

#include "api/control.hpp"
#include "commands/commands.hpp"
#include "confirm.hpp"
#include "node_option.hpp"
#include "output/outcome_view.hpp"
#include "shared_options.hpp"

namespace repld::cli {
namespace {

// Measuring a large database, archiving its WAL and saving lost rows.
constexpr duration saving_limit = std::chrono::minutes(30);

template <class Request>
struct rejoin_options : Request {
    std::string wait_text;
    std::string upstream_text;
    bool yes = false;
};

template <class Request>
exit_code run_rejoin(session& s, rejoin_options<Request> options) {
    if (!read_seconds(s, "--wait", options.wait_text, options.wait)) return exit_code::usage;
    progress_display display(isatty(STDERR_FILENO) == 1);
    return ask_and_show(s, to_request<Request>(options, effect::changes),
                        {changing_limit, silence_limit}, &display);
}

// The operator sees the steps before the question.
exit_code run_clone(session& s, const rejoin_options<api::clone_request>& options) {
    if (!options.yes && !options.dry_run) {
        auto rehearsal = static_cast<const api::clone_request&>(options);
        rehearsal.dry_run = true;
        if (!read_seconds(s, "--wait", options.wait_text, rehearsal.wait)) return exit_code::usage;
        // Without a terminal there will be no question to save anything for.
        const bool destroys = options.repair.discard || options.repair.in_place;
        rehearsal.repair.save = destroys && isatty(STDIN_FILENO) == 1;
        const auto shown = ask(s, rehearsal, destroys ? effect::changes : effect::reads,
                               {destroys ? saving_limit : reading_limit});
        if (!shown.answer) return shown.code;
        const exit_code sure = confirm_lines(
            s, "Re-cloning performs these steps:",
            shown.answer->steps.value_or(std::vector<std::string>()), shown.answer->node);
        if (sure != exit_code::done) return sure;
    }
    return run_rejoin(s, options);
}

template <class Request>
void add_wait_option(CLI::App* app, rejoin_options<Request>& options) {
    app->add_option("-w,--wait", options.wait_text,
                    "how long to wait for streaming to start, excluding rewind and clone time "
                    "(default 1min)")
        ->type_name("TIME");
    app->add_flag("--dry-run", options.dry_run, "show the steps, change nothing");
}

exit_code run_replay(session& s, const api::replay_request& question) {
    const effect what = question.changes() ? effect::changes : effect::reads;
    return ask_and_show(s, to_request(question, what), {changing_limit});
}

}  // namespace

void add_standby_replay(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "replay", "Pause or resume WAL replay on this standby.",
                            "replctl standby replay pause");
    auto options = std::make_shared<api::replay_request>();
    app->add_option("ACTION", options->action, "pause, resume or status (default: status)");
    app->add_flag("--dry-run", options->dry_run, "show the steps, change nothing");
    on_parsed(app, chosen, options, run_replay);
}

void add_node_rejoin(CLI::App* group, command& chosen) {
    auto* app = add_command(
        group, "rejoin",
        "Rejoin this node as a standby now: start, follow, rewind or re-clone, as needed.",
        "replctl node rejoin --allow rewind --dry-run");
    auto options = std::make_shared<rejoin_options<api::rejoin_request>>();
    app->add_option("--allow", options->allow,
                    "rewind or clone: the most invasive method to allow this time (default: the "
                    "rejoin setting)")
        ->type_name("METHOD");
    add_wait_option(app, *options);
    on_parsed_for_node(app, chosen, options, run_rejoin<api::rejoin_request>);
}

void add_standby_rejoin(CLI::App* group, command& chosen) {
    auto* follow = add_command(
        group, "follow", "Make this standby stream from its upstream node, or change the upstream.",
        "replctl standby follow --upstream n2");
    auto following = std::make_shared<rejoin_options<api::follow_request>>();
    follow
        ->add_option("--upstream,--upstream-node-id", following->upstream_text,
                     "standby to stream from while it is available, or \"primary\"")
        ->type_name("NODE");
    add_wait_option(follow, *following);
    follow->callback([following, &chosen] {
        if (!following->upstream_text.empty()) following->upstream = following->upstream_text;
        chosen = [following](session& s) { return run_rejoin(s, *following); };
    });

    auto* clone =
        add_command(group, "clone",
                    "Re-clone this standby. By default it keeps running, and the old data is kept.",
                    "replctl standby clone --dry-run");
    auto cloning = std::make_shared<rejoin_options<api::clone_request>>();
    add_copy_options(clone, cloning->copy);
    clone->add_flag("--discard", cloning->repair.discard,
                    "delete the old data first, where there is no room for two copies");
    clone->add_flag("--in-place", cloning->repair.in_place,
                    "let --command overwrite the old data, as pgbackrest --delta does");
    clone->add_flag("--accept-data-loss", cloning->repair.accept_data_loss,
                    "let those two destroy data from before a forced quorum or a restore");
    clone->add_flag("-F,--force", cloning->force,
                    "proceed even if commits would block on this node");
    clone->add_flag("--yes", cloning->yes, "do not ask for confirmation");
    add_wait_option(clone, *cloning);
    on_parsed_for_node(clone, chosen, cloning, run_clone);
}

void add_register(CLI::App* group, command& chosen, member_role role) {
    const bool primary = role == member_role::primary;
    auto* app = add_command(group, "register",
                            "Show whether this node is registered, or how to register it.",
                            primary ? "replctl primary register" : "replctl standby register");
    auto options = std::make_shared<api::register_options>();
    app->add_flag("-F,--force", options->force,
                  "apply node.location and node.priority in repld.yaml");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    app->callback([primary, options, &chosen] {
        const request question = primary ? to_request(api::register_primary_request{*options})
                                         : to_request(api::register_standby_request{*options});
        const duration limit = options->force ? duration(silence_limit) : duration(reading_limit);
        chosen = [question, limit](session& s) { return ask_and_show(s, question, {limit}); };
    });
}

}  // namespace repld::cli
