// The configuration of the version before, for the programs of a new one.
#pragma once

#include <filesystem>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/upgrade/upgrade_home.hpp"

namespace repld::postgres {

// Parses the messages of a server that reads its configuration with LC_ALL=C. Pure.
[[nodiscard]] std::vector<unknown_setting> parse_unknown(std::string_view said);
// The text with these lines as comments. Pure.
[[nodiscard]] std::string comment_out(std::string_view text, const std::vector<std::size_t>& lines);

// The lines of the settings, by the real path of each file. Blocks on the disk. Errors: io.
using lines_of_files = std::map<std::filesystem::path, std::vector<std::size_t>>;
[[nodiscard]] result<lines_of_files> lines_of(const std::vector<unknown_setting>& unknown);
// The settings in files outside of these directories, behind links too. Such files are the owner's,
// and the owner has to take the settings out. Blocks on the disk.
[[nodiscard]] std::vector<unknown_setting> left_to_owner(
    const std::vector<unknown_setting>& unknown, const std::vector<std::filesystem::path>& folders);
// For people: the setting with its file and line. Pure.
[[nodiscard]] std::string place_of(const unknown_setting& each);

// The settings of the server there that these programs do not know. Changes nothing.
// Errors: io (something else is wrong with the configuration, in the server's words), timed_out.
[[nodiscard]] task<result<std::vector<unknown_setting>>> find_unknown_settings(
    std::filesystem::path bin_directory, server_home home, duration limit);

// Turns the unknown settings into comments in the files of the data directory. Returns their names.
// Precondition: no server runs there. Errors: as above; refused (some stand in other files, which
// are named; nothing is changed).
[[nodiscard]] task<result<std::vector<std::string>>> leave_unknown_out(
    std::filesystem::path bin_directory, server_home home, disk_runner disk, duration limit);

}  // namespace repld::postgres
