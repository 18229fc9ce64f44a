// Compares a file that the archive refuses with the archive's file of that name. An archive_command
// that is killed, with its server or its host, may leave half of the file there.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "async/asio.hpp"
#include "postgres/server/server.hpp"

namespace repld {

enum class archived_copy {
    unknown,  // there is no restore_command, or it does not get the file
    same,
    half,  // the archive's ends too early
    other
};

// Blocks on the disk. Errors: io.
[[nodiscard]] result<archived_copy> compare_copies(const std::filesystem::path& own,
                                                   const std::filesystem::path& archived);

// restore_command for one file.
[[nodiscard]] std::string restore_command_for(std::string_view command, const std::string& name,
                                              const std::string& to);

// Gets the archive's file into the folder `scratch`, and removes it there.
[[nodiscard]] task<archived_copy> compare_with_archive(postgres::local_server& server,
                                                       std::string restore_command,
                                                       std::filesystem::path own,
                                                       std::filesystem::path scratch);

// Whether the archive gives out a file of that name; nothing: it does not answer in time.
[[nodiscard]] task<std::optional<bool>> archive_has(postgres::local_server& server,
                                                    std::string restore_command, std::string name,
                                                    std::filesystem::path scratch, duration limit);

}  // namespace repld
