#include "postgres/server/server_files.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* signal_name = "standby.signal";
constexpr const char* spare_name = "repld.standby.signal.spare";
constexpr const char* promote_name = "promote";
constexpr std::string_view reservation = "1\t0/0\trepld: reserved\n";
constexpr timeline_id reserved_max = 1000;
constexpr std::size_t history_bytes_max = 1024 * 1024;

// Not valid: errno tells why.
platform::unique_fd create_empty(const fs::path& path) {
    platform::unique_fd fd(
        ::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR));
    // Independent of the umask of this process.
    if (fd.valid()) static_cast<void>(::fchmod(fd.get(), file_mode_in(path.parent_path())));
    return fd;
}

// 0, or an errno. An empty file needs no disk block, only an entry in its folder.
int make_empty(const fs::path& path) {
    const platform::unique_fd fd = create_empty(path);
    if (!fd.valid()) return errno;
    return ::fsync(fd.get()) == 0 ? 0 : errno;
}

// Numbers of the history files in pg_wal, in rising order. Each failover adds one, so callers read
// only those that they need.
std::vector<timeline_id> histories_above(const fs::path& wal, timeline_id above) {
    std::vector<timeline_id> found;
    std::error_code failed;
    for (fs::directory_iterator it(wal, failed), end; !failed && it != end; it.increment(failed)) {
        const auto timeline = parse_history_name(it->path().filename().string());
        if (timeline && *timeline > above) found.push_back(*timeline);
    }
    std::sort(found.begin(), found.end());
    return found;
}

// An empty one is what an interrupted write has left. It goes: an archive would keep it for ever.
bool is_written(const fs::path& path) {
    std::error_code failed;
    if (!fs::exists(path, failed)) return false;
    return fs::file_size(path, failed) > 0 || !fs::remove(path, failed);
}

enum class forced { no, yes };

// Under its final name at once: forced to disk after a rename, it would take a second commit of the
// file system's journal. What a crash in between leaves counts as a placeholder.
result<void> put_history(const fs::path& path, std::string_view text, forced to_disk) {
    const platform::unique_fd fd(
        ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR));
    if (!fd.valid()) return platform::path_error("create file", path, errno);
    static_cast<void>(::fchmod(fd.get(), file_mode_in(path.parent_path())));
    const ssize_t written = ::write(fd.get(), text.data(), text.size());
    const bool whole = written == static_cast<ssize_t>(text.size());
    if (whole && (to_disk == forced::no || ::fsync(fd.get()) == 0)) return {};
    const int failed = whole || written < 0 ? errno : ENOSPC;
    ::unlink(path.c_str());
    return platform::path_error("write file", path, failed);
}

// A standby that was away asks for the files of earlier promotions, and a clone has none of them.
// Not forced to disk: after a power cut the server starts as a standby, which writes the missing
// ones again. There may be hundreds of them, before a promotion that clients wait for.
result<void> fill_gaps_below(const fs::path& data_directory, timeline_id current,
                             timeline_id above = 1) {
    if (current <= 1) return {};
    // Without it the numbers of ancestors are not known.
    const auto history = history_text(data_directory, current);
    if (!history) return {};
    for (timeline_id number = above + 1; number < current; ++number) {
        const fs::path path = data_directory / "pg_wal" / history_name(number);
        if (is_written(path)) continue;
        // An archive may already have this file, and accepts no other content under its name.
        const std::string own = ancestor_history(*history, number);
        auto done =
            put_history(path, own.empty() ? reservation : std::string_view(own), forced::no);
        if (!done) return done;
    }
    return {};
}

}  // namespace

bool holds_no_data(const fs::path& data_directory) {
    if (lies_there(data_directory / "PG_VERSION") || !lies_there(data_directory)) return false;
    const auto vacant = is_vacant(data_directory);
    return vacant && *vacant;
}

result<void> put_standby_signal(const fs::path& data_directory) {
    if (holds_no_data(data_directory)) return {};
    const fs::path path = data_directory / signal_name;
    int failed = make_empty(path);
    if (failed != 0 && ::rename((data_directory / spare_name).c_str(), path.c_str()) == 0)
        failed = 0;
    if (failed != 0) return platform::path_error("create file", path, failed);
    return platform::sync_directory(data_directory);
}

result<void> leave_as_standby(const fs::path& data_directory) {
    // First, so that the sync of the folder counts for both files.
    const fs::path promote = data_directory / promote_name;
    const int failed = ::unlink(promote.c_str()) == 0 || errno == ENOENT ? 0 : errno;
    if (auto put = put_standby_signal(data_directory); !put) return put;
    if (failed == 0) return {};
    return platform::path_error("remove file", promote, failed);
}

result<void> put_promote(const fs::path& data_directory) {
    const fs::path path = data_directory / promote_name;
    if (create_empty(path).valid()) return {};
    return platform::path_error("create file", path, errno);
}

result<void> put_spare_signal(const fs::path& data_directory) {
    const fs::path path = data_directory / spare_name;
    std::error_code ignored;
    if (fs::exists(path, ignored)) return {};
    if (const int failed = make_empty(path); failed != 0)
        return platform::path_error("create file", path, failed);
    return platform::sync_directory(data_directory);
}

result<void> drop_spare_signal(const fs::path& data_directory) {
    return platform::remove_file_durably(data_directory / spare_name);
}

