// `standby switchover --at`. The plan is in the register, so it outlives commands and daemons. When
// the leader's wall clock reaches the time, its daemon begins the switchover like a request of a
// person, with all checks.
#pragma once

#include <string>

#include "async/asio.hpp"
#include "core/cluster_state.hpp"

namespace repld {

class local_node;

// Exact to the second.
[[nodiscard]] std::string hour_text(duration since_1970);

class planned_watch {
public:
    explicit planned_watch(local_node& here);
    task<void> run();
    void stop() { timer_.cancel(); }

private:
    task<void> look_at(planned_switchover plan);
    task<void> drop(planned_switchover plan, std::string why);

    local_node& here_;
    asio::steady_timer timer_;
};

}  // namespace repld
