#include "config/typed_text.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "config/keys.hpp"

namespace repld::config {

namespace {

void append_utf8(std::string& out, std::uint32_t c) {
    const auto add = [&](std::uint32_t byte) { out += static_cast<char>(byte); };
    if (c < 0x80) return add(c);
    if (c < 0x800) return add(0xc0U | c >> 6U), add(0x80U | (c & 0x3fU));
    if (c < 0x10000) {
        add(0xe0U | c >> 12U);
    } else {
        add(0xf0U | c >> 18U);
        add(0x80U | (c >> 12U & 0x3fU));
    }
    add(0x80U | (c >> 6U & 0x3fU));
    add(0x80U | (c & 0x3fU));
}

std::string from_utf16(std::string_view bytes, bool big_endian) {
    std::string out;
    const auto unit = [&](std::size_t at) -> std::uint32_t {
        const std::uint32_t first = static_cast<unsigned char>(bytes[at]);
        const std::uint32_t second = static_cast<unsigned char>(bytes[at + 1]);
        return big_endian ? first << 8U | second : second << 8U | first;
    };
    for (std::size_t at = 0; at + 1 < bytes.size(); at += 2) {
        std::uint32_t c = unit(at);
        const bool leads = c >= 0xd800 && c < 0xdc00 && at + 3 < bytes.size();
        if (leads && unit(at + 2) >= 0xdc00 && unit(at + 2) < 0xe000) {
            c = 0x10000 + ((c - 0xd800) << 10U) + (unit(at + 2) - 0xdc00);
            at += 2;
        }
        append_utf8(out, c);
    }
    return out;
}

// A configuration file is nearly all ASCII, whose other byte is 0 in UTF-16.
std::string to_utf8(std::string_view bytes) {
    if (bytes.starts_with("\xff\xfe")) return from_utf16(bytes.substr(2), false);
    if (bytes.starts_with("\xfe\xff")) return from_utf16(bytes.substr(2), true);
    std::array<std::size_t, 2> zeros{};
    for (std::size_t at = 0; at < bytes.size(); ++at)
        if (bytes[at] == '\0') ++zeros[at % 2];
    if (bytes.size() % 2 == 0 && bytes.size() >= 4) {
        const std::size_t most = bytes.size() / 2;
        if (zeros[0] == 0 && zeros[1] * 10 > most * 9) return from_utf16(bytes, false);
        if (zeros[1] == 0 && zeros[0] * 10 > most * 9) return from_utf16(bytes, true);
    }
    return std::string(bytes);
}

void replace_all(std::string& text, std::string_view what, std::string_view with) {
    for (auto at = text.find(what); at != std::string::npos; at = text.find(what, at + with.size()))
        text.replace(at, what.size(), with);
}

// In UTF-8. Blanks: no-break, en, em, thin, figure, narrow, ideographic. No width: zero width
// space, joiners, word joiner, byte order mark.
constexpr std::pair<std::string_view, std::string_view> plain_forms[] = {
    {"\xc2\xa0", " "},      {"\xe2\x80\x82", " "},  {"\xe2\x80\x83", " "}, {"\xe2\x80\x87", " "},
    {"\xe2\x80\x89", " "},  {"\xe2\x80\xaf", " "},  {"\xe3\x80\x80", " "}, {"\xe2\x80\x8b", ""},
    {"\xe2\x80\x8c", ""},   {"\xe2\x80\x8d", ""},   {"\xe2\x81\xa0", ""},  {"\xef\xbb\xbf", ""},
    {"\xe2\x80\x9c", "\""}, {"\xe2\x80\x9d", "\""}, {"\xe2\x80\x98", "'"}, {"\xe2\x80\x99", "'"}};

struct name_lister {
    std::vector<std::pair<std::string_view, std::string_view>> names{};  // section and key
    std::string_view current{};

