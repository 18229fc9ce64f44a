// Privileges that keep the guard running on an overloaded machine. Each is tried. If one is not
// allowed, the guard says so and works without it.
#pragma once

namespace repld::guard {

struct privileges {
    bool memory_locked = false;
    bool real_time = false;
    bool spared_by_oom_killer = false;
};

[[nodiscard]] privileges take_privileges() noexcept;

enum class detached_log { run_directory, inherited };

// Leaves the parent process: session and control group of its own (where allowed), no terminal.
// Returns in the new process. The old one waits until
// ready() or the end of the new one, and exits with 0 or the new one's exit code. False: errno says
// why.
[[nodiscard]] bool detach(int run, detached_log log_to) noexcept;
// Lets the process that called detach() end.
void ready() noexcept;

}  // namespace repld::guard
