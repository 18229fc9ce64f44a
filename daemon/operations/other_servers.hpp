// R34: during a pause, another database may have taken a member's address, as after
// pg_upgradecluster. Clients write to it, so the pause must not end. repld never stops that server.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

struct other_servers {
    std::optional<error> refusal{};
    std::vector<std::string> warnings{};
};

// Connects to the address of every data node. Precondition: this node is one of them.
[[nodiscard]] task<other_servers> find_other_servers(const node_services& node);

// The same for a pause that would end by itself, or whose primary is stopped. Reports the refusal.
class other_server_watch {
public:
    explicit other_server_watch(const node_services& node) : node_(node) {}
    void add_jobs(scheduler& jobs);
    [[nodiscard]] bool holds_pause() const { return holds_; }

private:
    task<void> check();

    node_services node_;
    bool holds_ = false;
};

}  // namespace repld
