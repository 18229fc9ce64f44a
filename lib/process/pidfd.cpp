#include "process/pidfd.hpp"

#include <spdlog/fmt/fmt.h>

#include <cerrno>
#include <string>

#include "async/readiness.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "process/pidfd_calls.hpp"
#include "process/proc_table.hpp"

namespace repld::process {
namespace {

error gone(pid_t pid) {
    return error{errc::unreachable, fmt::format("process {} no longer exists", pid)};
}

}  // namespace

result<void> check_pidfds() {
    const platform::unique_fd self(open_pidfd(::getpid()));
    if (self.valid() && signal_pidfd(self.get(), 0) == 0) return {};
    // A seccomp filter answers with one of these too. Any other failure may pass.
    if (errno != ENOSYS && errno != EPERM) return {};
    auto e = platform::os_error(fmt::format("cannot run on this kernel: {} is not available",
                                            self.valid() ? "pidfd_send_signal" : "pidfd_open"),
                                errno);
    e.code = errc::refused;
    e.hint = "Use Linux 5.3 or later. In a container, the seccomp profile must allow this call.";
    return e;
}

result<process_watch> process_watch::open(asio::any_io_executor executor, pid_t pid,
                                          std::optional<std::uint64_t> start_ticks) {
    if (pid <= 0) return error{errc::internal, fmt::format("cannot watch process {}", pid)};
    platform::unique_fd fd(open_pidfd(pid));
    if (!fd.valid()) {
        if (errno == ESRCH) return gone(pid);
        return platform::os_error(fmt::format("could not open a pidfd for process {}", pid), errno);
    }
    // Looked up after pidfd_open: if the number has passed to another process in between, the start
    // time differs or the process is dead.
    const auto info = look_up(pid);
    if (!info || info->state != process_state::alive || has_ended(fd.get())) return gone(pid);
    if (start_ticks && info->start_ticks != *start_ticks) {
        auto e = gone(pid);
        e.detail =
            fmt::format(R"(Its process ID now belongs to another program ("{}").)", info->comm);
        return e;
    }
    asio::posix::stream_descriptor descriptor(executor);
    boost::system::error_code failed;
    descriptor.assign(fd.get(), failed);
    if (failed) {
        return platform::os_error(fmt::format("could not watch process {}", pid), failed.value());
    }
    static_cast<void>(fd.release());
    return process_watch(std::move(descriptor), pid);
}

bool process_watch::dead() const {
    return has_ended(descriptor_.native_handle());
}

task<result<void>> process_watch::wait_dead() {
    const auto failed = co_await async::wait_readable(descriptor_);
    if (failed && !dead())
        co_return error{errc::internal, fmt::format("wait for process {} was cancelled: {}", pid_,
                                                    failed.message())};
    co_return result<void>{};
}

result<void> process_watch::send(int signal) const {
    if (signal_pidfd(descriptor_.native_handle(), signal) == 0) return {};
    if (errno == ESRCH) return gone(pid_);
    return platform::os_error(fmt::format("could not send signal {} to process {}", signal, pid_),
                              errno);
}

}  // namespace repld::process
