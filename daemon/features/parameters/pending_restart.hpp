// The parameters of the local server that wait for a restart, for this node's status. They are the
// ones that `cluster restart --pending` finds. Event loop only.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "node/services.hpp"

namespace repld {

class pending_restart_watch {
public:
    // Asks the server only if its configuration `stamp` has changed, or the answer may be outdated.
    task<void> update(const node_services& node, std::string stamp);
    // Empty as soon as the server has been restarted.
    [[nodiscard]] std::vector<std::string> parameters(const node_services& node) const;

private:
    std::vector<std::string> parameters_;
    pid_t postmaster_ = 0;
    std::string stamp_;
    boot_time due_{};
};

}  // namespace repld
