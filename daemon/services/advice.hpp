// Completes the commands in a hint for the present state of the cluster, just before an operator
// sees it. Hints come from any node and any release, and their authors rarely know that state. Only
// the syntax of commands matters here, which is part of the interface. Pure.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <set>
#include <string>
#include <vector>

#include "services/cluster.hpp"
#include "services/peers.hpp"

namespace repld {

struct advice_state {
    std::vector<std::string> successors{};  // the best first
    std::set<std::string> indispensable{};  // standbys without which too few are synchronous
    bool paused = false;
    bool standby_is_out = false;  // one is drained, or does not stream
    bool has_spare = true;        // with all standbys back, none is indispensable
    bool server_fails = false;    // one may refuse the session that a restart's checks need
};

[[nodiscard]] advice_state advice_state_of(const cluster_service& cluster,
                                           const peer_service& peers);

// `node`: the one that the hint is about; empty: unknown.
[[nodiscard]] std::string complete_advice(std::string hint, const std::string& node,
                                          const advice_state& state);
// Every hint, notice and sentence of a reply.
void complete_reply(nlohmann::json& reply, const advice_state& state);

}  // namespace repld
