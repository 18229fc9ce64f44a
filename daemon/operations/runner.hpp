// Performs the actions of operation::machine for an operation `Op`, which provides:
//
//   static const step_table<Op>& steps();
//   task<result<void>> record(operation::phase);    writes the phase to its journal
//   task<result<void>> withdraw(operation::phase);  the same, for an earlier phase
//   operation::facts facts() const;                 read on resuming and after a failed step
#pragma once

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "node/operation_lock.hpp"
#include "operation/machine.hpp"

namespace repld {

template <class Op>
struct step_table {
    struct step {
        const char* name;
        operation::phase phase;
        task<result<void>> (Op::*run)();
    };
    std::vector<step> forward{};
    std::vector<step> undo{};  // see operation::plan

    [[nodiscard]] operation::plan plan() const {
        operation::plan made;
        for (const step& each : forward) made.steps.push_back(each.phase);
        for (const step& each : undo) made.undo.push_back(each.phase);
        return made;
    }
};

struct operation_result {
    operation::outcome end = operation::outcome::done;
    // Why it stopped moving forward. Nothing: it is done, or was undone because of a crash.
    std::optional<error> cause{};
    std::optional<error> undo_error{};  // of an undo step, or of withdrawing a phase
};

namespace detail {

// Sets `failure` if the operation needs an operator.
void publish_result(active_operation& status, const operation_result& ended);

// The asserts in the machine abort the process instead of unwinding through a half-done operation.
void report_result(operation::machine& machine, const result<void>& done, operation::facts known,
                   const active_operation& status, operation_result& so_far) noexcept;

template <class Op>
task<operation_result> drive(Op& op, operation::machine machine, active_operation& status) {
    using type = operation::action::type;
    const step_table<Op>& table = Op::steps();
    operation_result ended;
    for (;;) {
        if (status.abort_requested && machine.can_cancel()) {
            ended.cause = status.check_not_aborted().error();
            machine.cancel();
        }
        const operation::action next = machine.next();
        // Before the write: from `serving` on an abort must be refused.
        status.at = std::max(next.at, machine.reached());
        result<void> done;
        if (next.is == type::stop) break;
        if (next.is == type::record) {
            done = co_await op.record(next.at);
        } else if (next.is == type::withdraw) {
            done = co_await op.withdraw(next.at);
        } else {
            const auto& step = (next.is == type::run ? table.forward : table.undo)[next.index];
            status.step = step.name;
            task<result<void>> work = (op.*step.run)();
            done = co_await std::move(work);
        }
        report_result(machine, done, op.facts(), status, ended);
    }
    ended.end = machine.next().end;
    publish_result(status, ended);
    co_return ended;
}

}  // namespace detail

// Runs the operation from its first step. `status`: from the lock, which the caller holds.
template <class Op>
task<operation_result> run_operation(Op& op, active_operation& status) {
    return detail::drive(op, operation::machine(Op::steps().plan()), status);
}

// Undoes or completes an operation whose journal was found at `recorded`.
template <class Op>
task<operation_result> resume_operation(Op& op, active_operation& status,
                                        operation::phase recorded) {
    return detail::drive(op, operation::machine::resume(Op::steps().plan(), recorded, op.facts()),
                         status);
}

}  // namespace repld
