// The commands `doctor`, `node check` and `node status`, and the report that each node makes for
// `doctor`.
#pragma once

#include "node/services.hpp"

namespace repld {

class command_table;
class host_proofs;
class server_inquiry;
class slot_keeper;
class status_reporter;

struct doctor_context : node_services {
    const host_proofs& proofs;
    const slot_keeper& slots;
    server_inquiry& inquiry;
    async::disk_worker& server_disks;  // see checks/server_disks.hpp
    const status_reporter& status;
};

void add_doctor_commands(command_table& table, const doctor_context& context);

}  // namespace repld
