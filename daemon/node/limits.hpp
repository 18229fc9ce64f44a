// Time limits for the requests of people, and figures that several checks share.
#pragma once

#include <cstdint>

#include "core/time.hpp"

namespace repld {

// A change of the register. cluster_service::request() adds the allowance of R53.
inline constexpr duration commit_limit = std::chrono::seconds(10);
// One look at PostgreSQL.
inline constexpr duration look_limit = std::chrono::seconds(2);
// A start of PostgreSQL, until it answers or is seen to recover.
inline constexpr duration start_limit = std::chrono::seconds(60);

// If more segments than this wait for archive_command, it cannot keep up.
inline constexpr double ready_segments_max = 16;

}  // namespace repld
