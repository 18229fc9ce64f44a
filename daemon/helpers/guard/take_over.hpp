// Ends the previous daemon and everything that it has started (`pg_ctl promote`, a half-done
// statement through psql): an order that it gave before it was stopped must not reach the server
// after its successor has taken the lease. PostgreSQL itself lives on.
#pragma once

#include <array>
#include <cstddef>

#include "processes.hpp"

namespace repld::guard {

class take_over {
public:
    // Stops `old`. The passes are needed even if it is dead already: it may have left children.
    // They spare `successor` and its descendants.
    void begin(const process_name& old, const process_name& successor) noexcept;

    // One pass: kills all its living processes, except for the server of `postmaster` (0: none).
    // True: the daemon is dead, and two passes in a row have found nobody. Otherwise call it again
    // after a moment.
    [[nodiscard]] bool pass(pid_t postmaster) noexcept;

    // A process that still lived at the last pass; for messages.
    [[nodiscard]] pid_t alive() const noexcept { return alive_; }

private:
    [[nodiscard]] bool belongs(const process_line& line) const noexcept;
    [[nodiscard]] bool is_noted(pid_t pid) const noexcept;
    void note_descendants(pid_t postmaster) noexcept;

    process_name old_;
    process_name successor_;
    std::array<char, 64> mark_{};
    std::array<process_name, 512> noted_{};
    std::size_t count_ = 0;
    int empty_passes_ = 0;
    bool descendants_noted_ = false;
    bool number_reused_ = false;
    pid_t alive_ = 0;
};

}  // namespace repld::guard
