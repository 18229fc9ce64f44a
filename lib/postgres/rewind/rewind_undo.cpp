#include "postgres/rewind/rewind_undo.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <map>
#include <string>
#include <system_error>

#include "api/stored.hpp"
#include "platform/files.hpp"
#include "platform/host.hpp"
#include "platform/os_error.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;
using lengths = std::map<std::string, std::uintmax_t>;

constexpr std::size_t memory_bytes_max = 256 * 1024 * 1024;
constexpr const char* control_file = "global/pg_control";
constexpr std::array data_folders{"base", "global", "pg_tblspc"};

fs::path folder_in(const fs::path& state) {
    return state / "rewind-undo";
}
fs::path memory_in(const fs::path& state) {
    return folder_in(state) / "memory";
}
// Has the id of the boot in which the directory was restored. After another boot, data that were
// not on disk yet are missing.
fs::path undone_in(const fs::path& state) {
    return folder_in(state) / "undone";
}

// Every file that has relations, by its path in the data directory.
result<lengths> data_files(const fs::path& data) {
    lengths found;
    const std::size_t prefix = (data / "").native().size();
    for (const char* folder : data_folders) {
        std::error_code failed;
        // Tablespaces are links.
        fs::recursive_directory_iterator it(
            data / folder, fs::directory_options::follow_directory_symlink, failed);
        for (const fs::recursive_directory_iterator end; !failed && it != end;
             it.increment(failed)) {
            const std::string& path = it->path().native();
            struct stat info {};
            if (::lstat(path.c_str(), &info) != 0)
                return platform::path_error("stat file", path, errno);
            if (S_ISREG(info.st_mode))
                found[path.substr(prefix)] = static_cast<std::uintmax_t>(info.st_size);
        }
        if (failed) return platform::path_error("read directory", data / folder, failed);
    }
    return found;
}

result<void> cut_back(const fs::path& data, const lengths& before) {
    const auto now = data_files(data);
    if (!now) return now.error();
    for (const auto& [name, size] : *now) {
        const auto known = before.find(name);
        std::error_code failed;
        if (known == before.end())
            fs::remove(data / name, failed);
        else if (size > known->second)
            fs::resize_file(data / name, known->second, failed);
        if (failed) return platform::path_error("truncate file", data / name, failed);
    }
    return {};
}

bool is_wal(const std::string& name) {
    const bool segment =
        name.size() == 24 && name.find_first_not_of("0123456789ABCDEF") == std::string::npos;
    return segment || parse_history_name(name).has_value();
}

result<std::vector<fs::path>> wal_files_in(const fs::path& folder) {
    std::vector<fs::path> found;
    std::error_code failed;
    fs::directory_iterator it(folder, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        if (is_wal(it->path().filename().string())) found.push_back(it->path());
    if (failed) return platform::path_error("read directory", folder, failed);
    return found;
}

// History files, and the segments from the checkpoint on. Those from the fork on are in `aside`.
result<std::vector<fs::path>> needed_before_fork(const undo_wish& wish) {
    auto all = wal_files_in(wish.data_directory / "pg_wal");
    if (!all) return all;
    const std::uint64_t size = wish.fork.segment_size;
    const auto first = segment_of(wish.fork.timeline, wish.redo, size).number;
    const auto fork = segment_of(wish.fork.timeline, wish.fork.fork, size).number;
    std::erase_if(*all, [&](const fs::path& path) {
        const auto segment = parse_segment_name(path.filename().string(), size);
        if (!segment) return parse_history_name(path.filename().string()) == std::nullopt;
        return segment->timeline > wish.fork.timeline || segment->number < first ||
               segment->number >= fork;
    });
    return all;
}

result<void> put_back_wal(const fs::path& data, const fs::path& copies, const fs::path& aside) {
    const fs::path wal = data / "pg_wal";
    const auto there = wal_files_in(wal);
    if (!there) return there.error();
    // Also the hard links of the last attempt: they share their content with files that pg_rewind
    // truncates.
    for (const auto& path : *there) {
        std::error_code failed;
        fs::remove(path, failed);
        if (failed) return platform::path_error("remove file", path, failed);
    }
    const auto linked = wal_files_in(copies.parent_path());
    if (!linked) return linked.error();
    for (const auto& path : *linked) {
        std::error_code failed;
        fs::remove(path, failed);
        if (failed) return platform::path_error("remove file", path, failed);
    }
    for (const auto& folder : {copies, aside}) {
        if (folder.empty()) continue;  // there was no divergent WAL
        const auto kept = wal_files_in(folder);
        if (!kept) return kept.error();
        for (const auto& path : *kept)
            if (auto put = copy_file_durably(path, wal / path.filename()); !put) return put;
    }
    return platform::sync_directory(wal);
}

struct stored_undo {
    std::string checkpoint{};
    timeline_id timeline = 0;
    fs::path aside{};
    fs::path wal{};      // the copies of the WAL before the fork
    bool whole = false;  // there was room for all of them
    lengths files{};

    void fields(auto& field) {
        field.required("checkpoint", checkpoint);
        field.required("timeline", timeline);
        field.required("aside", aside);
        field.required("wal", wal);
        field.required("whole", whole);
        field.required("lengths", files);
    }
};

result<stored_undo> read_memory(const fs::path& state) {
    const auto text = platform::read_file(memory_in(state), memory_bytes_max);
    if (!text) return text.error();
    auto memory = api::decode_stored<stored_undo>(
        *text, fmt::format(R"(file "{}" is corrupt)", memory_in(state).string()));
    if (memory) return memory;
    return error{errc::corrupt, memory.error().message,
                 "It is needed to resume an interrupted rewind.", "",
                 error_kind::rewind_impossible};
}

}  // namespace

