// A server in single-user mode: no other session, no postmaster. For data that no server runs on.
#pragma once

#include <filesystem>
#include <string>

#include "postgres/upgrade/upgrade_home.hpp"
#include "process/runner.hpp"

namespace repld::postgres {

// It reads its statements from this file in the data directory, each ending with its line. It
// archives nothing.
[[nodiscard]] process::command single_user_run(const std::filesystem::path& programs,
                                               const server_home& home,
                                               const std::string& statements_name);

}  // namespace repld::postgres
