// Writes a checkpoint on the server's own timeline, for pg_rewind.
#pragma once

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/server.hpp"

namespace repld::postgres {

// True for a server that was killed soon after its promotion and has run as a standby since. Its
// last checkpoint is on the timeline before. Up to PostgreSQL 15 pg_rewind takes that timeline for
// the server's own and looks for the fork at the wrong place (pg_rewind.c, main; from 16 on it also
// uses minRecoveryPointTLI). Measured: "could not find previous WAL record", or "no rewind
// required" where there is a fork.
[[nodiscard]] inline bool checkpoint_is_behind(const control_data& c) {
    return c.timeline < c.min_recovery_end_timeline;
}

// The server programs recover the directory, as pg_rewind would make them: one process in
// single-user mode, which accepts no connections and keeps all WAL. standby.signal is removed
// meanwhile and put back afterwards, also after a failure. Precondition: the server is stopped.
// Errors: io (the process failed; the text has its output), timed_out.
[[nodiscard]] task<result<void>> checkpoint_in_single_user_mode(local_server& server,
                                                                duration limit);

}  // namespace repld::postgres
