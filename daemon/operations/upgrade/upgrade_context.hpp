// What the major upgrade uses of its node.
#pragma once

#include <filesystem>
#include <string>

#include "node/operation_lock.hpp"
#include "node/services.hpp"

namespace repld {

class pooler_coordinator;
struct rejoin_context;

struct upgrade_context : node_services {
    operation_lock& operations;
    pooler_coordinator& poolers;
    const rejoin_context& rejoining;
    // Where the node finds the programs of the new version until the cluster state names them.
    std::string& new_programs;
};

// Where the logs of the latest pg_upgrade of each kind are kept: "check", "upgrade", "measure".
[[nodiscard]] inline std::filesystem::path upgrade_logs(const host_service& host,
                                                        const char* kind) {
    return host.config.paths.state / "upgrade-logs" / kind;
}

}  // namespace repld
