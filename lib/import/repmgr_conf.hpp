// repmgr.conf as a list of settings that know where they stand. The syntax is the one of repmgr 5,
// which is postgresql.conf's: "key = value" with an optional "=", strings in single quotes, "#"
// comments, include, include_if_exists and include_dir. Of a key that comes twice the last counts.
// As in repmgr, the file is bytes in no particular encoding, and names are case-sensitive.
#pragma once

#include <cstddef>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.hpp"

namespace repld::import {

struct conf_entry {
    std::string key{};
    std::string value{};
    std::string file{};
    int line = 1;  // counted from 1
};

inline constexpr const char* of_repmgr_3 =
    "This file is in repmgr 3 format. Rename node to node_id, remove cluster, add data_directory, "
    "and put values with spaces or slashes in single quotes; then import again.";

// "FILE:LINE: key: text", the form of every complaint about a file.
[[nodiscard]] std::string complaint(const conf_entry& at, std::string_view text);

class repmgr_conf {
public:
    // Of a file together with all that it includes.
    static constexpr std::size_t size_max = 1024 * 1024;
    static constexpr int depth_max = 10;

    // Reads a file and its includes. Errors: io (the file cannot be read), configuration (DETAIL:
    // one line per problem, each with file and line). Reads the disk.
    [[nodiscard]] static result<repmgr_conf> load(const std::filesystem::path& file);

    // Judges text that stands in for `file`; an include is looked for beside it.
    [[nodiscard]] static result<repmgr_conf> parse(const std::string& text,
                                                   const std::filesystem::path& file);

    [[nodiscard]] const std::string& file() const noexcept { return file_; }
    // Every key once, in the order of the files; of a key that came twice the last entry.
    [[nodiscard]] std::vector<conf_entry> entries() const;
    [[nodiscard]] const conf_entry* find(std::string_view key) const;
    // Written for repmgr 3, which called some parameters otherwise.
    [[nodiscard]] bool of_version_3() const;
    // The value, or "" when the key is absent.
    [[nodiscard]] std::string text(std::string_view key) const;

    // The typed readers of repmgr: whole numbers without unit, and true/false, yes/no, on/off, 1/0.
    // nullopt when absent. Errors: configuration, with file and line.
    [[nodiscard]] result<std::optional<long long>> integer(std::string_view key, long long min,
                                                           long long max) const;
    [[nodiscard]] result<std::optional<bool>> boolean(std::string_view key) const;

private:
    std::string file_{};
    std::vector<conf_entry> all_{};
};

}  // namespace repld::import
