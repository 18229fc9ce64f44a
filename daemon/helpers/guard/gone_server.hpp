// Whether a server is gone for good, so that a guard that was told to end may stop guarding it.
#pragma once

#include <cstdint>

#include "disk_thread.hpp"

namespace repld::guard {

// A standby is not enough here: after the guard has ended, a promotion would go unnoticed. A start
// may also be under way, by a daemon that restarts the server in place and was told to end as well.
// So standby.signal is written first, and then the processes are looked for: a server that starts
// later reads the file.
class gone_server {
public:
    explicit gone_server(disk_thread& disk) noexcept : disk_(disk) {}

    // At each tick, with the result of a new look at the processes. True: standby.signal is
    // written, and two looks in a row have found nobody since.
    [[nodiscard]] bool confirm(bool gone_now) noexcept;

private:
    void begin_anew() noexcept;

    disk_thread& disk_;
    int looks_ = 0;
    std::uint64_t signal_ = 0;  // the disk's job; 0: not asked for
};

}  // namespace repld::guard
