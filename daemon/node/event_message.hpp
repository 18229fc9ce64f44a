// An event on its way to another node.
#pragma once

#include "net/envelope.hpp"
#include "schema/rows.hpp"

namespace repld {

[[nodiscard]] net::json encode_event(const schema::event_row& event);
// Any field may be missing or of the wrong kind. A former leader passes on events of others;
// without "node" it is one of `from`.
[[nodiscard]] schema::event_row decode_event(node_id from, const net::json& message);

}  // namespace repld
