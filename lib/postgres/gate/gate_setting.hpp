// restore_command on a member: a shell prefix that calls the gate, and then the user's command.
// The prefix is in postgresql.auto.conf and says where that command came from.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "core/result.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld::postgres {

inline constexpr const char* restore_parameter = "restore_command";
// How a value begins whose command is a copy of the one in postgresql.conf.
inline constexpr std::string_view gated_conf_mark = ": repld gate for postgresql.conf; ";
// For %r outside recovery. Some commands remove older files, and none is older than this.
inline constexpr const char* oldest_segment_name = "000000010000000000000000";

struct gate_paths {
    std::filesystem::path program{};
    std::filesystem::path state_directory{};
};

// Pure. Without the program, as in a backup that is restored elsewhere, the shell runs the user's
// command.
[[nodiscard]] std::string gated_command(const gate_paths& gate, const std::string& command,
                                        bool from_conf);
[[nodiscard]] bool is_gated(std::string_view value);
// Pure. The user's part of any value of restore_command.
[[nodiscard]] std::string users_command(const std::string& value);

// The rest blocks on the disk. Errors: io, corrupt. `config_file` empty: that of the last start.

// As read_auto_setting(), but without repld's changes to restore_command.
[[nodiscard]] result<std::optional<std::string>> read_users_entry(const std::filesystem::path& data,
                                                                  std::string_view name);
// The user's command according to the files. Empty: there is none.
[[nodiscard]] result<std::string> restore_command_in(const std::filesystem::path& data,
                                                     const std::filesystem::path& config_file);
[[nodiscard]] result<std::string> configured_restore_command(const std::filesystem::path& data);

// What postgresql.auto.conf needs to have the gate; or, without `gate`, to be the user's again.
[[nodiscard]] result<setting_changes> gate_changes(const std::filesystem::path& data,
                                                   const std::filesystem::path& config_file,
                                                   const std::optional<gate_paths>& gate);
// Writes those changes for a server that is stopped.
[[nodiscard]] result<void> set_gate(const std::filesystem::path& data,
                                    const std::optional<gate_paths>& gate);
// Removes the copy that releases up to 0.5 kept while they had disabled the command.
[[nodiscard]] result<void> drop_saved_command(const std::filesystem::path& data);

// The gate's program, beside the running one.
[[nodiscard]] std::filesystem::path gate_program();

}  // namespace repld::postgres
