// Reports the outcome of every server task of the core to the health monitor. Event loop only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "core/event.hpp"
#include "node/health.hpp"

namespace repld {

class task_health {
public:
    explicit task_health(health_monitor& health) : health_(health) {}

    void begin(std::uint64_t task, const server_task& what);
    // Every event from the local server: task outcomes and observations.
    void see(const event& e, boot_time now);

private:
    void end(const server_task_done& done, boot_time now);
    void observe(const server_observation& seen, boot_time now);

    health_monitor& health_;
    std::uint64_t task_ = 0;
    std::optional<activity> running_;
    std::optional<commit_rule> rule_, failed_rule_;  // of the running task; of the last failure
    boot_time idle_since_{};
    std::map<std::string, activity> failed_;  // by action
};

}  // namespace repld
