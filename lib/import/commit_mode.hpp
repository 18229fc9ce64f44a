// How the source cluster acknowledges commits, and the settings that keep it that way. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "import/move_plan.hpp"

namespace repld::import {

// A value of synchronous_standby_names.
struct standby_list {
    unsigned needed = 0;  // 0: commits wait for nobody
    bool is_quorum = false;
    std::vector<std::string> names{};
};

// PostgreSQL has accepted the text, so its form is not checked.
[[nodiscard]] standby_list parse_standby_list(std::string_view text);

// Adds `synchronous` and `strict` to the plan. With 0, `reason` is followed by how to change that.
void set_commit_mode(move_plan& plan, unsigned synchronous, bool strict, const std::string& reason);

// The mode of a source that does not manage the list itself, so that commits wait without a time
// limit. `list`: the primary's; nothing: not known. `standbys`: their present names.
void keep_commit_mode(move_plan& plan, const std::optional<std::string>& list,
                      const std::vector<std::string>& standbys);

// A standby streams under its node name from its join on. If `list` lacks that name, the plan gets
// a list with both.
void cover_new_names(move_plan& plan, standby_list list, const std::vector<std::string>& standbys);

// The step that installs that list, if there is one. `psql` connects to the primary.
[[nodiscard]] std::optional<move_step> install_list(const move_plan& plan, std::string where,
                                                    const std::string& psql);

// The step after the joins that keeps `plan.unlisted` asynchronous, if there are such nodes.
[[nodiscard]] std::optional<move_step> exclude_unlisted(const move_plan& plan, std::string where);

}  // namespace repld::import
