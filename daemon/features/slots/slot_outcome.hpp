// What a promotion meant for the consumer of each slot (R48). Pure.
#pragma once

#include <optional>

#include "core/action.hpp"
#include "features/slots/copy_plan.hpp"

namespace repld {

// After a promotion, a consumer that works has reconnected within this time.
inline constexpr duration time_to_resume = std::chrono::seconds(20);

[[nodiscard]] constexpr bool is_segment_boundary(lsn at, std::uint64_t segment_size) {
    return segment_size != 0 && at.value % segment_size == 0;
}

// What the node knew just before it was promoted.
struct promotion_facts {
    std::optional<api::sync_slots_request> report{};  // the last one; nothing: none has arrived
    std::map<std::string, copy_state> states{};
    slot_names readable{};
    std::optional<api::final_slots_response> former{};  // nothing: the former primary did not say
    // synchronized_standby_slots of the former primary named this node for as long as it served.
    bool synchronized = false;
    wal_position fork{};  // where it left the former primary's timeline
    int version = 0;
    // The previous fork, if it is in the same WAL segment and the server archives. The promotion
    // has then renamed the only file from which a walsender would serve the WAL before it.
    lsn unserved_before{};
    // The fork, or a torn record after it, reaches the end of a segment. pg_receivewal gets torn
    // records too, and cannot resume from there.
    bool ends_at_boundary = false;
};

struct slot_outcome {
    enum class kind { intact, ahead, unknown_position, unverified, absent, lost };

    std::string slot;
    kind is = kind::lost;
    std::uint64_t ahead_bytes = 0;
    bool drop = false;      // it would skip changes, or is invalid
    bool may_skip = false;  // a logical consumer may be ahead, or before `starts`
    lsn starts{};
    bool failover = false;  // the original had that property
};

// `copy`: the slot on the new primary; null: there is none. `ours`: repld or the sync worker has
// maintained it.
[[nodiscard]] slot_outcome judge_slot(const std::string& name, const slot_info* copy, bool ours,
                                      const promotion_facts& facts);

// Precondition: `outcomes` is not empty.
[[nodiscard]] note failover_event(const std::vector<slot_outcome>& outcomes);

}  // namespace repld
