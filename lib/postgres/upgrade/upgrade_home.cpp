#include "postgres/upgrade/upgrade_home.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <cctype>
#include <cerrno>
#include <system_error>

#include <spdlog/fmt/fmt.h>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/clone/staging.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/upgrade/upgrade_conf.hpp"
#include "postgres/upgrade/upgrade_data.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t home_file_bytes_max = 4 * 1024 * 1024;
constexpr const char* usual_port = "5432";

fs::path nearest_there(fs::path path) {
    std::error_code failed;
    while (path.has_relative_path() && !fs::exists(path, failed)) path = path.parent_path();
    return path;
}

bool goes_on(char next) {
    return std::isalnum(static_cast<unsigned char>(next)) != 0 || next == '_' || next == '-';
}

error cannot_write(const fs::path& folder) {
    return {errc::refused, fmt::format("cannot write to \"{}\"", folder.string()),
            "The new version's files will be stored there.",
            "Make the directory writable for the user that runs PostgreSQL."};
}

// Files of other users, such as root's, can be copied too; the copy then belongs to this user.
result<void> check_copyable(const fs::path& directory) {
    std::error_code failed;
    fs::recursive_directory_iterator it(directory, failed);
    for (const fs::recursive_directory_iterator end; !failed && it != end; it.increment(failed)) {
        struct stat seen {};
        const bool known = ::lstat(it->path().c_str(), &seen) == 0;
        const bool readable =
            (S_ISREG(seen.st_mode) || S_ISDIR(seen.st_mode)) &&
            ::access(it->path().c_str(), S_ISDIR(seen.st_mode) ? R_OK | X_OK : R_OK) == 0;
        if (known && (readable || S_ISLNK(seen.st_mode))) continue;
        return error{errc::refused,
                     fmt::format("cannot copy \"{}\" for the new version", it->path().string()),
                     "The user that runs PostgreSQL cannot read it.",
                     "Make it readable, or create the new version's configuration yourself."};
    }
    if (failed) return platform::path_error("read directory", directory, failed);
    return {};
}

// Checks a configuration that the owner has prepared, or that a package has made for its server.
result<void> check_prepared(const server_home& before, const server_home& now) {
    const std::vector<std::string> names{"data_directory", "port"};
    auto was = read_conf(before.configuration / "postgresql.conf", names);
    if (!was) return std::move(was).error();
    auto is = read_conf(now.configuration / "postgresql.conf", names);
    if (!is) return std::move(is).error();
    const auto value = [](const auto& settings, const char* name, const char* usual) {
        const auto found = settings.find(name);
        return found != settings.end() ? found->second : std::string(usual);
    };
    // A copy that was made by hand, perhaps. Its removal by Debian's tool would take them along.
    std::error_code failed;
    const std::string named = value(*is, "data_directory", "");
    const bool names_present =
        named == before.data.string() || fs::equivalent(named, before.data, failed);
    const std::string remedy =
        names_present ? fmt::format(
                            "Set data_directory = '{}' and the current port there. Do not run "
                            "pg_dropcluster: it would delete the current data, which that "
                            "configuration points to.",
                            now.data.string())
                      : "Correct it, or remove that server if it is not needed (Debian: "
                        "pg_dropcluster --stop); the current configuration is then copied.";
    const auto differs = [&](const std::string& name, const std::string& has,
                             const std::string& wanted) -> result<void> {
        if (has == wanted) return {};
        return error{errc::refused,
                     fmt::format("\"{}\" already exists and has {} = {} instead of {}",
                                 now.configuration.string(), name, has, wanted),
                     "", remedy};
    };
    auto same = differs("port", value(*is, "port", usual_port), value(*was, "port", usual_port));
    if (!same) return same;
    return differs("data_directory", value(*is, "data_directory", "nothing"), now.data.string());
}

result<void> check_configuration(const server_home& before, const server_home& now) {
    if (now.configuration == before.configuration) return {};
    std::error_code failed;
    if (fs::exists(now.configuration, failed)) return check_prepared(before, now);
    const fs::path parent = nearest_there(now.configuration);
    if (::access(parent.c_str(), W_OK) != 0) return cannot_write(parent);
    return check_copyable(before.configuration);
}

result<void> give_as(const fs::path& path, const struct stat& like) {
    struct stat now {};
    if (::lstat(path.c_str(), &now) != 0)
        return platform::os_error(fmt::format("could not stat \"{}\"", path.string()), errno);
    mode_t mode = like.st_mode & 07777;
    // The owner stays this user. Another group than the original's gets what all others get.
    if (now.st_gid != like.st_gid && ::lchown(path.c_str(), now.st_uid, like.st_gid) != 0)
        mode = (mode & ~mode_t{S_IRWXG}) | ((mode & S_IRWXO) << 3U);
    // A change of the group takes mode bits away.
    if (::chmod(path.c_str(), mode) != 0)
        return platform::os_error(fmt::format("could not set permissions of \"{}\"", path.string()),
                                  errno);
    return {};
}

