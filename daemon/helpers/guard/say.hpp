// One line to standard error, never waiting for its reader: a log that hangs must not hold up
// a fence. Longer lines are cut off.
#pragma once

namespace repld::guard {

[[gnu::format(printf, 1, 2)]] void say(const char* format, ...) noexcept;

}  // namespace repld::guard
