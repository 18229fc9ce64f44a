#include "node/unprotected.hpp"

#include <algorithm>

namespace repld {

std::map<node_id, std::string> unprotected_members(const cluster_state& state,
                                                   const peer_service& peers) {
    std::map<node_id, std::string> found;
    for (const member& m : state.members) {
        const node_status* const status = peers.status(m.id);
        if (m.role != node_role::data || status == nullptr) continue;
        const std::string why = status->unprotected.value_or("");
        if (!why.empty())
            found[m.id] = "unprotected against a failing, hanging or damaged archive: " + why;
    }
    return found;
}

bool is_protected_everywhere(const cluster_state& state, const peer_service& peers) {
    return std::ranges::all_of(state.members, [&](const member& m) {
        const node_status* const status = peers.status(m.id);
        return m.role != node_role::data || (status != nullptr && status->unprotected == "");
    });
}

}  // namespace repld
