#include "operations/restore/swap_preparation.hpp"

#include <spdlog/fmt/fmt.h>

#include <sys/stat.h>

#include <algorithm>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "operations/restore/staging_dir.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/paths.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/clone/clone_source.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/server_files.hpp"

namespace repld {

namespace fs = std::filesystem;
using postgres::lies_there;

namespace {

error cannot_swap(const std::string& why) {
    return {errc::refused, "cannot restore in place", why,
            "Restore manually as described in docs/restore.md, or use --inspect."};
}

// A standby from before the target asks for the history file of every later timeline.
result<void> copy_history_files(const datadir_swap& x, timeline_id timeline) {
    std::error_code failed;
    fs::directory_iterator it(x.live / "pg_wal", failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        const fs::path name = it->path().filename();
        const auto number = postgres::parse_history_name(name.string());
        if (!number || *number >= timeline || lies_there(x.staged / "pg_wal" / name)) continue;
        if (auto copied = postgres::copy_file_durably(it->path(), x.staged / "pg_wal" / name);
            !copied)
            return copied;
        // An archive takes no name twice.
        if (postgres::archive_state_of(x.live, name.string()) != postgres::archive_state::done)
            continue;
        if (auto marked =
                postgres::set_archive_state(x.staged, name.string(), postgres::archive_state::done);
            !marked)
            return marked;
    }
    if (failed) return platform::path_error("read directory", x.live / "pg_wal", failed);
    return {};
}

// The staging server did not archive. Its last segment is archived when it is full.
result<void> mark_segments_ready(const fs::path& data, const postgres::control_data& stopped) {
    const std::uint64_t size = stopped.wal_segment_size;
    const auto last = postgres::segment_of(stopped.timeline, stopped.checkpoint, size);
    std::error_code failed;
    fs::directory_iterator it(data / "pg_wal", failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        const std::string name = it->path().filename().string();
        const auto segment = postgres::parse_segment_name(name, size);
        if (!segment || segment->timeline != last.timeline || segment->number >= last.number)
            continue;
        if (auto marked = postgres::set_archive_state(data, name, postgres::archive_state::ready);
            !marked)
            return marked;
    }
    if (failed) return platform::path_error("read directory", data / "pg_wal", failed);
    return {};
}

bool on_one_disk(const fs::path& a, const fs::path& b) {
    struct stat first {
    }, second{};
    return ::stat(a.c_str(), &first) == 0 && ::stat(b.c_str(), &second) == 0 &&
           first.st_dev == second.st_dev;
}

const linked_dir* wal_of(const datadir_swap& x) {
    for (const linked_dir& f : x.linked)
        if (f.is_wal()) return &f;
    return nullptr;
}

bool lies_in(const fs::path& directory, const fs::path& own) {
    std::error_code failed;
    return platform::is_inside(directory, fs::weakly_canonical(own, failed));
}

// Files beside the restored data is removed at the end, so no link may lead to them.
result<void> check_complete(const fs::path& restored) {
    std::error_code failed;
    const fs::path data = fs::weakly_canonical(restored, failed);
    fs::directory_iterator it(restored, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        std::error_code unseen;
        if (!it->is_symlink(unseen)) continue;
        const fs::path target = fs::weakly_canonical(it->path(), unseen);
        const bool moves_along =
            platform::is_inside(target, data) && fs::read_symlink(it->path(), unseen).is_relative();
        if (platform::is_inside(target, data.parent_path()) && !moves_along)
            return cannot_swap(fmt::format("\"{}\" in the restored data is a link to \"{}\".",
                                           it->path().filename().string(), target.string()));
    }
    if (failed) return platform::path_error("read directory", restored, failed);
    return {};
}

// The files of the restored pg_wal that are needed: the history files, the WAL that a start
// replays, and the WAL of the restored timeline, which is not archived yet.
struct needed_wal {
    std::vector<std::string> names{};
    std::uintmax_t bytes = 0;
};

result<needed_wal> list_wanted_wal(const fs::path& directory,
                                   const postgres::control_data& stopped) {
    const std::uint64_t size = stopped.wal_segment_size;
    const auto first = postgres::segment_of(stopped.timeline, stopped.redo, size);
    needed_wal found;
    std::error_code failed;
    fs::directory_iterator it(directory, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        const std::string name = it->path().filename().string();
        const auto segment = postgres::parse_segment_name(name, size);
        const bool needed =
            segment ? segment->timeline == first.timeline || segment->number >= first.number
                    : postgres::parse_history_name(name).has_value();
        if (!needed) continue;
        found.names.push_back(name);
        found.bytes += it->file_size(failed);
    }
    if (failed) return platform::path_error("read directory", directory, failed);
    return found;
}

// An operator may have lowered wal_keep_size on the staging server.
result<void> check_own_wal(const fs::path& data, const postgres::control_data& stopped) {
    const auto begin = postgres::timeline_begin(data, stopped.timeline);
    if (!begin) return begin.error();
    const std::uint64_t size = stopped.wal_segment_size;
    const auto first = postgres::segment_of(stopped.timeline, *begin, size);
    if (lies_there(data / "pg_wal" / postgres::segment_name(first, size))) return {};
    return error{errc::refused, "the first WAL segments of the restored timeline have been removed",
                 "The archive would have a gap.",
                 "Copy any rows written on the restored server, then run \"replctl cluster restore "
                 "--inspect --end\" and restore again."};
}

// The restored WAL does not lie on the disk of the cluster's.
bool wal_needs_copy(const datadir_swap& x) {
    std::error_code failed;
    return wal_of(x) != nullptr && !fs::is_symlink(x.staged / "pg_wal", failed);
}

// The place of the whole restored WAL while a part of it is on the disk of the cluster's pg_wal.
fs::path whole_wal(const datadir_swap& x) {
    return x.staged.parent_path() / "pg_wal";
}

result<needed_wal> find_wanted_wal(const datadir_swap& x, const postgres::control_data& stopped) {
    auto wanted = list_wanted_wal(x.staged / "pg_wal", stopped);
    if (!wanted) return wanted;
    const fs::path& disk = wal_of(x)->target;
    std::error_code failed;
    const auto room = fs::space(disk, failed);
    if (failed) return platform::path_error("use directory", disk, failed);
    // The cluster writes its own WAL there meanwhile.
    if (wanted->bytes <= room.available / 2) return wanted;
    return error{
        errc::refused,
        fmt::format("not enough disk space for the restored WAL next to \"{}\"", disk.string()),
        fmt::format("The WAL takes {}, and {} is free.", postgres::rounded_size(wanted->bytes),
                    postgres::rounded_size(room.available))};
}

result<void> copy_wanted_wal(const needed_wal& wanted, const fs::path& from, const fs::path& to) {
    std::error_code failed;
    fs::remove_all(to, failed);
    for (const fs::path& directory : {fs::path(), fs::path("archive_status")})
        if (!failed) fs::create_directory(to / directory, from, failed);  // with the same mode
    if (failed) return platform::path_error("create directory", to, failed);
    for (const std::string& name : wanted.names)
        for (const fs::path& file : {fs::path(name), "archive_status" / fs::path(name + ".ready"),
                                     "archive_status" / fs::path(name + ".done")}) {
            if (!lies_there(from / file)) continue;
            if (auto copied = postgres::copy_file_durably(from / file, to / file); !copied)
                return copied;
        }
    if (auto synced = platform::sync_directory(to / "archive_status"); !synced) return synced;
    return platform::sync_directory(to);
}

}  // namespace

result<datadir_swap> plan_swap(const fs::path& own) {
    std::error_code failed;
    if (fs::is_symlink(own, failed)) return cannot_swap("The data directory is a symbolic link.");
    auto wal = postgres::plan_linked_wal(own);
    if (!wal && wal.error().code == errc::refused) return cannot_swap(wal.error().message + ".");
    if (!wal) return wal.error();
    if (*wal) (*wal)->staged = staging_path_for((*wal)->target);
    datadir_swap x;
    x.live = own;
    x.old = postgres::free_old_name(own);
    if (*wal) x.linked.push_back(std::move(**wal));
    return x;
}

result<datadir_swap> plan_swap(const fs::path& own, const fs::path& restored) {
    if (!on_one_disk(own, restored))
        return error{errc::refused, "cannot restore in place",
                     fmt::format("The restored data in \"{}\" is on another file system.",
                                 restored.string()),
                     "Run \"replctl cluster restore --inspect --end\" and restore again."};
    auto x = plan_swap(own);
    if (!x) return x;
    if (auto complete = check_complete(restored); !complete) return complete.error();
    x->staged = restored;
    return x;
}

result<datadir_swap> plan_swap(const fs::path& own, const fs::path& restored,
                               const std::vector<linked_dir>& spaces) {
    auto x = plan_swap(own, restored);
    if (!x) return x;
    // A swap that was rolled back has left its pg_wal in the list.
    std::vector<linked_dir> known = spaces;
    std::erase_if(known, [](const linked_dir& f) { return f.is_wal(); });
    auto pairs = pair_tablespaces(restored, std::move(known));
    if (!pairs) return pairs.error();
    for (const linked_dir& f : *pairs)
        if (!f.old.empty() && lies_in(f.target, own))
            return cannot_swap(
                fmt::format("Tablespace \"{}\" is inside the data directory.", f.label));
    x->linked.insert(x->linked.end(), pairs->begin(), pairs->end());
    return x;
}

result<void> check_wal(const datadir_swap& x, const postgres::control_data& stopped) {
    if (auto whole = check_own_wal(x.staged, stopped); !whole) return whole;
    if (!wal_needs_copy(x)) return {};
    const auto wanted = find_wanted_wal(x, stopped);
    return wanted ? result<void>() : result<void>(wanted.error());
}

result<void> carry_wal(const datadir_swap& x, const postgres::control_data& stopped) {
    if (auto whole = check_own_wal(x.staged, stopped); !whole) return whole;
    if (!wal_needs_copy(x)) return {};
    const auto wanted = find_wanted_wal(x, stopped);
    if (!wanted) return wanted.error();
    const fs::path from = x.staged / "pg_wal";
    const fs::path& to = wal_of(x)->staged;
    if (auto copied = copy_wanted_wal(*wanted, from, to); !copied) return copied;
    std::error_code failed;
    fs::rename(from, whole_wal(x), failed);
    if (failed) return platform::path_error("rename directory", from, failed);
    return postgres::point_link(from, to);
}

result<void> return_wal(const datadir_swap& x) {
    const linked_dir* const wal = wal_of(x);
    if (wal == nullptr) return {};
    const fs::path place = x.staged / "pg_wal";
    std::error_code failed;
    std::error_code unseen;
    if (lies_there(whole_wal(x))) {
        if (fs::is_symlink(place, unseen)) fs::remove(place, failed);
        if (!failed) fs::rename(whole_wal(x), place, failed);
        if (failed) return platform::path_error("rename directory", whole_wal(x), failed);
        if (auto synced = platform::sync_directory(x.staged); !synced) return synced;
    }
    // A link leads to the only WAL that they have.
    if (fs::is_symlink(place, unseen)) return {};
    return postgres::remove_tree(wal->staged);
}

result<void> adopt_configuration(const datadir_swap& x, const postgres::control_data& stopped) {
    const fs::path saved = x.staged.parent_path() / "config";
    if (auto kept = postgres::save_local_files(x.live, saved); !kept) return kept;
    if (auto put = postgres::restore_local_files(saved, x.staged); !put) return put;
    if (auto gone = platform::remove_file_durably(x.staged / "recovery.signal"); !gone) return gone;
    // A host that boots may start them before it is certain that they are to serve.
    if (auto put = postgres::put_standby_signal(x.staged); !put) return put;
    if (auto brought = copy_history_files(x, stopped.timeline); !brought) return brought;
    if (auto marked = mark_segments_ready(x.staged, stopped); !marked) return marked;
    return postgres::set_mode(x.staged, postgres::mode_of_copy(x.staged, x.live));
}

}  // namespace repld
