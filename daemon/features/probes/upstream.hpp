// The daemon's connection to the upstream of its standby. It shows whether the upstream answers,
// and carries all queries to it.
#pragma once

#include <functional>

#include "features/slots/foreign_slots.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"
#include "postgres/client/connection.hpp"

namespace repld {

class upstream_probe {
public:
    // `on_missing_wal` gets the upstream that no longer has the WAL which this standby needs, or 0.
    upstream_probe(const node_services& services, foreign_slot_keeper& foreign_slots,
                   std::function<void(node_id)> on_missing_wal);
    void add_jobs(scheduler& jobs);
    void soon() { job_.wake(); }
    // The standby has another upstream or state now, of which earlier probes say nothing.
    void forget_failure();
    [[nodiscard]] bool answers() const { return answers_; }

private:
    task<void> probe();
    task<void> ask(postgres::connection& upstream, node_id id);
    task<void> check_needed_wal(postgres::connection& upstream, node_id id);

    cluster_service& cluster_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    foreign_slot_keeper& foreign_slots_;
    std::function<void(node_id)> on_missing_wal_;
    scheduler::handle job_;
    std::unique_ptr<postgres::connection> session_;
    node_id connected_to_ = 0;
    bool answers_ = false;
};

}  // namespace repld
