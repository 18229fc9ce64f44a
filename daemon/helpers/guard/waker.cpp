#include "waker.hpp"

#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>

namespace repld::guard {
namespace {

// A limit of its own, should the timer's descriptor ever fail.
constexpr int wait_ms_max = 1000;

itimerspec at(boot_time moment) noexcept {
    const auto ns = std::max<std::int64_t>(moment.time_since_epoch().count(), 1);
    itimerspec setting{};
    setting.it_value.tv_sec = ns / 1'000'000'000;
    setting.it_value.tv_nsec = ns % 1'000'000'000;
    return setting;
}

}  // namespace

bool waker::open() noexcept {
    sigset_t handled;
    ::sigemptyset(&handled);
    for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGPIPE}) ::sigaddset(&handled, number);
    if (::sigprocmask(SIG_BLOCK, &handled, nullptr) != 0) return false;
    signals_.reset(::signalfd(-1, &handled, SFD_CLOEXEC | SFD_NONBLOCK));
    timer_.reset(::timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK));
    return signals_.valid() && timer_.valid();
}

void waker::wait(boot_time until, const descriptors& others) noexcept {
    const auto setting = at(until);
    ::timerfd_settime(timer_.get(), TFD_TIMER_ABSTIME, &setting, nullptr);
    std::array<pollfd, 2 + std::tuple_size_v<descriptors>> polled{};
    nfds_t count = 0;
    for (const int fd : {timer_.get(), signals_.get()}) polled[count++] = {fd, POLLIN, 0};
    for (const int fd : others) polled[count++] = {fd, POLLIN, 0};
    ::poll(polled.data(), count, wait_ms_max);
    std::uint64_t expirations = 0;
    [[maybe_unused]] const ssize_t n = ::read(timer_.get(), &expirations, sizeof expirations);
}

void waker::pause(duration time) noexcept {
    const auto setting = at(boot_now() + time);
    ::timerfd_settime(timer_.get(), TFD_TIMER_ABSTIME, &setting, nullptr);
    pollfd expired{timer_.get(), POLLIN, 0};
    ::poll(&expired, 1, wait_ms_max);
}

bool waker::told_to_end() noexcept {
    bool told = false;
    signalfd_siginfo got{};
    while (::read(signals_.get(), &got, sizeof got) == static_cast<ssize_t>(sizeof got))
        told = told || got.ssi_signo == SIGTERM || got.ssi_signo == SIGINT;
    return told;
}

}  // namespace repld::guard
