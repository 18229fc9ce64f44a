#include "postgres/server/server_sync_slots.hpp"

#include <algorithm>
#include <chrono>

#include "postgres/format/settings_file.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {
namespace {

constexpr duration sync_slots_limit = std::chrono::seconds(5);
constexpr std::string_view slot_prefix = "repld_";

// Slot names are lower case and have no blanks, so quotes around one mean nothing.
std::string bare_name(std::string_view text) {
    const auto first = text.find_first_not_of(" \t\"");
    if (first == std::string_view::npos) return {};
    return std::string(text.substr(first, text.find_last_not_of(" \t\"") - first + 1));
}

bool is_named_by_repld(const std::string& slot) {
    return slot.size() > slot_prefix.size() && slot.starts_with(slot_prefix) &&
           slot.find_first_not_of("0123456789", slot_prefix.size()) == std::string::npos;
}

}  // namespace

slot_list without_strangers(std::string_view setting, const std::vector<std::string>& members) {
    slot_list list;
    while (!setting.empty()) {
        const auto comma = setting.find(',');
        const std::string name = bare_name(setting.substr(0, comma));
        setting.remove_prefix(comma == std::string_view::npos ? setting.size() : comma + 1);
        if (name.empty()) continue;
        const bool member = std::find(members.begin(), members.end(), name) != members.end();
        if (is_named_by_repld(name) && !member)
            list.taken.push_back(name);
        else
            list.kept += (list.kept.empty() ? "" : ",") + name;
    }
    return list;
}

task<result<std::vector<std::string>>> local_server::forget_synchronized_slots(
    std::vector<std::string> members) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + sync_slots_limit;
    const auto rows = co_await held->statement_until(
        "SELECT current_setting('synchronized_standby_slots', true) AS slots", deadline);
    if (!rows) co_return rows.error();
    slot_list list = without_strangers(rows->text(0, "slots"), members);
    if (list.taken.empty()) co_return std::move(list.taken);
    setting_changes change{{"synchronized_standby_slots", std::move(list.kept)}};
    const auto changed = co_await held->running.change(std::move(change), deadline);
    if (!changed) co_return changed.error();
    co_return std::move(list.taken);
}

}  // namespace repld::postgres
