// Writes the metadata schema where this node leads; elsewhere hands its events to the leader.
#pragma once

#include <optional>

#include "features/metadata/reachability.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"
#include "node/status_board.hpp"
#include "schema/metadata_writer.hpp"

namespace repld {

class metadata_keeper {
public:
    // The column if_lost of each member.
    using loss_verdicts = std::function<std::map<node_id, std::string>()>;
    metadata_keeper(const node_services& services, const status_board& board,
                    loss_verdicts if_lost);
    void add_jobs(scheduler& jobs);
    void soon() { job_.wake(); }
    // To the leader, if it can write them. Only a data node does this by itself.
    void hand_over_events();
    // Takes over the events that the previous daemon could not deliver.
    task<void> load_saved_events();
    // Call this before the daemon exits. The next one takes these events over.
    task<void> save_events();
    // An event of another node. The leader stores those of all nodes and shows them on its page.
    void receive(node_id from, const json& message);

private:
    void save_if_slot_report(const schema::event_row& report);
    task<void> store_saved_events();
    task<void> update(boot_time now);
    task<void> write();
    task<void> resume_reachability();
    void report_reachability(const std::vector<schema::node_row>& nodes, boot_time now);
    task<result<void>> recreate_database();

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    const status_board& board_;
    loss_verdicts if_lost_;
    schema::metadata_writer writer_;
    scheduler::handle job_;
    bool led_ = false;  // and was writable, in the last run
    boot_time writes_from_{};
    bool writing_ = false;
    bool failed_ = false;         // the last write
    json saved_ = json::array();  // the events in the file
    bool store_failed_ = false;   // the file may differ from saved_
    bool left_to_next_ = false;   // the next daemon writes them
    boot_time next_history_{};
    std::optional<reachability_tracker> reachability_;  // while this node is the primary
};

}  // namespace repld
