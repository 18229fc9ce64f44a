// Which servers this node tries to follow next. Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/cluster_state.hpp"
#include "core/time.hpp"

namespace repld {

// Soon after the start and after a change that a person makes, then rarely, since each refusal is a
// line in the log of the other server.
inline constexpr duration trial_interval = std::chrono::minutes(2);

class due_trials {
public:
    // The next member after this one comes first, so that not all begin with the same server. A
    // new member is tried by all others, which do not try each other again for it.
    [[nodiscard]] std::vector<node_id> at(const cluster_state& s, node_id self, boot_time now);
    void tried(const member& other, boot_time now);

private:
    struct trial {
        nonce identity = 0;
        std::string conninfo;
        boot_time next{};
    };
    std::map<node_id, trial> last_;
    cluster_settings settings_{};
};

}  // namespace repld
