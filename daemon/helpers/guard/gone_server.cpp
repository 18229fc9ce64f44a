#include "gone_server.hpp"

#include <cstring>

#include "say.hpp"

namespace repld::guard {

void gone_server::begin_anew() noexcept {
    looks_ = 0;
    signal_ = 0;
}

bool gone_server::confirm(bool gone_now) noexcept {
    if (!gone_now) {
        begin_anew();
        return false;
    }
    if (signal_ == 0) {
        signal_ = disk_.ask(disk_job::put_signal);
        return false;
    }
    const auto disk = disk_.read();
    const auto job = static_cast<unsigned>(disk_job::put_signal);
    if (disk.ended[job] < signal_) return false;
    if (disk.failed[job] != 0) {
        say("PostgreSQL is stopped, but could not write standby.signal: %s; staying armed",
            std::strerror(disk.failed[job]));
        begin_anew();
        return false;
    }
    if (++looks_ < 2) return false;
    // A daemon that attaches now may arm the guard again, for a server that it is about to start.
    begin_anew();
    return true;
}

}  // namespace repld::guard
