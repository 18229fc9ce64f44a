// The register's messages as JSON, each with its envelope (R24). A message of an unknown kind, or
// with a missing or wrong field, is refused as a whole: a message that is half understood could be
// half obeyed.
#pragma once

#include <string>

#include <nlohmann/json.hpp>

#include "core/event.hpp"
#include "core/result.hpp"

namespace repld::protocol {

// The text of {"register":MESSAGE}, or {"hint":MESSAGE} for a kind that the receiver may ignore.
[[nodiscard]] std::string encode_message(const envelope& from, const message& body);
// errc::protocol, with the field in DETAIL.
[[nodiscard]] result<message_received> decode_message(const nlohmann::json& body);

}  // namespace repld::protocol
