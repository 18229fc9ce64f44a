#include "postgres/upgrade/upgrade_seed.hpp"

#include <spdlog/fmt/fmt.h>

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <map>
#include <set>
#include <system_error>
#include <utility>

#include "api/stored.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr int seed_format = 1;
constexpr std::size_t piece_bytes = 1024 * 1024;
// Its transmission delays all messages behind it.
constexpr std::size_t answer_bytes = 512 * 1024;
constexpr std::size_t head_bytes_max = 4096;
// Written while nobody can write to the cluster.
constexpr std::uint64_t seed_bytes_max = std::uint64_t{1024} * 1024 * 1024;

// As pg_basebackup has them: made anew by every start, or of this very server.
constexpr std::array emptied_folders{
    "pg_dynshmem",  "pg_notify",   "pg_replslot", "pg_serial",
    "pg_snapshots", "pg_stat_tmp", "pg_subtrans", "pg_wal/archive_status"};
constexpr std::array unwanted_files{"postmaster.pid", "postmaster.opts", "pg_upgrade_output.d"};
constexpr std::array unwanted_prefixes{"pgsql_tmp", "pg_internal.init"};

using file_key = std::pair<dev_t, ino_t>;

file_moment written_at(const struct stat& file) {
    constexpr file_moment second = 1'000'000'000;
    return file_moment{file.st_mtim.tv_sec} * second + file.st_mtim.tv_nsec;
}

// "16385_fsm.1" -> "16385"
std::string relation_of(const std::string& file) {
    return file.substr(0, file.find_first_of("_."));
}

template <class List>
bool is_any_of(const List& names, const std::string& name) {
    return std::find(names.begin(), names.end(), name) != names.end();
}

bool is_unwanted(const std::string& name) {
    return is_any_of(unwanted_files, name) ||
           std::any_of(unwanted_prefixes.begin(), unwanted_prefixes.end(),
                       [&](const char* prefix) { return name.starts_with(prefix); });
}

std::string line_of(const json& entry) {
    return entry.dump(-1, ' ', false, json::error_handler_t::replace);
}

std::string name_below(const std::string& folder, const std::string& name) {
    return folder.empty() ? name : folder + "/" + name;
}

