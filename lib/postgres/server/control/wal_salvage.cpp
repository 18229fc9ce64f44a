#include "postgres/server/control/wal_salvage.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

// PostgreSQL removes files with such names when it starts.
constexpr const char* fresh_name = "xlogtemp.repld";

fs::path path_of(const fs::path& data_directory, const wal_segment& segment, std::uint64_t size) {
    return data_directory / "pg_wal" / segment_name(segment, size);
}

result<void> make_segment(const fs::path& path, std::uint64_t size) {
    const fs::path fresh = path.parent_path() / fresh_name;
    const platform::unique_fd fd(::open(
        fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR));
    if (!fd.valid()) return platform::path_error("create file", fresh, errno);
    static_cast<void>(::fchmod(fd.get(), file_mode_in(fresh.parent_path())));
    if (const int failed = ::posix_fallocate(fd.get(), 0, static_cast<off_t>(size)); failed != 0)
        return platform::path_error("extend file", fresh, failed);
    if (::fsync(fd.get()) != 0) return platform::path_error("fsync file", fresh, errno);
    if (::rename(fresh.c_str(), path.c_str()) != 0)
        return platform::path_error("rename file", fresh, errno);
    return platform::sync_directory(path.parent_path());
}

// Returns the number of bytes read: less than requested only at the end of the file; -1 with errno.
ssize_t read_at(int fd, char* into, std::size_t size, std::uint64_t offset) {
    std::size_t done = 0;
    while (done < size) {
        const ssize_t n = ::pread(fd, into + done, size - done, static_cast<off_t>(offset + done));
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return -1;
        if (n == 0) break;
        done += static_cast<std::size_t>(n);
    }
    return static_cast<ssize_t>(done);
}

// A timeline that recovery continues on, and its beginning.
struct branch {
    timeline_id timeline = 0;
    lsn begin{};
};

// Reads each page from the newest timeline that has its segment, as recovery does.
class history_reader {
public:
    // `branches`: newest first.
    history_reader(fs::path data_directory, std::vector<branch> branches, std::uint64_t size)
        : directory_(std::move(data_directory)), branches_(std::move(branches)), size_(size) {}

    bool read(lsn at, wal_page& into) {
        const segment_number number = segment_of(1, at, size_).number;
        if (!file_.valid() || number != number_) open(number);
        if (!file_.valid()) return false;
        const ssize_t got = read_at(file_.get(), into.data(), into.size(), at.value % size_);
        failed_ = failed_ || got < 0;
        return got == ssize_t{wal_page_size};
    }

    // A disk error must not pass for the end of WAL: a position that is too low elects the wrong
    // node.
    [[nodiscard]] bool failed() const noexcept { return failed_; }

    // The timeline of the record that ends there.
    [[nodiscard]] timeline_id timeline_before(lsn end) {
        open(segment_of(1, lsn{end.value - 1}, size_).number);
        const auto on = std::find_if(branches_.begin(), branches_.end(), [&](const branch& b) {
            return b.timeline <= opened_ && b.begin < end;
        });
        return on == branches_.end() ? 0 : on->timeline;
    }

private:
    void open(segment_number number) {
        number_ = number;
        opened_ = 0;
        file_ = platform::unique_fd();
        for (const branch& b : branches_) {
            if (segment_of(b.timeline, b.begin, size_).number > number) continue;
            const fs::path path = path_of(directory_, {b.timeline, number}, size_);
            file_ = platform::unique_fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
            if (file_.valid()) {
                opened_ = b.timeline;
                return;
            }
            if (errno != ENOENT) {
                failed_ = true;
                return;
            }
        }
    }

    fs::path directory_;
    std::vector<branch> branches_;
    std::uint64_t size_;
    platform::unique_fd file_{};
    segment_number number_ = 0;
    timeline_id opened_ = 0;
    bool failed_ = false;
};

