#include "postgres/client/conninfo.hpp"

#include <libpq-fe.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <memory>

#include "core/quoting.hpp"

namespace repld::postgres {
namespace {

struct free_options {
    void operator()(PQconninfoOption* options) const { PQconninfoFree(options); }
};
using option_list = std::unique_ptr<PQconninfoOption, free_options>;

bool is_uri(std::string_view text) {
    return text.starts_with("postgresql://") || text.starts_with("postgres://");
}

// Each keyword in the written order, with the whole text of its setting. Errors are left to libpq.
std::vector<conninfo::entry> split_settings(std::string_view text) {
    std::vector<conninfo::entry> keys;
    std::size_t i = 0;
    const auto skip_blanks = [&] {
        i = std::min(text.find_first_not_of(conninfo_blanks, i), text.size());
    };
    for (skip_blanks(); i < text.size(); skip_blanks()) {
        const auto end = std::min(text.find_first_of(" \t\n\r\f\v=", i), text.size());
        const auto begin = std::exchange(i, end);
        skip_blanks();
        if (i < text.size()) ++i;  // the equals sign
        skip_blanks();
        const bool in_quotes = i < text.size() && text[i] == '\'';
        if (in_quotes) ++i;
        while (i < text.size()) {
            const char c = text[i++];
            if (c == '\\') {
                ++i;
            } else if (in_quotes ? c == '\'' : std::isspace(static_cast<unsigned char>(c)) != 0) {
                break;
            }
        }
        i = std::min(i, text.size());
        keys.emplace_back(text.substr(begin, end - begin), text.substr(begin, i - begin));
    }
    return keys;
}

std::string without_unknown_keywords(std::string_view text) {
    std::string known;
    for (const auto& [key, setting] : split_settings(text)) {
        const bool unknown = setting.find('=') != std::string::npos && !conninfo::parse(key + "=x");
        if (!unknown) known += setting + ' ';
    }
    return known;
}

}  // namespace

result<conninfo> conninfo::parse(std::string_view text) {
    if (text.find('\0') != std::string_view::npos) {
        return error{errc::configuration, "connection string contains a zero byte"};
    }
    char* message = nullptr;
    const option_list options(PQconninfoParse(std::string(text).c_str(), &message));
    if (!options) {
        std::string reason = message != nullptr ? message : "out of memory";
        PQfreemem(message);
        while (!reason.empty() && reason.back() == '\n') reason.pop_back();
        // libpq quotes the part that it does not understand. That may be part of a password with an
        // unquoted blank, so if the string may have secrets, only the kind of error is shown.
        const bool secrets = text.find("password") != std::string_view::npos || is_uri(text);
        if (secrets) reason = reason.substr(0, reason.find('"'));
        return error{errc::configuration, "invalid connection string", reason,
                     "Use keyword=value pairs or a postgresql:// URI, and put values that contain "
                     "spaces in single quotes."};
    }
    // In the writer's order, which libpq does not keep. A URI has none: the most telling keywords
    // come first.
    std::vector<std::string> order = {"host", "hostaddr", "port", "user", "dbname"};
    if (!is_uri(text)) {
        order.clear();
        for (auto& each : split_settings(text)) order.push_back(std::move(each.first));
    }

    conninfo parsed;
    const auto take = [&](std::string_view key) {
        for (const auto* o = options.get(); o->keyword != nullptr; ++o) {
            if (o->val != nullptr && key == o->keyword) parsed.set(key, o->val);
        }
    };
    for (const auto& key : order) take(key);
    for (const auto* o = options.get(); o->keyword != nullptr; ++o) take(o->keyword);
    return parsed;
}

result<conninfo> conninfo::parse_foreign(std::string_view text) {
    auto parsed = parse(text);
    return parsed || is_uri(text) ? parsed : parse(without_unknown_keywords(text));
}

result<conninfo> conninfo_memory::parse(const std::string& text) {
    constexpr std::size_t known_max = 32;
    for (const auto& [known, parsed] : known_)
        if (known == text) return parsed;
    if (known_.size() >= known_max) known_.pop_back();
    return known_.emplace_front(text, conninfo::parse_foreign(text)).second;
}

std::optional<std::string> conninfo::get(std::string_view key) const {
    for (const auto& [k, value] : entries_) {
        if (k == key) return value;
    }
    return std::nullopt;
}

bool conninfo::has(std::string_view key) const {
    return get(key).has_value();
}

void conninfo::set(std::string_view key, std::string_view value) {
    for (auto& [k, v] : entries_) {
        if (k == key) {
            v = value;
            return;
        }
    }
    entries_.emplace_back(key, value);
}

void conninfo::set_default(std::string_view key, std::string_view value) {
    if (!has(key)) set(key, value);
}

void conninfo::remove(std::string_view key) {
    std::erase_if(entries_, [&](const entry& e) { return e.first == key; });
}

conninfo with_own_files(conninfo theirs, const conninfo& own) {
    constexpr std::array files{"sslcert",   "sslkey",   "sslpassword", "sslrootcert",  "sslcrl",
                               "sslcrldir", "passfile", "servicefile", "sslkeylogfile"};
    for (const char* key : files)
        if (const auto value = own.get(key)) theirs.set(key, *value);
    return theirs;
}

namespace {

// One value of a list such as "a,b". An empty value means libpq's default, `usual`.
bool is_listed(std::string_view values, std::string_view wanted, std::string_view usual) {
    for (;;) {
        const auto comma = values.find(',');
        const auto one = values.substr(0, comma);
        if ((one.empty() ? usual : one) == wanted) return true;
        if (comma == std::string_view::npos) return false;
        values.remove_prefix(comma + 1);
    }
}

}  // namespace

bool may_lead_to(const conninfo& c, const std::string& host, int port) {
    const auto name = c.get("host");
    const auto address = c.get("hostaddr");
    if (host.empty() || c.has("service") || (!name && !address)) return true;
    if (!is_listed(name.value_or(""), host, "") && !is_listed(address.value_or(""), host, ""))
        return false;
    // Without a port the postmaster's PGPORT counts, if it is set.
    return port == 0 || !c.has("port") ||
           is_listed(c.get("port").value_or(""), std::to_string(port), "5432");
}

conninfo conninfo::with(std::string_view key, std::string_view value) const {
    conninfo copy = *this;
    copy.set(key, value);
    return copy;
}

conninfo conninfo::without(std::string_view key) const {
    conninfo copy = *this;
    copy.remove(key);
    return copy;
}

std::string conninfo::to_string() const {
    std::string text;
    for (const auto& [key, value] : entries_) {
        if (!text.empty()) text.push_back(' ');
        text += key + "=" + conninfo_value(value);
    }
    return text;
}

}  // namespace repld::postgres
