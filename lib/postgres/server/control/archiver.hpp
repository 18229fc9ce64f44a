// Stops a server without interrupting its archive_command, which would leave a truncated file in
// the archive. The command outlives the server, and gets a few seconds to finish before the data
// directory is used again.
#pragma once

#include "postgres/server/server_base.hpp"

namespace repld::postgres {

// Tells the archiver of the postmaster that was seen last to start no further command. Returns it;
// pid 0: there is none, it was not found in time, or it uses an archive_library.
[[nodiscard]] task<process_life> halt_archiver(server_base& server, duration limit);

// SIGKILL for the server's processes spares that command. An immediate shutdown does not: the
// postmaster signals the process group of each child. Reads only /proc.
[[nodiscard]] bool runs_command(const process_life& archiver);

// Waits for the commands that have outlived an archiver, and kills them after `patience`.
// Precondition: the server is stopped.
[[nodiscard]] task<void> end_archive_commands(server_base& server, duration patience);
inline constexpr duration archive_command_patience = std::chrono::seconds(5);

}  // namespace repld::postgres