struct copy_changes {
    const renamed_texts& names;
    lines_of_files left_out;
};

std::string changed_text(const fs::path& from, const std::string& text,
                         const copy_changes& wanted) {
    std::error_code failed;
    const auto lines = wanted.left_out.find(fs::canonical(from, failed));
    const bool whole = failed || lines == wanted.left_out.end();
    std::string changed = whole ? text : comment_out(text, lines->second);
    return from.extension() == ".conf" ? rename_texts(changed, wanted.names) : changed;
}

result<void> copy_entry(const fs::path& from, const fs::path& to, const copy_changes& wanted) {
    struct stat like {};
    if (::lstat(from.c_str(), &like) != 0)
        return platform::os_error(fmt::format("could not stat \"{}\"", from.string()), errno);
    std::error_code failed;
    if (S_ISLNK(like.st_mode)) {
        const fs::path target = fs::read_symlink(from, failed);
        if (!failed) fs::create_symlink(rename_texts(target.string(), wanted.names), to, failed);
        if (failed) return platform::path_error("copy link", from, failed);
        return {};
    }
    if (S_ISREG(like.st_mode)) {
        const auto text = platform::read_file(from, home_file_bytes_max);
        if (!text) return text.error();
        auto written =
            platform::write_file_durably(to, changed_text(from, *text, wanted), S_IRUSR | S_IWUSR);
        return written ? give_as(to, like) : written;
    }
    fs::create_directory(to, failed);
    fs::directory_iterator it(from, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        if (auto copied = copy_entry(it->path(), to / it->path().filename(), wanted); !copied)
            return copied;
    if (failed) return platform::path_error("copy directory", from, failed);
    if (auto synced = platform::sync_directory(to); !synced) return synced;
    return give_as(to, like);
}

// The name of an unfinished copy. Debian's tools take it for a server's, so none may stay.
fs::path half_configuration(const server_home& now) {
    return now.configuration.string() + ".repld-new";
}

// Makes folders of a version, such as /etc/postgresql/17, with the modes of the earlier ones.
result<void> make_folders(const fs::path& folder, const fs::path& like) {
    std::error_code failed;
    if (fs::exists(folder, failed)) return {};
    if (auto above = make_folders(folder.parent_path(), like.parent_path()); !above) return above;
    struct stat seen {};
    if (::stat(like.c_str(), &seen) != 0)
        return platform::os_error(fmt::format("could not stat \"{}\"", like.string()), errno);
    fs::create_directory(folder, failed);
    if (failed) return platform::path_error("create directory", folder, failed);
    if (::chmod(folder.c_str(), seen.st_mode & 07777) != 0)
        return platform::os_error(
            fmt::format("could not set permissions of \"{}\"", folder.string()), errno);
    return platform::sync_directory(folder.parent_path());
}

}  // namespace

renamed_texts texts_of_move(const server_home& before, const server_home& now, int from, int to) {
    renamed_texts names;
    const auto add = [&names](const std::string& was, const std::string& is) {
        if (was != is) names.emplace_back(was, is);
    };
    add(before.data.string(), now.data.string());
    const std::string old = std::to_string(from);
    const std::string fresh = std::to_string(to);
    add("/usr/lib/postgresql/" + old, "/usr/lib/postgresql/" + fresh);
    add("/usr/pgsql-" + old, "/usr/pgsql-" + fresh);
    if (before.configuration == now.configuration) return names;
    add(before.configuration.string(), now.configuration.string());
    // /etc/postgresql/15/main is cluster "15/main", and "15-main" in names of files.
    const std::string was = before.configuration.filename().string();
    const std::string is = now.configuration.filename().string();
    add("run/postgresql/" + old + "-" + was, "run/postgresql/" + fresh + "-" + is);
    add("'" + old + "/" + was + "'", "'" + fresh + "/" + is + "'");
    return names;
}

std::string rename_texts(std::string_view text, const renamed_texts& names) {
    std::string changed;
    char last = '\0';  // a path that begins in the middle of another one is none of ours
    while (!text.empty()) {
        const std::pair<std::string, std::string>* here = nullptr;
        for (const auto& each : names)
            if (text.starts_with(each.first) && !(goes_on(last) && each.first.starts_with('/')) &&
                (text.size() == each.first.size() || !goes_on(text[each.first.size()])) &&
                (here == nullptr || here->first.size() < each.first.size()))
                here = &each;
        changed += here != nullptr ? here->second : std::string(1, text.front());
        const std::size_t taken = here != nullptr ? here->first.size() : 1;
        last = text[taken - 1];
        text.remove_prefix(taken);
    }
    return changed;
}

