#include "postgres/datadir/folder_exchange.hpp"

#include <algorithm>
#include <functional>
#include <system_error>
#include <utility>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/paths.hpp"
#include "postgres/datadir/layout.hpp"

namespace repld::postgres {

namespace {

namespace fs = std::filesystem;

bool by_files(const folder_exchange& f) {
    return platform::is_inside(f.old, f.own);
}

// While it is there, nothing in `own` is old: every old file is aside.
fs::path emptied_mark(const folder_exchange& f) {
    return f.fresh / "repld-restore.emptied";
}

result<void> rename_folder(const fs::path& from, const fs::path& to) {
    std::error_code failed;
    fs::rename(from, to, failed);
    if (failed) return platform::path_error("rename directory", from, failed);
    if (auto synced = platform::sync_directory(from.parent_path()); !synced) return synced;
    return platform::sync_directory(to.parent_path());
}

enum class control_moves { first, last };

result<void> move_files(std::vector<fs::path> files, const fs::path& to, control_moves when) {
    if (files.empty()) return {};
    const auto holds_control = [](const fs::path& file) { return file.filename() == "global"; };
    if (when == control_moves::first)
        std::stable_partition(files.begin(), files.end(), holds_control);
    else
        std::stable_partition(files.begin(), files.end(), std::not_fn(holds_control));
    std::error_code failed;
    for (const fs::path& file : files) {
        fs::rename(file, to / file.filename(), failed);
        if (failed) return platform::path_error("move file", file, failed);
    }
    if (auto synced = platform::sync_directory(to); !synced) return synced;
    return platform::sync_directory(files.front().parent_path());
}

result<void> move_contents(const fs::path& from, const fs::path& to, control_moves when) {
    auto files = contents_of(from);
    if (!files) return files.error();
    return move_files(std::move(*files), to, when);
}

}  // namespace

result<void> set_aside(const folder_exchange& f) {
    if (!by_files(f)) return lies_there(f.old) ? result<void>() : rename_folder(f.own, f.old);
    if (lies_there(emptied_mark(f))) return {};
    std::error_code failed;
    fs::create_directory(f.old, f.own, failed);  // with the same mode
    if (failed) return platform::path_error("create directory", f.old, failed);
    if (auto moved = move_contents(f.own, f.old, control_moves::first); !moved) return moved;
    return platform::write_file_durably(emptied_mark(f), "", 0600);
}

result<void> bring(const folder_exchange& f) {
    if (by_files(f)) return move_contents(f.fresh, f.own, control_moves::last);
    return lies_there(f.own) ? result<void>() : rename_folder(f.fresh, f.own);
}

result<void> take_out(const folder_exchange& f) {
    if (!by_files(f))
        return lies_there(f.old) && lies_there(f.own) ? rename_folder(f.own, f.fresh)
                                                      : result<void>();
    if (!lies_there(emptied_mark(f))) return {};
    if (auto moved = move_contents(f.own, f.fresh, control_moves::first); !moved) return moved;
    return platform::remove_file_durably(emptied_mark(f));
}

result<void> put_back(const folder_exchange& f) {
    if (!lies_there(f.old)) return {};
    if (!by_files(f)) return rename_folder(f.old, f.own);
    if (auto moved = move_contents(f.old, f.own, control_moves::last); !moved) return moved;
    std::error_code failed;
    fs::remove(f.old, failed);
    if (failed) return platform::path_error("remove directory", f.old, failed);
    return platform::sync_directory(f.own);
}

}  // namespace repld::postgres
