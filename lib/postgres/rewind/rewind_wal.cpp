#include "postgres/rewind/rewind_wal.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <optional>
#include <string>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/clone/clone_source.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t divergent_copies_max = 10;
constexpr std::uint64_t divergent_bytes_max = 1024 * 1024 * 1024;
constexpr const char* divergent_prefix = "timeline-";

struct written_segment {
    fs::path path{};
    std::uint64_t bytes = 0;  // up to the end of the last page that was written
};

result<std::vector<fs::path>> segments_in(const fs::path& wal, std::uint64_t segment_size) {
    std::vector<fs::path> found;
    std::error_code failed;
    fs::directory_iterator it(wal, failed);
    if (failed) return platform::path_error("read directory", wal, failed);
    for (const fs::directory_iterator end; it != end; it.increment(failed)) {
        if (failed) return platform::path_error("read directory", wal, failed);
        const std::string name = it->path().filename().string();
        if (parse_segment_name(name, segment_size) || parse_history_name(name))
            found.push_back(it->path());
    }
    std::sort(found.begin(), found.end());
    return found;
}

// A recycled segment has a future name, but its page headers still hold their old addresses.
result<std::uint64_t> written_bytes(const fs::path& path, std::uint64_t number,
                                    std::uint64_t segment_size) {
    constexpr std::uint64_t address_offset = 8;  // xlp_pageaddr in XLogPageHeaderData
    const platform::unique_fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    // The server may still run and recycle segments.
    if (!file.valid() && errno == ENOENT) return std::uint64_t{0};
    if (!file.valid()) return platform::path_error("open file", path, errno);
    std::uint64_t end = 0;
    for (std::uint64_t page = 0; page < segment_size; page += wal_page_size) {
        std::uint64_t address = 0;
        if (::pread(file.get(), &address, sizeof address,
                    static_cast<off_t>(page + address_offset)) < 0)
            return platform::path_error("read file", path, errno);
        if (address == number * segment_size + page) end = page + wal_page_size;
        if (end == 0) break;
    }
    return end;
}

result<std::vector<written_segment>> divergent_segments(const fs::path& data_directory,
                                                        const wal_fork& where) {
    const auto all = segments_in(data_directory / "pg_wal", where.segment_size);
    if (!all) return all.error();
    const auto first = segment_of(where.timeline, where.fork, where.segment_size).number;
    std::vector<written_segment> found;
    for (const auto& path : *all) {
        const auto segment = parse_segment_name(path.filename().string(), where.segment_size);
        if (!segment || segment->timeline < where.timeline || segment->number < first) continue;
        const auto bytes = written_bytes(path, segment->number, where.segment_size);
        if (!bytes) return bytes.error();
        if (*bytes > 0) found.push_back({path, *bytes});
    }
    return found;
}

std::optional<std::string> first_bytes(const fs::path& path, std::uint64_t count) {
    std::string bytes(count, '\0');
    if (!std::ifstream(path, std::ios::binary)
             .read(bytes.data(), static_cast<std::streamsize>(count)))
        return std::nullopt;
    return bytes;
}

bool is_saved(const written_segment& segment, const fs::path& directory) {
    const auto copy = first_bytes(directory / segment.path.filename(), segment.bytes);
    return copy && copy == first_bytes(segment.path, segment.bytes);
}

result<void> save_segments(const std::vector<written_segment>& segments, std::uint64_t segment_size,
                           const fs::path& to) {
    for (const written_segment& segment : segments) {
        const fs::path copy = to / segment.path.filename();
        const auto bytes = first_bytes(segment.path, segment.bytes);
        if (!bytes)
            return error{errc::io,
                         fmt::format(R"(could not read file "{}")", segment.path.string())};
        if (auto put = platform::place_file(copy, *bytes, S_IRUSR | S_IWUSR); !put) return put;
        // pg_waldump and recovery accept only segments of full size.
        const platform::unique_fd file(::open(copy.c_str(), O_WRONLY | O_CLOEXEC));
        if (!file.valid() || ::ftruncate(file.get(), static_cast<off_t>(segment_size)) != 0 ||
            ::fsync(file.get()) != 0)
            return platform::path_error("extend file", copy, errno);
    }
    return platform::sync_directory(to);
}

result<fs::path> save_in(const fs::path& directory, const std::vector<written_segment>& segments,
                         const wal_fork& where) {
    std::string name =
        divergent_prefix + std::to_string(where.timeline) + "-from-" + to_string(where.fork);
    std::replace(name.begin(), name.end(), '/', '-');
    fs::path target = directory / name;
    std::error_code failed;
    for (int n = 2; fs::exists(target, failed); ++n) {
        const auto saved = [&target](const written_segment& s) { return is_saved(s, target); };
        if (std::all_of(segments.begin(), segments.end(), saved)) return target;
        target = directory / (name + "." + std::to_string(n));
    }
    const fs::path staging = directory / "incomplete";
    fs::remove_all(staging, failed);
    fs::create_directories(directory, failed);
    if (failed) return platform::path_error("create directory", directory, failed);
    std::uint64_t needed = 0;
    for (const written_segment& segment : segments) needed += segment.bytes;
    // Other things must still fit: the cluster state here, WAL beside the data directory.
    if (const auto room = fs::space(directory, failed); !failed && needed > room.available / 2)
        return error{
            errc::io,
            fmt::format(R"("{}" has {} free, less than twice the {} of WAL to be saved)",
                        directory.string(), rounded_size(room.available), rounded_size(needed))};
    fs::create_directory(staging, failed);
    auto done = save_segments(segments, where.segment_size, staging);
    if (done) fs::rename(staging, target, failed);
    if (done && failed) done = platform::path_error("rename directory", staging, failed);
    if (done) done = platform::sync_directory(directory);
    if (done) return target;
    fs::remove_all(staging, failed);
    return done.error();
}

