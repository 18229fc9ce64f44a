// What a member may ask another one to run, and how the answer reads on another host. Pure.
#pragma once

#include <optional>
#include <string>

#include "api/codec.hpp"
#include "core/cluster_state.hpp"
#include "core/error.hpp"

namespace repld {

// Nothing: a member with this role may send it.
[[nodiscard]] std::optional<error> refuse_remote(const std::string& command, const json& arguments,
                                                 node_role sender);

// The command with its options, for an event. Nothing: it only reads.
[[nodiscard]] std::optional<std::string> describe_remote_change(const std::string& command,
                                                                const json& arguments);

// Names `node` wherever the sentences of an encoded reply mean the node that wrote them.
[[nodiscard]] json name_node_in_reply(json reply, const std::string& node);

}  // namespace repld
