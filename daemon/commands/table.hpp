// The requests that daemons answer: a row for each command in rows.inc.
#pragma once

#include <optional>
#include <string>

#include "async/asio.hpp"
#include "commands/answers.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "net/rpc.hpp"

namespace repld {

class node_parts;

struct command_call {
    json args{};
    node_id from = 0;  // the peer that asks; 0: a person at this node's socket, or a new host
    net::progress_sink progress{};
};
using command_handler = task<json>(node_parts& here, command_call call);

struct command {
    // The callers that may ask; several count.
    enum caller : unsigned {
        person = 1,   // at the local socket
        member = 2,   // a member's daemon, mostly for a person at its own socket
        reader = 4,   // anybody else with the cluster key
        joining = 8,  // a new host with a join token
        trying = 16,  // the same, in a dry run, which leaves the token as it is
    };
    enum class condition {
        none,        // also on a host that is in no cluster
        anywhere,    // the same for people there, who are named; in a cluster like in_cluster
        in_cluster,  // this node has heard of the cluster's state
        admitted,    // the same, and it has not left: the others answer members only
        led,         // like in_cluster; a daemon that was started lately waits for a leader first
    };
    enum class place {
        here,               // some ask others on the way
        leader,             // passed on where this node does not lead
        leader_for_change,  // the same with an argument "value"; reading is answered here
    };

    const char* name;
    command_handler* run;
    unsigned callers;
    condition needs;
    place runs;
    // The time limit of the leader's answer. The argument "wait_seconds" is added to it.
    duration limit = std::chrono::seconds(15);
    // Called before the request is passed on. Adds the defaults of this node, and refuses wrong
    // arguments.
    std::optional<error> (*settle)(const node_parts& here, json& args) = nullptr;

    [[nodiscard]] bool is_for(caller one) const { return (callers & one) != 0; }
    // True: with these arguments the leader answers.
    [[nodiscard]] bool is_for_leader(const json& args) const;
};

// Null: there is no such command.
[[nodiscard]] const command* find_command(const std::string& name);

}  // namespace repld
