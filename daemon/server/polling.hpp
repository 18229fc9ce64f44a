// How long the local server may go without a look. Pure.
#pragma once

#include <optional>
#include <string>

#include "core/action.hpp"
#include "core/server.hpp"
#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

struct polling_facts {
    bool leads = false;
    // A standby that streams from the leader, which renews its lease; no switchover is under way.
    bool follows = false;
    bool sees_files = false;  // a promotion by hand shows at once
    lsn received{};
};

class polling_pace {
public:
    // After each look. Never longer than `heartbeat_interval`.
    [[nodiscard]] duration next(const polling_facts& now, duration heartbeat_interval);

private:
    lsn received_{};  // at the look before
};

// Tells that this node does not know the state of its server, once for each reason. Pure.

// Such a node does not vote, lead, or end at once.
class unknown_notice {
public:
    [[nodiscard]] std::optional<note> look(const server_observation& seen, boot_time now);

private:
    std::optional<boot_time> since_;
    std::string told_;  // the reason that was told last
};

}  // namespace repld