result<void> reserve_timelines(const fs::path& data_directory, timeline_id current,
                               timeline_id wanted) {
    const fs::path wal = data_directory / "pg_wal";

    if (wanted <= current || wanted - current > reserved_max) {
        return error{errc::refused, fmt::format("cannot promote to timeline {}", wanted),
                     fmt::format("The server is on timeline {}.", current)};
    }
    std::error_code failed;
    if (fs::exists(wal / history_name(wanted), failed)) {
        return error{errc::refused, fmt::format("cannot promote to timeline {}", wanted),
                     "A history file for that timeline already exists in pg_wal."};
    }
    for (timeline_id number = current + 1; number < wanted; ++number) {
        const fs::path path = wal / history_name(number);
        if (is_written(path)) continue;
        // Walreceivers ask for every number after the promotion, so the content must be durable.
        // The folder is synced once, below.
        auto done = put_history(path, reservation, forced::yes);
        if (!done) return done;
    }
    if (auto done = fill_gaps_below(data_directory, current); !done) return done;
    return platform::sync_directory(wal);
}

result<void> drop_reservations(const fs::path& data_directory, timeline_id above) {
    const fs::path wal = data_directory / "pg_wal";
    bool removed = false;
    for (const timeline_id timeline : histories_above(wal, above)) {
        if (!is_reserved(data_directory, timeline)) continue;
        const fs::path path = wal / history_name(timeline);
        if (::unlink(path.c_str()) != 0 && errno != ENOENT)
            return platform::path_error("remove file", path, errno);
        removed = true;
    }
    return removed ? platform::sync_directory(wal) : result<void>{};
}

bool is_reserved(const fs::path& data_directory, timeline_id timeline) {
    const auto text =
        platform::read_file(data_directory / "pg_wal" / history_name(timeline), history_bytes_max);
    // An empty file is a placeholder after a power cut: no real history is empty.
    return text && (text->empty() || *text == reservation);
}

result<void> lead_to_newest_timeline(const fs::path& data_directory, timeline_id from) {
    const timeline_id newest = newest_history(data_directory);
    if (auto gone = drop_reservations(data_directory, newest); !gone) return gone;
    if (newest <= from + 1) return {};
    if (auto filled = fill_gaps_below(data_directory, newest, from); !filled) return filled;
    return platform::sync_directory(data_directory / "pg_wal");
}

std::string earlier_arguments(const fs::path& data_directory) {
    auto text = platform::read_file(data_directory / "postmaster.opts", 64 * 1024);
    if (!text) return {};
    const auto first = text->find(" \"");
    if (first == std::string::npos) return {};
    std::string arguments = text->substr(first + 1);
    while (!arguments.empty() && (arguments.back() == '\n' || arguments.back() == '\r'))
        arguments.pop_back();
    return arguments;
}

timeline_id newest_history(const fs::path& data_directory) {
    auto all = histories_above(data_directory / "pg_wal", 0);
    while (!all.empty() && is_reserved(data_directory, all.back())) all.pop_back();
    return all.empty() ? 0 : all.back();
}

std::vector<timeline_id> later_histories(const fs::path& data_directory, timeline_id timeline) {
    auto later = histories_above(data_directory / "pg_wal", timeline);
    std::erase_if(later, [&](timeline_id each) { return is_reserved(data_directory, each); });
    return later;
}

result<void> adopt_history(const fs::path& data_directory, timeline_id from, timeline_id timeline,
                           const std::string& text) {
    const fs::path wal = data_directory / "pg_wal";
    const fs::path path = wal / history_name(timeline);
    if (!is_written(path) || is_reserved(data_directory, timeline)) {
        if (auto done = platform::write_file_durably(path, text, file_mode_in(wal)); !done)
            return done;
    } else if (history_text(data_directory, timeline).value_or("") != text) {
        return error{errc::refused,
                     fmt::format("pg_wal has another history file for timeline {}", timeline)};
    }
    return lead_to_newest_timeline(data_directory, from);
}

result<std::string> history_text(const fs::path& data_directory, timeline_id timeline) {
    return platform::read_file(data_directory / "pg_wal" / history_name(timeline),
                               history_bytes_max);
}

result<std::vector<timeline_switch>> timeline_history(const fs::path& data_directory,
                                                      timeline_id timeline) {
    auto text = history_text(data_directory, timeline);
    if (!text) return std::move(text).error();
    return parse_history(*text, timeline);
}

result<wal_position> timeline_fork(const fs::path& data_directory, timeline_id timeline) {
    const auto lines = timeline_history(data_directory, timeline);
    if (!lines) return lines.error();
    if (lines->empty()) {
        return error{errc::corrupt, fmt::format(R"(history file "{}" contains no timeline)",
                                                history_name(timeline))};
    }
    // The history also names a timeline that recovery had only aimed at.
    const lsn fork = lines->back().end;
    const auto reaches_fork = [fork](const timeline_switch& each) { return each.end >= fork; };
    return wal_position{std::ranges::find_if(*lines, reaches_fork)->timeline, fork};
}

result<lsn> timeline_begin(const fs::path& data_directory, timeline_id timeline) {
    const auto fork = timeline_fork(data_directory, timeline);
    if (!fork) return fork.error();
    return fork->end;
}

}  // namespace repld::postgres
