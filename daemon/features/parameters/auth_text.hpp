// Reads the text of pg_hba.conf and pg_ident.conf, for files that no server has seen yet. It does
// not judge them: only PostgreSQL says whether a file is valid. Pure.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "api/parameters.hpp"
#include "features/parameters/config_files.hpp"

namespace repld {

// The fields of one line, each a list of names without quotes.
using auth_fields = std::vector<std::vector<std::string>>;

// A line that ends in a backslash stays together with the next one.
[[nodiscard]] std::vector<std::string> logical_lines(std::string_view text);
[[nodiscard]] auth_fields fields_of_line(std::string_view line);

// Every active line of `file`, with includes and @file lists replaced by their contents. Those
// outside its directory stay as they are.
[[nodiscard]] std::vector<auth_fields> expand_auth_file(const file_texts& files,
                                                        const std::filesystem::path& file);

// As pg_hba_file_rules shows it. Anything else, such as an include, becomes a rule without a type.
[[nodiscard]] api::hba_rule hba_rule_from(const auth_fields& line);
[[nodiscard]] std::vector<api::hba_rule> hba_rules_from(const file_texts& files,
                                                        const std::filesystem::path& file);
// "MAP SYSTEM-USER DATABASE-USER"
[[nodiscard]] std::string ident_line_from(const auth_fields& line);

// The files of a tree whose main file is at `file`.
[[nodiscard]] file_texts texts_of_tree(const api::file_tree& tree,
                                       const std::filesystem::path& file);

}  // namespace repld
