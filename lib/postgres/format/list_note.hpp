// The note "repld.rules.conf" in the data directory. It says that every list of standbys that repld
// has put into postgresql.auto.conf has its mark (server_rule.hpp). Earlier versions wrote lists
// without a mark. If a member has no note yet, such a list is repld's. The name ends in ".conf" so
// that those versions restore the note after a rewind or a clone. The functions block on the disk.
#pragma once

#include <filesystem>
#include <string_view>

#include "core/result.hpp"

namespace repld::postgres {

inline constexpr const char* list_note_name = "repld.rules.conf";

// `stored`: the value of synchronous_standby_names in postgresql.auto.conf. True if repld wrote it.
[[nodiscard]] bool is_own_entry(const std::filesystem::path& data_directory,
                                std::string_view stored);

// Call this before a directory gets its first mark of membership: no list in it is repld's.
[[nodiscard]] result<void> note_lists(const std::filesystem::path& data_directory);
// Call this for a member once no list of an earlier version is left.
[[nodiscard]] result<void> note_lists_of_member(const std::filesystem::path& data_directory);
[[nodiscard]] result<void> forget_lists(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
