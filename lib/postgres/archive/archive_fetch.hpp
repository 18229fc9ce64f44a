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

class local_server;

// A shell command as the server would run it: in its data directory, with its environment and its
// umask. Errors: the directory's mode could not be read within `limit`.
[[nodiscard]] task<result<process::command>> server_command(local_server& server, std::string line,
                                                            duration limit);

// restore_command for one file.
[[nodiscard]] std::string restore_command_for(std::string_view command, const std::string& name,
                                              const std::string& to);

// Copies the archive's file `name` to `to`, by a server_command().
// Precondition: `to` is relative, since commands put the data directory in front of it.
[[nodiscard]] task<result<process::command_outcome>> run_restore_command(
    local_server& server, std::string restore_command, std::string name, std::filesystem::path to,
    duration limit);
// The same. False: the archive lacks it, or failed; the exit code does not tell which. Nothing: no
// answer in time.
[[nodiscard]] task<std::optional<bool>> fetch_archived(local_server& server,
                                                       std::string restore_command,
                                                       std::string name, std::filesystem::path to,
                                                       duration limit);
// The same for a server that the daemon starts in its own environment.
[[nodiscard]] task<std::optional<bool>> fetch_archived(std::string restore_command,
                                                       std::filesystem::path data_directory,
                                                       std::string name, std::filesystem::path to,
                                                       duration limit);

}  // namespace repld::postgres
