// Runs PostgreSQL's programs and backup tools, and reads their logs.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "process/runner.hpp"

namespace repld::postgres {

// With LC_ALL=C, so that its output can be parsed.
[[nodiscard]] process::command c_locale_command(std::vector<std::string> words);

// Returns its output. Errors: io, timed_out; "could not <purpose>", with passwords redacted.
task<result<std::string>> program_output(process::command what, std::string purpose,
                                         duration limit);
task<result<void>> run_program(process::command what, std::string purpose, duration limit);

// At most that many bytes from the end of a log, made valid UTF-8; empty if it cannot be read.
// Blocks on the disk.
[[nodiscard]] std::string file_tail(const std::filesystem::path& file, std::size_t bytes);

}  // namespace repld::postgres
