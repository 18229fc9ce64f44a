// Checks of preconditions and invariants, in release builds too. Never for outside input.
//
// A failed check throws. The daemon calls the core and the operation runner from noexcept
// functions, so the process aborts: its lease is not renewed, and the guard fences the server
// unless a new daemon takes over in time. The simulator reports the schedule instead.
#pragma once

#include <stdexcept>
#include <string>

namespace repld {

struct assertion_failure : std::logic_error {
    using std::logic_error::logic_error;
};

[[noreturn]] inline void fail_assertion(const char* condition, const char* file, int line) {
    throw assertion_failure(std::string(file) + ":" + std::to_string(line) +
                            ": assertion failed: " + condition);
}

}  // namespace repld

#define REPLD_ASSERT(condition) \
    ((condition) ? void() : ::repld::fail_assertion(#condition, __FILE__, __LINE__))
