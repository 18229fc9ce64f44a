#include "report/status/status_rounds.hpp"

#include <algorithm>
#include <utility>

namespace repld {

namespace {

// A common beat may come a little earlier than the end of the pause.
bool has_rested(duration since, duration rest) {
    return since >= rest * 9 / 10;
}

node_status without_figures(node_status s) {
    s.receive = s.replay = {};
    s.lag_seconds = 0.0;
    s.replay_age_seconds.reset();
    s.lease_left_ms = 0;
    s.paused_ms = 0;
    if (s.archive) s.archive = {.advancing = s.archive->advancing, .verdict = s.archive->verdict};
    s.ready = s.ready.without_figures();
    return s;
}

bool uses_figures(const member& to, const node_status& own) {
    if (to.role == node_role::witness || own.is_witness()) return false;
    return own.leads || to.id == own.leader;
}

}  // namespace

void status_rounds::told_all(const node_status& own, boot_time now) {
    told_ = without_figures(own);
    told_at_ = told_data_at_ = now;
}

std::vector<node_id> status_rounds::due(const node_status& own, const cluster_state& known,
                                        boot_time now) {
    const bool all =
        has_rested(now - told_at_, witness_status_rest) || without_figures(own) != told_;
    const bool data = !own.is_witness() && has_rested(now - told_data_at_, status_rest);
    std::vector<node_id> ids;
    for (const member& m : known.members)
        if (m.id != own.id && (all || (data && m.role == node_role::data) || uses_figures(m, own)))
            ids.push_back(m.id);
    if (data) told_data_at_ = now;
    if (all) told_all(own, now);
    return ids;
}

duration status_rounds::pause(duration interval, bool crowded) {
    return crowded ? std::max(2 * interval, status_rest) : interval;
}

}  // namespace repld
