#include "import/conf_line.hpp"

#include <algorithm>
#include <cctype>

#include <spdlog/fmt/fmt.h>

#include "core/plain_text.hpp"
#include "core/strings.hpp"
#include "core/utf8.hpp"

namespace repld::import {
namespace {

bool is_blank(char c) {
    return c == ' ' || c == '\t' || c == '\r';
}

// repmgr takes every byte above 127 for a letter.
bool is_letter(char c) {
    return std::isalpha(static_cast<unsigned char>(c)) != 0 || c == '_' ||
           static_cast<unsigned char>(c) >= 128;
}

bool is_word(char c) {
    return is_letter(c) || (c >= '0' && c <= '9');
}

void skip_blanks(std::string_view& text) {
    while (!text.empty() && is_blank(text.front())) text.remove_prefix(1);
}

std::string_view take_while(std::string_view& text, bool (*accept)(char)) {
    const auto end = std::find_if_not(text.begin(), text.end(), accept);
    const auto word = text.substr(0, static_cast<std::size_t>(end - text.begin()));
    text.remove_prefix(word.size());
    return word;
}

std::string shown(std::string_view text) {
    text = trimmed(text);
    constexpr std::size_t shown_max = 40;
    return fmt::format("\"{}{}\"", valid_utf8(utf8_head(text, shown_max)),
                       text.size() > shown_max ? "..." : "");
}

char unescape(std::string_view& rest) {
    const char c = rest.front();
    rest.remove_prefix(1);
    switch (c) {
        case 'b': return '\b';
        case 'f': return '\f';
        case 'n': return '\n';
        case 'r': return '\r';
        case 't': return '\t';
        default: break;
    }
    if (c < '0' || c > '7') return c;
    int value = c - '0';
    for (int digits = 1; digits < 3 && !rest.empty(); ++digits) {
        if (rest.front() < '0' || rest.front() > '7') break;
        value = value * 8 + (rest.front() - '0');
        rest.remove_prefix(1);
    }
    return static_cast<char>(value & 0xff);
}

// After the opening quote. False: the closing one is missing.
bool read_quoted(std::string_view& rest, std::string& value) {
    while (!rest.empty()) {
        const char c = rest.front();
        rest.remove_prefix(1);
        if (c == '\\' && !rest.empty()) {
            value += unescape(rest);
        } else if (c != '\'') {
            value += c;
        } else if (!rest.empty() && rest.front() == '\'') {
            value += '\'';
            rest.remove_prefix(1);
        } else {
            return true;
        }
    }
    return false;
}

// A value that needs no quotes: a number, possibly with a unit, or a word that begins with a
// letter.
bool plain(std::string_view value) {
    if (is_letter(value.front()))
        return std::all_of(value.begin(), value.end(), [](char c) {
            return is_word(c) || c == '-' || c == '.' || c == ':' || c == '/';
        });
    if (value.front() == '-' || value.front() == '+') value.remove_prefix(1);
    return !value.empty() && value.front() != '.' && !is_letter(value.front()) &&
           std::all_of(value.begin(), value.end(), [](char c) { return is_word(c) || c == '.'; });
}

}  // namespace

conf_line parse_conf_line(std::string_view line) {
    conf_line out;
    skip_blanks(line);
    if (line.empty() || line.front() == '#') return out;
    if (!is_letter(line.front())) {
        out.problem = fmt::format("found {}, expected a parameter name", shown(line));
        return out;
    }
    const auto key = take_while(line, [](char c) { return is_word(c) || c == '.'; });
    if (std::ranges::any_of(key, [](unsigned char c) { return c >= 128; })) {
        out.problem = fmt::format(
            "found \"{}\", expected a parameter name: repmgr takes a byte order mark or no-break "
            "space as part of the name",
            escaped(key));
        return out;
    }
    out.key = key;
    skip_blanks(line);
    if (!line.empty() && line.front() == '=') line.remove_prefix(1);
    skip_blanks(line);
    if (line.empty() || line.front() == '#') {
        out.problem = "missing value (use '' for an empty string)";
        return out;
    }
    if (line.front() == '\'') {
        line.remove_prefix(1);
        if (!read_quoted(line, out.value)) {
            out.problem = "the closing quote is missing";
            return out;
        }
    } else {
        const auto whole = line;
        out.value = take_while(line, [](char c) { return !is_blank(c) && c != '#'; });
        if (!plain(out.value)) {
            out.problem = fmt::format(
                "found {}, expected a value in single quotes: repmgr 5 and later require them "
                "except for numbers and simple words",
                shown(whole));
            return out;
        }
    }
    const auto control = [](char c) { return static_cast<unsigned char>(c) < ' '; };
    if (std::any_of(out.value.begin(), out.value.end(), control)) {
        out.problem = "found a control character in the value, expected plain text";
        return out;
    }
    if (!is_utf8(out.value)) {
        out.problem = "found a byte that is not UTF-8 in the value, which repld.yaml cannot hold";
        return out;
    }
    skip_blanks(line);
    if (!line.empty() && line.front() != '#')
        out.problem = fmt::format(
            "found {} after the value, expected the end of the line (put values with spaces in "
            "single quotes)",
            shown(line));
    return out;
}

}  // namespace repld::import
