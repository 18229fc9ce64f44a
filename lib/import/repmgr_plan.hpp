// Makes repld's files from repmgr.conf and repmgr's table of nodes, and plans the move. The data
// stay in place, and PostgreSQL is not restarted. Pure.
#pragma once

#include <string>
#include <vector>

#include "import/move_plan.hpp"

namespace repld::import {

// `nodes` may be empty: then there is the host of `conf` alone. repld itself accepts every file of
// the plan, with `check` for connection strings. Errors: configuration; DETAIL has file and line,
// or the node, and the expected form.
[[nodiscard]] result<move_plan> plan_move(const repmgr_conf& conf,
                                          const std::vector<repmgr_node>& nodes,
                                          const config::conninfo_check& check,
                                          const std::filesystem::path& directory = {});

// --- parts of it, for the sources and tests of this folder ---

// The nodes to import: those of the table, or the one of `conf` alone.
[[nodiscard]] result<std::vector<repmgr_node>> nodes_to_import(
    const repmgr_conf& conf, const std::vector<repmgr_node>& nodes);

// The values for `cluster create --set`, each with its reason; they fit together.
[[nodiscard]] result<std::vector<chosen_setting>> choose_settings(const repmgr_conf& conf);

// Empty where repmgr runs no command.
[[nodiscard]] std::string hooks_part(const repmgr_conf& conf, std::vector<std::string>& warnings);

[[nodiscard]] result<host_file> make_host_file(const repmgr_conf& conf, const repmgr_node& node,
                                               std::vector<std::string>& warnings);

[[nodiscard]] std::vector<move_step> make_steps(const repmgr_conf& conf,
                                                const std::vector<repmgr_node>& nodes,
                                                const move_plan& plan);

}  // namespace repld::import
