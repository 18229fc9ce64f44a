#include "operation/machine.hpp"

#include <algorithm>
#include <utility>

#include "core/assert.hpp"
#include "core/rules.hpp"

namespace repld::operation {

// R40: after an upgrade with links both directories share their files, and a server on the new data
// changes them in ways that the old WAL does not describe. After a restore it may have
// acknowledged commits.
bool is_past_no_return(phase at) {
    return at >= phase::serving && in_force(rule::old_data_rest);
}

machine::machine(plan steps) : plan_(std::move(steps)), next_{action::type::record} {
    REPLD_ASSERT(std::is_sorted(plan_.steps.begin(), plan_.steps.end()));
    REPLD_ASSERT(std::none_of(plan_.undo.begin(), plan_.undo.end(), is_past_no_return));
}

machine machine::resume(plan steps, phase recorded, facts known) {
    machine resumed(std::move(steps));
    resumed.reached_ = recorded;
    const std::vector<phase>& all = resumed.plan_.steps;
    const auto first =
        static_cast<std::size_t>(std::lower_bound(all.begin(), all.end(), recorded) - all.begin());
    if (recorded == phase::finishing)
        resumed.advance_to(first);
    else if (is_past_no_return(recorded) && !known.new_data_unused)
        // The crash may have come between the journal's rename and its fsync.
        resumed.next_ = {action::type::record, recorded, first};
    else
        resumed.recover(known);
    return resumed;
}

void machine::succeeded() {
    REPLD_ASSERT(next_.is != action::type::stop);
    switch (next_.is) {
        case action::type::record: reached_ = next_.at; return advance_to(next_.index);
        case action::type::withdraw: reached_ = next_.at; return undo_from(0);
        case action::type::run: return advance_to(next_.index + 1);
        case action::type::undo: return undo_from(next_.index + 1);
        case action::type::stop: break;
    }
}

void machine::failed(facts known) {
    REPLD_ASSERT(next_.is != action::type::stop);
    switch (next_.is) {
        case action::type::record: {
            // A write that failed or timed out may still reach the disk, so the later phase counts
            // until the earlier one has been written again.
            const phase before = std::exchange(reached_, next_.at);
            if (before == reached_ || is_past_no_return(before)) return recover({});
            next_ = {action::type::withdraw, before};
            return;
        }
        case action::type::withdraw: return recover({});
        case action::type::run: return recover(known);
        case action::type::undo: return stop(outcome::undo_failed);
        case action::type::stop: break;
    }
}

bool machine::can_cancel() const {
    const bool forward = next_.is == action::type::record || next_.is == action::type::run;
    return forward && !is_past_no_return(reached_);
}

void machine::cancel() {
    REPLD_ASSERT(can_cancel());
    undo_from(0);
}

void machine::advance_to(std::size_t step) {
    if (step == plan_.steps.size()) return stop(outcome::done);
    const phase at = plan_.steps[step];
    next_ = {at == reached_ ? action::type::run : action::type::record, at, step};
}

void machine::undo_from(std::size_t step) {
    REPLD_ASSERT(!is_past_no_return(reached_));
    while (step < plan_.undo.size() && plan_.undo[step] > reached_) ++step;
    if (step == plan_.undo.size()) return stop(outcome::undone);
    next_ = {action::type::undo, reached_, step};
}

void machine::recover(facts known) {
    if (!is_past_no_return(reached_))
        undo_from(0);
    else if (reached_ == phase::serving && known.new_data_unused)
        next_ = {action::type::withdraw, phase::replacing};
    else
        stop(outcome::incomplete);
}

void machine::stop(outcome end) {
    next_ = {action::type::stop, reached_, 0, end};
}

}  // namespace repld::operation
