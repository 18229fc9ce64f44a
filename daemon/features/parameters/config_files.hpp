// Reads a server's configuration files for another node, and replaces this host's.
#pragma once

#include <filesystem>
#include <map>
#include <string>

#include "api/sync.hpp"
#include "postgres/server/server.hpp"

namespace repld {

using file_texts = std::map<std::filesystem::path, std::string>;
// Where each original is saved; empty: there was none.
using replaced_files = std::map<std::filesystem::path, std::filesystem::path>;

inline constexpr duration config_file_limit = std::chrono::seconds(5);

inline constexpr auto private_file_mode = static_cast<std::filesystem::perms>(0640);

struct config_paths {
    std::filesystem::path settings;
    std::filesystem::path hba;
    std::filesystem::path ident;
};

// Of the running server. Errors: those of a query.
[[nodiscard]] task<result<config_paths>> find_config_paths(postgres::local_server& server);
// The running server's files, encoded for another daemon. Errors: those of a query, io.
[[nodiscard]] task<result<api::config_files>> export_config_files(postgres::local_server& server);
// Decodes them. Errors: protocol, also for a path that leaves its directory.
[[nodiscard]] result<api::config_files> import_config_files(api::config_files sent);

// Where replace_files() saves the original of `file`: under the first `number` from 1 that is free.
[[nodiscard]] std::filesystem::path saved_original_path(std::filesystem::path file, int number);

// The functions below block on the disk. Errors: io.

[[nodiscard]] result<api::config_files> read_config_files(const config_paths& paths);
// False for a link, and for a file of another user: something else manages those.
[[nodiscard]] bool is_replaceable(const std::filesystem::path& file);
// The same for all that would change. Errors: refused.
[[nodiscard]] result<void> check_replaceable(const file_texts& files);
// All or none. Each original is first saved beside its file. No file gets more permissions
// than `allowed`. Errors also: refused; needs_person (some stay replaced).
[[nodiscard]] result<replaced_files> replace_files(const file_texts& files,
                                                   std::filesystem::perms allowed);
[[nodiscard]] result<void> restore_files(const replaced_files& files);

}  // namespace repld
