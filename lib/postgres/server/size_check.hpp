// At the end of recovery PostgreSQL fetches the last segment again, and exits if the archive's file
// has the wrong size (RestoreArchivedFile() in xlogarchive.c). During a promotion restore_command
// therefore fails for such a segment, and recovery uses the one in pg_wal.
#pragma once

#include <optional>
#include <string>

#include "postgres/server/server_settings.hpp"

namespace repld::postgres {

// Adds the check to restore_command in postgresql.auto.conf, and has only the startup process read
// it. archive_bypass::give_back() and the next start remove it. A failure stops no promotion.
// `unused`, if not 0: the archive has just said that it lacks this timeline. It is not asked again,
// nor for history files that pg_wal has.
[[nodiscard]] task<void> add_size_check(server_base& server, running_settings& running,
                                        const observation& seen, pid_t startup, timeline_id unused,
                                        boot_time deadline);

// The outer optional: whether `value` has the check. The inner one: the earlier value in
// postgresql.auto.conf, which may have been unset. Pure.
[[nodiscard]] std::optional<std::optional<std::string>> before_size_check(const std::string& value);

}  // namespace repld::postgres
