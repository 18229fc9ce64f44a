// Finds the unlogged tables of a data directory by their files. Blocks on the disk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <set>
#include <string>
#include <vector>

#include "core/result.hpp"

namespace repld::postgres {

// The OIDs of the databases in which an unlogged table has pages. Its rows may all be dead.
// Errors: io.
[[nodiscard]] result<std::set<std::uint32_t>> find_unlogged_pages(
    const std::filesystem::path& data_directory);

// Whether these entries of postgres.accept_differences accept the loss of unlogged rows in that
// database; without a name, in all databases.
[[nodiscard]] bool accepts_unlogged_loss(const std::vector<std::string>& entries,
                                         const std::string& database = {});

// The server was shut down cleanly as a primary. Only a start in that role keeps unlogged rows:
// any recovery empties the tables (ResetUnloggedRelations()).
[[nodiscard]] bool was_shut_down_as_primary(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
