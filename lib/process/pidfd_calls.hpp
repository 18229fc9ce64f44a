// The two system calls. <sys/pidfd.h> of glibc 2.36 (Debian 12) declares them without extern "C",
// so they do not link from C++.
#pragma once

#include <poll.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <unistd.h>

namespace repld::process {

// -1 and errno on failure; the descriptor is close-on-exec.
inline int open_pidfd(pid_t pid) noexcept {
    return static_cast<int>(::syscall(SYS_pidfd_open, pid, 0U));
}

// 0, or -1 and errno.
inline int signal_pidfd(int pidfd, int signal) noexcept {
    return static_cast<int>(::syscall(SYS_pidfd_send_signal, pidfd, signal, nullptr, 0U));
}

[[nodiscard]] inline bool has_ended(int pidfd) noexcept {
    pollfd polled{};
    polled.fd = pidfd;
    polled.events = POLLIN;
    return ::poll(&polled, 1, 0) == 1;
}

}  // namespace repld::process
