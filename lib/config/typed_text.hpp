// Text files as people type and save them: by hand, in a word processor, on Windows. Slips with one
// possible meaning are mended. Ambiguous ones are left to the check of the content. Lines keep
// their numbers. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace repld::config {

// UTF-8 from UTF-8 or UTF-16, without a byte order mark; nothing else is changed.
[[nodiscard]] std::string decoded_text(std::string_view bytes);

// The same with line feeds. Blanks of every
// kind become blanks, curly quotes straight ones, characters without a width vanish. Bytes that are
// neither stay as they are.
[[nodiscard]] std::string plain_text(std::string_view bytes);

// repld.yaml with the slips taken out that YAML does not forgive and that can mean one thing only:
// tabs that indent, "key = value", "key:value", an IPv6 endpoint without quotes.
[[nodiscard]] std::string plain_yaml(std::string_view text);

// Without the white space of any kind that pasting leaves around a word.
[[nodiscard]] std::string trimmed_text(std::string_view bytes);

// The keys of the section with this name, without its subsections. Empty if there is none.
[[nodiscard]] std::vector<std::string_view> keys_of_section(std::string_view name);

}  // namespace repld::config
