// `cluster status` and `cluster abort`, for a switchover and for the operations of the lock.
#pragma once

#include <functional>

#include "api/operations.hpp"
#include "node/commands/table.hpp"
#include "node/operation_lock.hpp"
#include "node/services.hpp"

namespace repld {

class asked_switchovers;

struct abort_context {
    cluster_service& cluster;
    peer_service& peers;
    event_service& events;
    operation_lock& operations;
    asked_switchovers& requested;
    std::function<task<bool>()> cancel_upgrade_trial;  // false: there is none
    std::function<api::cluster_summary()> summary;
};

void add_abort_commands(command_table& table, const abort_context& context);

}  // namespace repld
