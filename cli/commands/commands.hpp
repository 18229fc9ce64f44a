// The command groups. Each adds its commands to the parser; the one that was typed is left in
// `chosen` by parsing, and run afterwards.
#pragma once

#include <memory>
#include <utility>

#include <CLI/CLI.hpp>

#include "core/member_role.hpp"
#include "session.hpp"

namespace repld::cli {

void add_cluster_commands(CLI::App& root, command& chosen);
void add_node_commands(CLI::App& root, command& chosen);
void add_witness_commands(CLI::App& root, command& chosen);
void add_standby_commands(CLI::App& root, command& chosen);
void add_daemon_commands(CLI::App& root, command& chosen);
void add_config_commands(CLI::App& root, command& chosen);
void add_import_commands(CLI::App& root, command& chosen);
// A command of one word.
void add_doctor(CLI::App& root, command& chosen);
void add_setup(CLI::App& root, command& chosen);
void add_node_check(CLI::App* group, command& chosen);
void add_node_members(CLI::App* group, command& chosen);
void add_node_attributes(CLI::App* group, command& chosen);
void add_node_sync(CLI::App* group, command& chosen);
// `unregister` of the group "standby", "witness" or "primary".
void add_unregister(CLI::App* group, command& chosen, member_role role);
void add_node_service(CLI::App* group, command& chosen);
void add_node_rejoin(CLI::App* group, command& chosen);
// `follow` and `clone` of the group "standby".
void add_standby_rejoin(CLI::App* group, command& chosen);
void add_standby_replay(CLI::App* group, command& chosen);
// `register` of the group "standby" or "primary".
void add_register(CLI::App* group, command& chosen, member_role role);
void add_cluster_event(CLI::App* group, command& chosen);
void add_node_prepare_stop(CLI::App* group, command& chosen);
void add_node_start_check(CLI::App* group, command& chosen);
void add_cluster_explain(CLI::App* group, command& chosen);
void add_cluster_whatif(CLI::App* group, command& chosen);
// `watch` and `cleanup`.
void add_cluster_watch(CLI::App* group, command& chosen);
void add_cluster_lost(CLI::App* group, command& chosen);
void add_cluster_matrix(CLI::App* group, command& chosen);
void add_cluster_slots(CLI::App* group, command& chosen);
void add_cluster_pause(CLI::App* group, command& chosen);
// `password` and `key`.
void add_cluster_secrets(CLI::App* group, command& chosen);
void add_cluster_dsn(CLI::App* group, command& chosen);
// `diff` and `parameter`.
void add_cluster_parameters(CLI::App* group, command& chosen);
void add_cluster_hba(CLI::App* group, command& chosen);
void add_cluster_force(CLI::App* group, command& chosen);
void add_cluster_restart(CLI::App* group, command& chosen);
void add_cluster_restore(CLI::App* group, command& chosen);
void add_cluster_dissolve(CLI::App* group, command& chosen);
void add_import_patroni(CLI::App* group, command& chosen);
void add_cluster_operation(CLI::App* group, command& chosen);
void add_cluster_upgrade(CLI::App* group, command& chosen);

// A group ("cluster") and a command in it ("show"); the example is shown by --help.
[[nodiscard]] CLI::App* add_group(CLI::App& root, const char* name, const char* meaning);
[[nodiscard]] CLI::App* add_command(CLI::App* group, const char* name, const char* meaning,
                                    const char* example);

// If `app` is the command that was typed, `chosen` becomes run(session, *options).
template <class App, class Options, class Run>
void on_parsed(App* app, command& chosen, std::shared_ptr<Options> options, Run run) {
    app->callback([options = std::move(options), run, &chosen] {
        chosen = [options, run](session& s) { return run(s, *options); };
    });
}

}  // namespace repld::cli
