// The commit rule (R20, R21): changes synchronous_standby_names, sees the change in effect, and
// knows whether a list is repld's or the owner's.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "postgres/server/control/rule.hpp"
#include "postgres/server/session/link.hpp"
#include "postgres/server/session/settings.hpp"

namespace repld::postgres {

class rule_keeper {
public:
    rule_keeper(server_base& server, kept_link& link, running_settings& running)
        : server_(server), link_(link), running_(running) {}

    // local_server::set_commit_rule(). `setting`: the result of rule_setting() for the rule.
    task<result<rule_effect>> set(commit_rule rule, std::string setting, member_names names,
                                  boot_time deadline);
    // For a server that accepts no session: changes the file and does not see the change in effect.
    task<result<void>> set_by_file(commit_rule rule, std::string setting, boot_time deadline);
    // Restores the names that the owner has set.
    task<result<rule_effect>> give_back(boot_time deadline);
    // Returns when no change is under way, or at the deadline.
    task<void> await_change(boot_time deadline);

    // `in_effect`: the value that sessions see.
    task<bool> is_own_list(std::string in_effect, duration limit);
    void note_lists_soon(std::string_view in_effect);

private:
    struct rule_change;

    std::shared_ptr<rule_change> begin_change(boot_time deadline);

    // The entry for a rule in postgresql.auto.conf; nothing: no entry.
    task<result<std::optional<std::string>>> entry_for(commit_rule rule, std::string setting,
                                                       boot_time deadline);

    server_base& server_;
    kept_link& link_;
    running_settings& running_;
    struct {
        process_life life{};
        std::string setting{};
        std::string loaded{};  // when sessions read the configuration; the next reading ends it
        bool primary = false;
    } proven_{};  // the last rule that was seen in effect
    // In this life the checkpointer has a list, and has no '' to act on.
    process_life defined_in_{};
    std::string owners_list_{};  // a list in repld's form from a file of the owner's
    bool lists_noted_ = false;
    std::weak_ptr<rule_change> change_{};  // the latest one, while it is under way
};

}  // namespace repld::postgres
