// How a node's pg_hba.conf and pg_ident.conf have to change to be like those of a source. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/parameters.hpp"
#include "features/parameters/config_files.hpp"
#include "features/parameters/hba_comparison.hpp"

namespace repld {

struct sync_side {
    api::node_configuration configuration{};
    api::config_files files{};
};

struct sync_plan {
    std::vector<api::sync_change> changes{};
    file_texts files{};               // to be written
    std::vector<std::string> kept{};  // clauses: how the node will still differ, on purpose
};

// Accepted differences stay. A file in which they cannot is a change with the action `skip`.
// The node's own rules for `remote_role` stay too; with `logins`, only those that one of these may
// depend on.
[[nodiscard]] sync_plan plan_auth_files(const sync_side& source, const sync_side& own,
                                        const config_paths& paths, const std::string& remote_role,
                                        const std::optional<std::vector<hba_client>>& logins);

// The rules that the node's server would use with these `files` in place of its own.
[[nodiscard]] std::vector<api::hba_rule> rules_after(const sync_side& own, file_texts files,
                                                     const config_paths& paths);

// Marks the removals in `done` that are still planned in `left`.
void mark_remaining_rules(std::vector<api::sync_change>& done, const sync_plan& left);

}  // namespace repld
