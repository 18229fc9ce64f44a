// What pg_upgrade has to say. It writes its logs into the new data directory, which is removed when
// the upgrade fails.
#pragma once

#include <cstddef>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.hpp"

namespace repld::postgres {

struct pg_upgrade_report {
    std::string output{};  // with the paths of the files that were kept
    std::string cause{};   // from the logs and reports that the output refers to; may be empty
};

// Moves pg_upgrade's logs, reports and scripts from `new_data` to `to`, together with its `output`,
// replacing those of the previous run. Keeps the ends of the newest files, 16 MB at most, and no
// dump: dumps contain passwords. Does nothing if there is neither output nor a log. Blocks on the
// disk. Errors: io.
[[nodiscard]] result<pg_upgrade_report> keep_upgrade_logs(const std::filesystem::path& new_data,
                                                          const std::filesystem::path& to,
                                                          std::string output);

// The warnings and notices in pg_upgrade's output, each on one line. Pure.
[[nodiscard]] std::vector<std::string> upgrade_warnings(std::string_view output);

// The last error in a log of PostgreSQL or of one of its programs, with the lines that explain it;
// empty if there is none. Pure.
[[nodiscard]] std::string last_logged_error(std::string_view log);

}  // namespace repld::postgres
