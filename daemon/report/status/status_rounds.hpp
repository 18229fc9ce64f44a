// Which members are told this node's status at the end of a heartbeat interval. Pure.
//
// A change that people see goes to all of them. Some figures never rest (positions, ages, the
// lease); they go to those who use them all the time: the leader writes them into the schema, and
// the health check of a data node compares itself with the primary. Whoever else is asked by a
// person asks for them (status_exchange.hpp). If every member told every other one, 30 nodes would
// send 870 messages in each interval, and a witness of many clusters would do little else than
// read.
#pragma once

#include <vector>

#include "core/cluster_state.hpp"
#include "core/time.hpp"
#include "node/node_status.hpp"

namespace repld {

// All members are told at least this often: a message may be lost.
inline constexpr duration status_rest = std::chrono::seconds(10);
// The same between a witness and the others, who use nothing of it but the changes.
inline constexpr duration witness_status_rest = std::chrono::minutes(2);

class status_rounds {
public:
    // From now on they count as told.
    [[nodiscard]] std::vector<node_id> due(const node_status& own, const cluster_state& known,
                                           boot_time now);
    // Every member has been told.
    void told_all(const node_status& own, boot_time now);
    // Until the next round. `crowded`: the process has other nodes, whose rounds cost as much.
    [[nodiscard]] static duration pause(duration interval, bool crowded);

private:
    node_status told_;          // without the figures that never rest
    boot_time told_at_{};       // to every member
    boot_time told_data_at_{};  // between data nodes
};

}  // namespace repld
