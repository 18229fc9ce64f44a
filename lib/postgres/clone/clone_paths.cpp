#include "postgres/clone/clone_paths.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <sstream>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "platform/files.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

// A larger file that a command names is its log or its data.
constexpr std::uintmax_t command_file_bytes_max = 1024 * 1024;
constexpr std::size_t auth_file_bytes_max = 16 * 1024 * 1024;

template <std::size_t N>
bool is_one_of(std::string_view name, const std::array<const char*, N>& names) {
    return std::find(names.begin(), names.end(), name) != names.end();
}

// Database state, which must come from the source even if a setting happens to name it.
bool is_database_state(const std::string& top_level_name) {
    constexpr std::array names{
        "base",           "global",      "pg_commit_ts",   "pg_dynshmem",    "pg_logical",
        "pg_multixact",   "pg_notify",   "pg_replslot",    "pg_serial",      "pg_snapshots",
        "pg_stat",        "pg_stat_tmp", "pg_subtrans",    "pg_tblspc",      "pg_twophase",
        "pg_wal",         "pg_xact",     "PG_VERSION",     "backup_label",   "tablespace_map",
        "postmaster.pid", "promote",     "standby.signal", "recovery.signal"};
    return is_one_of(top_level_name, names);
}

// Quotes are removed. Those in `quotes` also protect separators.
std::vector<std::string> split_words(std::string_view text, std::string_view separators,
                                     std::string_view quotes) {
    std::vector<std::string> words(1);
    bool quoted = false;
    for (const char c : text) {
        if (quotes.find(c) != std::string_view::npos)
            quoted = !quoted;
        else if (!quoted && separators.find(c) != std::string_view::npos)
            words.emplace_back();
        else
            words.back() += c;
    }
    std::erase(words, std::string());
    return words;
}

class path_collector {
public:
    explicit path_collector(const fs::path& data_directory) : data_(data_directory) {
        std::error_code failed;
        real_data_ = fs::weakly_canonical(data_, failed);
    }

    void add_conf(const fs::path& file) {
        const conf_contents conf = scan_conf(file);
        for (const fs::path& path : conf.paths) add(found_.configuration, path);
        for (const char* name : {"pg_hba.conf", "pg_ident.conf"})
            add_auth_file(file.parent_path() / name);
        for (const auto& [name, value] : conf.values) add_setting(name, value);
    }

    // "-c" "hba_file=..." or "--hba-file=...", as postmaster.opts quotes them.
    void add_arguments(std::string_view arguments) {
        for (const std::string& word : split_words(arguments, " ", "\"")) {
            const auto equals = word.find('=');
            if (equals == std::string::npos) continue;
            std::string name = word.substr(0, equals);
            if (name.starts_with("--") || name.starts_with("-c")) name.erase(0, 2);
            std::replace(name.begin(), name.end(), '-', '_');
            add_setting(name, word.substr(equals + 1));
        }
    }

    configured_paths take() { return std::move(found_); }

private:
    void add_setting(const std::string& name, const std::string& value) {
        constexpr std::array path_settings{
            "ssl_cert_file", "ssl_key_file",       "ssl_ca_file",       "ssl_crl_file",
            "ssl_crl_dir",   "ssl_dh_params_file", "krb_server_keyfile"};
        if (value.empty()) return;
        if (name == "log_directory") {
            add(found_.logs, data_ / value);
        } else if (name == "hba_file" || name == "ident_file") {
            add_auth_file(data_ / value);
        } else if (is_one_of(name, path_settings)) {
            add(found_.configuration,
                data_ / (value.starts_with("FILE:") ? value.substr(5) : value));
        } else if (name.ends_with("_command") || name == "primary_conninfo") {
            // Scripts, passphrase files, client certificates.
            std::error_code failed;
            for (const std::string& word : split_words(value, " \t=;&|<>()'\"", ""))
                if (fs::is_regular_file(data_ / word, failed) &&
                    fs::file_size(data_ / word, failed) <= command_file_bytes_max)
                    add(found_.configuration, data_ / word);
        }
    }

    // Include directives (PostgreSQL 16 and later) and @file lists are relative to their own file.
    void add_auth_file(const fs::path& file) {
        add(found_.configuration, file);
        std::error_code failed;
        if (!visited_.insert(fs::weakly_canonical(file, failed)).second) return;
        std::istringstream lines(platform::read_file(file, auth_file_bytes_max).value_or(""));
        for (std::string line; std::getline(lines, line);) {
            const auto words = split_words(line.substr(0, line.find('#')), " \t\r,", "\"");
            const fs::path target = words.size() == 2 ? file.parent_path() / words[1] : fs::path();
            if (!target.empty() && (words[0] == "include" || words[0] == "include_if_exists"))
                add_auth_file(target);
            if (!target.empty() && words[0] == "include_dir") {
                add(found_.configuration, target);
                for (const fs::path& each : included_files(target)) add_auth_file(each);
            }
            for (const std::string& word : words)
                if (word.size() > 1 && word.front() == '@')
                    add_auth_file(file.parent_path() / word.substr(1));
        }
    }

    // Both the path as written and its resolved form may be inside the data directory.
    void add(std::set<fs::path>& to, const fs::path& path) const {
        std::error_code failed;
        if (fs::is_regular_file(path, failed) && ::access(path.c_str(), R_OK) != 0) return;
        for (const fs::path& form : {path.lexically_normal(), fs::weakly_canonical(path, failed)})
            for (const fs::path& base : {data_.lexically_normal(), real_data_})
                add_relative(to, form.lexically_relative(base));
    }

    void add_relative(std::set<fs::path>& to, const fs::path& relative) const {
        if (relative.empty()) return;
        const std::string top = relative.begin()->string();
        if (top == "." || top == ".." || is_database_state(top)) return;
        fs::path inside;
        std::error_code failed;
        for (const fs::path& part : relative) {
            if (!part.empty()) inside /= part;
            if (fs::is_symlink(data_ / inside, failed)) break;
        }
        to.insert(std::move(inside));
    }

    fs::path data_;
    fs::path real_data_;
    std::set<fs::path> visited_;
    configured_paths found_;
};

}  // namespace

configured_paths find_configured_paths(const fs::path& data_directory) {
    path_collector paths(data_directory);
    for (const fs::path& file : conf_candidates(data_directory)) paths.add_conf(file);
    paths.add_conf(data_directory / "postgresql.auto.conf");
    paths.add_arguments(earlier_arguments(data_directory));
    return paths.take();
}

}  // namespace repld::postgres
