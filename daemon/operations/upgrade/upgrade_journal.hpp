// The journal of a major upgrade (R40): "upgrade.json" in the state directory of the primary. It
// names every directory before that is touched, so the next daemon can undo or complete the
// upgrade.
#pragma once

#include <filesystem>
#include <optional>
#include <string>

#include "core/result.hpp"
#include "core/types.hpp"
#include "operation/machine.hpp"
#include "operations/journal_file.hpp"
#include "operations/upgrade/new_home.hpp"
#include "postgres/datadir/swap.hpp"

namespace repld {

struct upgrade_journal {
    operation::phase phase = operation::phase::preparing;
    int from = 0;  // major versions
    int to = 0;
    std::filesystem::path programs{};  // of the new version
    std::string named_programs{};      // --bin-directory
    new_home home{};
    bool owns_configuration = false;  // repld has created the new configuration directory
    std::filesystem::path staged{};   // the new data until it is installed; empty: not planned yet
    std::filesystem::path old{};      // the old data once it is set aside
    std::optional<postgres::linked_dir> wal{};
    std::string options{};     // postmaster.opts of the old server
    timeline_id timeline = 0;  // of the new data
    std::uint64_t system_identifier = 0;
    nonce pause = 0;  // the number of its pause; 0: written by an older daemon
    bool operator==(const upgrade_journal&) const = default;

    // "upgrade of PostgreSQL 15 to 17"; also the reason of the pause.
    [[nodiscard]] std::string title() const;
    // Blocks on the disk, to resolve symbolic links.
    [[nodiscard]] postgres::datadir_swap swap() const;
};

[[nodiscard]] std::string encode(const upgrade_journal& journal);
// Errors: corrupt (a field is missing or wrong, or the format is newer).
[[nodiscard]] result<upgrade_journal> decode_journal(const std::string& text);

[[nodiscard]] journal_file<upgrade_journal> upgrade_journal_file(
    const config::host_config& config, journal_file<upgrade_journal>::disk_queue disk);

}  // namespace repld