    template <class T, class Accepted>
    void operator()(const char* key, const T&, const Accepted&, const char* = "") {
        names.emplace_back(current, key);
    }
    template <class S, class... More>
    void section(const char* name, const S& place, More... more) {
        const auto outer = std::exchange(current, name);
        keys(*this, place, more...);
        current = outer;
    }
    [[nodiscard]] static bool shows(bool) { return true; }
};

const auto& scalar_keys() {
    static const auto all = [] {
        name_lister list;
        list.section("node", node_section{});
        list.section("postgres", postgres_section{});
        list.section("guard", guard_section{});
        list.section("poolers", pooler_section{});
        list.section("peer", peer_section{});
        list.section("http", http_section{});
        list.section("hooks", hooks_section{});
        list.section("paths", paths_section{});
        list.section("log", logging::options{});
        return list.names;
    }();
    return all;
}

// Keys with one value; none of them is a word of a connection string, which may go on in a line of
// its own.
bool is_scalar_key(std::string_view key) {
    return std::any_of(scalar_keys().begin(), scalar_keys().end(),
                       [key](const auto& known) { return known.second == key; });
}

// YAML takes the bracket of "[fd00::1]:7432" for the start of a list.
std::string with_quoted_ipv6(std::string line) {
    for (const std::string_view key : {"listen: ", "advertise: "}) {
        const auto found = line.find(key);
        if (found == std::string::npos) continue;
        const auto open = line.find_first_not_of(' ', found + key.size());
        if (open == std::string::npos || line[open] != '[') continue;
        const auto close = line.find_first_not_of("0123456789abcdefABCDEF:.", open + 1);
        if (close == std::string::npos || line[close] != ']') continue;
        line.insert(std::min(line.find_first_not_of(":0123456789", close + 1), line.size()), "'");
        line.insert(open, "'");
    }
    return line;
}

std::size_t indentation(std::string_view line) {
    return std::min(line.find_first_not_of(" \t"), line.size());
}

// How far this file indents: by its first line that does so with blanks.
std::size_t step_of(std::string_view text) {
    while (!text.empty()) {
        const auto line = text.substr(0, text.find('\n'));
        text.remove_prefix(std::min(line.size() + 1, text.size()));
        const auto depth = indentation(line);
        if (depth > 0 && depth < line.size() && line[depth] != '#' &&
            line.substr(0, depth).find('\t') == std::string_view::npos)
            return depth;
    }
    return 2;
}

// "key = value" and "key:value" as "key: value".
std::string with_plain_colon(std::string_view line) {
    const auto end = std::min(line.find_first_of(" :="), line.size());
    const auto key = line.substr(0, end);
    if (!is_scalar_key(key)) return std::string(line);
    const auto sign = line.find_first_not_of(' ', end);
    if (sign == std::string_view::npos || (line[sign] != '=' && line[sign] != ':'))
        return std::string(line);
    const auto value = line.find_first_not_of(' ', sign + 1);
    if (value == std::string_view::npos) return std::string(key) + ":";
    return std::string(key) + ": " + std::string(line.substr(value));
}

}  // namespace

std::string decoded_text(std::string_view bytes) {
    constexpr std::string_view mark = "\xef\xbb\xbf";
    if (bytes.starts_with(mark)) bytes.remove_prefix(mark.size());
    return to_utf8(bytes);
}

std::string plain_text(std::string_view bytes) {
    std::string text = decoded_text(bytes);
    for (const auto& [odd, plain] : plain_forms) replace_all(text, odd, plain);
    replace_all(text, "\r\n", "\n");
    // Alone it ended lines on the Macs of last century.
    std::replace(text.begin(), text.end(), '\r', '\n');
    return text;
}

std::string plain_yaml(std::string_view text) {
    const auto step = step_of(text);
    std::string out;
    while (!text.empty()) {
        const auto line = text.substr(0, text.find('\n'));
        text.remove_prefix(line.size());
        const auto depth = indentation(line);
        for (const char c : line.substr(0, depth)) out.append(c == '\t' ? step : 1, ' ');
        std::string rest(line.substr(depth));
        std::replace(rest.begin(), rest.end(), '\t', ' ');
        out += with_quoted_ipv6(with_plain_colon(rest));
        if (text.empty()) break;
        out += '\n';
        text.remove_prefix(1);
    }
    return out;
}

std::string trimmed_text(std::string_view bytes) {
    std::string text = plain_text(bytes);
    text.erase(text.find_last_not_of(" \t\n") + 1);
    text.erase(0, text.find_first_not_of(" \t\n"));
    return text;
}

std::vector<std::string_view> keys_of_section(std::string_view name) {
    std::vector<std::string_view> found;
    for (const auto& [section, key] : scalar_keys())
        if (section == name) found.push_back(key);
    return found;
}

}  // namespace repld::config