// The timelines from `first` to `newest`, newest first. Errors: refused (one does not descend from
// the other).
result<std::vector<branch>> branches_between(const std::vector<timeline_switch>& history,
                                             timeline_id first, timeline_id newest) {
    std::vector<branch> branches;
    if (newest <= first) {
        branches.push_back({first, lsn{}});
        return branches;
    }
    lsn begin{};
    for (const timeline_switch& each : history) {
        if (!branches.empty() || each.timeline == first) branches.push_back({each.timeline, begin});
        begin = each.end;
    }
    if (branches.empty())
        return error{errc::refused,
                     fmt::format("timeline {} does not descend from timeline {}", newest, first)};
    branches.push_back({newest, begin});
    std::reverse(branches.begin(), branches.end());
    return branches;
}

}  // namespace

result<wal_position> find_end_of_wal(const fs::path& data_directory, const wal_position& from,
                                     std::uint64_t segment_size) {
    platform::unique_fd file;
    wal_segment opened{};
    const wal_pages pages = [&](lsn at, wal_page& into) {
        const wal_segment wanted = segment_of(from.timeline, at, segment_size);
        if (!file.valid() || wanted != opened) {
            const fs::path path = path_of(data_directory, wanted, segment_size);
            file = platform::unique_fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
            opened = wanted;
        }
        return file.valid() && read_at(file.get(), into.data(), into.size(),
                                       at.value % segment_size) == ssize_t{wal_page_size};
    };
    const auto end = end_of_records(pages, from, segment_size);
    if (!end)
        return error{errc::refused,
                     fmt::format(R"(could not find a valid WAL record near {} in "{}")",
                                 to_string(from), (data_directory / "pg_wal").string())};
    return wal_position{from.timeline, *end};
}

result<wal_position> find_end_of_history(const fs::path& data_directory, const wal_position& from,
                                         timeline_id newest, std::uint64_t segment_size) {
    result<std::vector<timeline_switch>> history = std::vector<timeline_switch>();
    if (newest > from.timeline) history = timeline_history(data_directory, newest);
    if (!history) return history.error();
    return find_end_along(data_directory, from, *history, newest, segment_size);
}

result<wal_position> find_end_along(const fs::path& data_directory, const wal_position& from,
                                    const std::vector<timeline_switch>& history, timeline_id newest,
                                    std::uint64_t segment_size) {
    auto branches = branches_between(history, from.timeline, newest);
    if (!branches) return std::move(branches).error();
    const timeline_id last = branches->front().timeline;
    history_reader reader(data_directory, std::move(*branches), segment_size);
    const wal_pages pages = [&reader](lsn at, wal_page& into) { return reader.read(at, into); };
    const auto end = end_of_records(pages, {last, from.end}, segment_size);
    if (reader.failed())
        return error{errc::io, fmt::format(R"(could not read the WAL in "{}")",
                                           (data_directory / "pg_wal").string())};
    if (!end)
        return error{errc::refused,
                     fmt::format("could not find a valid WAL record near {}", to_string(from))};
    return wal_position{reader.timeline_before(*end), *end};
}

result<wal_position> find_shutdown_end(const fs::path& data_directory) {
    const auto control = stored_control_of(data_directory);
    if (!control) return control.error();
    if (control->state != cluster_state_on_disk::shut_down)
        return error{errc::refused, "PostgreSQL was not shut down as a primary"};
    return find_left_wal(data_directory, control->timeline,
                         {control->timeline, control->checkpoint});
}

result<wal_position> find_left_wal(const fs::path& data_directory, timeline_id timeline,
                                   const wal_position& written) {
    const auto control = stored_control_of(data_directory);
    if (!control) return control.error();
    const timeline_id newest = newest_history(data_directory);
    if (std::max(newest, control->timeline) < timeline)
        return error{errc::refused, "PostgreSQL was not promoted"};
    const std::uint64_t size = stored_segment_size(data_directory);
    if (size == 0) return error{errc::refused, "pg_wal has no segment"};
    const wal_position checkpoint{control->timeline, control->checkpoint};
    if (written >= checkpoint)
        if (auto end = find_end_of_wal(data_directory, written, size)) return end;
    return find_end_of_history(data_directory, checkpoint, newest, size);
}

