// Options of columns (ALTER TABLE ... ALTER COLUMN ... SET) that the next major version may refuse.
// Some minor releases give an option of their own to every new column, for example 17.12, and
// others of a later version do not know it, as 18.6. Then pg_upgrade fails, and its --check says
// nothing.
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

// Each "name" that columns of tables in this database have, without those that all versions know.
inline constexpr const char* column_options_question = R"(
SELECT DISTINCT pg_catalog.split_part(o, '=', 1) AS name
FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_class c ON c.oid = a.attrelid,
  LATERAL pg_catalog.unnest(a.attoptions) o
WHERE a.attrelid >= 16384 AND NOT a.attisdropped AND c.relkind IN ('r', 'p', 'm', 'f')
  AND pg_catalog.split_part(o, '=', 1) NOT IN ('n_distinct', 'n_distinct_inherited'))";

// The statements that ask a server for them; it changes nothing. Pure.
[[nodiscard]] std::string statements_for_options(const std::vector<std::string>& options);
// Those that the server has refused in its answer. Pure.
[[nodiscard]] std::vector<std::string> refused_options(std::string_view said,
                                                       const std::vector<std::string>& options);

// Asks the programs of the new version. `fresh`: data of theirs, on which no server runs. Errors:
// io, timed_out.
[[nodiscard]] task<result<std::vector<std::string>>> unknown_column_options(
    std::filesystem::path programs, server_home fresh, std::vector<std::string> options,
    disk_runner disk, duration limit);

}  // namespace repld::postgres
