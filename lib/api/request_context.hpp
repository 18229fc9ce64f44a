// What a handler knows about a request besides its arguments.
#pragma once

#include <string>

#include "api/reply.hpp"
#include "core/types.hpp"

namespace repld {

struct request_context {
    // "ann@n1": the operator, as identified by the daemon where the command was typed. Empty for a
    // command with condition::none.
    std::string by{};
    node_id from = 0;        // the calling peer; 0: the control socket, or a new host
    bool forwarded = false;  // another daemon has relayed it, and it is not relayed again
    api::progress_sink progress{};
    json arguments = json::object();  // as received; only for command_client::forward*()

    // Reports a step to the caller, if it is still waiting.
    void report(const std::string& step, const std::string& text) const {
        if (progress) progress({{"step", step}, {"text", text}});
    }
};

}  // namespace repld
