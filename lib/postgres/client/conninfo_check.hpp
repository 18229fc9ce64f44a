// Checks of the connection strings in repld.yaml. The message of an error is complete by itself
// and contains no password.
#pragma once

#include <string>

#include "core/result.hpp"

namespace repld::postgres {

// libpq can parse it.
// Also refuses hosts and ports that libpq parses but can never connect to.
[[nodiscard]] result<void> check_conninfo(const std::string& text);

}  // namespace repld::postgres
