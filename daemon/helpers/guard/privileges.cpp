#include "privileges.hpp"

#include <fcntl.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <string_view>

#include "guard/names.hpp"
#include "platform/unique_fd.hpp"
#include "say.hpp"

namespace repld::guard {
namespace {

int ready_pipe = -1;

bool write_to(const char* path, std::string_view text) noexcept {
    const platform::unique_fd fd(::open(path, O_WRONLY | O_CLOEXEC));
    return fd.valid() &&
           ::write(fd.get(), text.data(), text.size()) == static_cast<ssize_t>(text.size());
}

// Prefers a place next to the daemon's control group to one below it: killing the daemon's whole
// group then spares the guard. Works where the group was delegated, or as root.
void enter_own_group() noexcept {
    std::array<char, 2048> text{};
    const platform::unique_fd fd(::open("/proc/self/cgroup", O_RDONLY | O_CLOEXEC));
    if (!fd.valid() || ::read(fd.get(), text.data(), text.size() - 1) <= 0) return;
    const char* own = std::strstr(text.data(), "0::/");
    if (own == nullptr) return;
    own += 3;
    std::string_view path(own, std::strcspn(own, "\n"));
    for (int attempt = 0; attempt < 2; ++attempt) {
        const std::string_view where = attempt == 0 ? path.substr(0, path.rfind('/')) : path;
        const int size = static_cast<int>(where.size());
        std::array<char, 2048> folder{}, members{};
        std::snprintf(folder.data(), folder.size(), "/sys/fs/cgroup%.*s/repld-guard", size,
                      where.data());
        std::snprintf(members.data(), members.size(), "/sys/fs/cgroup%.*s/repld-guard/cgroup.procs",
                      size, where.data());
        if (::mkdir(folder.data(), 0755) != 0 && errno != EEXIST) continue;
        if (write_to(members.data(), "0")) return;
        ::rmdir(folder.data());
    }
}

// Whoever started the guard learns why it could not start.
void repeat_log(int run) noexcept {
    const platform::unique_fd log(::openat(run, log_name, O_RDONLY | O_CLOEXEC));
    std::array<char, 1024> text{};
    const ssize_t size = ::read(log.get(), text.data(), text.size());
    if (size <= 0) return;
    [[maybe_unused]] const ssize_t written =
        ::write(STDERR_FILENO, text.data(), static_cast<std::size_t>(size));
}

[[noreturn]] void wait_for_successor(pid_t pid, int pipe, int run, detached_log log_to) noexcept {
    char byte = 0;
    const bool is_ready = ::read(pipe, &byte, 1) == 1;
    if (!is_ready && log_to == detached_log::run_directory) repeat_log(run);
    int status = 0;
    if (!is_ready && ::waitpid(pid, &status, 0) == pid && WIFEXITED(status))
        ::_exit(WEXITSTATUS(status));
    ::_exit(is_ready ? 0 : 1);
}

}  // namespace

privileges take_privileges() noexcept {
    privileges got;
    got.memory_locked = ::mlockall(MCL_CURRENT | MCL_FUTURE) == 0;
    sched_param parameter{};
    parameter.sched_priority = ::sched_get_priority_min(SCHED_RR);
    // A service manager may have set the policy and then taken away the right to do so.
    const int policy = ::sched_getscheduler(0) & ~SCHED_RESET_ON_FORK;
    got.real_time = policy == SCHED_RR || policy == SCHED_FIFO ||
                    ::sched_setscheduler(0, SCHED_RR | SCHED_RESET_ON_FORK, &parameter) == 0;
    got.spared_by_oom_killer = write_to("/proc/self/oom_score_adj", "-1000");
    return got;
}

bool detach(int run, detached_log log_to) noexcept {
    std::array<int, 2> pipe{};
    if (::pipe2(pipe.data(), O_CLOEXEC) != 0) return false;
    const pid_t pid = ::fork();
    if (pid < 0) return false;
    if (pid > 0) {
        ::close(pipe[1]);
        wait_for_successor(pid, pipe[0], run, log_to);
    }
    ::close(pipe[0]);
    ready_pipe = pipe[1];
    ::setsid();
    enter_own_group();
    const platform::unique_fd nothing(::open("/dev/null", O_RDWR | O_CLOEXEC));
    if (::dup2(nothing.get(), STDIN_FILENO) < 0 || ::dup2(nothing.get(), STDOUT_FILENO) < 0)
        return false;
    if (log_to == detached_log::inherited) return true;
    const platform::unique_fd log(::openat(
        run, log_name, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, S_IRUSR | S_IWUSR));
    const int output = log.valid() ? log.get() : nothing.get();
    return ::dup2(output, STDERR_FILENO) >= 0;
}

void ready() noexcept {
    if (ready_pipe < 0) return;
    [[maybe_unused]] const ssize_t n = ::write(ready_pipe, "r", 1);
    ::close(ready_pipe);
    ready_pipe = -1;
}

}  // namespace repld::guard
