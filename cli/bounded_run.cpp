#include "bounded_run.hpp"

#include <grp.h>
#include <poll.h>
#include <pwd.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "platform/boottime.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "process/pidfd_calls.hpp"

namespace repld::cli {
namespace {

constexpr exit_code crashed = exit_code::needs_person;

// Ends with the parent; setuid clears it.
void end_with_parent() {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
}

[[noreturn]] void run_child(const std::function<exit_code()>& work) {
    end_with_parent();
    exit_code code = crashed;
    try {
        code = work();
    } catch (const std::exception& e) {
        std::fprintf(stderr, "ERROR: internal error of replctl\nDETAIL: %s\n", e.what());
    }
    std::fflush(nullptr);
    // Nothing of the parent's is destroyed twice.
    ::_exit(static_cast<int>(code));
}

}  // namespace

result<exit_code> run_bounded(duration limit, const std::function<exit_code()>& work) {
    std::fflush(nullptr);
    const boot_time deadline = platform::boot_now() + limit;
    const pid_t child = ::fork();
    if (child < 0) return platform::os_error("could not fork", errno, errc::internal);
    if (child == 0) run_child(work);
    const platform::unique_fd handle(process::open_pidfd(child));
    if (!handle.valid()) {
        const int number = errno;
        ::kill(child, SIGKILL);
        return platform::os_error("could not monitor the child process", number, errc::internal);
    }
    for (;;) {
        const auto left = (deadline - platform::boot_now()) / std::chrono::milliseconds(1);
        pollfd ended{handle.get(), POLLIN, 0};
        const int ready = ::poll(&ended, 1, left > 0 ? static_cast<int>(left) : 0);
        if (ready < 0 && errno == EINTR) continue;
        if (ready > 0) break;
        // In a system call that does not return it may outlive this; nobody waits for it.
        ::kill(child, SIGKILL);
        return error{errc::timed_out, "the check timed out"};
    }
    int status = 0;
    if (::waitpid(child, &status, 0) != child || !WIFEXITED(status))
        return error{errc::internal, "the child process of replctl terminated abnormally"};
    return static_cast<exit_code>(WEXITSTATUS(status));
}

result<void> become_user(uid_t uid, gid_t fallback_group) {
    if (::geteuid() != 0 || uid == 0) return {};
    std::vector<char> buffer(16384);
    passwd entry{};
    passwd* found = nullptr;
    ::getpwuid_r(uid, &entry, buffer.data(), buffer.size(), &found);
    const gid_t group = found != nullptr ? entry.pw_gid : fallback_group;
    const int groups =
        found != nullptr ? ::initgroups(entry.pw_name, group) : ::setgroups(1, &group);
    if (groups != 0 || ::setgid(group) != 0 || ::setuid(uid) != 0)
        return platform::os_error(fmt::format("could not switch to user ID {}", uid), errno);
    end_with_parent();
    return {};
}

}  // namespace repld::cli
