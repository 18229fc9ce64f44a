// R60: the one thing that a connection made with a retired cluster key carries. It is a notice in
// the hello, which tells a host that the cluster has continued without it. Pure.
#pragma once

#include <optional>

#include "core/durable_state.hpp"
#include "core/event.hpp"
#include "net/hello.hpp"

namespace repld {

// Null if this node knows no cluster state.
[[nodiscard]] net::json notice_for_former_members(const durable_state& own);

// The event for the core, if `sender` has sent a notice that counts. `key_is_retired`: this node
// has retired the key of the connection too.
[[nodiscard]] std::optional<cluster_continued> read_notice(const durable_state& own,
                                                           const net::hello& sender,
                                                           bool key_is_retired);

// The answer to anybody who authenticates with a retired key.
[[nodiscard]] error retired_key_refusal();
// The same for a daemon that asks for a link.
[[nodiscard]] error retired_key_refusal(const durable_state& own, const net::hello& caller);

}  // namespace repld
