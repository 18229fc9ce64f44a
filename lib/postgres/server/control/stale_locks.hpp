// The lock files of a dead server. PostgreSQL does not start while a process has the ID that one of
// them names.
#pragma once

#include <filesystem>

#include "core/result.hpp"

namespace repld::postgres {

// Removes postmaster.pid and the lock files of all its sockets, each if the process that it names
// cannot be its owner: the file predates the boot, or the process is a zombie or belongs to repld.
// Does nothing while a process of the server lives. True: the postmaster is dying, and may be a
// zombie soon. Blocks on the disk. Errors: io.
[[nodiscard]] result<bool> drop_stale_pid_file(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
