// A server that accepts no connections yet, or no longer.
#pragma once

#include "postgres/client/connection.hpp"

namespace repld::postgres {

// True if it starts, stops, or recovers from a crash (57P03, cannot_connect_now). That says nothing
// about its settings or its sessions.
[[nodiscard]] inline bool is_not_up(const error& e) noexcept {
    return sqlstate_of(e) == "57P03";
}

}  // namespace repld::postgres
