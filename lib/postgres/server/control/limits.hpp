// Settings that must not be lower on a standby than on the primary whose WAL it replays (fault
// D14).
#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <string>

#include "core/result.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld::postgres {

using limit_values = std::map<std::string, std::int64_t>;

// The entries for postgresql.auto.conf that raise the server's values to `wanted`; empty: none is
// too low. `files`: the smallest and the largest value of each name in the configuration files, if
// it is unclear which one counts. A name that is in none of them has PostgreSQL's default.
struct limit_range {
    std::int64_t least = 0;
    std::int64_t most = 0;
};
[[nodiscard]] setting_changes raise(const std::map<std::string, limit_range>& files,
                                    const limit_values& wanted);

// The limit on replication origins that a standby needs: the primary's (0: not known), and room for
// the origins of its own last checkpoint. Blocks on the disk.
[[nodiscard]] limit_values required_origin_limit(const std::filesystem::path& data_directory,
                                                 int primary_value);

// PostgreSQL does not start then, or ends while it replays. Blocks on the disk. Errors: io,
// corrupt.
[[nodiscard]] result<bool> has_low_limits(const std::filesystem::path& data_directory,
                                          const limit_values& wanted);

// Raises them in postgresql.auto.conf. Such an override is written with a plus sign, as in '+200',
// which distinguishes it from the operator's entries and survives ALTER SYSTEM. An entry that it
// replaces is saved in "repld.limits". Returns the changes as text; empty: there were none.
// Precondition: no server runs on the data directory. Blocks on the disk. Errors: io, corrupt,
// refused (see write_auto_settings).
[[nodiscard]] result<std::string> raise_limits(const std::filesystem::path& data_directory,
                                               const limit_values& wanted);

// The changes to postgresql.auto.conf that take back every override whose configured value is at
// least the `required` one. Origins outlive a promotion, so unless their limit is given, its
// override stays until the configured value is as high. Blocks on the disk. Errors: io, corrupt.
[[nodiscard]] result<setting_changes> unneeded_overrides(
    const std::filesystem::path& data_directory, const limit_values& required);

// "max_connections 60 < 100": the running server's value and the required one; empty: all are high
// enough.
[[nodiscard]] std::string too_low(const limit_values& own, const limit_values& wanted);

// Whether this entry of postgresql.auto.conf was written by raise_limits().
[[nodiscard]] bool is_limit_override(const std::string& name, std::string_view entry);

}  // namespace repld::postgres