result<std::vector<fs::path>> all_in_folder(const fs::path& folder) {
    std::vector<fs::path> found;
    std::error_code failed;
    fs::directory_iterator it(folder, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        found.push_back(it->path());
    if (failed) return platform::path_error("read directory", folder, failed);
    return found;
}

// A location has a directory for each version: only that of this server is its own.
result<std::vector<fs::path>> folders_in_tablespace(const fs::path& location, int version) {
    auto found = all_in_folder(location);
    if (!found) return found;
    const std::string prefix = fmt::format("PG_{}_", version);
    std::erase_if(*found, [&](const fs::path& path) {
        return !path.filename().string().starts_with(prefix);
    });
    return found;
}

result<void> still_in_time(boot_time until) {
    if (platform::boot_now() < until) return {};
    return error{errc::refused, "saving the catalogs for the standbys is taking too long"};
}

// The files of the old data that pg_upgrade has linked, by their inode.
class linked_files {
public:
    explicit linked_files(boot_time until) : until_(until) {}

    result<void> find(const fs::path& old) {
        const auto version = data_directory_version(old);
        if (!version) return version.error();
        if (auto done = look(old / "base", "base"); !done) return done;
        const auto spaces = all_in_folder(old / "pg_tblspc");
        if (!spaces) return spaces.error();
        for (const fs::path& space : *spaces) {
            const auto own = folders_in_tablespace(space, *version);
            if (!own) return own.error();
            for (const fs::path& folder : *own) {
                const std::string name = fmt::format("pg_tblspc/{}/", space.filename().string());
                if (auto done = look(folder, name + folder.filename().string()); !done) return done;
            }
        }
        return {};
    }
    // Null: it is none of them.
    [[nodiscard]] const std::string* name_of(const struct stat& file) const {
        const auto it = names_.find({file.st_dev, file.st_ino});
        return file.st_nlink > 1 && it != names_.end() ? &it->second : nullptr;
    }

private:
    result<void> look(const fs::path& folder, const std::string& name) {
        const auto found = all_in_folder(folder);
        if (!found) return found.error();
        for (const fs::path& path : *found) {
            if (auto goes_on = still_in_time(until_); !goes_on) return goes_on;
            const std::string own = name_below(name, path.filename().string());
            struct stat seen {};
            if (::lstat(path.c_str(), &seen) != 0)
                return platform::os_error(fmt::format("could not stat \"{}\"", path.string()),
                                          errno);
            if (S_ISDIR(seen.st_mode))
                if (auto done = look(path, own); !done) return done;
            if (S_ISREG(seen.st_mode) && seen.st_nlink > 1)
                names_.emplace(file_key{seen.st_dev, seen.st_ino}, own);
        }
        return {};
    }
    boot_time until_;
    std::map<file_key, std::string> names_;
};

class seed_writer {
public:
    seed_writer(const fs::path& file, const linked_files& linked, int version, file_moment stopped,
                boot_time until)
        : file_(file), linked_(linked), version_(version), stopped_(stopped), until_(until) {
        out_.open(file, std::ios::binary | std::ios::trunc);
        std::error_code failed;
        fs::permissions(file, fs::perms::owner_read | fs::perms::owner_write, failed);
    }

    void line(const std::string& text) { out_ << text << '\n'; }

    result<void> folder(const fs::path& path, const std::string& name) {
        if (!name.empty()) line(line_of({{"folder", name}}));
        if (is_any_of(emptied_folders, name)) return {};
        const auto found = all_in_folder(path);
        if (!found) return found.error();
        std::set<std::string> unlogged;
        for (const fs::path& each : *found)
            if (each.filename().string().ends_with("_init"))
                unlogged.insert(relation_of(each.filename().string()));
        for (const fs::path& each : *found) {
            const std::string own = each.filename().string();
            if (is_unwanted(own)) continue;
            const bool empties = unlogged.contains(relation_of(own)) && !own.ends_with("_init");
            // A standby has none of their rows, and makes them anew when it is promoted.
            if (empties) continue;
            if (auto done = entry(each, name_below(name, own)); !done) return done;
        }
        return {};
    }

    // Everything was read by then: nobody waits longer before the new server starts.
    result<void> finish() {
        if (auto goes_on = still_in_time(until_); !goes_on) return goes_on;
        line(line_of({{"end", true}}));
        out_.close();
        if (out_) return {};
        return error{errc::io, fmt::format("could not write file \"{}\"", file_.string())};
    }

private:
    result<void> entry(const fs::path& path, const std::string& name) {
        if (auto goes_on = still_in_time(until_); !goes_on) return goes_on;
        struct stat seen {};
        if (::lstat(path.c_str(), &seen) != 0)
            return platform::os_error(fmt::format("could not stat \"{}\"", path.string()), errno);
        if (S_ISLNK(seen.st_mode) && name.starts_with("pg_tblspc/")) return tablespace(path, name);
        // Other links are no part of a server, as for pg_basebackup.
        if (S_ISDIR(seen.st_mode) || (S_ISLNK(seen.st_mode) && name == "pg_wal"))
            return folder(path, name);
        if (!S_ISREG(seen.st_mode)) return {};
        if (const std::string* old = linked_.name_of(seen)) {
            if (written_at(seen) > stopped_)
                return error{errc::refused,
                             fmt::format("\"{}\" was modified after the old server had stopped",
                                         path.string())};
            line(line_of({{"link", name}, {"old", *old}, {"size", seen.st_size}}));
            return {};
        }
        return content(path, name, static_cast<std::uint64_t>(seen.st_size));
    }

    // Its link belongs to the host.
    result<void> tablespace(const fs::path& path, const std::string& name) {
        const auto own = folders_in_tablespace(path, version_);
        if (!own) return own.error();
        for (const fs::path& each : *own)
            if (auto done = folder(each, name_below(name, each.filename().string())); !done)
                return done;
        return {};
    }

    // Pieces of zeros are left out: the rest of a WAL segment, mostly.
    result<void> content(const fs::path& path, const std::string& name, std::uint64_t size) {
        line(line_of({{"file", name}, {"size", size}}));
        std::ifstream in(path, std::ios::binary);
        std::string piece(piece_bytes, '\0');
        for (std::uint64_t at = 0; at < size && in; at += piece_bytes) {
            if (auto goes_on = still_in_time(until_); !goes_on) return goes_on;
            piece.resize(std::min<std::uint64_t>(piece_bytes, size - at));
            in.read(piece.data(), static_cast<std::streamsize>(piece.size()));
            if (!in) break;
            if (piece.find_first_not_of('\0') == std::string::npos) continue;
            written_ += piece.size();
            if (written_ > seed_bytes_max)
                return error{errc::refused,
                             "the catalogs are too large to copy during the downtime"};
            line(line_of({{"at", at}, {"bytes", piece.size()}, {"sum", crc32c(piece)}}));
            out_ << piece;
        }
        if (!in || !out_)
            return error{errc::io, fmt::format("could not copy file \"{}\"", path.string())};
        return {};
    }

    fs::path file_;
    const linked_files& linked_;
    int version_;
    file_moment stopped_;
    boot_time until_;
    std::ofstream out_;
    std::uint64_t written_ = 0;
};

struct stored_stopped_server {
    stopped_server is{};

    void fields(auto& field) {
        field.required("system_identifier", is.system_identifier);
        field.required("clean", is.clean);
        field.required("timeline", is.checkpoint.timeline);
        field.required("checkpoint", is.checkpoint.end.value);
        field.required("end", is.end.value);
        field.required("checksums", is.checksums);
    }
};

struct stored_seed_head {
    seed_head head{};
    stored_stopped_server old{};

    void fields(auto& field) {
        api::format_field(field, "format", seed_format);
        field.required("system_identifier", head.system_identifier);
        field.required("timeline", head.timeline);
        field.required("redo", head.redo.value);
        field.required("old", old);
    }
};

}  // namespace

