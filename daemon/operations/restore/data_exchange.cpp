#include "operations/restore/data_exchange.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "operations/restore/side_place.hpp"
#include "operations/restore/tablespaces.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/paths.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/clone/clone_source.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/datadir/clone_tablespaces.hpp"
#include "postgres/datadir/folder_exchange.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/server_files.hpp"

namespace repld {

namespace fs = std::filesystem;
using postgres::folder_exchange;
using postgres::lies_there;

namespace {

error by_hand(const std::string& why) {
    return {errc::refused, "cannot restore in place", why,
            "Restore by hand, as docs/restore.md tells; \"--inspect\" works all the same."};
}

// A standby from before the target asks for the history file of every later timeline.
result<void> bring_histories(const data_exchange& x, timeline_id timeline) {
    std::error_code failed;
    fs::directory_iterator it(x.own / "pg_wal", failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        const fs::path name = it->path().filename();
        const auto number = postgres::parse_history_name(name.string());
        if (!number || *number >= timeline || lies_there(x.restored / "pg_wal" / name)) continue;
        if (auto copied = postgres::copy_file_durably(it->path(), x.restored / "pg_wal" / name);
            !copied)
            return copied;
        // An archive takes no name twice.
        if (postgres::archive_state_of(x.own, name.string()) != postgres::archive_state::done)
            continue;
        if (auto told = postgres::set_archive_state(x.restored, name.string(),
                                                    postgres::archive_state::done);
            !told)
            return told;
    }
    if (failed) return platform::path_error("read directory", x.own / "pg_wal", failed);
    return {};
}

// The server beside the cluster did not archive. Its last segment is archived when it is full.
result<void> offer_segments(const fs::path& data, const postgres::control_data& stopped) {
    const std::uint64_t size = stopped.wal_segment_size;
    const auto last = postgres::segment_of(stopped.timeline, stopped.checkpoint, size);
    std::error_code failed;
    fs::directory_iterator it(data / "pg_wal", failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        const std::string name = it->path().filename().string();
        const auto segment = postgres::parse_segment_name(name, size);
        if (!segment || segment->timeline != last.timeline || segment->number >= last.number)
            continue;
        if (auto told = postgres::set_archive_state(data, name, postgres::archive_state::ready);
            !told)
            return told;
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

folder_exchange data_of(const data_exchange& x) {
    return {x.own, x.old_data, x.restored};
}

folder_exchange files_of(const linked_folder& f) {
    if (f.part.empty()) return {f.folder, f.old, f.fresh};
    return {f.folder / f.part, f.old / f.part, f.fresh / f.part};
}

// Points the link `name` of these data to `to`. Does nothing if the data lie elsewhere at present.
result<void> lead(const fs::path& data, const fs::path& name, const fs::path& to) {
    return lies_there(data / name) ? postgres::point_link(data / name, to) : result<void>();
}

// The links of both data lead to their own files at every moment, never to those of the other.
result<void> bring_linked(const data_exchange& x, const linked_folder& f) {
    std::error_code failed;
    if (!f.part.empty()) fs::create_directory(f.old, f.fresh, failed);  // with the same mode
    if (failed) return platform::path_error("create directory", f.old, failed);
    if (auto aside = set_aside(files_of(f)); !aside) return aside;
    if (auto led = lead(x.old_data, f.name, f.old); !led) return led;
    if (auto brought = bring(files_of(f)); !brought) return brought;
    return lead(x.restored, f.name, f.link);
}

result<void> take_linked_back(const data_exchange& x, const linked_folder& f) {
    if (auto out = take_out(files_of(f)); !out) return out;
    if (auto led = lead(x.restored, f.name, f.fresh); !led) return led;
    if (auto back = put_back(files_of(f)); !back) return back;
    std::error_code kept;
    if (!f.part.empty()) fs::remove(f.old, kept);  // empty now
    return lead(x.old_data, f.name, f.link);
}

// If a disk is not mounted after a reboot, it looks as if no files had been exchanged there. The
// old data would come back without their files on that disk, and find the restored ones later.
result<void> check_disks(const data_exchange& x) {
    for (const linked_folder& f : x.linked) {
        const folder_exchange files = files_of(f);
        if (f.old.empty() || lies_there(files.old) || lies_there(files.fresh)) continue;
        const auto present = postgres::contents_of(files.own);
        if (!present) return present.error();
        if (present->empty())
            return error{errc::io, "there is nothing in \"" + files.own.string() + "\"",
                         "\"" + f.name.string() +
                             "\" of the data directory leads there. Its disk may not be mounted."};
    }
    return {};
}

const linked_folder* wal_of(const data_exchange& x) {
    for (const linked_folder& f : x.linked)
        if (f.name == "pg_wal") return &f;
    return nullptr;
}

bool lies_in(const fs::path& folder, const fs::path& own) {
    std::error_code failed;
    return platform::is_inside(folder, fs::weakly_canonical(own, failed));
}

// Files beside the restored data are removed at the end, so no link may lead to them.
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
            return by_hand("\"" + it->path().filename().string() +
                           "\" of the restored data is a link to \"" + target.string() + "\".");
    }
    if (failed) return platform::path_error("read directory", restored, failed);
    return {};
}

// Nothing: pg_wal is a folder of the data directory.
result<std::optional<linked_folder>> plan_wal(const fs::path& own) {
    using found = std::optional<linked_folder>;
    std::error_code failed;
    const fs::path link = own / "pg_wal";
    if (!fs::is_symlink(link, failed)) {
        if (postgres::is_mount_point(link)) return by_hand("pg_wal is a mount point.");
        return found();
    }
    linked_folder wal;
    wal.name = "pg_wal";
    wal.link = fs::read_symlink(link, failed);
    if (!failed) wal.folder = fs::canonical(link, failed);
    if (failed) return platform::path_error("follow link", link, failed);
    if (lies_in(wal.folder, own))
        return by_hand("pg_wal is a link to another folder of the data directory.");
    wal.old = postgres::free_old_name(wal.folder);
    wal.fresh = place_beside(wal.folder);
    return found(std::move(wal));
}

// The files of the restored pg_wal that are needed: the history files, the WAL that a start
// replays, and the WAL of the restored timeline, which is not archived yet.
struct wanted_wal {
    std::vector<std::string> names{};
    std::uintmax_t bytes = 0;
};

result<wanted_wal> list_wanted_wal(const fs::path& folder, const postgres::control_data& stopped) {
    const std::uint64_t size = stopped.wal_segment_size;
    const auto first = postgres::segment_of(stopped.timeline, stopped.redo, size);
    wanted_wal found;
    std::error_code failed;
    fs::directory_iterator it(folder, failed);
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
    if (failed) return platform::path_error("read directory", folder, failed);
    return found;
}

// A person may have lowered wal_keep_size on the server beside the cluster.
result<void> check_own_wal(const fs::path& data, const postgres::control_data& stopped) {
    const auto begin = postgres::timeline_begin(data, stopped.timeline);
    if (!begin) return begin.error();
    const std::uint64_t size = stopped.wal_segment_size;
    const auto first = postgres::segment_of(stopped.timeline, *begin, size);
    if (lies_there(data / "pg_wal" / postgres::segment_name(first, size))) return {};
    return error{
        errc::refused, "the restored data have lost the beginning of their own WAL",
        "The archive would have a gap.",
        "Fetch the rows that were written there from the server beside the cluster. Then type "
        "\"replctl cluster restore --inspect --end\" and restore again."};
}

// The restored WAL does not lie on the disk of the cluster's.
bool grows_apart(const data_exchange& x) {
    std::error_code failed;
    return wal_of(x) != nullptr && !fs::is_symlink(x.restored / "pg_wal", failed);
}

// The place of the whole restored WAL while a part of it is on the disk of the cluster's pg_wal.
fs::path whole_wal(const data_exchange& x) {
    return x.restored.parent_path() / "pg_wal";
}

result<wanted_wal> find_wanted_wal(const data_exchange& x, const postgres::control_data& stopped) {
    auto wanted = list_wanted_wal(x.restored / "pg_wal", stopped);
    if (!wanted) return wanted;
    const fs::path& disk = wal_of(x)->folder;
    std::error_code failed;
    const auto room = fs::space(disk, failed);
    if (failed) return platform::path_error("use directory", disk, failed);
    // The cluster writes its own WAL there meanwhile.
    if (wanted->bytes <= room.available / 2) return wanted;
    return error{errc::refused,
                 "there is no room for the restored WAL beside \"" + disk.string() + "\"",
                 "It has " + postgres::rounded_size(wanted->bytes) + ", and " +
                     postgres::rounded_size(room.available) + " are free."};
}

result<void> copy_wanted_wal(const wanted_wal& wanted, const fs::path& from, const fs::path& to) {
    std::error_code failed;
    fs::remove_all(to, failed);
    for (const fs::path& folder : {fs::path(), fs::path("archive_status")})
        if (!failed) fs::create_directory(to / folder, from, failed);  // with the same mode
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

result<data_exchange> plan_exchange(const fs::path& own) {
    std::error_code failed;
    if (fs::is_symlink(own, failed)) return by_hand("The data directory is a symbolic link.");
    auto wal = plan_wal(own);
    if (!wal) return wal.error();
    data_exchange x;
    x.own = own;
    x.old_data = postgres::free_old_name(own);
    if (*wal) x.linked.push_back(std::move(**wal));
    return x;
}

result<data_exchange> plan_exchange(const fs::path& own, const fs::path& restored) {
    if (!on_one_disk(own, restored))
        return error{errc::refused, "cannot restore in place",
                     "The restored data in \"" + restored.string() + "\" lie on another disk.",
                     "Type \"replctl cluster restore --inspect --end\" and restore again."};
    auto x = plan_exchange(own);
    if (!x) return x;
    if (auto complete = check_complete(restored); !complete) return complete.error();
    x->restored = restored;
    return x;
}

result<data_exchange> plan_exchange(const fs::path& own, const fs::path& restored,
                                    const std::vector<linked_folder>& spaces) {
    auto x = plan_exchange(own, restored);
    if (!x) return x;
    // An exchange that was taken back has left its pg_wal in the list.
    std::vector<linked_folder> known = spaces;
    known.erase(std::remove_if(known.begin(), known.end(),
                               [](const linked_folder& f) { return f.name == "pg_wal"; }),
                known.end());
    auto pairs = pair_tablespaces(restored, std::move(known));
    if (!pairs) return pairs.error();
    for (const linked_folder& f : *pairs)
        if (!f.old.empty() && lies_in(f.folder, own))
            return by_hand("Tablespace \"" + f.label + "\" lies in the data directory.");
    x->linked.insert(x->linked.end(), pairs->begin(), pairs->end());
    return x;
}

result<void> check_wal(const data_exchange& x, const postgres::control_data& stopped) {
    if (auto whole = check_own_wal(x.restored, stopped); !whole) return whole;
    if (!grows_apart(x)) return {};
    const auto wanted = find_wanted_wal(x, stopped);
    return wanted ? result<void>() : result<void>(wanted.error());
}

result<void> carry_wal(const data_exchange& x, const postgres::control_data& stopped) {
    if (auto whole = check_own_wal(x.restored, stopped); !whole) return whole;
    if (!grows_apart(x)) return {};
    const auto wanted = find_wanted_wal(x, stopped);
    if (!wanted) return wanted.error();
    const fs::path from = x.restored / "pg_wal";
    const fs::path& to = wal_of(x)->fresh;
    if (auto copied = copy_wanted_wal(*wanted, from, to); !copied) return copied;
    std::error_code failed;
    fs::rename(from, whole_wal(x), failed);
    if (failed) return platform::path_error("rename directory", from, failed);
    return postgres::point_link(from, to);
}

result<void> return_wal(const data_exchange& x) {
    const linked_folder* const wal = wal_of(x);
    if (wal == nullptr) return {};
    const fs::path place = x.restored / "pg_wal";
    std::error_code failed;
    std::error_code unseen;
    if (lies_there(whole_wal(x))) {
        if (fs::is_symlink(place, unseen)) fs::remove(place, failed);
        if (!failed) fs::rename(whole_wal(x), place, failed);
        if (failed) return platform::path_error("rename directory", whole_wal(x), failed);
        if (auto synced = platform::sync_directory(x.restored); !synced) return synced;
    }
    // A link leads to the only WAL that they have.
    if (fs::is_symlink(place, unseen)) return {};
    fs::remove_all(wal->fresh, failed);
    if (failed) return platform::path_error("remove directory", wal->fresh, failed);
    return {};
}

result<void> make_own(const data_exchange& x, const postgres::control_data& stopped) {
    const fs::path saved = x.restored.parent_path() / "config";
    if (auto kept = postgres::save_local_files(x.own, saved); !kept) return kept;
    if (auto put = postgres::restore_local_files(saved, x.restored); !put) return put;
    if (auto gone = platform::remove_file_durably(x.restored / "recovery.signal"); !gone)
        return gone;
    // A host that boots may start them before it is certain that they are to serve.
    if (auto put = postgres::put_standby_signal(x.restored); !put) return put;
    if (auto brought = bring_histories(x, stopped.timeline); !brought) return brought;
    if (auto told = offer_segments(x.restored, stopped); !told) return told;
    return postgres::set_mode(x.restored, postgres::mode_of_copy(x.restored, x.own));
}

bool is_exchanged(const data_exchange& x) {
    return lies_there(x.old_data);
}

bool lies_beside(const data_exchange& x) {
    return lies_there(x.restored / "global");
}

result<void> bring_in(const data_exchange& x) {
    if (auto aside = set_aside(data_of(x)); !aside) return aside;
    for (const linked_folder& f : x.linked)
        if (!f.old.empty())
            if (auto brought = bring_linked(x, f); !brought) return brought;
    return bring(data_of(x));
}

result<void> take_back(const data_exchange& x) {
    if (!lies_there(x.old_data)) return {};
    if (auto mounted = check_disks(x); !mounted) return mounted;
    if (auto out = take_out(data_of(x)); !out) return out;
    for (const linked_folder& f : x.linked)
        if (!f.old.empty())
            if (auto back = take_linked_back(x, f); !back) return back;
    return put_back(data_of(x));
}

}  // namespace repld
