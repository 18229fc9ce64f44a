#include "import/patroni_conf.hpp"

#include <spdlog/fmt/fmt.h>
#include <strings.h>

#include <algorithm>
#include <cctype>
#include <set>
#include <system_error>

#include "core/strings.hpp"
#include "import/patroni_yaml.hpp"
#include "platform/files.hpp"
#include "postgres/datadir/layout.hpp"

namespace repld::import {
namespace {

constexpr std::size_t patroni_bytes_max = std::size_t{1024} * 1024;

using value_kind = patroni_value::kind;

void patch(patroni_value& into, patroni_value changes) {
    for (auto& [name, value] : changes.children) {
        patroni_value& old = into.children[name];
        if (value.is == value_kind::null)
            into.children.erase(name);
        else if (value.is == value_kind::mapping && old.is == value_kind::mapping)
            patch(old, std::move(value));
        else
            old = std::move(value);
    }
}

// Patroni does not read the key "tags.nosync" as a path, so such a key is quoted.
void flatten(const patroni_value& from, const std::string& prefix,
             std::map<std::string, conf_entry>& into) {
    for (const auto& [name, value] : from.children) {
        const std::string path =
            prefix + (name.find('.') == std::string::npos ? name : fmt::format(R"("{}")", name));
        if (value.is == value_kind::scalar) into[path] = value.entry;
        flatten(value, path + ".", into);
    }
}

std::vector<std::string> path_of_variable(const std::string& variable) {
    static const std::set<std::string> used{
        "restapi_listen",      "restapi_connect_address",    "restapi_certfile",
        "postgresql_listen",   "postgresql_connect_address", "postgresql_config_dir",
        "postgresql_data_dir", "postgresql_bin_dir",         "citus_group",
        "citus_database"};
    const std::string name = to_lower(variable.substr(variable.find('_') + 1));
    const std::string section = name.substr(0, name.find('_'));
    const std::string key = name.substr(name.find('_') + 1);
    if (std::ranges::any_of(variable, [](char c) { return c >= 'a' && c <= 'z'; }))
        return {variable};
    if (name == "name" || name == "scope") return {name};
    if (used.contains(name)) return {section, key};
    if (section == "superuser" || section == "replication" || section == "rewind")
        return {"postgresql", "authentication", section, key};
    return {variable};
}

// Any recovery setting among the parameters replaces the whole of recovery_conf.
void resolve_recovery(std::map<std::string, patroni_value>& postgresql) {
    static const std::set<std::string> names{"archive_cleanup_command", "primary_conninfo",
                                             "primary_slot_name",       "promote_trigger_file",
                                             "recovery_end_command",    "recovery_min_apply_delay",
                                             "restore_command"};
    patroni_value recovery{value_kind::mapping};
    for (const auto& [name, value] : postgresql["parameters"].children)
        if (names.contains(name) || name.starts_with("recovery_target"))
            recovery.children[name] = value;
    if (recovery.children.empty())
        for (const auto& [name, value] : postgresql["recovery_conf"].children)
            recovery.children[to_lower(name)] = value;
    postgresql["recovery_conf"] = std::move(recovery);
}

}  // namespace

result<patroni_conf> patroni_conf::load(const std::filesystem::path& path) {
    patroni_conf conf;
    conf.path_ = path;
    std::vector<std::filesystem::path> files{path};
    if (std::error_code failed; std::filesystem::is_directory(path, failed)) {
        auto listed = postgres::list_directory(path);
        if (!listed) return listed.error();
        files = std::move(*listed);
        std::erase_if(files, [&failed](const auto& file) {
            return (file.extension() != ".yml" && file.extension() != ".yaml") ||
                   !std::filesystem::is_regular_file(file, failed);
        });
        std::sort(files.begin(), files.end());
    }
    std::size_t bytes = 0;
    for (const std::filesystem::path& file : files) {
        const auto text = platform::read_file(file, patroni_bytes_max);
        if (!text) return error{errc::io, text.error().message, text.error().detail};
        bytes += text->size();
        if (bytes > patroni_bytes_max)
            return error{errc::configuration, fmt::format("the files in \"{}\" exceed {} bytes",
                                                          path.string(), patroni_bytes_max)};
        if (auto added = conf.add(*text, file.string()); !added) return added.error();
    }
    return conf;
}

result<void> patroni_conf::add(const std::string& text, const std::string& file) {
    auto parsed = parse_patroni_yaml(text, file, expanded_bytes_);
    if (!parsed) return parsed.error();
    patch(root_, std::move(*parsed));
    return {};
}

void patroni_conf::add_environment(const environment& variables) {
    for (const auto& [variable, text] : variables) {
        if (!variable.starts_with("PATRONI_") || text.empty()) continue;
        patroni_value* value = &root_;
        for (const std::string& name : path_of_variable(variable)) {
            value->is = value_kind::mapping;
            value = &value->children[name];
        }
        *value = {value_kind::scalar, true, {variable, text, "environment"}};
    }
}

patroni_conf patroni_conf::with_dynamic(const patroni_conf& dynamic) const {
    static const std::set<std::string> local_only{"connect_address", "proxy_address", "listen",
                                                  "config_dir",      "data_dir",      "pgpass",
                                                  "authentication"};
    patroni_conf effective = *this;
    auto& own = effective.root_.children["postgresql"].children;
    // A local section hides the dynamic one. Only the parameters are merged.
    for (const auto& [name, value] : dynamic.at("postgresql").children)
        if (!local_only.contains(name)) own.emplace(name, value);
    patroni_value& parameters = own["parameters"] = {value_kind::mapping};
    for (const patroni_conf* source : {&dynamic, this})
        for (const auto& [name, value] : source->at("postgresql.parameters").children)
            parameters.children[to_lower(name)] = value;
    resolve_recovery(own);
    // Without "authentication", Patroni assumes its oldest file format.
    if (!own.contains("authentication")) {
        own["use_pg_rewind"].truthy = own.contains("pg_rewind");
        for (const char* user : {"superuser", "replication"})
            own["authentication"].children.insert(own.extract(user));
    }
    return effective;
}

void patroni_conf::replace(const std::string& name, const patroni_conf& other) {
    root_.children[name] = other.at(name);
}

const patroni_value& patroni_conf::at(std::string_view key) const {
    static const patroni_value absent;
    const patroni_value* value = &root_;
    while (!key.empty()) {
        const std::string name(key.substr(0, key.find('.')));
        const auto found = value->children.find(name);
        if (found == value->children.end()) return absent;
        value = &found->second;
        key.remove_prefix(std::min(name.size() + 1, key.size()));
    }
    return *value;
}

std::string patroni_conf::text(const std::string& key) const {
    return at(key).entry.value;
}

conf_entry patroni_conf::entry(const std::string& key) const {
    return at(key).entry;
}

bool patroni_conf::has(const std::string& key) const {
    return at(key).is != value_kind::null;
}

std::optional<std::int64_t> patroni_conf::number(const std::string& key) const {
    return parse_patroni_number(text(key));
}

bool patroni_conf::is_truthy(const std::string& key) const {
    return at(key).truthy || !at(key).children.empty();
}

bool patroni_conf::is_on(const std::string& key) const {
    const std::string value = text(key);
    const auto words = {"on", "true", "yes", "1", "quorum"};
    return std::any_of(words.begin(), words.end(), [&value](const char* word) {
        return ::strcasecmp(value.c_str(), word) == 0;
    });
}

std::vector<std::string> patroni_conf::names_in(const std::string& key) const {
    std::vector<std::string> names;
    for (const auto& [name, value] : at(key).children) names.push_back(name);
    return names;
}

patroni_conf patroni_conf::section(const std::string& key) const {
    patroni_conf below;
    below.path_ = path_;
    below.root_ = at(key);
    return below;
}

std::vector<patroni_conf> patroni_conf::items(const std::string& key) const {
    std::vector<patroni_conf> all;
    for (const patroni_value& item : at(key).items) all.emplace_back().root_ = item;
    return all;
}

std::map<std::string, conf_entry> patroni_conf::entries() const {
    std::map<std::string, conf_entry> all;
    flatten(root_, "", all);
    return all;
}

std::string patroni_slot_name(std::string_view member) {
    constexpr std::size_t slot_name_max = 63;
    std::string name;
    for (const char each : member) {
        const auto c = static_cast<unsigned char>(each);
        if (std::isalnum(c) != 0)
            name += static_cast<char>(std::tolower(c));
        else
            name += c == '_' || c == '-' || c == '.' ? "_" : fmt::format("u{:04}", int{c});
    }
    return name.substr(0, slot_name_max);
}

}  // namespace repld::import
