// Takes this node's PostgreSQL out of service before it is stopped for maintenance: a primary hands
// its role over, and a standby leaves the synchronous set. Event loop only.
#pragma once

#include <cstdint>

#include "api/maintenance.hpp"
#include "api/request_context.hpp"
#include "features/maintenance/context.hpp"

namespace repld {

class paused_primary_restart;
class pooler_coordinator;
class unlogged_watch;

enum class stop_cause {
    restart,        // the server is expected back soon: apt, systemctl restart
    host_shutdown,  // the daemon ends too
};

class planned_stop {
public:
    planned_stop(const maintenance_context& node, pooler_coordinator& poolers,
                 paused_primary_restart& paused_primary, unlogged_watch& unlogged)
        : node_(node), poolers_(poolers), paused_primary_(paused_primary), unlogged_(unlogged) {}

    // Afterwards the server can be stopped without losing or delaying a commit. A primary is
    // already stopped then, except for a restart in a paused cluster. Every wait is bounded, or
    // follows the progress of the shutdown (R42).
    task<void> prepare(stop_cause cause);
    // The same for ExecStop= of PostgreSQL's unit.
    task<api::prepare_stop_response> prepare_unit_stop(api::prepare_stop_request request,
                                                       request_context context);

    // Notifies the other members, which then neither wait for this server nor choose it as a
    // successor. A restart's announcement ends by itself when the server is back.
    void announce(stop_cause cause);
    void cancel_announcement();
    // Returns when no switchover, election or commit depends on this node, or it has become the
    // primary.
    task<void> wait_until_dispensable();
    // R32: the primary is being restarted without a handover.
    [[nodiscard]] bool keeps_role() const { return keeps_role_; }

private:
    task<void> expire_announcement(std::uint64_t number);
    task<void> hand_over(stop_cause cause);
    task<bool> try_switchover(stop_cause cause, bool pause_poolers, node_set unfit);
    void warn_of_unfit_successor() const;
    task<void> stop_primary();
    task<void> outlast_primary();

    const maintenance_context& node_;
    pooler_coordinator& poolers_;
    paused_primary_restart& paused_primary_;
    unlogged_watch& unlogged_;
    bool preparing_ = false;
    bool keeps_role_ = false;
    bool host_shuts_down_ = false;
    bool prepared_for_shutdown_ = false;
    std::uint64_t announcements_ = 0;
};

}  // namespace repld
