#include "postgres/rewind/rewind_slot.hpp"

namespace repld::postgres {

std::optional<lsn> next_rewind_place(const checkpoint_place& latest, lsn others,
                                     checkpoint_place& waiting) {
    if (latest.record < others) {
        waiting = {};
        return latest.redo;
    }
    std::optional<lsn> next;
    if (waiting.record.valid() && waiting.record < others) next = waiting.redo;
    if (next || !waiting.record.valid()) waiting = latest;
    return next;
}

}  // namespace repld::postgres
