// Maps PostgreSQL's errors to causes. Anything unrecognized, such as a translated log message, is
// error_kind::other. Pure.
#pragma once

#include <string_view>

#include "core/error.hpp"

namespace repld::postgres {

// `sqlstate` is empty if no backend answered.
[[nodiscard]] error_kind classify_error(std::string_view sqlstate, std::string_view message);

// The last FATAL or PANIC line, except those of logins that a starting server has refused.
[[nodiscard]] std::string_view last_fatal_line(std::string_view log);

// `log`: the last lines of the log of a server that has exited.
[[nodiscard]] error_kind classify_start_failure(std::string_view log);

}  // namespace repld::postgres
