// Runs restore_command outside of recovery.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "process/runner.hpp"

namespace repld::postgres {

// restore_command for one file.
[[nodiscard]] std::string restore_command_for(std::string_view command, const std::string& name,
                                              const std::string& to);

// Copies the archive's file `name` to `to`, which may be relative to the data directory.
[[nodiscard]] task<result<process::command_outcome>> run_restore_command(
    std::string restore_command, std::filesystem::path data_directory, std::string name,
    std::filesystem::path to, duration limit);
// The same. False: the archive lacks it, or failed; the exit code does not tell which. Nothing: no
// answer in time.
[[nodiscard]] task<std::optional<bool>> fetch_archived(std::string restore_command,
                                                       std::filesystem::path data_directory,
                                                       std::string name, std::filesystem::path to,
                                                       duration limit);

}  // namespace repld::postgres
