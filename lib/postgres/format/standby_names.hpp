// The syntax of synchronous_standby_names.
#pragma once

#include <string>

namespace repld::postgres {

// The number of standbys that the list waits for: "ANY 2 (a, b, c)", "FIRST 1 (a)", "2 (a, b)",
// "a, b" (one), "" (none). Precondition: PostgreSQL has accepted the text.
[[nodiscard]] unsigned standbys_awaited(std::string text);

}  // namespace repld::postgres
