// Backup tools: their command lines, their lists of backups, and the backup for a target. Pure.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "config/host_config.hpp"
#include "core/result.hpp"
#include "operations/restore/target.hpp"
#include "postgres/clone/clone_restore.hpp"

namespace repld {

struct backup {
    std::string label{};
    std::int64_t ended_us = 0;  // since 1970; rounded up where the tool reports whole seconds
    std::int64_t seconds = 0;   // that it took; 0: not known
    std::uint64_t bytes = 0;    // of the data directory; 0: not known
    wal_position stop{};        // where it ended; invalid: not known
    std::vector<std::string> tablespaces{};  // names, where the tool wants each to be placed
    bool bad_pages = false;  // the tool found page checksum errors in the data that it copied
    bool operator==(const backup&) const = default;
};

// The data that a host can restore. 0: any.
struct wanted_data {
    std::uint64_t system_identifier = 0;
    int major = 0;  // version of PostgreSQL
};

// Reads the output of `pgbackrest info --output=json`, of `barman -f json list-backups` and
// `show-backup`, or lines of the owner's command: the end of the backup in seconds since 1970, a
// blank, its label. Leaves out failed backups and those of other data. The oldest comes first.
// Errors: io (the text or the repository could not be read), refused (all are of other data).
[[nodiscard]] result<std::vector<backup>> parse_backups(std::string_view text,
                                                        const wanted_data& wanted);

// The backups from which the target may be reached, the best first. There are several if only an
// attempt can show the right one. `label`: an operator's choice; empty: none. `history`: for the
// timeline to follow, see clone_restore.hpp; empty: not known. Errors: refused, usage (no such
// label).
[[nodiscard]] result<std::vector<backup>> choose_backups(const std::vector<backup>& known,
                                                         const restore_target& target,
                                                         const std::string& label,
                                                         const postgres::history_check& history);

// A position and the time when it was reached.
struct wal_moment {
    std::int64_t time_us = 0;
    lsn position{};
};
// The approximate WAL position at the target; nothing: it cannot be estimated.
[[nodiscard]] std::optional<lsn> estimate_position(const std::vector<backup>& known,
                                                   const restore_target& target,
                                                   const wal_moment& now);

[[nodiscard]] std::string list_line(const config::backup_section& tool);

// `directory` is there and empty; tablespaces go into `spaces`, each in a directory of its own.
// `timeline`: the one that recovery will follow; 0: not known.
[[nodiscard]] std::string restore_line(const config::backup_section& tool, const backup& chosen,
                                       const std::filesystem::path& folder,
                                       const std::filesystem::path& spaces, timeline_id timeline);
// False: a restore would put tablespaces where the backup has them, over those of the server.
[[nodiscard]] bool places_tablespaces(const config::backup_section& tool);

// restore_command of the server; empty: the tool has written it into the directory.
[[nodiscard]] std::string wal_line(const config::backup_section& tool);

// True if a command of PostgreSQL's (archive_command, restore_command, archive_cleanup_command)
// names the archive that the tool takes WAL from: its stanza, its server, or the same directory.
[[nodiscard]] bool names_archive(std::string_view command, const config::backup_section& tool);

}  // namespace repld
