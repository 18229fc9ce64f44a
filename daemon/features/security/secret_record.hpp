// R60: reads and updates the record of the cluster's secrets. Pure.
#pragma once

#include <string_view>
#include <vector>

#include "api/secret_record.hpp"
#include "core/cluster_state.hpp"

namespace repld {

using secret_entries = std::vector<api::secret_entry>;

// Older entries are dropped.
inline constexpr std::size_t secret_entries_max = 64;

// Null: repld has not generated that secret, or has retired it.
[[nodiscard]] const api::secret_entry* find_generated(const secret_entries& entries,
                                                      std::string_view name);
// The entry with that name. If there is none, it is added as the newest.
api::secret_entry& entry_for(secret_entries& entries, const std::string& name);

// Everything that either record knows. Where they describe a holder differently, `first` counts.
[[nodiscard]] api::secret_record merge_records(api::secret_record first,
                                               const api::secret_record& second);
// Makes every member a holder of every secret that is not retired.
void add_holders(api::secret_record& record, const std::vector<member>& members);

// The holders of a secret that are no longer members.
[[nodiscard]] std::vector<api::secret_holder> former_holders(const secret_entries& entries,
                                                             std::string_view name,
                                                             const std::vector<member>& members);
// Whether an interrupted rotation away from `present` can be resumed with `candidate`.
[[nodiscard]] bool is_successor(const secret_entries& entries, std::string_view candidate,
                                std::string_view present, const std::vector<member>& members);

}  // namespace repld
