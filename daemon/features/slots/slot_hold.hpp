// Logical consumers that may skip changes after a failover: warns of them, and keeps them out until
// an operator acknowledges the risk (R48).
#pragma once

#include "features/slots/slot_access.hpp"
#include "node/commands/table.hpp"

namespace repld {

// Gives a slot's name to the slot that `create_sql` makes, so that no consumer can take it.
task<result<void>> replace_slot(slot_session& session, std::string name, std::string create_sql,
                                std::string database);
// Puts a physical slot in the place of a logical one, so that the consumer can neither connect nor
// create a new one. May be repeated.
task<result<void>> lock_out(slot_session& session, const std::string& name);

class slot_holder {
public:
    slot_holder(const node_services& services, slot_store& store)
        : node_(services), store_(store) {}
    void add_commands(command_table& table);

    // Before a promotion, so that no consumer gets in first: occupies the slots of these names, and
    // reserves the names that are free. The next enforce() ends what the record does not ask for.
    task<void> prepare(slot_session& session, server_slots local, slot_names names);
    // On a primary: brings the slots in line with the record.
    task<void> enforce();
    // On a standby, after a promotion that has failed.
    task<void> stand_down();
    // Updates the health verdict.
    void warn() const;

private:
    task<result<void>> enforce_in(slot_session& session);
    task<result<api::acknowledge_slots_response>> acknowledge(
        api::acknowledge_slots_request request, const request_context& call);

    node_services node_;
    slot_store& store_;
    std::shared_ptr<bool> changing_ = std::make_shared<bool>(false);
    bool may_have_sentries_ = true;  // also those of the previous daemon
    slot_names occupied_;
};

}  // namespace repld
