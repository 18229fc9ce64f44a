#include "postgres/clone/clone_config.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <map>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "core/strings.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/format/tls_files.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/upgrade/upgrade_seed.hpp"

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
std::vector<std::string> split_quoted(std::string_view text, std::string_view separators) {
    std::vector<std::string> words(1);
    bool quoted = false;
    for (const char c : text) {
        if (c == '"')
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
        for (const std::string& word : split_quoted(arguments, " ")) {
            const auto equals = word.find('=');
            if (equals == std::string::npos) continue;
            std::string name = word.substr(0, equals);
            if (name.starts_with("--") || name.starts_with("-c")) name.erase(0, 2);
            std::replace(name.begin(), name.end(), '-', '_');
            add_setting(name, word.substr(equals + 1));
        }
    }

    // Include directives (PostgreSQL 16 and later) and @file lists are relative to their own file.
    void add_auth_file(const fs::path& file) {
        add(found_.configuration, file);
        std::error_code failed;
        if (!visited_.insert(fs::weakly_canonical(file, failed)).second) return;
        std::istringstream lines(platform::read_file(file, auth_file_bytes_max).value_or(""));
        for (std::string line; std::getline(lines, line);) {
            const auto words = split_quoted(line.substr(0, line.find('#')), " \t\r,");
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
            for (const std::string& word : split_words(value, " \t=;&|<>()'\""))
                if (fs::is_regular_file(data_ / word, failed) &&
                    fs::file_size(data_ / word, failed) <= command_file_bytes_max)
                    add(found_.configuration, data_ / word);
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

// Saved with the files: the paths that their configuration refers to, one per line. Those of
// directories end in a slash.
constexpr const char* saved_paths_name = ".repld-paths";
constexpr std::size_t config_bytes_max = 4 * 1024 * 1024;

bool kept_name(const std::string& name) {
    constexpr std::array endings{".conf", ".crt", ".key", ".pem", ".crl", "pgpass"};
    const bool ending = std::any_of(endings.begin(), endings.end(),
                                    [&](const char* e) { return name.ends_with(e); });
    // postmaster.opts says how the server was started, for example with a configuration file
    // elsewhere. The files of repld belong to this host's configuration: some have settings of the
    // owner that another value replaces for a while.
    // The seed of an upgrade is data, and large.
    return ending || name == "postmaster.opts" || (name.starts_with("repld.") && name != seed_name);
}

bool kept_folder(const std::string& name) {
    return name == "conf.d" || name.ends_with(".conf.d");
}

result<std::vector<fs::path>> files_below(const fs::path& root, bool all) {
    std::vector<fs::path> found;
    std::error_code failed;
    fs::directory_iterator it(root, failed);
    if (failed) return platform::path_error("read directory", root, failed);
    for (const fs::directory_iterator end; it != end; it.increment(failed)) {
        if (failed) return platform::path_error("read directory", root, failed);
        const std::string name = it->path().filename().string();
        const auto type = it->symlink_status(failed).type();
        const bool file = type == fs::file_type::regular || type == fs::file_type::symlink;
        const bool linked_folder = type == fs::file_type::symlink &&
                                   (kept_folder(name) || name == "log" || name == "pg_log");
        if (file && (all || linked_folder || kept_name(name))) found.emplace_back(name);
        if (type != fs::file_type::directory || (!all && !kept_folder(name))) continue;
        auto inside = files_below(it->path(), true);
        if (!inside) return inside;
        for (const auto& path : *inside) found.push_back(fs::path(name) / path);
    }
    return found;
}

// Adds the file or link at `path`, or everything below it if it is a directory.
result<void> add_files(std::set<fs::path>& to, const fs::path& root, const fs::path& path) {
    std::error_code failed;
    const auto type = fs::symlink_status(root / path, failed).type();
    if (type == fs::file_type::regular || type == fs::file_type::symlink) to.insert(path);
    if (type != fs::file_type::directory) return {};
    const auto inside = files_below(root / path, true);
    if (!inside) return inside.error();
    for (const fs::path& each : *inside) to.insert(path / each);
    return {};
}

// Creates the directories that the saved configuration refers to: PostgreSQL does not start if an
// include_dir is missing. Returns the files that are now at its paths.
result<std::set<fs::path>> prepare_saved_paths(const fs::path& from, const fs::path& data) {
    std::set<fs::path> found;
    std::istringstream lines(
        platform::read_file(from / saved_paths_name, config_bytes_max).value_or(""));
    for (std::string line; std::getline(lines, line);) {
        std::error_code failed;
        if (line.ends_with('/')) {
            line.pop_back();
            fs::create_directories(data / line, failed);
            if (failed) return platform::path_error("create directory", data / line, failed);
        }
        if (line.empty()) continue;
        if (auto added = add_files(found, data, line); !added) return added.error();
    }
    return found;
}

result<std::vector<fs::path>> saved_files(const fs::path& from) {
    auto saved = files_below(from, true);
    if (saved) std::erase(*saved, fs::path(saved_paths_name));
    return saved;
}

// At the top of the file, so that anything that the operator sets later takes precedence.
result<void> inherit_settings(const fs::path& data, std::map<std::string, std::string> source) {
    const fs::path file = data / "postgresql.conf";
    struct stat info {};
    // A link leads to a file that is managed elsewhere.
    if (::lstat(file.c_str(), &info) != 0 || !S_ISREG(info.st_mode)) return {};
    for (const auto& [name, value] : scan_conf(file).values) source.erase(name);
    for (const char* name : address_settings) source.erase(name);
    for (const char* name : {"data_directory", "hba_file", "ident_file", "external_pid_file",
                             "primary_conninfo", "primary_slot_name"})
        source.erase(name);
    std::erase_if(source,
                  [](const auto& set) { return set.second.find('\n') != std::string::npos; });
    if (source.empty()) return {};
    const auto own = platform::read_file(file, config_bytes_max);
    if (!own) return own.error();
    const std::string inherited = change_settings("", {source.begin(), source.end()});
    return platform::write_file_durably(
        file,
        fmt::format("# Copied by repld from the server that this one was cloned from.\n{}\n{}",
                    inherited, *own),
        info.st_mode & 07777);
}

result<void> copy_link(const fs::path& from, const fs::path& to) {
    std::error_code failed;
    const fs::path target = fs::read_symlink(from, failed);
    if (failed) return platform::path_error("read link", from, failed);
    // The source may have a folder of this name.
    fs::remove_all(to, failed);
    fs::create_symlink(target, to, failed);
    if (failed) return platform::path_error("create link", to, failed);
    return platform::sync_directory(to.parent_path());
}

result<void> copy_list(const std::vector<fs::path>& list, const fs::path& from,
                       const fs::path& to) {
    std::error_code failed;
    fs::create_directories(to, failed);
    if (failed) return platform::path_error("create directory", to, failed);
    for (const auto& path : list) {
        const fs::path target = to / path;
        fs::create_directories(target.parent_path(), failed);
        if (failed) return platform::path_error("create directory", target.parent_path(), failed);
        const bool link = fs::is_symlink(from / path, failed);
        auto copied =
            link ? copy_link(from / path, target) : copy_file_durably(from / path, target);
        if (!copied) return copied;
        if (auto synced = platform::sync_directory(target.parent_path()); !synced) return synced;
    }
    return platform::sync_directory(to);
}

}  // namespace

configured_paths find_configured_paths(const fs::path& data_directory) {
    path_collector paths(data_directory);
    for (const fs::path& file : conf_candidates(data_directory)) paths.add_conf(file);
    paths.add_conf(data_directory / "postgresql.auto.conf");
    paths.add_arguments(earlier_arguments(data_directory));
    return paths.take();
}

std::set<fs::path> find_auth_paths(const fs::path& file) {
    path_collector paths(file.parent_path());
    paths.add_auth_file(file);
    return paths.take().configuration;
}

result<void> copy_file_durably(const fs::path& from, const fs::path& to) {
    const platform::unique_fd in(::open(from.c_str(), O_RDONLY | O_CLOEXEC));
    struct stat info {};
    if (!in.valid() || ::fstat(in.get(), &info) != 0)
        return platform::path_error("open file", from, errno);
    // Written beside and then renamed: a partial copy must not pass for the file.
    fs::path fresh = to;
    fresh += ".repld-new";
    const platform::unique_fd out(::open(
        fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR));
    // PostgreSQL accepts a group-readable private key only if root owns it, and the copy is ours.
    const mode_t mode = info.st_mode & (info.st_uid == ::geteuid() ? 07777 : 0700);
    if (!out.valid() || ::fchmod(out.get(), mode) != 0)
        return platform::path_error("create file", fresh, errno);
    std::vector<char> chunk(1024 * 1024);
    for (;;) {
        const ssize_t n = ::read(in.get(), chunk.data(), chunk.size());
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return platform::path_error("read file", from, errno);
        if (n == 0) break;
        for (ssize_t done = 0; done < n;) {
            const ssize_t w =
                ::write(out.get(), chunk.data() + done, static_cast<std::size_t>(n - done));
            if (w < 0 && errno == EINTR) continue;
            if (w < 0) {
                const int number = errno;
                ::unlink(fresh.c_str());
                return platform::path_error("write file", fresh, number);
            }
            done += w;
        }
    }
    if (::fsync(out.get()) != 0) return platform::path_error("fsync file", fresh, errno);
    if (::rename(fresh.c_str(), to.c_str()) != 0)
        return platform::path_error("rename file", fresh, errno);
    return {};
}

std::uint64_t directory_size(const fs::path& directory) {
    constexpr std::uint64_t block_bytes = 512;
    std::uint64_t total = 0;
    std::error_code failed;
    fs::recursive_directory_iterator it(directory, fs::directory_options::follow_directory_symlink,
                                        failed);
    for (const fs::recursive_directory_iterator end; !failed && it != end; it.increment(failed))
        if (struct stat info{}; ::lstat(it->path().c_str(), &info) == 0)
            total += static_cast<std::uint64_t>(info.st_blocks) * block_bytes;
    return total;
}

result<std::vector<fs::path>> local_files(const fs::path& data_directory) {
    const auto by_name = files_below(data_directory, false);
    if (!by_name) return by_name.error();
    std::set<fs::path> found(by_name->begin(), by_name->end());
    const configured_paths configured = find_configured_paths(data_directory);
    for (const fs::path& path : configured.configuration)
        if (auto added = add_files(found, data_directory, path); !added) return added.error();
    std::error_code failed;
    for (const fs::path& path : configured.logs)
        if (fs::is_symlink(data_directory / path, failed)) found.insert(path);
    return std::vector<fs::path>(found.begin(), found.end());
}

result<void> save_local_files(const fs::path& data_directory, const fs::path& to) {
    auto list = local_files(data_directory);
    if (!list) return std::move(list).error();
    if (auto copied = copy_list(*list, data_directory, to); !copied) return copied;
    std::string paths;
    std::error_code failed;
    for (const fs::path& path : find_configured_paths(data_directory).configuration) {
        const bool directory = fs::is_directory(fs::symlink_status(data_directory / path, failed));
        paths += path.string() + (directory ? "/\n" : "\n");
    }
    return platform::write_file_durably(to / saved_paths_name, paths, S_IRUSR | S_IWUSR);
}

result<void> restore_local_files(const fs::path& from, const fs::path& data_directory) {
    const auto saved = saved_files(from);
    if (!saved) return saved.error();
    // An earlier release saved files by name only, so the others may still be the host's.
    std::error_code failed;
    const auto present = fs::exists(from / saved_paths_name, failed)
                             ? local_files(data_directory)
                             : files_below(data_directory, false);
    if (!present) return present.error();
    auto foreign = prepare_saved_paths(from, data_directory);
    if (!foreign) return foreign.error();
    foreign->insert(present->begin(), present->end());
    // Copies before it removes anything: called again after a crash, it ends the same way.
    if (auto copied = copy_list(*saved, from, data_directory); !copied) return copied;
    for (const fs::path& path : *foreign) {
        // A saved link may have replaced the source's directory. The files behind it are the
        // host's.
        const bool own = std::any_of(saved->begin(), saved->end(), [&](const fs::path& kept) {
            return path == kept || path.string().starts_with(kept.string() + "/");
        });
        if (own) continue;
        if (auto gone = platform::remove_file_durably(data_directory / path); !gone) return gone;
    }
    return platform::sync_directory(data_directory);
}

result<void> merge_local_files(const fs::path& from, const fs::path& data_directory) {
    static constexpr const char* auto_conf = "postgresql.auto.conf";
    auto saved = saved_files(from);
    if (!saved) return saved.error();
    // repld's own files describe entries of postgresql.auto.conf, so they stay with it.
    std::erase_if(*saved, [](const fs::path& path) {
        return path == auto_conf || path.string().starts_with("repld.");
    });
    // Clients may verify a certificate that somebody has chosen.
    std::error_code failed;
    if (is_generated_certificate(from / default_certificate) &&
        fs::exists(data_directory / default_certificate, failed) &&
        !is_generated_certificate(data_directory / default_certificate)) {
        std::erase(*saved, fs::path(default_certificate));
        std::erase(*saved, fs::path(default_key));
    }
    auto source = scan_conf(data_directory / "postgresql.conf").values;
    if (auto made = prepare_saved_paths(from, data_directory); !made) return made.error();
    if (auto copied = copy_list(*saved, from, data_directory); !copied) return copied;
    if (auto added = inherit_settings(data_directory, std::move(source)); !added) return added;
    const auto altered_at_source = scan_conf(data_directory / auto_conf).values;
    setting_changes changes;
    for (const char* name : address_settings) changes[name] = std::nullopt;
    for (const auto& [name, value] : scan_conf(from / auto_conf).values)
        if (changes.contains(name) || !altered_at_source.contains(name)) changes[name] = value;
    return write_auto_settings(data_directory, changes);
}

// initdb writes the configuration files after PG_VERSION and before the first database. pg_upgrade
// creates template1 again, so the oldest database counts.
bool is_initdb_default(const fs::path& data_directory, const char* name) {
    std::array<std::error_code, 4> failed;
    const auto begun = fs::last_write_time(data_directory / "PG_VERSION", failed[0]);
    const auto written = fs::last_write_time(data_directory / name, failed[1]);
    auto ended = fs::file_time_type::max();
    for (fs::directory_iterator it(data_directory / "base", failed[2]), end;
         !failed[2] && it != end; it.increment(failed[2]))
        if (const auto made = fs::last_write_time(it->path() / "PG_VERSION", failed[3]); !failed[3])
            ended = std::min(ended, made);
    return !failed[0] && !failed[1] && ended != fs::file_time_type::max() && begun <= written &&
           written <= ended;
}

}  // namespace repld::postgres
