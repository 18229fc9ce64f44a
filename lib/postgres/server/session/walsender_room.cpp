#include "postgres/server/session/walsender_room.hpp"

#include <algorithm>

#include "postgres/server/control/rule.hpp"

namespace repld::postgres {

std::vector<sender_facts> walsenders_in_the_way(const observation& seen,
                                                const member_names& members) {
    constexpr duration commits_blocked_after = std::chrono::seconds(3);
    constexpr int needed_by_clone = 2;
    std::vector<sender_facts> idle;
    std::vector<sender_facts> streaming;
    if (!seen.parameters) return {};
    int available = seen.parameters->max_wal_senders - (seen.session_is_walsender ? 1 : 0);
    // A base backup streams its WAL through a second connection, under any name.
    const bool backs_up = std::ranges::count(seen.senders, "backup", &sender_facts::state) > 0;
    for (const sender_facts& sender : seen.senders) {
        const std::string& name = sender.application_name;
        if (name == copy_name || name == catch_up_name) continue;
        --available;
        const bool is_member = std::ranges::any_of(
            members, [&](const auto& each) { return same_name(each.second, name); });
        if (is_member || name == "repld" || name == "pg_basebackup" ||
            (backs_up && !sender.logical) || sender.sync_priority > 0 ||
            std::ranges::count(seen.sync_waits, sender.pid, &sync_wait::pid) > 0)
            continue;
        (sender.state == "startup" ? idle : streaming).push_back(sender);
    }
    if (seen.core.longest_commit_wait < commits_blocked_after || available >= needed_by_clone)
        return {};
    idle.resize(std::min(idle.size(), static_cast<std::size_t>(needed_by_clone - available)));
    if (!idle.empty() || streaming.empty() || available > 0) return idle;
    return {streaming.back()};
}

}  // namespace repld::postgres
