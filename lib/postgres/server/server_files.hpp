// Signal files and history files that decide the role of a server. Every function blocks on the
// disk.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld::postgres {

// The limit for work on a few small files, off the event loop.
inline constexpr duration file_limit = std::chrono::seconds(10);

// The directory exists and is empty, like a mount point without its disk.
[[nodiscard]] bool holds_no_data(const std::filesystem::path& data_directory);
// Puts standby.signal on disk, unless the directory holds no data. If a new file cannot be created
// (a full disk), a spare file is renamed. Errors: io.
[[nodiscard]] result<void> put_standby_signal(const std::filesystem::path& data_directory);
// The same, and takes the request for a promotion away, for a server that has ended. Errors: io.
[[nodiscard]] result<void> leave_as_standby(const std::filesystem::path& data_directory);
// The request for a promotion, as pg_ctl writes it: not forced to disk, because a server whose host
// has died must not be promoted when it comes back. Errors: io.
[[nodiscard]] result<void> put_promote(const std::filesystem::path& data_directory);
// Puts the spare file on disk. Errors: io.
[[nodiscard]] result<void> put_spare_signal(const std::filesystem::path& data_directory);
[[nodiscard]] result<void> drop_spare_signal(const std::filesystem::path& data_directory);

// The arguments of the last start, quoted for a shell as the server wrote them. A configuration
// file elsewhere (Debian) or a port that is given there must stay. Empty: not known.
[[nodiscard]] std::string earlier_arguments(const std::filesystem::path& data_directory);

// R26: creates the missing history files for numbers below `wanted`. Those above `current` make the
// next promotion take `wanted`. Those below are for standbys, which ask for each number that they
// missed. Errors: refused (`wanted` is not above `current`, has a history file already, or is more
// than 1000 above), io.
[[nodiscard]] result<void> reserve_timelines(const std::filesystem::path& data_directory,
                                             timeline_id current, timeline_id wanted);
// Removes the files of reserve_timelines() with numbers above `above`: a server does not start as a
// standby below one. Errors: io.
[[nodiscard]] result<void> drop_reservations(const std::filesystem::path& data_directory,
                                             timeline_id above = 0);
// Whether the history file of that timeline is one of reserve_timelines().
[[nodiscard]] bool is_reserved(const std::filesystem::path& data_directory, timeline_id timeline);
// Before a start as a standby: recovery looks for the newest timeline number by number, beginning
// after `from`, that of the last checkpoint. If one in between were missing, it would not find the
// WAL that this server has confirmed on the newest (R15). Errors: io.
[[nodiscard]] result<void> lead_to_newest_timeline(const std::filesystem::path& data_directory,
                                                   timeline_id from);
// The highest timeline with a history file in pg_wal, without placeholders; 0 for none.
[[nodiscard]] timeline_id newest_history(const std::filesystem::path& data_directory);
// Those above `timeline`, in rising order.
[[nodiscard]] std::vector<timeline_id> later_histories(const std::filesystem::path& data_directory,
                                                       timeline_id timeline);
// Stores another server's history file, so that recovery on timeline `from` finds it. Errors:
// refused (it has a different one), io.
[[nodiscard]] result<void> adopt_history(const std::filesystem::path& data_directory,
                                         timeline_id from, timeline_id timeline,
                                         const std::string& text);
// Errors: refused (no file), corrupt (too large), io.
[[nodiscard]] result<std::string> history_text(const std::filesystem::path& data_directory,
                                               timeline_id timeline);
// The content of the timeline's history file. Errors: refused (no file), corrupt, io.
[[nodiscard]] result<std::vector<timeline_switch>> timeline_history(
    const std::filesystem::path& data_directory, timeline_id timeline);
// The end of the last record before the timeline, by its history file. Errors: as above.
[[nodiscard]] result<wal_position> timeline_fork(const std::filesystem::path& data_directory,
                                                 timeline_id timeline);
// The beginning of the timeline, by its history file. Errors: refused (no file), corrupt, io.
[[nodiscard]] result<lsn> timeline_begin(const std::filesystem::path& data_directory,
                                         timeline_id timeline);

}  // namespace repld::postgres
