// `cluster abort`, and the operations of the lock for `cluster status`.
#pragma once

#include <functional>
#include <optional>

#include "api/operations.hpp"
#include "commands/table.hpp"
#include "operations/lock.hpp"
#include "services/services.hpp"

namespace repld {

class asked_switchovers;

struct abort_context {
    cluster_service& cluster;
    peer_service& peers;
    event_service& events;
    operation_lock& operations;
    asked_switchovers& requested;
    std::function<task<bool>()> cancel_upgrade_trial;  // false: there is none
};

void add_abort_commands(command_table& table, const abort_context& context);

// The restore, upgrade or clone on this host, else the one on the leader's if that answers.
task<std::optional<api::host_operation>> find_host_operation(const cluster_service& cluster,
                                                             peer_service& peers,
                                                             const operation_lock& operations);

}  // namespace repld
