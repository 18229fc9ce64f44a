// Wakes up at a moment of CLOCK_BOOTTIME, also when that moment passed while the host was
// suspended. asio::steady_timer counts CLOCK_MONOTONIC, which stands still then, and would wake a
// leader late.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld {

class boot_timer;

// The timer of the kernel behind all boot_timers of a process. Event loop only.
class boot_alarms : public std::enable_shared_from_this<boot_alarms> {
public:
    explicit boot_alarms(const asio::any_io_executor& executor) : descriptor_(executor) {}
    boot_alarms(const boot_alarms&) = delete;
    boot_alarms& operator=(const boot_alarms&) = delete;

    // Before this no timer is due. errc::io: the kernel gives no timer.
    result<void> open();

private:
    friend class boot_timer;
    using moments = std::multimap<boot_time, boot_timer*>;

    void set();
    void wait();
    void ring();
    void leave(moments::iterator place);

    asio::posix::stream_descriptor descriptor_;
    moments moments_;
    std::optional<boot_time> set_for_;  // the kernel's timer
    std::uint64_t expirations_ = 0;
    bool waits_ = false;
    bool rings_ = false;
};

// Event loop only.
class boot_timer {
public:
    // `due` may arm it again, and must not destroy it.
    boot_timer(std::shared_ptr<boot_alarms> alarms, std::function<void()> due)
        : alarms_(std::move(alarms)), due_(std::move(due)) {}
    ~boot_timer() { cancel(); }
    boot_timer(const boot_timer&) = delete;
    boot_timer& operator=(const boot_timer&) = delete;

    result<void> open() { return alarms_->open(); }
    // Replaces an earlier moment. A moment that has passed is due at once.
    void arm(boot_time when);
    void cancel();

private:
    friend class boot_alarms;
    void ring();

    std::shared_ptr<boot_alarms> alarms_;
    std::function<void()> due_;
    std::optional<boot_alarms::moments::iterator> place_;  // none: not armed
};

}  // namespace repld
