#include "notify.hpp"

#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstdlib>

#include "core/time.hpp"
#include "core/utf8.hpp"
#include "platform/sd_notify.hpp"

namespace repld {

namespace {

constexpr duration systemd_status_interval = std::chrono::seconds(1);
// systemd drops a message of more than 4096 bytes, and a status that is not UTF-8.
constexpr std::size_t systemd_status_bytes_max = 1000;

struct systemd_environment {
    std::string notify_socket;
    duration watchdog{};  // 0: disabled
};
systemd_environment from_systemd;

std::string take_variable(const char* name) {
    const char* const set = std::getenv(name);
    std::string value = set != nullptr ? set : "";
    ::unsetenv(name);
    return value;
}

}  // namespace

void take_systemd_environment() {
    from_systemd.notify_socket = take_variable("NOTIFY_SOCKET");
    const std::string timeout = take_variable("WATCHDOG_USEC");
    const std::string pid = take_variable("WATCHDOG_PID");
    if (!pid.empty() && pid != std::to_string(::getpid())) return;
    std::uint32_t microseconds = timeout.empty() ? 0 : UINT32_MAX;  // stays if out of range
    std::from_chars(timeout.data(), timeout.data() + timeout.size(), microseconds);
    from_systemd.watchdog = std::chrono::microseconds(microseconds);
}

bool started_by_systemd() {
    return !from_systemd.notify_socket.empty();
}

void notify_systemd(const std::string& state) {
    platform::sd_notify(from_systemd.notify_socket, state);
}

void notify_status(std::string text) {
    std::replace(text.begin(), text.end(), '\n', ' ');
    if (text.size() > systemd_status_bytes_max)
        text = utf8_head(text, systemd_status_bytes_max) + "...";
    notify_systemd("STATUS=" + text);
}

task<void> report_to_systemd(std::function<std::string()> status) {
    if (!started_by_systemd()) co_return;
    const bool watched = from_systemd.watchdog > duration::zero();
    duration interval = systemd_status_interval;
    if (watched) interval = std::min(interval, from_systemd.watchdog / 4);
    const auto executor = co_await asio::this_coro::executor;
    asio::steady_timer timer(executor);
    for (;;) {
        if (watched) notify_systemd("WATCHDOG=1");
        // Also when unchanged: a datagram is lost while systemd's queue is full.
        notify_status(status());
        timer.expires_after(interval);
        const auto [cancelled] = co_await timer.async_wait(as_result);
        if (cancelled) co_return;
    }
}

}  // namespace repld
