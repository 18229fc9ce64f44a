// `replctl node set`, `node drain` and `node undrain`.
#include <unistd.h>

#include <memory>

#include "api/member_attributes.hpp"
#include "commands/commands.hpp"
#include "commands/node/ok_to_stop.hpp"
#include "output/outcome_view.hpp"

namespace repld::cli {
namespace {

template <class Request>
exit_code run_member_change(session& s, const Request& options) {
    progress_display display(isatty(STDERR_FILENO) == 1);
    return ask_and_show(s, to_request(options, effect::changes), {silence_limit, silence_limit},
                        &display);
}

template <class Request>
std::shared_ptr<Request> add_member_options(CLI::App* app, command& chosen) {
    auto options = std::make_shared<Request>();
    app->add_option("NODE", options->node, "node name or ID")->required();
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    on_parsed(app, chosen, options, run_member_change<Request>);
    return options;
}

}  // namespace

void add_node_attributes(CLI::App* group, command& chosen) {
    auto* set = add_command(group, "set", "Change the attributes of a node, such as its priority.",
                            "replctl node set n3 priority=0 location=west");
    const auto setting = add_member_options<api::node_set_request>(set, chosen);
    set->add_option("KEY=VALUE", setting->assignments,
                    "priority=N, location=NAME, name=NAME, synchronous=on|off or reads=on|off")
        ->required();
    set->add_flag("-F,--force", setting->force,
                  "even if commits would block, or a renamed node uses a certificate");

    auto* drain = add_command(group, "drain", "Take a node out of service for maintenance.",
                              "replctl node drain n2");
    const auto draining = add_member_options<api::drain_request>(drain, chosen);
    drain->add_flag("-F,--force", draining->force,
                    "even if \"node ok-to-stop\" says no; a switchover is forced too");

    auto* undrain = add_command(group, "undrain", "Return a drained node to service.",
                                "replctl node undrain n2");
    add_member_options<api::undrain_request>(undrain, chosen);
    add_node_ok_to_stop(group, chosen);
}

}  // namespace repld::cli
