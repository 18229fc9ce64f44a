// States in which a guarantee of the cluster is not in force although no task fails. They go to the
// health monitor.
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "core/cluster_state.hpp"
#include "core/server.hpp"
#include "node/health.hpp"
#include "policy/snapshot.hpp"
#include "postgres/server/server_types.hpp"
#include "postgres/server/session/reload_errors.hpp"
#include "server/inspect/server_disks.hpp"

namespace repld {

// The primary's finding if commits wait for fewer standbys than `synchronous` says. It has no
// grace period, and is a notice if the operator intends the absence of those standbys.
[[nodiscard]] std::optional<diagnostic> judge_synchronous(const cluster_snapshot& now,
                                                          const node_status& primary,
                                                          const server_observation& seen);

// After each observation: does the server hold this cluster's database, and can the WAL that a
// backup tool streams from it be restored?
void check_history(health_monitor& health, const cluster_state& state, node_id self,
                   const server_observation& seen,
                   const std::vector<postgres::sender_facts>& senders);

// Yields one JSON object. It reads no table.
[[nodiscard]] std::string configuration_question();
[[nodiscard]] std::vector<diagnostic> judge_configuration(
    const nlohmann::json& facts, const std::vector<postgres::config_error>& disabled,
    const cluster_state& state);

struct replay_stall {
    duration lasted{};
    bool may_be_elected = true;
    bool exceeds_retention = false;  // more WAL than slot_retention waits for replay
};
// `session`: a row of postgres::replay_conflicts_sql() with max_standby_streaming_delay as "limit",
// if there is one. A query within that limit is a notice on a node that cannot be elected.
[[nodiscard]] std::vector<diagnostic> judge_replay(const nlohmann::json& session,
                                                   const replay_stall& stall);

// `segment_bytes`: wal_segment_size; 0: not known. `unarchived`: the files that wait for the
// archiver.
[[nodiscard]] std::vector<diagnostic> judge_disks(const std::vector<server_disk>& disks,
                                                  std::uint64_t segment_bytes,
                                                  std::size_t unarchived = 0);

}  // namespace repld
