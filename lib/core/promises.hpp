// Evaluates the answers to a candidate: the newest value among them, positions by that value,
// whether S is certain of its leader alone, and the next timeline.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "core/message.hpp"

namespace repld {

// R5: the newest value among the promises and the candidate's own accepted value.
[[nodiscard]] accepted_value newest_of(const std::map<node_id, promise_answer>& promises,
                                       const std::optional<accepted_value>& own);

// How much of another node's position counts by the newest value that a majority knows. On a
// timeline that this value did not give out, only the part before that timeline counts (R26).
[[nodiscard]] wal_position measured(const cluster_state& newest_value,
                                    const std::optional<wal_position>& claimed,
                                    const std::optional<wal_position>& settled,
                                    const std::vector<wal_position>& ancestors);

// R26: an answer shows a timeline that the last leader's promotion may have taken instead of the
// assigned one, so it may hold commits that measured() leaves out.
template <class Answer>
[[nodiscard]] bool may_follow_renumbered(const cluster_state& newest_value, const Answer& a) {
    return a.position && a.position->timeline > newest_value.last_timeline() &&
           a.origin.source == newest_value.leader;
}

// R26: the opinion of `id` shows WAL that may or may not be the cluster's.
[[nodiscard]] bool shows_unproven(const cluster_state& newest_value, node_id id,
                                  const prevote_answer& a);

// A node that has missed the newest value may think itself still in S (R20).
[[nodiscard]] bool could_lead(const cluster_state& newest_value, node_id id,
                              const prevote_answer& a);

// The number of nodes that the server of `id` refused as standbys at their last trial. They could
// not follow it until its pg_hba.conf is corrected. `own`: the servers that refused the candidate.
[[nodiscard]] unsigned turned_away_by(node_id id, const node_set& own,
                                      const std::map<node_id, prevote_answer>& opinions);

// S guarantees only the leader's data. A member whose data went back still counts here, unlike in a
// set with slack (R25): without it q could never be reached.
[[nodiscard]] bool asks_for_all(const cluster_state& value);
// R25, R34: whether a member of S whose data may have gone back still counts for `candidate`. A
// paused primary does not, because its lost WAL may be the only record of commits.
[[nodiscard]] bool unsure_data_counts(const cluster_state& value, node_id id, node_id candidate);

// R26: the number after the highest that any node has shown. `promises` has the candidate's own.
// `forced_on`: the candidate, if it forces a quorum.
[[nodiscard]] timeline_id next_timeline(const cluster_state& value,
                                        const std::map<node_id, prevote_answer>& opinions,
                                        const std::map<node_id, promise_answer>& promises,
                                        node_id forced_on);

}  // namespace repld
