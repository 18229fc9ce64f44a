// Decides the next action of an operation that replaces a data directory. Pure: the caller performs
// each action and reports its result.
//
// Invariants:
//  1. A step runs only after its phase has been recorded in the journal.
//  2. No undo step runs while the journal may say `serving` or later.
//  3. After a crash, the recorded phase and `facts` alone decide between undoing and continuing.
#pragma once

#include <cstddef>
#include <vector>

namespace repld::operation {

// What the journal records. It does not record single steps, so adding one changes no file format.
enum class phase {
    preparing,  // the new data is staged; the old data is untouched
    replacing,  // the server may be stopped and directories renamed; all of it can be undone
    serving,    // the point of no return: a server may have run on the new data
    finishing   // the new data is in service; only cleanup is left
};

[[nodiscard]] bool is_past_no_return(phase at);

// Undo steps, and steps from `serving` on, run again after a crash and must be idempotent. Undo
// steps must also accept that the work they undo was done partly or not at all.
struct plan {
    std::vector<phase> steps{};  // the phase of each step, in order
    std::vector<phase> undo{};   // in the order of undoing; each runs if its phase was reached
};

struct facts {
    // The journal says `serving`, but it is proven that no server has run on the new data and that
    // no other node relies on it. The operation is undone instead of continued.
    bool new_data_unused = false;
};

enum class outcome {
    done,
    undone,
    undo_failed,  // resuming undoes the rest
    incomplete    // past the point of no return; resuming continues
};

struct action {
    enum class type {
        record,    // write `at` to the journal durably
        withdraw,  // the same, for an earlier phase: a later one may be on disk or on its way there
        run,       // plan::steps[index]
        undo,      // plan::undo[index]
        stop       // with `end`
    };
    type is = type::stop;
    phase at = phase::preparing;
    std::size_t index = 0;
    outcome end = outcome::done;
};

class machine {
public:
    // Precondition: the steps are ordered by phase, and no undo step is past the point of no
    // return.
    explicit machine(plan steps);
    // Continues an operation whose journal was found at `recorded`.
    [[nodiscard]] static machine resume(plan steps, phase recorded, facts known = {});

    [[nodiscard]] const action& next() const { return next_; }
    // The result of next(). Precondition: it is not `stop`.
    void succeeded();
    void failed(facts known = {});

    // The operation is still moving forward and can be undone.
    [[nodiscard]] bool can_cancel() const;
    // Undoes the operation instead of performing next(). Precondition: can_cancel().
    void cancel();

    // The latest phase that the journal may contain.
    [[nodiscard]] phase reached() const { return reached_; }

private:
    void advance_to(std::size_t step);
    void undo_from(std::size_t step);
    void recover(facts known);
    void stop(outcome end);

    plan plan_;
    phase reached_ = phase::preparing;
    action next_;
};

}  // namespace repld::operation
