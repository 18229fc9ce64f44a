// Any text as one word of another language.
#pragma once

#include <string>
#include <string_view>

namespace repld {

// For a shell's command line; always in single quotes.
[[nodiscard]] std::string shell_word(std::string_view text);

// For "key=value" in a libpq connection string; quoted only if it has to be.
[[nodiscard]] std::string conninfo_value(std::string_view text);

// For a part of a URI: everything but the unreserved characters of RFC 3986 becomes %XX.
[[nodiscard]] std::string percent_encoded(std::string_view text);

}  // namespace repld
