// The command lines of a backup tool, for a shell. Pure.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

#include "config/host_config.hpp"
#include "operations/restore/backup_list.hpp"

namespace repld {

// Quotes any text as one word of a shell's command line.
[[nodiscard]] std::string shell_word(std::string_view text);

[[nodiscard]] std::string list_line(const config::backup_section& tool);

// `folder` is there and empty; tablespaces go into `spaces`, each in a folder of its own.
// `timeline`: the one that recovery will follow; 0: not known.
[[nodiscard]] std::string restore_line(const config::backup_section& tool, const backup& chosen,
                                       const std::filesystem::path& folder,
                                       const std::filesystem::path& spaces, timeline_id timeline);
// False: a restore would put tablespaces where the backup has them, over those of the server.
[[nodiscard]] bool places_tablespaces(const config::backup_section& tool);

// restore_command of the server; empty: the tool has written it into the folder.
[[nodiscard]] std::string wal_line(const config::backup_section& tool);

// True if a command of PostgreSQL's (archive_command, restore_command, archive_cleanup_command)
// names the archive that the tool takes WAL from: its stanza, its server, or the same folder.
[[nodiscard]] bool names_archive(std::string_view command, const config::backup_section& tool);

}  // namespace repld
