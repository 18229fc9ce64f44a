// One summary for each failover. The new primary records it as an event, and the other nodes fetch
// it, so that `cluster explain` and the status page show it everywhere.
#pragma once

#include <optional>

#include "api/failover.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

class command_table;

class failover_summaries {
public:
    explicit failover_summaries(const node_services& services) : node_(services) {}

    void add_commands(command_table& table);
    // For data nodes. A witness fetches the summary when it is asked for it.
    void add_jobs(scheduler& jobs);
    // The last failover that a reachable node knows of, with what is left to do now. Takes half a
    // second at most.
    task<std::optional<api::failover_summary>> last();

private:
    [[nodiscard]] bool has_been_promoted();
    task<void> time_outage();
    // Brings the summary of this node's own failover up to date. Records its event when the outage
    // has ended, or has lasted too long.
    void record_own();
    void summarize_election();
    void announce(api::failover_summary summary);
    task<void> update();
    [[nodiscard]] std::optional<api::failover_summary> with_age() const;
    void check_resolved();
    void describe(api::failover_summary& summary) const;

    struct own_failover {
        timeline_id timeline = 0;
        bool began_unseen = false;  // before this daemon started
        bool announced = false;
    };

    node_services node_;
    std::optional<own_failover> own_;  // until its outage has ended
    std::optional<api::failover_summary> last_;
    boot_time promoted_at_{};
    timeline_id timed_ = 0;                    // of the last promotion whose outage was timed
    std::optional<boot_time> stopping_since_;  // of the old primary, in a switchover
    timeline_id recorded_ = 0;                 // of this node's last election that was looked at
    timeline_id fetched_ = 0;      // the cluster's, when the other nodes were last asked
    bool commits_waited_ = false;  // at that time
    std::pair<timeline_id, double> commit_outage_{};  // after this node's last failover, in seconds
};

}  // namespace repld
