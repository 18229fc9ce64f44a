#include "policy/successors.hpp"

#include "core/ranking.hpp"
#include "policy/verdicts.hpp"

namespace repld {

std::vector<node_id> successors(const cluster_snapshot& now, handover kind) {
    std::vector<contender> able;
    for (const auto& [id, status] : now.reachable) {
        if (id == now.state.leader || !status->streaming || !may_take_over(*status) ||
            !agreed_obstacles(now.state, id).empty() ||
            has_obstacle(*status, api::obstacle_cause::held_back))
            continue;
        if (kind == handover::planned && (status->upstream != now.state.leader ||
                                          status->replay_paused || status->shutting_down))
            continue;
        contender& one = able.emplace_back(contender_of(id, status->ready));
        if (has_obstacle(*status, api::obstacle_cause::lag)) one.fit = fitness::unfit;
        // The former primary of a switchover has to follow; after a failover the other standbys do.
        for (const auto& [other, its] : now.reachable)
            if ((other == now.state.leader) == (kind == handover::planned))
                one.refuses += its->cannot_follow.contains(id) ? 1 : 0;
    }
    std::vector<node_id> ids;
    for (const contender& each : ranked(now.state, std::move(able))) ids.push_back(each.id);
    return ids;
}

}  // namespace repld
