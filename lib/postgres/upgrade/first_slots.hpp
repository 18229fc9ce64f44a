// The new data of a major upgrade (R40) right before their first start: slots that keep their first
// WAL for standbys which begin with the same files.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/upgrade/upgrade_home.hpp"

namespace repld::postgres {

// Makes slots by a run in single-user mode, where nobody can connect. The run also writes into
// pg_control that the WAL is enough for a standby: pg_resetwal says that it is not, and no standby
// starts then. Returns the position from which a standby needs the WAL. Precondition: the data were
// shut down. Errors: refused (a slot could not be made; the data can serve), any other (they may
// not be in order), timed_out.
[[nodiscard]] task<result<lsn>> make_first_slots(std::filesystem::path programs, server_home fresh,
                                                 std::vector<std::string> names, disk_runner disk,
                                                 duration limit);

}  // namespace repld::postgres
