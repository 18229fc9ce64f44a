#include "config/typed_text.hpp"

#include <algorithm>
#include <utility>

#include "config/keys.hpp"
#include "core/utf8.hpp"

namespace repld::config {

namespace {

// Spaces: no-break, en, em, figure, thin, narrow, ideographic. Without width: space, joiners, byte
// order mark. Curly quotes.
constexpr std::u32string_view lookalikes =
    U"\u00a0\u2002\u2003\u2007\u2009\u202f\u3000\u200b\u200c\u200d\u2060\ufeff"
    U"\u2018\u2019\u201c\u201d";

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

}  // namespace

bool has_lookalike(std::string_view text) {
    while (const auto next = first_character(text)) {
        if (lookalikes.find(static_cast<char32_t>(next->code)) != std::u32string_view::npos)
            return true;
        text.remove_prefix(next->bytes);
    }
    return false;
}

std::string_view slip_in(std::string_view line) {
    const auto has = [&line](std::string_view part) { return line.find(part) != line.npos; };
    if (line.find('\t') < line.find_first_not_of(" \t")) return "indent with spaces, not tabs";
    // yaml-cpp 0.7 does not take a lone carriage return for a line break.
    if (const auto rest = line.substr(std::min(line.find('\r'), line.size())); rest.size() > 2)
        return "end the lines with LF or CRLF, not CR";
    line = line.substr(0, line.find('#'));
    if (has_lookalike(line))
        return "the line contains a no-break space, a curly quote or an invisible character; "
               "retype it";
    if (has(": [") && has("]:")) return "put an IPv6 address with its port in quotes";
    return {};
}

std::vector<std::string_view> keys_of_section(std::string_view name) {
    std::vector<std::string_view> found;
    for (const auto& [section, key] : scalar_keys())
        if (section == name) found.push_back(key);
    return found;
}

}  // namespace repld::config
