// Switchovers that were requested from this leader and that the core has not begun or refused yet.
// Until then the command waits for the target and makes the checks, and the core knows nothing of
// them. `cluster abort` cancels them too.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/cluster_state.hpp"
#include "node/node_status.hpp"

namespace repld {

struct asked_switchover : waiting_switchover {
    enum class stage {
        waits,    // or is checked
        aborted,  // it never begins
        ordered   // the core has it, and decides
    };
    stage at = stage::waits;
    std::string aborted_by{};

    [[nodiscard]] bool is_aborted() const { return at == stage::aborted; }
};

class asked_switchovers {
public:
    // It is in the list until its command lets go of it.
    [[nodiscard]] std::shared_ptr<asked_switchover> add(node_id to, std::string by = {});
    // Their targets.
    [[nodiscard]] node_set at(asked_switchover::stage stage) const;
    // Those that wait, the oldest first.
    [[nodiscard]] std::vector<waiting_switchover> waiting() const;
    void abort(const std::string& by);

private:
    std::vector<std::weak_ptr<asked_switchover>> all_;
};

}  // namespace repld
