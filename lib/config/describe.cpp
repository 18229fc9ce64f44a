#include <map>
#include <optional>
#include <type_traits>
#include <utility>

#include "config/host_config.hpp"
#include "config/keys.hpp"
#include "config/sections.hpp"
#include "core/units.hpp"
#include "logging/redact.hpp"

namespace repld::config {

namespace {

std::string text_of(const std::string& value) {
    return value;
}
std::string text_of(const std::filesystem::path& value) {
    return value.string();
}
std::string text_of(bool value) {
    return value ? "on" : "off";
}
std::string text_of(duration value) {
    return format_duration(value);
}
std::string text_of(const std::optional<duration>& value) {
    return value ? format_duration(*value) : std::string();
}
std::string text_of(const endpoint& value) {
    return value == endpoint{} ? std::string() : to_string(value);
}
std::string text_of(const std::vector<std::string>& names) {
    std::string text;
    for (const std::string& name : names) text += (text.empty() ? "" : ", ") + name;
    return text;
}
template <class Number>
requires std::is_integral_v<Number> std::string text_of(Number value) {
    return std::to_string(value);
}
template <class Enum>
requires std::is_enum_v<Enum> std::string text_of(Enum value) {
    return to_string(value);
}

class value_lister {
public:
    value_lister(std::vector<setting>& list, std::string prefix)
        : list_(list), prefix_(std::move(prefix)) {}

    template <class T, class Accepted>
    void operator()(const char* key, const T& place, const Accepted&, const char* empty = "") {
        std::string text = text_of(place);
        list_.push_back({prefix_ + key, text.empty() ? std::string(empty) : std::move(text)});
    }
    template <class S, class... More>
    void section(const char* key, const S& place, More... more) {
        value_lister inner(list_, prefix_ + key + ".");
        keys(inner, place, more...);
    }
    [[nodiscard]] static bool shows(bool condition) { return condition; }

private:
    std::vector<setting>& list_;
    std::string prefix_;
};

}  // namespace

const char* to_string(node_role role) noexcept {
    switch (role) {
        case node_role::data: return "data";
        case node_role::witness: return "witness";
    }
    return "data";
}

const char* to_string(backup_tool tool) noexcept {
    switch (tool) {
        case backup_tool::none: return "(none)";
        case backup_tool::pgbackrest: return "pgbackrest";
        case backup_tool::barman: return "barman";
        case backup_tool::command: return "command";
    }
    return "(none)";
}

const char* to_string(hook_scope scope) noexcept {
    switch (scope) {
        case hook_scope::node: return "node";
        case hook_scope::cluster: return "cluster";
    }
    return "node";
}

std::vector<setting> describe(const host_config& c) {
    std::vector<setting> list;
    value_lister all(list, "");
    all.section("node", c.node);
    if (c.postgres) {
        all.section("postgres", *c.postgres);
        all.section("guard", c.guard);
        list.push_back({"poolers", describe(c.poolers)});
    }
    all.section("peer", c.peer);
    all.section("http", c.http.value_or(http_section{}));
    all.section("hooks", c.hooks);
    all.section("paths", c.paths);
    all.section("log", c.log);
    for (auto& s : list) s.value = logging::redact(s.value);
    return list;
}

std::string differences(const host_config& before, const host_config& after) {
    std::map<std::string, std::string> left;
    for (setting& s : describe(before)) left[std::move(s.key)] = std::move(s.value);
    std::string keys;
    const auto add = [&keys](const std::string& key) { keys += (keys.empty() ? "" : ", ") + key; };
    for (const setting& s : describe(after)) {
        const auto known = left.find(s.key);
        if (known == left.end() || known->second != s.value) add(s.key);
        if (known != left.end()) left.erase(known);
    }
    for (const auto& [key, value] : left) add(key);
    return keys;
}

}  // namespace repld::config
