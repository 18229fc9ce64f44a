// A process that, once killed, stays in the middle of its exit as long as the object lives. It is
// the first of a namespace, and the kernel lets it wait until another one there has been reaped.
#pragma once

#include <sched.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>

#include "catch.hpp"

namespace repld::testing {

class slow_to_exit {
public:
    slow_to_exit() {
        std::array<int, 2> told{};
        REQUIRE(::pipe(told.data()) == 0);
        parent_ = ::fork();
        REQUIRE(parent_ >= 0);
        if (parent_ == 0) be_parent(told[1]);
        ::close(told[1]);
        if (::read(told[0], &pid_, sizeof pid_) != sizeof pid_) pid_ = 0;
        ::close(told[0]);
    }
    ~slow_to_exit() {
        ::kill(parent_, SIGKILL);
        ::waitpid(parent_, nullptr, 0);
    }
    slow_to_exit(const slow_to_exit&) = delete;
    slow_to_exit& operator=(const slow_to_exit&) = delete;

    // 0: this user may not make the namespace.
    [[nodiscard]] pid_t pid() const { return pid_; }

private:
    [[noreturn]] static void idle() {
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        for (;;) ::pause();
    }
    [[noreturn]] static void be_parent(int told) {
        if (::unshare(CLONE_NEWPID) != 0 && ::unshare(CLONE_NEWUSER | CLONE_NEWPID) != 0)
            ::_exit(1);
        const pid_t first = ::fork();
        if (first == 0 || ::fork() == 0) idle();
        if (::write(told, &first, sizeof first) != sizeof first) ::_exit(1);
        idle();
    }

    pid_t parent_ = 0;
    pid_t pid_ = 0;
};

}  // namespace repld::testing
