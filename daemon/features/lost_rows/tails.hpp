// Tells the record of damage what this node had beyond a fork, which settles a failover's loss.
#pragma once

#include <optional>

#include "api/damage.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld::lost {

// Completes `facts` with this node, the time and the cluster's history. An attempt that has found
// less than an earlier one changes nothing. Returns once the record is saved.
task<void> record_tail(node_services node, wal_position fork, api::tail_facts facts);
// The failover, if any, for which this node has yet to tell its tail.
[[nodiscard]] std::optional<api::damage_entry> unsettled_failover(const node_services& node);
// For the reports that no entry names, as those of earlier releases.
task<void> record_old_reports(node_services node, std::vector<std::string> ids);

// A former primary whose WAL ends at the fork follows without a rejoin.
class empty_tail_watch {
public:
    explicit empty_tail_watch(const node_services& node) : node_(node) {}
    void add_jobs(scheduler& jobs);

private:
    // The fork, if this node's WAL ended there and the record does not say so yet.
    std::optional<wal_position> find_empty_tail();
    task<void> record();

    node_services node_;
    wal_position end_{};  // on the last timeline of its own, as last seen
};

}  // namespace repld::lost
