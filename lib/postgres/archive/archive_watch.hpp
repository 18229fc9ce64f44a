// Finds a restore_command that hangs. Recovery does nothing else until it ends.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/time.hpp"
#include "platform/boottime.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {

class archive_watch {
public:
    [[nodiscard]] bool due() const { return platform::boot_now() >= next_; }
    // Describes a process that has not ended for 10 s; nothing: there is none. Call it again and
    // again while you wait for recovery.
    [[nodiscard]] task<std::optional<std::string>> look(async::disk_worker& looking,
                                                        pid_t postmaster);

private:
    static constexpr duration between_looks = std::chrono::milliseconds(200);

    process::process_info program_{};
    boot_time since_ = platform::boot_now();
    // Most promotions are over by then, and a look reads all of /proc.
    boot_time next_ = since_ + between_looks;
};

}  // namespace repld::postgres
