// A starting guard's connection to the guard that it replaces. Calls block for a bounded time; the
// predecessor enforces the deadline meanwhile.
#pragma once

#include <optional>

#include "guard/record.hpp"
#include "guard/wire.hpp"
#include "platform/unique_fd.hpp"

namespace repld::guard {

class predecessor {
public:
    // False: no process of this user listens in the run directory.
    [[nodiscard]] bool connect(const char* run_directory) noexcept;
    [[nodiscard]] const process_name& process() const noexcept { return process_; }

    void send(const message& m) noexcept;
    // Empty after a timeout, a closed connection or a malformed packet.
    [[nodiscard]] std::optional<message> ask(const message& m, duration timeout) noexcept;

private:
    platform::unique_fd fd_;
    process_name process_;
};

}  // namespace repld::guard
