// Physical slots of other tools on this server, when it is a standby (loops/other_slots.hpp).
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "postgres/client/connection.hpp"
#include "slots/other_slots.hpp"

namespace repld {

class local_node;

class foreign_slot_keeper {
public:
    explicit foreign_slot_keeper(local_node& here) : here_(here) {}
    // Writes down which slots have consumers on this server. A restarted daemon must know that
    // before it moves a slot. False: the write failed.
    task<bool> remember();
    // Those left from the time as primary. They follow the slot of the same name on the primary,
    // where their consumer reads now. WAL that was confirmed there is not needed here.
    task<void> move(postgres::connection& upstream, node_id id);

private:
    task<void> give_way(std::vector<postgres::slot_facts> idle);

    local_node& here_;
    boot_time next_look_{};
    slot_memory seen_;                 // as seen last
    std::optional<slot_memory> kept_;  // as it is on the disk
    std::set<std::string> moved_;      // each is told once
};

}  // namespace repld
