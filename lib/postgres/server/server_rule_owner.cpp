// In asynchronous mode synchronous_standby_names belongs to the owner. A hold replaces it for a
// while. Afterwards repld's entry in postgresql.auto.conf is removed.
#include "postgres/format/list_note.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/server_rule.hpp"
#include "postgres/server/server_rule_change.hpp"

namespace repld::postgres {
namespace {

constexpr duration note_limit = std::chrono::seconds(2);

}  // namespace

task<bool> rule_keeper::is_own_list(std::string in_effect, duration limit) {
    if (is_own_rule(in_effect)) co_return in_effect != owners_list_;
    if (!is_unmarked_list(in_effect)) co_return false;
    std::function<result<bool>()> look = [directory = server_.settings.data_directory, in_effect] {
        const auto stored = read_auto_setting(directory, rule_setting_name);
        return result<bool>(stored && *stored == in_effect && is_own_entry(directory, in_effect));
    };
    const auto own = co_await server_.looking.run(std::move(look), limit);
    co_return own&&* own;
}

// After the upgrade of a member. Runs in the background.
void rule_keeper::note_lists_soon(std::string_view in_effect) {
    if (lists_noted_ || is_unmarked_list(in_effect)) return;
    lists_noted_ = true;
    const auto work = [](std::shared_ptr<server_base> held) -> task<void> {
        std::function<result<void>()> write = [directory = held->settings.data_directory] {
            return note_lists_of_member(directory);
        };
        const auto done = co_await held->disk.run(std::move(write), note_limit);
        if (!done)
            held->note(note_level::warning, done.error().message + " " + done.error().detail);
    };
    asio::co_spawn(server_.executor, work(server_.shared_from_this()), asio::detached);
}

task<result<std::optional<std::string>>> rule_keeper::entry_for(commit_rule rule,
                                                                std::string setting,
                                                                boot_time deadline) {
    if (!rule.hold && !rule.owners) co_return std::optional<std::string>(std::move(setting));
    std::function<result<std::optional<std::string>>()> owners_part =
        [directory = server_.settings.data_directory] {
            auto stored = read_auto_setting(directory, rule_setting_name);
            if (stored && *stored && is_own_entry(directory, **stored))
                *stored = kept_by_hold(**stored);
            return stored;
        };
    auto entry = co_await server_.looking.run(std::move(owners_part), until(deadline));
    if (!entry) co_return std::move(entry).error();
    if (rule.hold) *entry = hold_setting(*entry);
    co_return std::move(*entry);
}

task<result<std::string>> rule_keeper::rule_change::hold_that_keeps(boot_time until_when) {
    commit_rule hold;
    hold.hold = true;
    auto entry = co_await of.entry_for(std::move(hold), std::string(), until_when);
    if (!entry) co_return std::move(entry).error();
    co_return std::move(**entry);
}

task<result<rule_effect>> rule_keeper::rule_change::give_back() {
    if (auto ended_all = co_await of.link_.end_abandoned(rule_setting_name, deadline); !ended_all)
        co_return std::move(ended_all).error();
    auto before = co_await look(deadline);
    if (!before) co_return std::move(before).error();
    const bool primary = !before->in_recovery;
    const bool ours = co_await of.is_own_list(before->setting, until(deadline));
    if (!ours && is_known(*before)) co_return co_await finish(primary, {});
    commit_rule owners;
    owners.owners = true;
    auto entry = co_await of.entry_for(std::move(owners), std::string(), deadline);
    if (!entry) co_return std::move(entry).error();
    of.proven_ = {};
    of.defined_in_ = {};
    setting_changes change{{rule_setting_name, std::move(*entry)}};
    auto changed = co_await of.running_.change(std::move(change), deadline);
    if (!changed) co_return std::move(changed).error();
    if (auto told = nudge(); !told) co_return std::move(told).error();
    wanted_view wanted;
    wanted.owners = true;
    if (ours) wanted.taken_back = before->setting;
    wanted.loaded = before->loaded;
    auto seen = co_await await_effect(std::move(wanted), deadline);
    if (!seen) co_return std::move(seen).error();
    if (primary && ours)
        if (auto gone = co_await release_waiting(deadline); !gone)
            co_return std::move(gone).error();
    auto effect = co_await finish(primary, platform::boot_now());
    // The owner may have copied a list of repld's into a file of their own. It is then not repld's
    // to change.
    if (effect && is_own_rule(of.proven_.setting)) of.owners_list_ = of.proven_.setting;
    co_return effect;
}

}  // namespace repld::postgres
