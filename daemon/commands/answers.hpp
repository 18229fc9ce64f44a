// How requests are answered (the contract with replctl, cli/README.md): {"exit_code", "notices",
// "result"?, "error"?}.
#pragma once

#include "api/reply.hpp"

namespace repld {

[[nodiscard]] json answer(json result, int exit_code = 0);
[[nodiscard]] json refuse(const error& e);
using api::exit_code_of;

}  // namespace repld
