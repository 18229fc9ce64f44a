#include "operations/runner.hpp"

#include <spdlog/fmt/fmt.h>

namespace repld::detail {

void report_result(operation::machine& machine, const result<void>& done, operation::facts known,
                   const active_operation& status, operation_result& so_far) noexcept {
    if (done) return machine.succeeded();
    using type = operation::action::type;
    const type failed = machine.next().is;
    if (failed == type::withdraw || failed == type::undo)
        so_far.undo_error = done.error();
    else if (status.abort_requested)  // the interrupted step's own error would mislead
        so_far.cause = status.check_not_aborted().error();
    else
        so_far.cause = done.error();
    machine.failed(known);
}

void publish_result(active_operation& status, const operation_result& ended) {
    if (ended.end == operation::outcome::done || ended.end == operation::outcome::undone) return;
    const error& why = ended.undo_error ? *ended.undo_error : ended.cause.value();
    status.owns_server = false;
    status.progress = fmt::format("failed: {}", why.message);
    status.failure = error{
        errc::needs_person, fmt::format("could not undo the {}", status.title), status.progress,
        "Fix the problem and restart repld on this host; the operation will resume."};
}

}  // namespace repld::detail
