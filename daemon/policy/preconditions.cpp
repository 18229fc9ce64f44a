#include "policy/preconditions.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

namespace repld {

api::finding needs_first(api::finding failed, api::invocation first) {
    failed.hint =
        fmt::format("Run {} first{}.", first.quoted(),
                    failed.is == api::finding::verdict::blocked ? ", or use --force" : "");
    failed.first = std::move(first);
    return failed;
}

api::finding refusal_in_pause(const pause_note& pause) {
    api::finding failed{cause_id::pause, api::finding::verdict::refused, "the cluster is paused"};
    if (pause.work == 0) return needs_first(failed, api::invocation::of("cluster resume"));
    failed.hint = fmt::format("Wait for the operation that has paused it: {}.", pause.reason);
    return failed;
}

absence_effect effect_of_absence(const cluster_state& state, const node_set& streaming,
                                 node_id standby) {
    if (!state.sync || !state.sync->members.contains(standby)) return absence_effect::none;
    const auto confirms = [&](node_id id) {
        return id != standby && state.sync->members.contains(id);
    };
    if (std::cmp_greater_equal(std::ranges::count_if(streaming, confirms),
                               state.settings.synchronous))
        return absence_effect::none;
    return state.settings.strict ? absence_effect::blocks : absence_effect::degrades;
}

bool commits_depend_on(const cluster_snapshot& now, node_id id) {
    node_set streaming;
    for (const auto& [other, status] : now.reachable)
        if (status->streaming && other != now.leader) streaming.insert(other);
    return (id == now.leader || streaming.contains(id)) &&
           effect_of_absence(now.state, streaming, id) == absence_effect::blocks;
}

}  // namespace repld
