#include "watchdog.hpp"

#include <fcntl.h>
#include <linux/watchdog.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <cstring>

#include "guard/names.hpp"
#include "say.hpp"

namespace repld::guard {
namespace {

using argument_buffer = std::array<char, 4096>;

}  // namespace

// The file holds arguments that each end in a zero byte.
watchdog_setting load_watchdog_setting(int run) noexcept {
    argument_buffer text{};
    const platform::unique_fd fd(::openat(run, watchdog_name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
    const ssize_t size = fd.valid() ? ::read(fd.get(), text.data(), text.size() - 1) : 0;
    watchdog_setting setting;
    std::string_view option;
    for (const char* at = text.data(); at < text.data() + size; at += option.size() + 1) {
        const std::string_view argument(at);
        if (option == "--watchdog") setting.device = argument;
        if (option == "--watchdog-timeout")
            std::from_chars(at, at + argument.size(), setting.seconds);
        option = argument;
    }
    return setting;
}

void store_watchdog_setting(int run, const watchdog_setting& setting) noexcept {
    if (setting.device.empty()) {
        ::unlinkat(run, watchdog_name, 0);
        return;
    }
    argument_buffer text{};
    const int size =
        std::snprintf(text.data(), text.size(), "--watchdog%c%s%c--watchdog-timeout%c%d%c", 0,
                      setting.device.c_str(), 0, 0, setting.seconds, 0);
    constexpr const char* temporary = "guard.watchdog.new";
    const platform::unique_fd fd(::openat(
        run, temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR));
    if (!fd.valid() || ::write(fd.get(), text.data(), static_cast<std::size_t>(size)) != size ||
        ::renameat(run, temporary, run, watchdog_name) != 0)
        say("could not write %s, so a replacement guard will not use the watchdog: %s",
            watchdog_name, std::strerror(errno));
}

bool watchdog::open(const watchdog_setting& setting) noexcept {
    fd_.reset(::open(setting.device.c_str(), O_WRONLY | O_CLOEXEC | O_NONBLOCK));
    if (!fd_.valid()) return false;
    int present = 0;
    if (::ioctl(fd_.get(), WDIOC_GETTIMEOUT, &present) != 0)
        say("watchdog %s does not report its timeout, which may be longer than the lease",
            setting.device.c_str());
    int seconds = setting.seconds != 0 ? setting.seconds : present;
    if (seconds != present && ::ioctl(fd_.get(), WDIOC_SETTIMEOUT, &seconds) != 0) {
        // The host would not be reset within the configured time.
        const int failed = errno;
        close();
        errno = failed;
        return false;
    }
    device_ = setting.device;
    longest_ = requested_ = seconds;
    shortest_ = 1;
    feed(std::nullopt);
    return true;
}

// Drivers reject a timeout below their minimum and have no call that reports the minimum.
void watchdog::request_timeout(int seconds) noexcept {
    seconds = std::max(seconds, shortest_);
    const int wanted = seconds;
    for (; seconds != requested_ && seconds <= longest_; shortest_ = ++seconds) {
        int actual = seconds;
        if (::ioctl(fd_.get(), WDIOC_SETTIMEOUT, &actual) != 0) continue;
        requested_ = seconds;
        break;
    }
    if (seconds != wanted)
        say("the watchdog rejects a timeout of %d s and uses %d s; it may reset the host only "
            "after the lease has expired",
            wanted, requested_);
}

void watchdog::feed(std::optional<duration> time_left) noexcept {
    if (!fd_.valid()) return;
    if (longest_ > 0) {
        const auto seconds = time_left ? *time_left / std::chrono::seconds(1) : longest_;
        request_timeout(static_cast<int>(std::clamp<duration::rep>(seconds, 1, longest_)));
    }
    [[maybe_unused]] const ssize_t n = ::write(fd_.get(), "k", 1);
}

void watchdog::close() noexcept {
    if (!fd_.valid()) return;
    // The device keeps its timeout for the next process that opens it.
    if (longest_ > 0) request_timeout(longest_);
    [[maybe_unused]] const ssize_t n = ::write(fd_.get(), "V", 1);
    fd_.reset();
}

}  // namespace repld::guard