std::string encode(const seed_head& head) {
    return line_of(api::encode(stored_seed_head{head, {head.old}}));
}

result<seed_head> decode_seed_head(std::string_view line) {
    auto stored =
        api::decode_stored<stored_seed_head>(line, "could not parse the upgrade seed file");
    if (!stored) return stored.error();
    stored->head.old = stored->old.is;
    return stored->head;
}

// The control file is written last (CreateCheckPoint in xlog.c).
result<file_moment> stopped_at(const fs::path& data_directory) {
    const fs::path control = data_directory / "global" / "pg_control";
    struct stat seen {};
    if (::stat(control.c_str(), &seen) == 0) return written_at(seen);
    return platform::os_error(fmt::format("could not stat \"{}\"", control.string()), errno);
}

result<void> write_seed(const fs::path& place, const fs::path& old, file_moment stopped,
                        const seed_head& head, boot_time until) {
    const auto version = data_directory_version(place);
    if (!version) return version.error();
    linked_files linked(until);
    auto done = linked.find(old);
    if (done) {
        seed_writer out(old / seed_name, linked, *version, stopped, until);
        out.line(encode(head));
        done = out.folder(place, "");
        if (done) done = out.finish();
    }
    if (done) return done;
    if (auto gone = drop_seed(old); !gone) return gone;
    return done;
}

result<void> drop_seed(const fs::path& old) {
    std::error_code failed;
    fs::remove(old / seed_name, failed);
    if (failed) return platform::path_error("remove file", old / seed_name, failed);
    return {};
}

result<seed_head> read_seed_head(const fs::path& old) {
    std::error_code failed;
    if (!fs::exists(old / seed_name, failed) && !failed)
        return error{errc::refused,
                     fmt::format("file \"{}\" does not exist", (old / seed_name).string())};
    std::ifstream in(old / seed_name, std::ios::binary);
    std::string begin(head_bytes_max, '\0');
    in.read(begin.data(), static_cast<std::streamsize>(begin.size()));
    begin.resize(static_cast<std::size_t>(std::max<std::streamsize>(in.gcount(), 0)));
    return decode_seed_head(std::string_view(begin).substr(0, begin.find('\n')));
}

result<std::string> read_seed(const fs::path& old, std::uint64_t from) {
    std::ifstream in(old / seed_name, std::ios::binary);
    in.seekg(static_cast<std::streamoff>(from));
    if (!in)
        return error{errc::io,
                     fmt::format("could not read file \"{}\"", (old / seed_name).string())};
    std::string bytes(answer_bytes, '\0');
    in.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
    if (in.bad())
        return error{errc::io,
                     fmt::format("could not read file \"{}\"", (old / seed_name).string())};
    bytes.resize(static_cast<std::size_t>(in.gcount()));
    return bytes;
}

}  // namespace repld::postgres
