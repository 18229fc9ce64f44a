// The parts of a node's two verdicts: why clients cannot commit there, and why it cannot take over.
#pragma once

#include <array>
#include <string>
#include <vector>

#include "api/diagnostic.hpp"

namespace repld::api {

enum class obstacle_cause {
    other,  // also a cause that only a later release knows
    // Both verdicts.
    server_down,
    disk_full,
    damaged,
    // Commits.
    not_writable,
    upgrading,
    starting,
    not_responding,
    in_recovery,
    wal_stalled,
    wraparound,
    no_sessions,
    no_majority,
    too_few_standbys,
    unconfirmed,
    read_only,
    // Takeover.
    paused,
    manual,
    failover_limit,
    leaving,
    drained,
    priority,
    held_back,
    needs_restart,
    not_synchronous,
    not_streaming,
    lag,
    guard
};

constexpr auto wire_names(obstacle_cause) {
    return std::array{
        "other",         "server_down", "disk_full",      "damaged",          "not_writable",
        "upgrading",     "starting",    "not_responding", "in_recovery",      "wal_stalled",
        "wraparound",    "no_sessions", "no_majority",    "too_few_standbys", "unconfirmed",
        "read_only",     "paused",      "manual",         "failover_limit",   "leaving",
        "drained",       "priority",    "held_back",      "needs_restart",    "not_synchronous",
        "not_streaming", "lag",         "guard"};
}

struct obstacle {
    obstacle_cause cause = obstacle_cause::other;
    std::string text{};      // a clause about the node, without figures that keep changing
    reported_cause check{};  // under which it is reported; none: it is no fault
    std::string hint{};
    // Some clients can still commit; or, only an automatic takeover is prevented.
    bool partial = false;
    std::optional<api::action> action{};

    bool operator==(const obstacle&) const = default;
    void fields(auto& field) {
        API_FIELDS(cause, text);
        API_FIELDS_IF_SET(check, hint, partial, action);
    }
};

using obstacles = std::vector<obstacle>;

}  // namespace repld::api
