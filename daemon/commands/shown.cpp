// `cluster status`.
#include "commands/table.hpp"
#include "runtime/node_parts.hpp"
#include "status/node_status.hpp"
#include "status/status_exchange.hpp"

namespace repld {

task<json> api_cluster_status(node_parts& here, command_call) {
    const json all = daemon_status(here);
    json told = json::object();
    for (const char* key :
         {"cluster", "leader", "term", "paused", "pause", "operation", "waiting_operations"})
        told[key] = all.value(key, json());
    co_return answer(std::move(told));
}

}  // namespace repld
