// Asks the person at the terminal before something that cannot be taken back.
#pragma once

#include <string>

#include "core/result.hpp"
#include "session.hpp"

namespace repld::cli {

// Prints `consequences` to stderr and waits until `word` is typed. Errors: refused (something else
// was typed, or nothing), usage (there is no terminal to ask at; the hint names --yes).
[[nodiscard]] result<void> confirm(const session& s, const std::string& question,
                                   const std::string& word);

// Shows `lines` below `heading`, and waits until `node` is typed. Any other result than `done` has
// been reported.
[[nodiscard]] exit_code confirm_lines(session& s, const std::string& heading,
                                      const std::vector<std::string>& lines,
                                      const std::string& node);

// Asks the daemon for a dry run of `question`, shows its consequences below `heading`, and waits
// until the node's name is typed. Any other result than `done` has been reported.
[[nodiscard]] exit_code confirm_consequences(session& s, const request& question,
                                             const std::string& heading);

}  // namespace repld::cli
