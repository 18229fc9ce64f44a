// Finds out whether a process of the server has read a changed configuration file. A successful
// reload only says that the postmaster was told.
//
// The process gets one more SIGHUP and is then watched from outside. It has read the file if it
// sleeps in the wait of its main loop after it has received that signal: the handler wakes the
// loop, and the loop reads the file before it waits again. The same holds for the pauses of a
// spread checkpoint. A process that is stopped, or busy in an fsync, sleeps in neither.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string_view>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "platform/boottime.hpp"

namespace repld::postgres {

struct process_rest {
    char state = '?';             // as /proc shows it; 'S': asleep, 'T': stopped
    bool hangup_pending = false;  // SIGHUP waits to be delivered
    std::uint64_t sleeps = 0;     // how often it has gone to sleep
};
// Parses the text of /proc/<pid>/status. Pure.
[[nodiscard]] std::optional<process_rest> parse_rest(std::string_view status);
// nullopt: the process is gone. Reads only memory of the kernel.
[[nodiscard]] std::optional<process_rest> rest_of(pid_t pid);

// One SIGHUP to one process.
class reload_watch {
public:
    // Sends SIGHUP. Errors: unreachable (the process is gone), io.
    [[nodiscard]] static result<reload_watch> begin(const asio::any_io_executor& executor,
                                                    pid_t pid);

    [[nodiscard]] pid_t pid() const noexcept { return pid_; }
    // Call these before and after its wait event is read.
    void look_before() {
        before_ = rest_of(pid_);
        looked_at_ = platform::boot_now();
    }
    [[nodiscard]] bool taken_up(std::string_view wait_event, int server_version);

private:
    pid_t pid_ = 0;
    std::uint64_t sleeps_ = 0;
    std::optional<process_rest> before_{};
    boot_time looked_at_{};
    // Sleeps without a wait event, by their numbers.
    std::uint64_t last_sleep_ = 0;
    boot_time asleep_at_{};  // when that one was first seen
    std::uint64_t first_pause_ = 0;
};

}  // namespace repld::postgres
