// The operations in progress on this host. The one source for mutual exclusion, for `cluster status
// --operation` and for `cluster abort`. Event loop only.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "operation/exclusion.hpp"

namespace repld {

// The runner maintains `at`, `step` and `failure`; the operation sets the rest.
struct active_operation : operation::claim {
    std::string title{};  // for messages: "upgrade of PostgreSQL 15 to 17"
    std::string by{};
    std::string step{};      // its name in the step table
    std::string progress{};  // for operators; may be empty
    // The number of its pause (R34). Nothing: not known, so it may need any pause.
    std::optional<nonce> pause{};
    bool abort_requested = false;
    // Called on abort, to end a long step early. May be empty.
    std::function<task<void>()> interrupt{};
    // Set if it can neither continue nor be undone without an operator.
    std::optional<error> failure{};

    // An error once an abort was requested, for steps that check in the middle of their work.
    [[nodiscard]] result<void> check_not_aborted() const;
    // Nothing: it can be aborted.
    [[nodiscard]] std::optional<error> why_no_abort() const;
};

// The lock is held for as long as this pointer or a copy of it exists.
using operation_guard = std::shared_ptr<active_operation>;

class operation_lock {
public:
    // Errors: refused, naming the operation in the way.
    [[nodiscard]] result<void> check(operation::kind wanted,
                                     operation::phase at = operation::phase::preparing) const;
    [[nodiscard]] result<operation_guard> acquire(
        operation::kind wanted, operation::phase at = operation::phase::preparing);

    // Null: none. Do not keep the pointer across a co_await.
    [[nodiscard]] const active_operation* find(operation::kind is) const;
    // The one to report and to abort: the newest that is not just cleaning up, else the newest.
    [[nodiscard]] const active_operation* current() const;
    [[nodiscard]] bool owns_server() const;
    [[nodiscard]] bool needs_pause(nonce pause) const;

    // Makes the runner undo that operation before its next step, if it still can.
    void request_abort(operation::kind is);
    // The same, and interrupts the current step. Returns when the operation has been undone.
    // Precondition: find(is). Errors: those of why_no_abort(), timed_out (the undoing continues).
    task<result<void>> abort(operation::kind is, duration limit);

private:
    struct holder {
        std::shared_ptr<active_operation> status;  // abort() reads it after the release
        // Weak, because a suspended coroutine that holds the lock may outlive this object.
        std::weak_ptr<active_operation> guard;
    };

    [[nodiscard]] std::vector<operation_guard> holders() const;

    std::vector<holder> holders_;
};

[[nodiscard]] const char* name_of(operation::kind is);
[[nodiscard]] const char* name_of(operation::phase at);

}  // namespace repld
