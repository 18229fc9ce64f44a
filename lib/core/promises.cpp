#include "core/promises.hpp"

#include <algorithm>

#include "core/rules.hpp"
#include "core/sync_set.hpp"

namespace repld {

accepted_value newest_of(const std::map<node_id, promise_answer>& promises,
                         const std::optional<accepted_value>& own) {
    accepted_value best = own.value_or(accepted_value{});
    if (!in_force(rule::adopt_newest)) return best;
    for (const auto& [id, promise] : promises)
        if (promise.promised && promise.accepted &&
            (in_force(rule::version_order) ? best.older_than(*promise.accepted)
                                           : best.under < promise.accepted->under))
            best = *promise.accepted;
    return best;
}

wal_position measured(const cluster_state& newest_value, const std::optional<wal_position>& claimed,
                      const std::optional<wal_position>& settled,
                      const std::vector<wal_position>& ancestors) {
    if (!claimed) return {};
    const wal_position position = by_history(newest_value, ancestors, *claimed);
    if (newest_value.gave_out(position.timeline)) return locate(newest_value, position).counts;
    return settled ? locate(newest_value, *settled).counts : wal_position{};
}

bool shows_unproven(const cluster_state& newest_value, node_id id, const prevote_answer& a) {
    return may_follow_renumbered(newest_value, a) ||
           (a.position && is_unproven(newest_value, id, a.origin, a.position->timeline));
}

bool could_lead(const cluster_state& newest_value, node_id id, const prevote_answer& a) {
    return a.could_lead && !shows_unproven(newest_value, id, a) &&
           (!in_force(rule::candidate_in_s) || !newest_value.sync ||
            newest_value.sync->members.contains(id));
}

unsigned turned_away_by(node_id id, const node_set& own,
                        const std::map<node_id, prevote_answer>& opinions) {
    unsigned count = own.contains(id) ? 1 : 0;
    for (const auto& [from, opinion] : opinions)
        if (opinion.cannot_follow.contains(id)) ++count;
    return count;
}

bool asks_for_all(const cluster_state& value) {
    return in_force(rule::unsure_asks_everybody) && value.sync && value.sync->slack() == 0;
}

bool unsure_data_counts(const cluster_state& value, node_id id, node_id candidate) {
    return asks_for_all(value) &&
           !(id == value.leader && id != candidate && may_continue_alone(value));
}

timeline_id next_timeline(const cluster_state& value,
                          const std::map<node_id, prevote_answer>& opinions,
                          const std::map<node_id, promise_answer>& promises, node_id forced_on) {
    timeline_id highest = value.last_timeline();
    timeline_id shown = value.shown;
    const auto hear = [&](const auto& answer) {
        if (answer.position) highest = std::max(highest, answer.position->timeline);
        shown = std::max(shown, answer.origin.shown);
    };
    for (const auto& [id, opinion] : opinions) hear(opinion);
    for (const auto& [id, promise] : promises) hear(promise);
    if (in_force(rule::shown_not_assigned)) highest = std::max(highest, shown);
    if (forced_on == 0) return highest + 1;
    // R41: ahead of the next elections among the lost nodes, and a different step on each node, in
    // case they are forced too.
    const auto earlier = std::count_if(value.members.begin(), value.members.end(), [&](auto& m) {
        return m.role == node_role::data && m.id < forced_on;
    });
    return highest + 3 + 2 * static_cast<timeline_id>(earlier);
}

}  // namespace repld
