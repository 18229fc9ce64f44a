// The journal of a major upgrade (R40), "upgrade.json" in the state directory of the primary's
// host. If this daemon dies, the next one goes on from it.
#pragma once

#include <filesystem>
#include <optional>
#include <string>

#include "core/result.hpp"
#include "core/types.hpp"
#include "core/upgrade.hpp"
#include "operations/upgrade/new_home.hpp"
#include "postgres/upgrade/upgrade_wal.hpp"

namespace repld {

struct upgrade_journal {
    upgrade_step step = upgrade_step::preparing;
    bool served = false;  // the new server has, and only its statistics may be missing
    int from = 0;         // major versions
    int to = 0;
    std::filesystem::path programs{};  // of the new version
    std::string named_programs{};      // the same, where a person has named them
    new_home home{};                   // where either version serves
    bool makes_configuration = false;  // the new one's folder is repld's, and goes with it
    std::filesystem::path place{};     // where the new data grow
    std::filesystem::path old{};       // where the old data lie, or will
    postgres::wal_elsewhere wal{};     // of the old data
    std::string options{};             // of the old server's last start
    timeline_id timeline = 0;          // of the new data
    std::uint64_t system_identifier = 0;
    nonce work = 0;  // the number of its pause; 0: written by an earlier version
    bool operator==(const upgrade_journal&) const = default;
};

// Pure. decode: corrupt where a field is missing or wrong, or the format is a later one.
[[nodiscard]] std::string encode(const upgrade_journal& journal);
[[nodiscard]] result<upgrade_journal> decode_journal(const std::string& text);

// The reason of the pause, also for messages.
[[nodiscard]] std::string reason_of(const upgrade_journal& journal);

// Both block on the disk. Nothing: no upgrade is under way. `data`: of this node, for a journal of
// an earlier version, which named no places. Errors: io, corrupt.
[[nodiscard]] result<std::optional<upgrade_journal>> read_journal(
    const std::filesystem::path& state_directory, const std::filesystem::path& data);
// Durable when it returns. Without a journal it removes the file.
[[nodiscard]] result<void> write_journal(const std::filesystem::path& state_directory,
                                         const std::optional<upgrade_journal>& journal);

}  // namespace repld
