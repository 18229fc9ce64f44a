// One change of synchronous_standby_names, from the first look to the last. Only for
// server_commit_rule.cpp and server_rule_owner.cpp.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "postgres/server/server_commit_rule.hpp"
#include "postgres/server/server_probe.hpp"
#include "postgres/server/server_reload.hpp"
#include "postgres/server/server_rule_view.hpp"

namespace repld::postgres {

inline constexpr const char* rule_setting_name = "synchronous_standby_names";

// The facts that show that a rule is in effect.
struct wanted_view {
    std::string setting{};
    std::vector<std::string> names{};
    bool checkpointer = true;  // must have read the file
    bool probe = false;        // must be seen waiting
    bool owners = false;       // any value that the owner's files have
    // With `owners`: the earlier value of repld's, and when sessions had read it. Empty: none.
    std::string taken_back{};
    std::string loaded{};

    [[nodiscard]] bool fits(const rule_view& seen) const {
        if (!owners) return seen.setting == setting;
        return taken_back.empty() || seen.setting != taken_back || seen.loaded != loaded;
    }
};

struct rule_keeper::rule_change {
    rule_keeper& of;
    boot_time deadline;
    std::optional<reload_watch> checkpointer{};
    bool checkpointer_done = false;
    pid_t checkpointer_pid = 0;             // at the last look
    std::vector<pid_t> ended{};             // walsenders that were told to end
    std::unique_ptr<commit_probe> probe{};  // released by the rule after the hold

    task<result<rule_view>> look(boot_time until_when);
    task<result<void>> reload_with(std::string setting, boot_time until_when);
    task<result<void>> apply(std::string setting, boot_time until_when);
    result<void> nudge();
    task<result<void>> kick(boot_time until_when);
    task<result<void>> release_waiting(boot_time until_when);
    task<result<void>> await_effect(wanted_view wanted, boot_time until_when);
    task<result<void>> end_stragglers(std::vector<sender_facts> late, boot_time until_when);
    task<error> not_in_effect(wanted_view wanted, std::optional<rule_view> last);
    task<result<void>> pass_hold(rule_view before);
    task<result<void>> put_back(std::string setting);
    task<result<void>> hold_and_see(rule_view before, boot_time limit);
    task<result<rule_effect>> hold();
    task<result<rule_effect>> run(std::string setting, std::vector<std::string> names);
    task<result<rule_effect>> finish(bool primary, boot_time ended_at);
    [[nodiscard]] bool is_known(const rule_view& seen) const;

    // server_rule_owner.cpp
    task<result<std::string>> hold_that_keeps(boot_time until_when);
    task<result<rule_effect>> give_back();
};

}  // namespace repld::postgres
