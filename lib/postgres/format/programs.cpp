#include "postgres/format/programs.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <string>

#include "platform/boottime.hpp"
#include "postgres/format/controldata.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view pgdg_prefix = "pgsql-";

bool is_version(const std::string& word) {
    return word.size() == 2 && word.find_first_not_of("0123456789") == std::string::npos;
}

// For version 17 "/usr/lib/postgresql/15/bin" becomes "/usr/lib/postgresql/17/bin".
fs::path with_number(const fs::path& known, const std::string& version) {
    fs::path other;
    for (const fs::path& part : known) {
        const std::string word = part.string();
        if (is_version(word))
            other /= version;
        else if (word.starts_with(pgdg_prefix) && is_version(word.substr(pgdg_prefix.size())))
            other /= std::string(pgdg_prefix) + version;
        else
            other /= part;
    }
    return other;
}

constexpr int links_followed_max = 20;

struct trusted_owners {
    uid_t root = 0;
    gid_t root_group = 0;
    bool this_user = false;

    [[nodiscard]] bool owns(const struct stat& file) const {
        return file.st_uid == root || file.st_uid == 0 || (this_user && file.st_uid == ::geteuid());
    }
    [[nodiscard]] bool others_may_write(const struct stat& file) const {
        const bool own_group =
            file.st_gid == root_group || (this_user && file.st_gid == ::getegid());
        return (file.st_mode & S_IWOTH) != 0 || ((file.st_mode & S_IWGRP) != 0 && !own_group);
    }
};

// Why another user could change what `path` leads to; empty if none could.
std::string why_untrusted(const fs::path& path, const trusted_owners& owners, int links) {
    if (links > links_followed_max)
        return fmt::format(R"("{}" has too many symbolic links)", path.string());
    fs::path at;
    std::string open;  // set while others can add entries to `at`
    for (const fs::path& part : path) {
        if (part.empty()) continue;
        at /= part;
        struct stat file {};
        if (::lstat(at.c_str(), &file) != 0) return open;
        const std::string name = "\"" + at.string() + "\"";
        if (!owners.owns(file)) return fmt::format("{} is owned by uid {}", name, file.st_uid);
        if (S_ISLNK(file.st_mode)) {
            std::error_code failed;
            const fs::path target = at.parent_path() / fs::read_symlink(at, failed);
            std::string why = why_untrusted(target, owners, links + 1);
            if (!why.empty()) return why;
            open.clear();
            continue;
        }
        open =
            owners.others_may_write(file) ? fmt::format("{} is writable by other users", name) : "";
        // In a sticky directory such as /tmp they cannot replace the entries of others.
        if (!open.empty() && (!S_ISDIR(file.st_mode) || (file.st_mode & S_ISVTX) == 0)) return open;
    }
    return open;
}

}  // namespace

result<void> check_trusted_programs(const fs::path& directory, bool root_only) {
    const std::string message =
        fmt::format(R"(refusing to run programs in "{}")", directory.string());
    if (!directory.is_absolute())
        return error{errc::refused, message, "It is not an absolute path.",
                     "Give the full path to --bin-directory."};
    // In a user namespace root's files appear under another ID.
    struct stat top {};
    static_cast<void>(::stat("/", &top));
    const trusted_owners owners{top.st_uid, top.st_gid, !root_only};
    std::string why = why_untrusted(directory, owners, 0);
    std::error_code failed;
    for (fs::directory_iterator it(directory, failed), end; why.empty() && !failed && it != end;
         it.increment(failed))
        why = why_untrusted(it->path(), owners, 0);
    if (why.empty() && failed == std::errc::permission_denied) why = "The directory cannot be read";
    if (why.empty()) return {};
    return error{errc::refused, message, why + ".",
                 root_only
                     ? "From a witness, specify a directory that only root can modify."
                     : "Specify a directory that only root or the PostgreSQL user can modify."};
}

std::vector<fs::path> program_places(const fs::path& named, const fs::path& known, int version) {
    const std::string number = std::to_string(version);
    std::vector<fs::path> places;
    for (const fs::path& place :
         {named, with_number(known, number), fs::path("/usr/lib/postgresql") / number / "bin",
          fs::path("/usr") / (std::string(pgdg_prefix) + number) / "bin"})
        if (!place.empty() && std::find(places.begin(), places.end(), place) == places.end())
            places.push_back(place);
    return places;
}

task<result<fs::path>> find_programs(std::vector<fs::path> places, int version, duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    std::string looked;
    for (const fs::path& place : places) {
        const auto found = co_await server_programs_version(place, deadline - platform::boot_now());
        if (found && *found == version) co_return place;
        looked += (looked.empty() ? "\"" : ", \"") + place.string() + "\"";
    }
    co_return error{errc::configuration,
                    fmt::format("could not find the binaries of PostgreSQL {}", version),
                    fmt::format("Searched {}.", looked),
                    "Install that version, or specify its directory with --bin-directory."};
}

}  // namespace repld::postgres
