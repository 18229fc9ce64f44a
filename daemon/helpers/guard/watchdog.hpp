// The optional hardware watchdog (/dev/watchdog). It resets the host when the guard itself hangs,
// or cannot kill the server.
#pragma once

#include <sys/types.h>

#include <optional>

#include "core/time.hpp"
#include "guard/wire.hpp"
#include "platform/unique_fd.hpp"

namespace repld::guard {

struct watchdog_setting {
    directory_text device{};  // empty: no watchdog
    int seconds = 0;          // the longest timeout to use; 0: the device's own
};

// The setting is kept in the run directory for a guard that is started without the option.
[[nodiscard]] watchdog_setting load_watchdog_setting(int run) noexcept;
void store_watchdog_setting(int run, const watchdog_setting& setting) noexcept;

class watchdog {
public:
    // False: errno says why; feed() then does nothing.
    [[nodiscard]] bool open(const watchdog_setting& setting) noexcept;
    // Of the open device. `seconds` is 0 only if the device does not report its timeout.
    [[nodiscard]] watchdog_setting setting() const noexcept {
        return fd_.valid() ? watchdog_setting{device_, longest_} : watchdog_setting{};
    }
    // `time_left`: until the deadline, if the guard is armed. The timeout is shortened to fit it,
    // so a guard that hangs from now on resets the host by the deadline.
    void feed(std::optional<duration> time_left) noexcept;
    // Stops the timer ("magic close").
    void close() noexcept;

private:
    void request_timeout(int seconds) noexcept;

    platform::unique_fd fd_;
    directory_text device_;
    int longest_ = 0;
    int shortest_ = 1;  // raised when the device rejects a timeout
    int requested_ = 0;
};

}  // namespace repld::guard
