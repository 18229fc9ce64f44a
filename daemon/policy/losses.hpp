// Whether commits that clients were told had succeeded are gone: the verdict on the failovers and
// the tails in the record of damage (R59). Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/damage.hpp"
#include "core/cluster_state.hpp"

namespace repld {

using damage_list = std::vector<api::damage_entry>;

// `entry`: a failover or a tail in `record`.
[[nodiscard]] failover_loss loss_of(const damage_list& record, const api::damage_entry& entry);
// The former primary of that failover has returned, whatever it could tell.
[[nodiscard]] bool is_settled(const damage_list& record, const api::damage_entry& failover);
// Null: there is none.
[[nodiscard]] const api::damage_entry* failover_to(const damage_list& record, timeline_id successor,
                                                   node_id failed);
// The WAL of that tail was left behind in this failover.
[[nodiscard]] bool is_tail_of(const api::damage_entry& tail, const api::damage_entry& failover);

// The losses, certain or possible, that an operator has yet to acknowledge. An unknown loss of a
// synchronous failover is not among them.
[[nodiscard]] damage_list open_losses(const damage_list& record);
// One of them as a clause, and as a finding.
[[nodiscard]] std::string describe_loss(const damage_list& record, const api::damage_entry& loss);
[[nodiscard]] diagnostic diagnose_loss(const damage_list& record, const api::damage_entry& loss);

// Nothing: no member has recorded a tail with that report.
[[nodiscard]] std::optional<api::incident_verdict> verdict_on(const damage_list& record,
                                                              const std::string& incident);
// Its saved rows may be the only trace of commits that nobody has dealt with.
[[nodiscard]] bool must_keep_rows(const damage_list& record, const std::string& incident);

// The cluster has left its own timeline `of` only by elections in synchronous mode.
[[nodiscard]] bool was_left_synchronously(const cluster_state& state, timeline_id of);

}  // namespace repld
