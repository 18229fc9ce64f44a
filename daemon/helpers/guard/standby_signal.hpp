// The file that makes PostgreSQL start as a standby. These calls may wait for the disk for ever:
// only the disk thread makes them.
#pragma once

namespace repld::guard {

// Creates standby.signal in the folder, or renames the spare to it when the disk has no room. Makes
// it durable, removes a `promote` file, and looks whether standby.signal is there now. Returns 0 or
// an errno. A failed fsync alone is no error: the file is there, and only a power cut could take it
// away.
[[nodiscard]] int put_standby_signal(int data_directory) noexcept;

// Creates the spare unless it is there. Returns 0 or an errno.
[[nodiscard]] int put_spare(int data_directory) noexcept;

[[nodiscard]] bool standby_signal_there(int data_directory) noexcept;

}  // namespace repld::guard
