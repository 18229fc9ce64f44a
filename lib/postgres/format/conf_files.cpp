#include "postgres/format/conf_files.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <optional>
#include <string_view>
#include <system_error>

#include "core/quoting.hpp"
#include "platform/files.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

// Of a file together with all that it includes.
constexpr std::size_t conf_bytes_max = 4 * 1024 * 1024;
// PostgreSQL's own limit.
constexpr int depth_max = 10;

using values = std::map<std::string, std::string>;

fs::path beside(const fs::path& file, const std::string& named) {
    const fs::path path = named;
    return path.is_absolute() ? path : file.parent_path() / path;
}

enum class missing_file { is_error, is_empty };

void scan_into(conf_contents& found, const fs::path& file, missing_file missing, int depth,
               std::size_t& bytes) {
    // Stops for good: a file that includes itself n times would be read n^10 times.
    if (found.failure && found.failure->code == errc::corrupt) return;
    if (depth > depth_max) {
        found.failure = error{errc::corrupt, "configuration files are included recursively",
                              fmt::format(R"(The innermost file is "{}".)", file.string())};
        return;
    }
    found.paths.push_back(file);
    const auto text = platform::read_file(file, conf_bytes_max);
    // The name counts too, so that empty files are not free.
    bytes += file.native().size() + (text ? text->size() : 0);
    if (bytes > conf_bytes_max) {
        found.failure = error{errc::corrupt,
                              fmt::format(R"("{}" and its includes exceed {} bytes)",
                                          found.paths.front().string(), conf_bytes_max),
                              fmt::format(R"(The last file read is "{}".)", file.string())};
        return;
    }
    if (!text) {
        const bool optional =
            missing == missing_file::is_empty && text.error().code == errc::refused;
        if (!optional && !found.failure) found.failure = error{errc::io, text.error().message};
        return;
    }
    for (auto& [name, value] : parse_settings(*text)) {
        if (name == "include") {
            scan_into(found, beside(file, value), missing_file::is_error, depth + 1, bytes);
        } else if (name == "include_if_exists") {
            scan_into(found, beside(file, value), missing_file::is_empty, depth + 1, bytes);
        } else if (name == "include_dir") {
            found.paths.push_back(beside(file, value));
            for (const fs::path& each : included_files(beside(file, value)))
                scan_into(found, each, missing_file::is_empty, depth + 1, bytes);
        } else {
            found.values[name] = std::move(value);
        }
    }
}

// "-c" "config_file=/etc/..." as postmaster.opts quotes it. Also with --, and with a dash in the
// name.
std::optional<fs::path> told_at_last_start(const fs::path& data_directory) {
    const std::string arguments = earlier_arguments(data_directory);
    for (const std::string_view name : {"config_file=", "config-file="}) {
        const auto at = arguments.find(name);
        if (at == std::string::npos || at == 0) continue;
        if (arguments[at - 1] != '"' && arguments[at - 1] != '-') continue;
        const auto begin = at + name.size();
        return fs::path(arguments.substr(begin, arguments.find('"', begin) - begin));
    }
    return std::nullopt;
}

std::vector<fs::path> folders_of(const fs::path& folder) {
    std::vector<fs::path> found;
    std::error_code failed;
    for (fs::directory_iterator it(folder, failed), end; !failed && it != end; it.increment(failed))
        found.push_back(it->path());
    return found;
}

constexpr const char* target_timeline = "recovery_target_timeline";

// -D names the data directory, or the folder of a postgresql.conf that names it. Nobody knows any
// more from where a relative path was meant, so its last part has to tell.
bool means_data_directory(const fs::path& relative, const fs::path& data_directory) {
    if (told_at_last_start(data_directory)) return true;
    std::error_code failed;
    if (!fs::exists(data_directory / "postgresql.conf", failed)) return false;
    const auto last_part = [](const fs::path& path) {
        return (path / "x").lexically_normal().parent_path().filename();
    };
    const fs::path name = last_part(relative);
    // A link beside it, such as "current".
    if (fs::equivalent(data_directory / ".." / name, data_directory, failed)) return true;
    return name.empty() || name == ".." || name == last_part(data_directory) ||
           name == last_part(fs::canonical(data_directory, failed));
}

// From repld's folder such a path leads nowhere, or to another server.
std::string without_relative_directory(std::string arguments, const fs::path& data_directory) {
    constexpr std::string_view option = R"("-D)";
    constexpr std::string_view next_word = R"(" ")";
    for (auto at = arguments.find(option); at != std::string::npos;
         at = arguments.find(option, at)) {
        auto path = at + option.size();
        if (arguments.compare(path, next_word.size(), next_word) == 0) path += next_word.size();
        const auto end = arguments.find('"', path);
        if (end == std::string::npos) break;
        const fs::path named = arguments.substr(path, end - path);
        if (named.is_relative() && means_data_directory(named, data_directory))
            arguments.erase(at, end + 2 - at);
        else
            at = end;
    }
    return arguments;
}

// pg_ctl adds the data directory by itself. Without this each start would add one more.
std::string without_directory(std::string arguments, const fs::path& data_directory) {
    const std::string named = "\"-D\" \"" + data_directory.string() + "\"";
    for (auto at = arguments.find(named); at != std::string::npos; at = arguments.find(named, at))
        arguments.erase(at, named.size() + (at + named.size() < arguments.size() ? 1 : 0));
    while (!arguments.empty() && arguments.back() == ' ') arguments.pop_back();
    return arguments;
}

// If this setting keeps a standby from following its primary: the value that it needs. Otherwise
// nothing.
std::optional<std::string> wanted_of_standby(const std::string& name, const std::string& value) {
    const std::string wanted = name == target_timeline ? "latest" : "";
    if (value.empty() || value == wanted) return std::nullopt;
    return wanted;
}

}  // namespace

