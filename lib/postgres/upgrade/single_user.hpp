// What a major upgrade runs on the new data in single-user mode, where nobody else can connect.
// Precondition: no server runs on it.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/upgrade/upgrade_home.hpp"

namespace repld::postgres {

// The column options (ALTER COLUMN ... SET) of this database that a later version may refuse. Some
// minor releases, such as 17.12, give every new column an option that others, such as 18.6, do not
// know. pg_upgrade then fails, although its --check passes.
inline constexpr const char* column_options_question = R"(
SELECT DISTINCT pg_catalog.split_part(o, '=', 1) AS name
FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_class c ON c.oid = a.attrelid,
  LATERAL pg_catalog.unnest(a.attoptions) o
WHERE a.attrelid >= 16384 AND NOT a.attisdropped AND c.relkind IN ('r', 'p', 'm', 'f')
  AND pg_catalog.split_part(o, '=', 1) NOT IN ('n_distinct', 'n_distinct_inherited'))";

// Statements that try each option and change nothing. Pure.
[[nodiscard]] std::string statements_for_options(const std::vector<std::string>& options);
// The options that the server has refused in its output. Pure.
[[nodiscard]] std::vector<std::string> refused_options(std::string_view output,
                                                       const std::vector<std::string>& options);

// The options that the new version refuses. Errors: io, timed_out.
[[nodiscard]] task<result<std::vector<std::string>>> unknown_column_options(
    std::filesystem::path programs, server_home fresh, std::vector<std::string> options,
    disk_runner disk, duration limit);

// Creates slots that keep the first WAL for standbys which begin with the same files. The run also
// resets wal_level in pg_control, which pg_resetwal leaves too low for a standby to start. Returns
// the position from which a standby needs the WAL. Errors: refused (a slot could not be created;
// the data can serve), any other (the data may be damaged).
[[nodiscard]] task<result<lsn>> make_first_slots(std::filesystem::path programs, server_home fresh,
                                                 std::vector<std::string> names, disk_runner disk,
                                                 duration limit);

}  // namespace repld::postgres
