// The contract of a command: its name, who may call it and where it runs. Every request type has
// one as its static member `command`.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "api/fields.hpp"
#include "core/error.hpp"
#include "core/time.hpp"

namespace repld::api {

// Bits of command_spec::callers.
namespace caller {
inline constexpr unsigned local = 1;     // an operator at the control socket
inline constexpr unsigned member = 2;    // a member's daemon, often on behalf of an operator
inline constexpr unsigned reader = 4;    // anybody else who has the cluster key
inline constexpr unsigned joining = 8;   // a new host with a join token
inline constexpr unsigned dry_run = 16;  // with `joining`: a dry run does not consume the token
inline constexpr unsigned cluster = local | member;
}  // namespace caller

// What must hold on the receiving node before the handler runs.
enum class condition {
    none,        // nothing; the caller is not identified
    anywhere,    // like in_cluster, but an operator may also call it on a host without a cluster
    in_cluster,  // the node knows the cluster state
    admitted,    // the same, and the node is still a member
    led,         // like in_cluster; a daemon that has just started first waits for a leader
};

enum class place {
    receiver,
    // Forwarded if the receiver is not the leader, unless the request has a member function
    // `is_read_only()` that returns true.
    leader,
};

struct command_spec {
    const char* name = "";
    unsigned callers = caller::local;
    condition needs = condition::in_cluster;
    place runs_on = place::receiver;
    // The time limit of a forwarded request. Its argument "wait_seconds" is added.
    duration limit = std::chrono::seconds(15);
    // True: answered even before the daemon has first checked its server.
    bool immediate = false;

    [[nodiscard]] constexpr bool allows(unsigned one) const { return (callers & one) != 0; }
};

// A response without fields, and the base of a request without arguments.
struct no_fields {
    void fields(auto&) {}
};

// The option --wait of commands that start an operation.
inline constexpr std::chrono::seconds wait_default{60};
[[nodiscard]] inline std::optional<error> check_wait(std::optional<std::chrono::seconds> wait) {
    if (!wait || (wait->count() >= 1 && *wait <= std::chrono::hours(24))) return std::nullopt;
    return error{errc::usage, "--wait must be between 1s and 1d"};
}

// The exit code of a command that ran and found problems; repmgr's number.
inline constexpr int exit_problems = 25;

}  // namespace repld::api
