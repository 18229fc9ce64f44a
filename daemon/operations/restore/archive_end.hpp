// For `--to latest`. PostgreSQL ends recovery at the first segment that restore_command does not
// deliver, whatever the reason. This checks that it was the end of the archive.
#pragma once

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "operations/restore/staging_server.hpp"
#include "postgres/format/controldata.hpp"

namespace repld {

// `end`: where replay stopped. True: one more segment has appeared since. Errors: refused (the
// archive has a gap or two branches, or does not answer), io, timed_out.
[[nodiscard]] task<result<bool>> check_archive_end(async::disk_worker& disk, staging_server s,
                                                   wal_position end, postgres::control_data backup);

}  // namespace repld
