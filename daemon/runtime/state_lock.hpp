// One repld per state directory: takes the lock, or finds out the state of the process that holds
// it. Blocks; for the start of the program only.
#pragma once

#include <optional>

#include "config/host_config.hpp"
#include "core/result.hpp"
#include "storage/register_store.hpp"

namespace repld {

// Nothing: a process holds the lock and has not answered on its control socket for some seconds; a
// guard may end it. errc::refused: another repld answers in this run directory, or is seen at work
// without answering (DETAIL: its pid); the others are register_store::open's.
[[nodiscard]] result<std::optional<storage::register_store>> lock_state(
    const config::host_config& c);

// After the guard has ended the holder. Tries for two seconds. Errors: register_store::open's.
[[nodiscard]] result<storage::register_store> lock_state_of_the_dead(const config::host_config& c);

// The grace with which the daemon attached that a guard of this run directory knows, dead or not;
// nothing when no guard knows any.
[[nodiscard]] std::optional<duration> grace_known_to_guard(const config::host_config& c);

// Why the process that holds the lock is left alone.
[[nodiscard]] error holder_is_silent(const config::host_config& c, const std::string& why);

}  // namespace repld
