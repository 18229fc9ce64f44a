// The leader's part of a join. A member that joins again has moved (membership/entry.hpp). A new
// host may replace one that is gone for good.
#pragma once

#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class access_keeper;
class host_proofs;
class slot_keeper;

struct admission_context : node_services {
    const host_proofs& proofs;
    slot_keeper& slots;
    access_keeper& access;
};

void add_admission_commands(command_table& table, const admission_context& ctx);

}  // namespace repld
