// Conditions for a new member besides those of membership_conflict (cluster_state.hpp): its id,
// name and address are free, its texts mislead nobody, and there is room. Members that an earlier
// version admitted are not judged again.
#pragma once

#include <cstddef>
#include <optional>

#include "core/cluster_state.hpp"
#include "core/event.hpp"
#include "core/result.hpp"

namespace repld {

// Every change sends the agreed value, which lists all members, to each of them.
inline constexpr std::size_t members_most = 100;

// The member whose id, name or address `added` has, and whose place it would take. Nothing when
// there is none, or when there are several.
[[nodiscard]] const member* predecessor_of(const cluster_state& state, const member& added);

// With `strict`, too few nodes may be synchronous standbys for any commit to be acknowledged.
[[nodiscard]] bool blocks_commits(const cluster_state& state);

// `state` after the change, or why it is refused.
[[nodiscard]] result<cluster_state> with_change(const cluster_state& state,
                                                const change_member& change);

}  // namespace repld