result<void> keep_for_undo(const undo_wish& wish) {
    const fs::path copies = kept_wal_directory(wish.data_directory) / "own";
    const fs::path folder = folder_in(wish.state_directory);
    const auto needed = needed_before_fork(wish);
    if (!needed) return needed.error();
    std::error_code failed;
    fs::create_directories(copies, failed);
    if (!failed) fs::create_directories(folder, failed);
    if (failed) return platform::path_error("create directory", copies, failed);
    // A copy gets its name when it is complete. An earlier attempt may have made it.
    std::vector<fs::path> missing;
    for (const auto& path : *needed)
        if (!fs::exists(copies / path.filename(), failed)) missing.push_back(path);
    const auto room = fs::space(copies, failed);
    // One more segment, for WAL that PostgreSQL itself writes before it can recycle any.
    const bool fits = !failed && room.available / wish.fork.segment_size > missing.size() + 1;
    for (const auto& path : fits ? missing : std::vector<fs::path>())
        if (auto kept = copy_file_durably(path, copies / path.filename()); !kept) return kept;
    if (auto synced = platform::sync_directory(copies); !synced) return synced;
    if (auto kept = copy_file_durably(wish.data_directory / control_file, folder / "pg_control");
        !kept)
        return kept;
    const auto files = data_files(wish.data_directory);
    if (!files) return files.error();
    const stored_undo memory{to_string(wish.memory.checkpoint.end),
                             wish.memory.checkpoint.timeline,
                             wish.memory.aside,
                             copies,
                             fits,
                             *files};
    const std::string text =
        api::encode(memory).dump(-1, ' ', false, json::error_handler_t::replace);
    auto written =
        platform::write_file_durably(memory_in(wish.state_directory), text, S_IRUSR | S_IWUSR);
    if (!written) return written;
    return platform::remove_file_durably(undone_in(wish.state_directory));
}

result<std::optional<rewind_memory>> undo_rewind(const fs::path& data_directory,
                                                 const fs::path& state_directory) {
    std::error_code failed;
    if (!fs::exists(memory_in(state_directory), failed) && !failed)
        return std::optional<rewind_memory>();
    const auto memory = read_memory(state_directory);
    if (!memory) return memory.error();
    if (!memory->whole) return std::optional<rewind_memory>();
    rewind_memory known;
    known.checkpoint = {memory->timeline, parse_lsn(memory->checkpoint).value_or(lsn{})};
    known.aside = memory->aside;
    const auto boot = platform::boot_id();
    if (!boot) return boot.error();
    const auto undone = platform::read_file(undone_in(state_directory), 256);
    if (undone && *undone == *boot) return std::optional(known);

    auto done = put_back_wal(data_directory, memory->wal, known.aside);
    if (!done) return done.error();
    done = cut_back(data_directory, memory->files);
    if (!done) return done.error();
    for (const char* name : {"backup_label", "tablespace_map"})
        if (auto gone = platform::remove_file_durably(data_directory / name); !gone)
            return gone.error();
    done =
        copy_file_durably(folder_in(state_directory) / "pg_control", data_directory / control_file);
    if (!done) return done.error();
    done = platform::write_file_durably(undone_in(state_directory), *boot, S_IRUSR | S_IWUSR);
    if (!done) return done.error();
    return std::optional(std::move(known));
}

result<void> forget_undo(const fs::path& state_directory) {
    std::error_code failed;
    if (const auto memory = read_memory(state_directory)) {
        // The folder lies beside a data directory that may have been replaced since.
        const fs::path& copies = memory->wal;
        if (copies.filename() == "own") fs::remove_all(copies.parent_path(), failed);
        if (failed) return platform::path_error("remove directory", copies, failed);
    }
    fs::remove_all(folder_in(state_directory), failed);
    if (failed) return platform::path_error("remove directory", folder_in(state_directory), failed);
    return {};
}

}  // namespace repld::postgres
