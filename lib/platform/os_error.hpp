// An errno as an error of repld.
#pragma once

#include <filesystem>
#include <string>
#include <system_error>

#include "core/error.hpp"

namespace repld::platform {

// `number` is an errno. The message is "<what>: <text of the errno>"; a full disk has a kind of its
// own.
[[nodiscard]] error os_error(const std::string& what, int number, errc code = errc::io);

// The message is "could not <what> "<path>": <text of the errno>".
[[nodiscard]] error path_error(const std::string& what, const std::filesystem::path& path,
                               const std::error_code& code);
[[nodiscard]] error path_error(const std::string& what, const std::filesystem::path& path,
                               int number);

}  // namespace repld::platform
