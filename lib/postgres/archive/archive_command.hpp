// What the text of an archive_command tells without running it.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace repld::postgres {

// A command that stands in for archiving, so that it can be switched on without a restart. Pure.
[[nodiscard]] bool is_placeholder(const std::string& command);

// A placeholder that reports success. Pure.
[[nodiscard]] bool discards_files(const std::string& command);

// The programs that it certainly needs, up to the first shell syntax that casts doubt. Pure.
[[nodiscard]] std::vector<std::string> required_programs(const std::string& command);

// The first of them that this postmaster could not run. Empty: none, or unknown. Blocks on the
// disk.
[[nodiscard]] std::string missing_program(const std::string& command, pid_t postmaster);

}  // namespace repld::postgres