result<void> check_home(const server_home& before, const server_home& now) {
    if (auto fits = check_configuration(before, now); !fits) return fits;
    if (now.data == before.data) return {};
    std::error_code failed;
    if (fs::is_symlink(before.data, failed))
        return error{errc::refused, fmt::format("\"{}\" is a symbolic link", before.data.string()),
                     "The location of the new version's data cannot be derived from it.",
                     "Set postgres.data_directory to the link's target."};
    if (fs::exists(fs::symlink_status(now.data, failed)) &&
        (!fs::is_directory(now.data, failed) || !fs::is_empty(now.data, failed)))
        return error{errc::refused,
                     fmt::format("the new data directory \"{}\" is not empty", now.data.string()),
                     "",
                     "Remove its files if they are not needed; for a server created by Debian's "
                     "package, use \"pg_dropcluster --stop\"."};
    const fs::path parent = nearest_there(now.data.parent_path());
    if (::access(parent.c_str(), W_OK) != 0) return cannot_write(parent);
    struct stat old {
    }, fresh{};
    const bool known =
        ::stat(before.data.c_str(), &old) == 0 && ::stat(parent.c_str(), &fresh) == 0;
    if (known && old.st_dev == fresh.st_dev) return {};
    return error{errc::refused,
                 fmt::format("\"{}\" would be on a different file system than \"{}\"",
                             now.data.string(), before.data.string()),
                 "pg_upgrade uses hard links.",
                 "Set postgres.upgrade.data_directory to a directory on the same file system."};
}

result<void> copy_configuration(const server_home& before, const server_home& now,
                                const renamed_texts& names,
                                const std::vector<unknown_setting>& unknown) {
    std::error_code failed;
    if (now.configuration == before.configuration || fs::exists(now.configuration, failed))
        return {};
    const fs::path parent = now.configuration.parent_path();
    if (auto made = make_folders(parent, before.configuration.parent_path()); !made) return made;
    auto left_out = lines_of(unknown);
    if (!left_out) return std::move(left_out).error();
    const fs::path half = half_configuration(now);
    if (auto gone = remove_tree(half); !gone) return gone;
    const copy_changes wanted{names, std::move(*left_out)};
    if (auto copied = copy_entry(before.configuration, half, wanted); !copied) return copied;
    fs::rename(half, now.configuration, failed);
    if (failed) return platform::path_error("rename", half, failed);
    return platform::sync_directory(parent);
}

result<void> drop_configuration(const server_home& now) {
    if (now.configuration.empty()) return {};
    if (auto gone = remove_tree(half_configuration(now)); !gone) return gone;
    return remove_tree(now.configuration);
}

result<void> rename_in_data(const fs::path& data, const renamed_texts& names) {
    const auto files = local_files(data);
    if (!files) return files.error();
    std::error_code failed;
    for (const fs::path& name : *files) {
        const fs::path file = data / name;
        const bool settings = name.extension() == ".conf" || name == "postmaster.opts";
        if (!settings || fs::is_symlink(file, failed)) continue;
        const auto text = platform::read_file(file, home_file_bytes_max);
        if (!text) return text.error();
        const std::string changed = rename_texts(*text, names);
        struct stat like {};
        if (changed == *text || ::stat(file.c_str(), &like) != 0) continue;
        if (auto put = platform::write_file_durably(file, changed, like.st_mode & 07777); !put)
            return put;
    }
    return {};
}

result<void> make_parent(const server_home& before, const server_home& now) {
    return make_folders(now.data.parent_path(), before.data.parent_path());
}

result<void> move_home(const server_home& before, const server_home& now) {
    std::error_code failed;
    if (now.data == before.data || !fs::exists(before.data, failed)) return {};
    if (auto made = make_parent(before, now); !made) return made;
    const fs::path copy = clone_place(before.data);
    const fs::path there = clone_place(now.data);
    // First the clone, which counts for nothing without the data beside it.
    if (fs::exists(copy, failed)) {
        fs::remove_all(there, failed);
        if (!failed) fs::rename(copy, there, failed);
        if (failed) return platform::path_error("rename", copy, failed);
    }
    if (auto fixed = fix_wal_link(before.data); !fixed) return fixed;
    fs::rename(before.data, now.data, failed);
    if (failed) return platform::path_error("rename", before.data, failed);
    if (auto synced = platform::sync_directory(now.data.parent_path()); !synced) return synced;
    return platform::sync_directory(before.data.parent_path());
}

}  // namespace repld::postgres
