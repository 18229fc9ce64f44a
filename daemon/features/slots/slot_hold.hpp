// Logical consumers that may be ahead of the primary: warns of them, and keeps them out until an
// operator acknowledges the risk (R48).
#pragma once

#include "features/slots/slot_access.hpp"
#include "node/commands/table.hpp"

namespace repld {

// Copies slots of one database, by source and target, the moment that recovery ends. A consumer
// that connects then confirms its own position, and the slot would lose the changes before it.
task<void> copy_at_promotion(node_services node, std::string database,
                             std::map<std::string, std::string> names);

// Copies `source` to the held name of `slot`, unless it has passed `fork`. False: it had.
task<result<bool>> save_position(slot_session& session, slot_info slot, std::string source,
                                 lsn fork);
// Puts a physical slot in the place of a logical one, so that the consumer can neither connect nor
// create a new one. May be repeated.
task<result<void>> lock_out(slot_session& session, const std::string& name);

class slot_acknowledger {
public:
    slot_acknowledger(const node_services& services, slot_store& store)
        : node_(services), store_(store) {}
    void add_commands(command_table& table);
    // Updates the health verdict.
    void warn() const;

private:
    task<result<api::acknowledge_slots_response>> acknowledge(
        api::acknowledge_slots_request request, const request_context& call);

    node_services node_;
    slot_store& store_;
};

}  // namespace repld
