#include "postgres/gate/gate_setting.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/quoting.hpp"
#include "platform/files.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view gated_auto_mark = ": repld gate; ";
constexpr std::string_view gate_prefix_end = "; : command; ";

// Releases up to 0.5 replaced the command with "false" and saved it in this file, after a '='; or
// they wrapped it during a promotion.
constexpr const char* saved_command_file = "repld.restore_command";
constexpr std::size_t saved_command_max = std::size_t{64} * 1024;
constexpr std::string_view checked_auto_mark = ": repld wraps postgresql.auto.conf; ";
constexpr std::string_view checked_conf_mark = ": repld wraps postgresql.conf; ";
constexpr std::string_view size_check_end = "' EXIT; ";

std::string text_after(const std::string& value, std::string_view mark) {
    const auto at = value.find(mark);
    return at == std::string::npos ? value : value.substr(at + mark.size());
}

// Ends the prefix of a copy, so that an edit of the copy is recognized.
std::string copy_seal(const std::string& copy) {
    return fmt::format("; : {:08x}{}", crc32c(copy), gate_prefix_end);
}

bool is_unedited_copy(const std::string& value) {
    return value.starts_with(gated_conf_mark) &&
           value.find(copy_seal(text_after(value, gate_prefix_end))) != std::string::npos;
}

// One word for the shell, after PostgreSQL has expanded the placeholders.
std::string prefix_word(const fs::path& path) {
    const std::string& text = path.native();
    const auto is_plain = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '/' || c == '.' || c == '-' || c == '_';
    };
    if (std::ranges::all_of(text, is_plain)) return text;
    std::string word;
    for (const char c : shell_word(text)) word.append(c == '%' ? 2 : 1, c);
    return word;
}

result<std::string> command_in_conf(const fs::path& data, fs::path config_file) {
    if (config_file.empty()) config_file = last_config_file(data);
    if (config_file.empty()) return error{errc::io, "could not find postgresql.conf"};
    auto found = read_conf(config_file, {restore_parameter});
    if (!found) return found.error();
    return (*found)[restore_parameter];
}

}  // namespace

std::string gated_command(const gate_paths& gate, const std::string& command, bool from_conf) {
    // pg_rewind refuses a command with %r.
    const char* const oldest = command.find("%r") == std::string::npos ? nullptr : "%r";
    const std::string call =
        fmt::format("test -x {0} && exec {0} {1} %f %p{2}", prefix_word(gate.program),
                    prefix_word(gate.state_directory), oldest != nullptr ? " %r" : "");
    if (!from_conf) return fmt::format("{}{}{}{}", gated_auto_mark, call, gate_prefix_end, command);
    // postgresql.conf may have been edited since. With another data directory, the server's
    // program does not read postgresql.auto.conf.
    const std::string lookup = fmt::format(
        R"sh(c=$(exec 2>&-; eval "$(cat postmaster.opts)" -D. -Crestore_command )sh"
        R"sh(--data_directory=/ | sed "s,%%%%,\x01,g;s,%%f,%f,g;s,%%p,%p,g;s,%%r,{},g;)sh"
        R"sh(s,\x01,%%,g"); test "$c" && exec sh -c "$c")sh",
        oldest != nullptr ? oldest : oldest_segment_name);
    std::string copy = command;
    std::ranges::replace(copy, '\n', ';');  // postgresql.auto.conf cannot have it
    return fmt::format("{}{}; {}{}{}", gated_conf_mark, call, lookup, copy_seal(copy), copy);
}

bool is_gated(std::string_view value) {
    return value.starts_with(gated_auto_mark) || value.starts_with(gated_conf_mark);
}

std::string users_command(const std::string& value) {
    const bool checked =
        value.starts_with(checked_auto_mark) || value.starts_with(checked_conf_mark);
    std::string command = checked ? text_after(value, size_check_end) : value;
    // Somebody may have built a new command from the output of SHOW.
    for (const std::string_view mark : {gated_auto_mark, gated_conf_mark})
        for (std::size_t at = 0; (at = command.find(mark)) != std::string::npos;) {
            const std::size_t end = command.find(gate_prefix_end, at);
            if (end == std::string::npos) break;
            command.erase(at, end + gate_prefix_end.size() - at);
        }
    return command;
}

result<std::optional<std::string>> read_users_entry(const fs::path& data, std::string_view name) {
    using entry = std::optional<std::string>;
    auto stored = read_auto_setting(data, name);
    if (!stored || !*stored || name != restore_parameter) return stored;
    std::string value = **stored;
    if (std::error_code failed; value == "false" && fs::exists(data / saved_command_file, failed)) {
        const auto saved = platform::read_file(data / saved_command_file, saved_command_max);
        if (!saved) return saved.error();
        if (saved->empty()) return entry();
        value = saved->substr(1);
    }
    if (value.starts_with(checked_auto_mark)) value = text_after(value, size_check_end);
    if (value.starts_with(checked_conf_mark) || is_unedited_copy(value)) return entry();
    return entry(users_command(value));
}

result<std::string> restore_command_in(const fs::path& data, const fs::path& config_file) {
    const auto own = read_users_entry(data, restore_parameter);
    if (!own) return own.error();
    if (*own) return **own;
    if (auto configured = command_in_conf(data, config_file)) return configured;
    // The server cannot reload such files either, so the last copy is what it would use.
    const auto stored = read_auto_setting(data, restore_parameter);
    if (!stored) return stored.error();
    return users_command(stored->value_or(""));
}

result<std::string> configured_restore_command(const fs::path& data) {
    return restore_command_in(data, {});
}

result<setting_changes> gate_changes(const fs::path& data, const fs::path& config_file,
                                     const std::optional<gate_paths>& gate) {
    const auto stored = read_auto_setting(data, restore_parameter);
    auto wanted = read_users_entry(data, restore_parameter);
    if (!stored || !wanted) return stored ? wanted.error() : stored.error();
    if (gate) {
        const auto command = restore_command_in(data, config_file);
        if (!command) return command.error();
        if (!command->empty()) *wanted = gated_command(*gate, *command, !wanted->has_value());
    }
    return *wanted == *stored ? setting_changes() : setting_changes{{restore_parameter, *wanted}};
}

result<void> set_gate(const fs::path& data, const std::optional<gate_paths>& gate) {
    const auto changes = gate_changes(data, {}, gate);
    if (!changes) return changes.error();
    if (!changes->empty())
        if (auto written = write_auto_settings(data, *changes); !written) return written;
    return drop_saved_command(data);
}

result<void> drop_saved_command(const fs::path& data) {
    std::error_code failed;
    if (!fs::exists(data / saved_command_file, failed)) return {};
    return platform::remove_file_durably(data / saved_command_file);
}

fs::path gate_program() {
    std::error_code failed;
    const fs::path own = fs::read_symlink("/proc/self/exe", failed);
    return (failed ? fs::path("/usr/bin") : own.parent_path()) / "repld-gate";
}

}  // namespace repld::postgres
