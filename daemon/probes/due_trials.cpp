#include "probes/due_trials.hpp"

#include <algorithm>

namespace repld {

std::vector<node_id> due_trials::at(const cluster_state& s, node_id self, boot_time now) {
    if (s.settings != settings_) last_.clear();
    settings_ = s.settings;
    std::erase_if(last_, [&](const auto& entry) { return s.find(entry.first) == nullptr; });
    std::vector<node_id> due;
    for (const member& m : s.members) {
        if (m.role != node_role::data || m.id == self) continue;
        const auto last = last_.find(m.id);
        const bool known = last != last_.end() && last->second.identity == m.identity &&
                           last->second.conninfo == m.conninfo;
        if (!known || now >= last->second.next) due.push_back(m.id);
    }
    std::sort(due.begin(), due.end());
    std::rotate(due.begin(), std::upper_bound(due.begin(), due.end(), self), due.end());
    return due;
}

void due_trials::tried(const member& other, boot_time now) {
    last_[other.id] = {other.identity, other.conninfo, now + trial_interval};
}

}  // namespace repld
