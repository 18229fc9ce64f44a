// The HTTP port has no password, so it shows nothing that a user's command contains or has printed.
// Such text may hold a secret in any form, and reaches the port inside messages that are passed on
// from node to node. So every message introduces it with one of the phrases in public_text.cpp, and
// the port cuts the message there. Pure.
#pragma once

#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

namespace repld {

[[nodiscard]] std::string public_text(std::string_view text);
// The same for every string in it.
void make_public(nlohmann::json& value);

}  // namespace repld