// *.conf without hidden files, sorted by bytes.
std::vector<fs::path> included_files(const fs::path& directory) {
    std::vector<fs::path> found = folders_of(directory);
    std::erase_if(found, [](const fs::path& path) {
        const std::string name = path.filename().string();
        return name.front() == '.' || !name.ends_with(".conf");
    });
    std::sort(found.begin(), found.end());
    return found;
}

conf_contents scan_conf(const fs::path& file) {
    conf_contents found;
    std::size_t bytes = 0;
    scan_into(found, file, missing_file::is_error, 0, bytes);
    return found;
}

result<values> read_conf(const fs::path& file, const std::vector<std::string>& names) {
    const conf_contents all = scan_conf(file);
    if (all.failure) return *all.failure;
    values found;
    for (const std::string& name : names)
        if (const auto set = all.values.find(name); set != all.values.end()) found.insert(*set);
    return found;
}

std::vector<fs::path> conf_candidates(const fs::path& data_directory, const fs::path& root) {
    std::vector<fs::path> found;
    std::error_code failed;
    const auto add = [&](const fs::path& file) {
        const bool known = std::any_of(found.begin(), found.end(), [&](const fs::path& other) {
            return fs::equivalent(file, other, failed);
        });
        if (fs::exists(file, failed) && !known) found.push_back(file);
    };
    add(data_directory / "postgresql.conf");
    if (const auto told = told_at_last_start(data_directory)) {
        add(told->is_absolute() ? *told : data_directory / *told);
    }
    for (const fs::path& version : folders_of(root / "etc/postgresql"))
        for (const fs::path& cluster : folders_of(version)) {
            const std::string name =
                version.filename().string() + "-" + cluster.filename().string();
            const auto data = debian_data_directory(name, root);
            if (data && (*data == data_directory || fs::equivalent(*data, data_directory, failed)))
                add(cluster / "postgresql.conf");
        }
    return found;
}

fs::path last_config_file(const fs::path& data_directory) {
    std::error_code failed;
    if (const auto told = told_at_last_start(data_directory);
        told && fs::exists(data_directory / *told, failed))
        return data_directory / *told;
    const auto found = conf_candidates(data_directory);
    return found.empty() ? fs::path() : found.front();
}

std::optional<fs::path> conf_outside(const fs::path& data_directory, const fs::path& root) {
    for (const fs::path& file : conf_candidates(data_directory, root))
        if (file != data_directory / "postgresql.conf") return file;
    return std::nullopt;
}

std::map<std::string, std::string> patroni_arguments(const fs::path& data_directory) {
    const std::string all = earlier_arguments(data_directory);
    std::map<std::string, std::string> found;
    for (const char* name : {"listen_addresses", "port", "cluster_name", "wal_level", "hot_standby",
                             "max_connections", "max_wal_senders", "max_prepared_transactions",
                             "max_locks_per_transaction", "track_commit_timestamp",
                             "max_replication_slots", "max_worker_processes", "wal_log_hints"}) {
        const std::string head = fmt::format("\"--{}=", name);
        const auto at = all.find(head);
        if (at == std::string::npos) return {};
        const auto begin = at + head.size();
        found[name] = all.substr(begin, all.find('"', begin) - begin);
    }
    return found;
}

std::string start_arguments(const fs::path& data_directory, const fs::path& root) {
    // "-b": pg_upgrade started it last, in binary upgrade mode and on a port of its own.
    if (std::string before = earlier_arguments(data_directory);
        !before.empty() && before.find(R"("-b")") == std::string::npos) {
        for (const auto& [name, value] : patroni_arguments(data_directory)) {
            const std::string word = fmt::format(" \"--{}={}\"", name, value);
            if (const auto at = before.find(word); at != std::string::npos)
                before.erase(at, word.size());
        }
        // pg_upgradecluster admits only itself while it works.
        if (const auto at = before.find(R"( "-c" "hba_file=/tmp/pg_hba.)"); at != std::string::npos)
            before.erase(at, before.find('"', before.find('=', at)) + 1 - at);
        before = without_relative_directory(std::move(before), data_directory);
        return without_directory(std::move(before), data_directory);
    }
    const auto file = conf_outside(data_directory, root);
    if (!file) return {};
    return "-c " + shell_word("config_file=" + file->string());
}

result<void> forget_recovery_target(const fs::path& data_directory, const fs::path& root) {
    // Beside standby.signal it has no effect, but it stays when a promotion removes that. The next
    // crash of a backend would then end in a recovery from the archive, or in none at all.
    if (auto gone = platform::remove_file_durably(data_directory / "recovery.signal"); !gone)
        return gone;
    const std::vector<std::string> names{"recovery_target",      "recovery_target_name",
                                         "recovery_target_time", "recovery_target_xid",
                                         "recovery_target_lsn",  target_timeline};
    setting_changes changes;
    for (const fs::path& file : conf_candidates(data_directory, root)) {
        const auto set = read_conf(file, names);
        if (!set) return set.error();
        for (const auto& [name, value] : *set)
            if (const auto wanted = wanted_of_standby(name, value)) changes[name] = *wanted;
    }
    // postgresql.auto.conf counts after all others.
    for (const std::string& name : names) {
        const auto set = read_auto_setting(data_directory, name);
        if (!set) return set.error();
        if (!*set) continue;
        changes.erase(name);
        if (const auto wanted = wanted_of_standby(name, **set)) changes[name] = *wanted;
    }
    if (changes.empty()) return {};
    return write_auto_settings(data_directory, changes);
}

}  // namespace repld::postgres
