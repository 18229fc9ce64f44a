// The option --node: a command for one node, typed on another.
#pragma once

#include "api/command.hpp"

namespace repld::api {

// Wraps the command, so that a daemon which does not know --node refuses it rather than running it
// on the wrong node. The reply is that of the wrapped command.
struct remote_request {
    static constexpr command_spec command{.name = "on node", .needs = condition::admitted};
    using response = no_fields;

    std::string node{};
    std::string wrapped{};  // the command's name
    json arguments = json::object();
    std::optional<std::chrono::milliseconds> limit{};  // nothing: as long as the link lasts

    void fields(auto& field) {
        field.required("node", node);
        field.required("command", wrapped);
        field("args", arguments);
        field.if_set("limit_ms", limit);
    }
};

// The same between the two daemons.
struct relayed_request {
    static constexpr command_spec command{.name = "node command", .callers = caller::member};
    using response = no_fields;

    std::string wrapped{};
    json arguments = json::object();
    std::string by{};

    void fields(auto& field) {
        field.required("command", wrapped);
        field("args", arguments);
        API_FIELDS(by);
    }
};

}  // namespace repld::api
