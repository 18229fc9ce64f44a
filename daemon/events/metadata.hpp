// Writes the metadata schema where this node leads; elsewhere hands its events to the leader.
#pragma once

#include <string>

#include "async/asio.hpp"
#include "schema/metadata_writer.hpp"

namespace repld {

class local_node;

class metadata_keeper {
public:
    explicit metadata_keeper(local_node& here);
    task<void> run();
    void soon() { timer_.cancel(); }
    // To the leader, if it can write them. Only run() of a data node does this by itself.
    void hand_over_events();
    // An event of another node.
    void add_event(schema::event_row row) { writer_.add_event(std::move(row)); }

private:
    task<void> write();
    task<result<void>> recreate_database();

    local_node& here_;
    schema::metadata_writer writer_;
    asio::steady_timer timer_;
    bool failed_ = false;  // the last write
    boot_time next_history_{};
};

}  // namespace repld
