// The daemon's connection to the upstream of its standby. It shows people whether the upstream
// answers, and serves all questions to it.
#pragma once

#include <string>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "postgres/client/connection.hpp"
#include "slots/foreign_slots.hpp"

namespace repld {

class local_node;

class upstream_probe {
public:
    upstream_probe(local_node& here, foreign_slot_keeper& foreign_slots);
    task<void> run();
    void soon() { timer_.cancel(); }
    // The standby has another upstream or state now, of which earlier probes say nothing.
    void forget_failure();
    [[nodiscard]] bool answers() const { return answers_; }

private:
    task<void> ask(postgres::connection& upstream, node_id id);
    task<void> look_for_needed_wal(postgres::connection& upstream, node_id id);
    // logical_slots.cpp
    task<void> drop_replaced_slots(postgres::connection& upstream, node_id id);

    local_node& here_;
    foreign_slot_keeper& foreign_slots_;
    asio::steady_timer timer_;
    bool answers_ = false;
    boot_time next_slots_look_{};
};

}  // namespace repld
