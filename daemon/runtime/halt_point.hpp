// Where a test halts this process: right before the core's next action of one kind, by SIGSTOP. A
// host that stalls or dies there is a fault like any other; this only makes it happen at a chosen
// step. Off unless REPLD_HALT_FILE is set in the environment; never set it in production.
#pragma once

#include <filesystem>

#include "core/action.hpp"

namespace repld {

// "checkpoint", "stop", "seal", "consent", "freeze", "prepare", "accept", "promote", "start",
// "restart", "rejoin", "follow"; null: no test halts there.
const char* halt_name(const action& a);

// REPLD_HANG_JOBS is set: every job of the scheduler hangs from its first run on.
[[nodiscard]] bool tests_hang_jobs();

class halt_point {
public:
    // From REPLD_HALT_FILE: while that file exists and names an action, the process halts once
    // before it, with the file renamed to <file>.reached.
    halt_point();
    [[nodiscard]] bool on() const { return !file_.empty(); }
    // Reads a small file on the event loop: for tests only.
    void before(const action& a) const;

private:
    std::filesystem::path file_;
};

}  // namespace repld
