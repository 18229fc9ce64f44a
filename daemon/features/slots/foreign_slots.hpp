// The slots of other tools and of logical consumers that are left on a former primary. Data nodes
// only.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "features/slots/other_slots.hpp"
#include "node/services.hpp"
#include "postgres/client/connection.hpp"

namespace repld {

class foreign_slot_keeper {
public:
    explicit foreign_slot_keeper(const node_services& services);
    // Records which slots have consumers on this server. A restarted daemon must know that
    // before it moves a slot. False: the write failed.
    task<bool> remember();
    // On a standby: advances or drops the slots whose consumers now read from `upstream`.
    task<void> follow(postgres::connection& upstream, node_id id);

private:
    // They follow the slot of the same name on the primary. WAL that was confirmed there is not
    // needed here.
    task<void> advance_physical(postgres::connection& upstream, node_id id);
    task<void> free_disk_space(std::vector<postgres::slot_facts> idle);
    task<void> drop_replaced_logical(postgres::connection& upstream, node_id id);

    cluster_service& cluster_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    boot_time next_physical_check_{};
    boot_time next_logical_check_{};
    slot_memory seen_;                 // as seen last
    std::optional<slot_memory> kept_;  // as it is on the disk
    std::set<std::string> moved_;      // each is reported once
};

}  // namespace repld
