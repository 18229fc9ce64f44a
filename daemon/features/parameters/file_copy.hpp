// This host's versions of another node's configuration files. Pure.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "features/parameters/config_files.hpp"

namespace repld {

// The words of each line that has any, without comments.
[[nodiscard]] std::vector<std::string> active_lines(std::string_view auth_file);

// True if the file has nothing but comments, what pg_createcluster writes, and setup's lines.
[[nodiscard]] bool has_packaged_rules(std::string_view pg_hba_conf);
[[nodiscard]] bool has_packaged_settings(std::string_view postgresql_conf);

// With the paths below `from` moved to `to`.
[[nodiscard]] std::string relocate_paths(std::string text, const std::string& from,
                                         const std::string& to);

// Each is asked about a line that only one of the two nodes has.
struct auth_exceptions {
    // It is neither added nor removed.
    std::function<bool(const std::string&)> is_accepted = [](const std::string&) { return false; };
    // A rule for repld's role stays, unless the source has the same one with TLS.
    std::function<bool(const std::string&)> is_needed = [](const std::string&) { return true; };
};

// For pg_hba.conf or pg_ident.conf at `file`. The rules of `own` that stay come after the rule that
// they followed.
[[nodiscard]] file_texts copy_auth_files(const api::file_tree& source, const api::file_tree& own,
                                         const std::filesystem::path& file,
                                         const std::string& remote_role,
                                         const auth_exceptions& exceptions = {});

// For postgresql.conf at `file`. This host's paths, addresses and certificates stay, and so does
// whatever an operator has put into an included file. `dropped`: further parameters not to copy.
[[nodiscard]] file_texts copy_settings_files(const api::config_files& source,
                                             const api::config_files& own,
                                             const std::filesystem::path& file,
                                             std::set<std::string> dropped);

}  // namespace repld
