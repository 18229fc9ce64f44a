// One command of a hook, ready to run. Pure.
#pragma once

#include <string>

#include "config/host_config.hpp"
#include "process/runner.hpp"
#include "schema/rows.hpp"

namespace repld {

// The values of a hook's placeholders.
struct hook_facts {
    schema::event_row what{};
    node_id primary = 0;  // of a promotion: the previous primary; 0: none is known
    std::string primary_name{};
    std::string conninfo{};
};

// Precondition: config::accept_hook has taken the line.
[[nodiscard]] process::command hook_command(const std::string& line, bool by_shell,
                                            const hook_facts& facts);

// The command that this event or change of role runs; null: none.
struct hook_choice {
    const char* key = nullptr;  // of repld.yaml
    const std::string* line = nullptr;
};
[[nodiscard]] hook_choice choose_hook(const config::hooks_section& hooks, const std::string& event);

// Changes of role are passed on like events, under these names. No real event has them.
inline constexpr const char* promotion_name = "promotion";
inline constexpr const char* demotion_name = "demotion";
[[nodiscard]] bool is_change_of_role(const std::string& event);

}  // namespace repld
