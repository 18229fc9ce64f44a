// `replctl cluster restart`: a rolling restart.
#include <memory>

#include "api/restart.hpp"
#include "commands/commands.hpp"
#include "output/outcome_view.hpp"

namespace repld::cli {
namespace {

exit_code run_restart(session& s, const api::restart_request& request) {
    return run_checked_operation(s, to_request(request, effect::changes), request.dry_run);
}

}  // namespace

void add_cluster_restart(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "restart", "Restart PostgreSQL on all nodes, one at a time.",
                            "replctl cluster restart --pending");
    auto request = std::make_shared<api::restart_request>();
    app->add_flag("--pending", request->pending,
                  "only the nodes with parameter changes that need a restart");
    app->add_flag("--allow-degraded", request->allow_degraded,
                  "With strict, restart a standby even if commits block meanwhile.");
    app->add_flag("-F,--force", request->force,
                  "override checks that report \"blocked\", and skip unavailable standbys");
    app->add_flag("--dry-run", request->dry_run, "show the checks and the order, change nothing");
    on_parsed(app, chosen, request, run_restart);
}

}  // namespace repld::cli
