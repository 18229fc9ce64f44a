// The texts of `cluster restore` for people.
#pragma once

#include <string>

#include "commands/answers.hpp"
#include "core/settings.hpp"
#include "operations/restore/restore_host.hpp"

namespace repld {

class node_parts;

// The answers to a dry run: for a restore beside the cluster, and for one in its place.
[[nodiscard]] json describe_plan(const node_parts& here, const restore_wish& wish,
                                 const restore_plan& plan);
[[nodiscard]] json describe_replacement(const node_parts& here, const restore_wish& wish,
                                        const restore_plan& plan);
// The same for a new cluster of that name.
[[nodiscard]] json describe_beginning(const node_parts& here, const restore_wish& wish,
                                      const restore_plan& plan, const std::string& cluster);
// The state of the standbys after a restore in place. `allowed`: the setting `rejoin`.
[[nodiscard]] std::string standbys_afterwards(rejoin_policy allowed);
// Adds the timeline and the last commit that the restored data reached to an answer.
void add_reached(json& result, const restore_note& note);
// `seen`: the server beside the cluster, or why there is none.
[[nodiscard]] json describe_restored(const node_parts& here, const restore_note& note,
                                     const result<side_view>& seen);

}  // namespace repld