result<wal_position> find_stored_wal(const fs::path& data_directory, const wal_position& written) {
    const auto control = stored_control_of(data_directory);
    if (!control) return control.error();
    const std::uint64_t size = stored_segment_size(data_directory);
    if (size == 0) return error{errc::refused, "pg_wal has no segment"};
    const timeline_id newest = newest_history(data_directory);
    const wal_position checkpoint{control->timeline, control->checkpoint};
    if (written > checkpoint)
        if (auto end = find_end_of_history(data_directory, written, newest, size)) return end;
    return find_end_of_history(data_directory, checkpoint, newest, size);
}

std::uint64_t stored_segment_size(const fs::path& data_directory) {
    std::error_code failed;
    for (fs::directory_iterator it(data_directory / "pg_wal", failed), end; !failed && it != end;
         it.increment(failed)) {
        const std::string name = it->path().filename().string();
        const bool segment =
            name.size() == 24 && name.find_first_not_of("0123456789ABCDEF") == std::string::npos;
        const std::uint64_t size = segment ? fs::file_size(it->path(), failed) : 0;
        if (!failed && valid_segment_size(size)) return size;
    }
    return 0;
}

result<void> drop_unknown_timelines(const fs::path& data_directory, timeline_id own,
                                    std::uint64_t segment_size) {
    const timeline_id known = std::max(own, newest_history(data_directory));
    std::error_code failed;
    for (fs::directory_iterator it(data_directory / "pg_wal", failed), end; !failed && it != end;
         it.increment(failed)) {
        const auto segment = parse_segment_name(it->path().filename().string(), segment_size);
        if (!segment || segment->timeline <= known) continue;
        if (auto gone = platform::remove_file_durably(it->path()); !gone) return gone;
    }
    if (failed) return platform::path_error("read directory", data_directory / "pg_wal", failed);
    return {};
}

wal_position next_to_read(wal_position at, const std::vector<timeline_switch>& history,
                          timeline_id last, std::uint64_t segment_size) {
    const segment_number number = at.end.value / segment_size;
    const auto ends_later = std::ranges::find_if(history, [&](const timeline_switch& left) {
        return left.timeline >= at.timeline && left.end.value / segment_size > number;
    });
    const timeline_id timeline = ends_later == history.end() ? last : ends_later->timeline;
    if (timeline == at.timeline) return at;
    return {timeline, segment_start(number, segment_size)};
}

result<std::string> read_wal(const fs::path& data_directory, const wal_position& from, lsn end,
                             std::uint64_t segment_size) {
    const fs::path path =
        path_of(data_directory, segment_of(from.timeline, from.end, segment_size), segment_size);
    const platform::unique_fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd.valid() && errno == ENOENT)
        return error{errc::refused,
                     fmt::format(R"(WAL segment "{}" has been removed)", path.string())};
    if (!fd.valid()) return platform::path_error("open file", path, errno);
    const std::uint64_t offset = from.end.value % segment_size;
    const std::uint64_t wanted =
        end <= from.end
            ? 0
            : std::min({end.value - from.end.value, segment_size - offset, wal_chunk_max});
    std::string bytes(static_cast<std::size_t>(wanted), '\0');
    const ssize_t read = read_at(fd.get(), bytes.data(), bytes.size(), offset);
    if (read < 0) return platform::path_error("read file", path, errno);
    bytes.resize(static_cast<std::size_t>(read));
    return bytes;
}

result<void> write_wal(const fs::path& data_directory, const wal_position& at,
                       const std::string& bytes, std::uint64_t segment_size) {
    const fs::path path =
        path_of(data_directory, segment_of(at.timeline, at.end, segment_size), segment_size);
    std::error_code failed;
    if (!fs::exists(path, failed) && !failed)
        if (auto made = make_segment(path, segment_size); !made) return made;
    const platform::unique_fd fd(::open(path.c_str(), O_WRONLY | O_CLOEXEC));
    if (!fd.valid()) return platform::path_error("open file", path, errno);
    std::size_t done = 0;
    while (done < bytes.size()) {
        const ssize_t n = ::pwrite(fd.get(), bytes.data() + done, bytes.size() - done,
                                   static_cast<off_t>(at.end.value % segment_size + done));
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return platform::path_error("write file", path, errno);
        done += static_cast<std::size_t>(n);
    }
    if (::fdatasync(fd.get()) != 0) return platform::path_error("fsync file", path, errno);
    return {};
}

}  // namespace repld::postgres
