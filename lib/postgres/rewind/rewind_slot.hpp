// The slot that keeps the WAL needed for a rewind of this server.
//
// pg_rewind begins at the last checkpoint that this server and its source have in common. When a
// newer checkpoint is complete, PostgreSQL recycles the WAL before it, even if no other server has
// received the newer one. The slot stays at the last checkpoint that every other data node has.
#pragma once

#include <optional>

#include "core/types.hpp"

namespace repld::postgres {

// Not the name of a node's slot (slot_name()). Earlier versions drop it, like every slot
// "repld_..." that no member needs.
inline constexpr const char* rewind_slot = "repld_rewind";

struct checkpoint_place {
    lsn redo{};    // recovery from it begins here
    lsn record{};  // where its record starts
};

// Pure. The new position of the slot; nullopt: it stays. `latest`: the last complete checkpoint of
// this server. `others`: the WAL position that the slowest of the other nodes has received.
// `waiting`: the next checkpoint that all of them must have, remembered between calls; empty at
// first. Without it a node that is always one checkpoint behind would hold the slot for ever.
[[nodiscard]] std::optional<lsn> next_rewind_place(const checkpoint_place& latest, lsn others,
                                                   checkpoint_place& waiting);

}  // namespace repld::postgres
