// The actions that the core asks for, to be carried out in this order. A `persist` comes before the
// actions that rely on it. The core holds those back until `disk_done` reports the write (R1).
#pragma once

#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/durable_state.hpp"
#include "core/error.hpp"
#include "core/message.hpp"
#include "core/result.hpp"
#include "core/server.hpp"

namespace repld {

struct persist {
    std::uint64_t sequence = 0;
    durable_state state;
};

struct send {
    node_id to = 0;
    envelope from;
    message body;
};

struct run_server_task {
    std::uint64_t task = 0;
    server_task what;
};

// Look at PostgreSQL now, not at the next interval.
struct observe_now {};

enum class severity { debug, info, notice, warning, error };

// A decision or a finding, in one sentence, with its evidence (P6). `name` is the event's name in
// the metadata schema; empty: for the log only.
struct note {
    severity level = severity::info;
    std::string name;
    std::string text;
    std::vector<std::pair<std::string, std::string>> evidence{};
};

struct reply {
    std::uint64_t request = 0;
    result<void> outcome;
};

// R30. The guard kills the server at `armed_until`, unless a later order moves that time. Without a
// time the order disarms it. It obeys that only when the postmaster is gone, the server is a
// standby, or the cluster is paused. It keeps `token` in its memory and hands it to the next daemon
// (R7). Answered by `guard_done`.
struct guard_order {
    std::uint64_t order = 0;
    std::optional<boot_time> armed_until;
    nonce token = 0;
    bool paused = false;
    duration margin{};  // without a daemon, it begins a fast shutdown this long before that time
};

// R33: make certain that `closed.node` writes no more. Answered by `fence_command_done`.
struct run_fence_command {
    ballot closed{};
};

// R37: may this node be promoted, by the owner's command? Answered by `promotion_judged`.
struct judge_promotion {
    std::uint64_t question = 0;
};

using action = std::variant<persist, send, run_server_task, observe_now, note, reply, guard_order,
                            run_fence_command, judge_promotion>;

}  // namespace repld
