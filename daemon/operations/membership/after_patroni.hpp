// `import patroni --finish`: removes what Patroni has left on every data node.
#pragma once

#include "node/commands/table.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

class slot_keeper;

struct import_context : node_services {
    slot_keeper& slots;
};

void add_import_command(command_table& table, const import_context& ctx);

// Before a server becomes a member: two managers must never act at once. Errors: refused.
[[nodiscard]] task<result<void>> check_no_other_manager(const node_services& ctx);

// Reports Patroni's member slots, which retain WAL for nobody.
void add_patroni_slots_job(scheduler& jobs, const import_context& ctx);

}  // namespace repld