result<void> link_or_copy(const fs::path& from, const fs::path& to) {
    std::error_code failed;
    fs::create_hard_link(from, to, failed);
    if (!failed || failed == std::errc::file_exists) return {};
    return copy_file_durably(from, to);
}

}  // namespace

result<fs::path> save_divergent_wal(const fs::path& data_directory, const wal_fork& where,
                                    const fs::path& directory) {
    const auto segments = divergent_segments(data_directory, where);
    if (!segments) return segments.error();
    if (segments->empty()) return fs::path();
    auto saved = save_in(directory, *segments, where);
    if (saved) return saved;
    const fs::path beside = (data_directory / "").parent_path().string() + ".repld-divergent";
    auto elsewhere = save_in(beside, *segments, where);
    if (elsewhere) return elsewhere;
    return error{errc::io, "could not save the WAL that this server is about to discard",
                 saved.error().message + "; " + elsewhere.error().message + ".",
                 "Free some space in one of these directories; repld will try again."};
}

std::vector<std::string> prune_divergent_wal(const fs::path& newest) {
    std::vector<std::pair<fs::file_time_type, fs::path>> older;
    std::error_code failed;
    for (fs::directory_iterator it(newest.parent_path(), failed), end; !failed && it != end;
         it.increment(failed))
        if (it->path() != newest && it->path().filename().string().starts_with(divergent_prefix))
            older.emplace_back(it->last_write_time(failed), it->path());
    std::sort(older.rbegin(), older.rend());
    const std::uint64_t bytes_max =
        std::min<std::uint64_t>(divergent_bytes_max, fs::space(newest, failed).capacity / 4);
    std::uint64_t bytes = directory_size(newest);
    std::size_t count = 1;
    std::vector<std::string> removed;
    for (const auto& [time, path] : older) {
        bytes += directory_size(path);
        if (++count <= divergent_copies_max && bytes <= bytes_max) continue;
        fs::remove_all(path, failed);
        if (!failed) removed.push_back(path.filename().string());
    }
    return removed;
}

fs::path kept_wal_directory(const fs::path& data_directory) {
    std::error_code failed;
    fs::path data = fs::canonical(data_directory, failed);
    if (failed) data = data_directory;
    const fs::path wal = fs::canonical(data / "pg_wal", failed);
    const bool elsewhere = !failed && wal.parent_path() != data;
    const fs::path beside = elsewhere ? wal.parent_path() : data.parent_path();
    return beside / (data.filename().string() + ".repld-wal");
}

result<void> keep_common_wal(const fs::path& data_directory, const wal_fork& where) {
    auto all = segments_in(data_directory / "pg_wal", where.segment_size);
    if (!all) return std::move(all).error();
    const fs::path to = kept_wal_directory(data_directory);
    std::error_code failed;
    fs::create_directories(to, failed);
    if (failed) return platform::path_error("create directory", to, failed);
    const auto first = segment_of(where.timeline, where.fork, where.segment_size).number;
    for (const auto& path : *all) {
        const auto segment = parse_segment_name(path.filename().string(), where.segment_size);
        if (!segment || segment->timeline > where.timeline || segment->number >= first) continue;
        if (auto kept = link_or_copy(path, to / path.filename()); !kept) return kept;
    }
    return platform::sync_directory(to);
}

result<void> put_back_common_wal(const fs::path& data_directory, const wal_fork& where,
                                 const fs::path& aside) {
    const fs::path from = kept_wal_directory(data_directory);
    const fs::path wal = data_directory / "pg_wal";
    std::error_code failed;
    if (fs::exists(from, failed)) {
        auto kept = segments_in(from, where.segment_size);
        if (!kept) return std::move(kept).error();
        for (const auto& path : *kept) {
            const fs::path target = wal / path.filename();
            if (fs::exists(target, failed)) continue;
            if (auto put = link_or_copy(path, target); !put) return put;
        }
    }
    const auto at_fork = segment_of(where.timeline, where.fork, where.segment_size);
    const fs::path divergent = wal / segment_name(at_fork, where.segment_size);
    const auto bytes = written_bytes(divergent, at_fork.number, where.segment_size);
    if (!bytes) return bytes.error();
    if (!aside.empty() && *bytes > 0 && is_saved({divergent, *bytes}, aside)) {
        fs::remove(divergent, failed);
        if (failed) return platform::path_error("remove file", divergent, failed);
    }
    return platform::sync_directory(wal);
}

result<void> drop_kept_wal(const fs::path& data_directory) {
    const fs::path kept = kept_wal_directory(data_directory);
    std::error_code failed;
    fs::remove_all(kept, failed);
    if (failed) return platform::path_error("remove directory", kept, failed);
    return {};
}

}  // namespace repld::postgres
