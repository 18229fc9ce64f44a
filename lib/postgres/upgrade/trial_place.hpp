// The directory beside a data directory in which a major upgrade is tried on a copy of the server.
// All files of the trial are in it, also those of tablespaces. Every function but the pure ones
// blocks on the disk.
#pragma once

#include <cstddef>
#include <filesystem>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "postgres/clone/staging.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld::postgres {

// pg_upgrade has the port below it, in the same directory of sockets.
inline constexpr int trial_port = 50433;

struct trial_place {
    std::filesystem::path root{};
    std::filesystem::path sockets{};  // a folder that others use, too
    [[nodiscard]] std::filesystem::path old() const { return root / "old"; }
    [[nodiscard]] std::filesystem::path fresh() const { return root / "new"; }
    [[nodiscard]] std::filesystem::path log() const { return root / "server.log"; }
};

// "<data_directory>.repld-trial", with symbolic links resolved.
[[nodiscard]] trial_place trial_place_of(const std::filesystem::path& data_directory,
                                         const std::filesystem::path& sockets);

// Makes the directories. Precondition: clear_trial() has succeeded. Errors: refused (there is no
// place beside the data directory), io.
[[nodiscard]] result<void> make_trial_place(const trial_place& place,
                                            const std::filesystem::path& data_directory);
// Where each tablespace of the copy goes.
[[nodiscard]] std::vector<tablespace_place> trial_tablespaces(
    const trial_place& place, const std::vector<source_tablespace>& spaces);

// Sends SIGKILL to all programs and servers of the trial. Returns their number; call it until there
// are none. Errors: io.
[[nodiscard]] result<std::size_t> end_trial_programs(const trial_place& place);
// Removes everything. Precondition: end_trial_programs() finds nothing. A missing place is success.
// Errors: io.
[[nodiscard]] result<void> clear_trial(const trial_place& place);

// The settings of both servers of the trial: reached by a socket alone, without a way to the
// cluster, into its archive or to other effects outside. `carried`: those of the copied server that
// count for an upgrade. Pure.
[[nodiscard]] setting_changes trial_settings(const setting_changes& carried,
                                             const std::filesystem::path& sockets);
// Replaces the whole configuration of a data directory, and removes all that binds it to the
// cluster. Errors: io.
[[nodiscard]] result<void> isolate_trial(const std::filesystem::path& data,
                                         const setting_changes& settings);

}  // namespace repld::postgres
