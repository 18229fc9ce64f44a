#include "features/parameters/file_copy.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cctype>

#include "core/strings.hpp"
#include "features/parameters/auth_text.hpp"
#include "features/parameters/parameter_policy.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/settings_file.hpp"
#include "schema/hba_lines.hpp"

namespace repld {

namespace {

using line_list = std::vector<std::string>;

line_list rule_words(const std::string& line) {
    std::size_t end = 0;
    for (bool quoted = false; end < line.size() && (quoted || line[end] != '#'); ++end)
        quoted = quoted != (line[end] == '"');
    line_list words = split_words(line.substr(0, end));
    std::erase(words, "\\");  // of a continued line
    return words;
}

bool is_from_setup(const std::string& line) {
    return line.find(postgres::setup_line_marker) != std::string::npos;
}

// The names and values that setup has not added.
auto operator_settings(std::string_view text) {
    line_list lines = split_lines(text);
    std::erase_if(lines, is_from_setup);
    return postgres::parse_settings(fmt::to_string(fmt::join(lines, "\n")));
}

bool is_include(const std::string& name) {
    return name == "include" || name == "include_dir" || name == "include_if_exists";
}

std::string name_set_by(const std::string& line) {
    const auto set = postgres::parse_settings(line);
    return set.empty() ? std::string() : set.front().first;
}

// Comments out what must not apply on this host, and adds the lines of `own` that must.
std::string adapt_settings(const std::string& text, std::string_view own,
                           const std::set<std::string>& dropped) {
    std::string head;
    std::string tail;
    const auto copied = postgres::parse_settings(text);
    for (const std::string& line : split_lines(own)) {
        const auto set = postgres::parse_settings(line);
        if (set.empty()) continue;
        if (is_include(set.front().first)) {
            if (std::ranges::find(copied, set.front()) == copied.end()) tail += line + "\n";
        } else if (is_from_setup(line) || differs_by_node(set.front().first)) {
            head += line + "\n";
        }
    }
    if (!head.empty()) head = fmt::format("# This host's own settings, kept by repld.\n{}\n", head);
    for (const std::string& line : split_lines(text)) {
        const auto set = postgres::parse_settings(line);
        const bool stays = set.empty() || (!dropped.contains(set.front().first) &&
                                           fits_any_host(set.front().first, set.front().second));
        head += fmt::format("{}{}\n", stays ? "" : "#", line);
    }
    return head + tail;
}

std::string merge_auth_text(const std::string& source, const std::string& own,
                            const std::string& remote_role, const auth_exceptions& exceptions) {
    const line_list lines = logical_lines(source);
    std::map<line_list, std::size_t> ends;  // the index after each rule
    for (std::size_t i = 0; i < lines.size(); ++i) ends.emplace(rule_words(lines[i]), i + 1);
    line_list kept(lines.size() + 1);  // before each line
    std::set<line_list> present;
    std::size_t at = 0;
    for (const std::string& line : logical_lines(own)) {
        line_list words = rule_words(line);
        if (words.empty()) continue;
        present.insert(words);
        if (ends.contains(words)) {
            at = std::max(at, ends.at(words));
        } else if (exceptions.is_accepted(line)) {
            kept[at] += line + "\n";
        } else if (words.size() > 4 && words[0].starts_with("host") &&
                   words[2] == schema::hba_word(remote_role) && exceptions.is_needed(line)) {
            words[0] = "hostssl";
            if (!ends.contains(words)) kept[at] += line + "\n";
        }
    }
    std::string merged;
    for (std::size_t i = 0; i < lines.size(); ++i) {
        merged += kept[i];
        if (present.contains(rule_words(lines[i])) || !exceptions.is_accepted(lines[i]))
            merged += lines[i] + "\n";
    }
    return merged + kept.back();
}

}  // namespace

std::vector<std::string> active_lines(std::string_view auth_file) {
    line_list active;
    for (const std::string& line : logical_lines(auth_file))
        if (const line_list words = rule_words(line); !words.empty())
            active.push_back(fmt::to_string(fmt::join(words, " ")));
    return active;
}

bool has_packaged_rules(std::string_view pg_hba_conf) {
    std::string rules;
    for (const std::string& line : split_lines(pg_hba_conf))
        if (const line_list words = rule_words(line); !words.empty() && !is_from_setup(line))
            rules += fmt::format("{};", fmt::join(words, " "));
    const auto packaged = [](const char* method) {
        return fmt::format(
            "local all postgres peer;local all all peer;host all all 127.0.0.1/32 {0};"
            "host all all ::1/128 {0};local replication all peer;"
            "host replication all 127.0.0.1/32 {0};host replication all ::1/128 {0};",
            method);
    };
    return rules == packaged("scram-sha-256") || rules == packaged("md5");
}

bool has_packaged_settings(std::string_view postgresql_conf) {
    // An empty value depends on the host.
    static const std::map<std::string, std::string> packaged{
        {"autovacuum_worker_slots", "16"},
        {"cluster_name", ""},
        {"data_directory", ""},
        {"datestyle", ""},
        {"default_text_search_config", ""},
        {"dynamic_shared_memory_type", "posix"},
        {"external_pid_file", ""},
        {"hba_file", ""},
        {"ident_file", ""},
        {"include_dir", "conf.d"},
        {"lc_messages", ""},
        {"lc_monetary", ""},
        {"lc_numeric", ""},
        {"lc_time", ""},
        {"log_line_prefix", "%m [%p] %q%u@%d "},
        {"log_timezone", ""},
        {"max_connections", "100"},
        {"max_wal_size", "1GB"},
        {"min_wal_size", "80MB"},
        {"port", ""},
        {"shared_buffers", "128MB"},
        {"ssl", "on"},
        {"ssl_ca_file", ""},
        {"ssl_cert_file", ""},
        {"ssl_crl_file", ""},
        {"ssl_key_file", ""},
        {"stats_temp_directory", ""},
        {"timezone", ""},
        {"unix_socket_directories", ""}};
    std::set<std::string> seen;
    return std::ranges::all_of(operator_settings(postgresql_conf), [&seen](const auto& set) {
        const auto known = packaged.find(set.first);
        return known != packaged.end() && seen.insert(set.first).second &&
               (known->second.empty() || known->second == set.second);
    });
}

std::string relocate_paths(std::string text, const std::string& from, const std::string& to) {
    const auto is_in_name = [&text](std::size_t at) {
        return at < text.size() && (std::isalnum(static_cast<unsigned char>(text[at])) != 0 ||
                                    std::string_view("._-").find(text[at]) != std::string::npos);
    };
    if (from.size() < 2) return text;
    for (auto at = text.find(from); at != std::string::npos; at = text.find(from, at + 1)) {
        if (is_in_name(at - 1) || is_in_name(at + from.size())) continue;
        text.replace(at, from.size(), to);
        at += to.size() - 1;
    }
    return text;
}

file_texts copy_auth_files(const api::file_tree& source, const api::file_tree& own,
                           const std::filesystem::path& file, const std::string& remote_role,
                           const auth_exceptions& exceptions) {
    const auto copy = [&](const std::string& text, const std::string& present) {
        return merge_auth_text(relocate_paths(text, source.directory, own.directory), present,
                               remote_role, exceptions);
    };
    file_texts files{{file, copy(source.text, own.text)}};
    for (const auto& [name, text] : source.included) {
        const auto present = own.included.find(name);
        files[file.parent_path() / name] =
            copy(text, present != own.included.end() ? present->second : std::string());
    }
    return files;
}

file_texts copy_settings_files(const api::config_files& source, const api::config_files& own,
                               const std::filesystem::path& file, std::set<std::string> dropped) {
    for (const std::string& line : split_lines(own.settings.text))
        if (const std::string name = name_set_by(line); differs_by_node(name)) dropped.insert(name);
    for (const auto& [path, text] : own.settings.included)
        for (const auto& [name, value] : operator_settings(text))
            if (!is_include(name)) dropped.insert(name);
    // Setup names the node's address on a host whose other addresses must stay closed.
    for (const auto& [path, text] : own.settings.included)
        if (postgres::find_setting(text, "listen_addresses").value_or("*") != "*")
            dropped.insert("listen_addresses");
    const auto adapt = [&](std::string text, std::string_view before) {
        text = relocate_paths(std::move(text), source.data_directory, own.data_directory);
        if (source.settings.directory != source.data_directory)
            text =
                relocate_paths(std::move(text), source.settings.directory, own.settings.directory);
        return adapt_settings(text, before, dropped);
    };
    file_texts files{{file, adapt(source.settings.text, own.settings.text)}};
    for (const auto& [path, text] : source.settings.included) {
        const auto present = own.settings.included.find(path);
        if (present == own.settings.included.end())
            files[file.parent_path() / path] = adapt(text, "");
        else if (present->second != text && operator_settings(present->second).empty())
            files[file.parent_path() / path] = adapt(text, present->second);
    }
    return files;
}

}  // namespace repld
