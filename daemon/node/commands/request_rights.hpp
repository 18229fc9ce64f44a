// Whether a caller may make a request. Pure.
#pragma once

#include "api/reply.hpp"
#include "core/cluster_state.hpp"
#include "net/rpc.hpp"

namespace repld {

// `known`: the agreed value, or null where this node has not heard of one. A peer counts as a
// member by its id and its installation. Others with the key may join and read.
[[nodiscard]] bool may_ask(const net::request_origin& origin, const api::command_spec& what,
                           const cluster_state* known);
// A new host that has nothing but a join token.
[[nodiscard]] bool has_token_only(const net::request_origin& origin);
// Whether the join token of such a host admits nobody else after this request.
[[nodiscard]] bool takes_token(const api::command_spec& what, const json& args);

}  // namespace repld
