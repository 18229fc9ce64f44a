// Names that the daemon, the guard and PostgreSQL's data directory share.
#pragma once

namespace repld::guard {

// In the run directory (mode 0700, on a tmpfs).
inline constexpr const char* socket_name = "guard.sock";
inline constexpr const char* record_name = "guard.deadline";
inline constexpr const char* note_name = "guard.note";
inline constexpr const char* margin_name = "guard.margin";  // written by the daemon
inline constexpr const char* watchdog_name = "guard.watchdog";
inline constexpr const char* log_name = "guard.log";  // of a guard that a daemon has started

// In the data directory. The spare becomes standby.signal by a rename, which works on a full disk.
// lib/postgres uses the same name.
inline constexpr const char* signal_name = "standby.signal";
inline constexpr const char* spare_name = "repld.standby.signal.spare";

// Environment variable that a daemon sets for its children: "<pid>.<start ticks>" of itself. After
// its death the guard finds them by it, even if their parents and groups have changed.
inline constexpr const char* mark_name = "REPLD_DAEMON";

}  // namespace repld::guard
