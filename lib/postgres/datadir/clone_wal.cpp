#include "postgres/datadir/clone_wal.hpp"

#include <optional>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/datadir/clone_tablespaces.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

// The text of the link and the folder that it leads to, which may not exist yet.
struct wal_link {
    fs::path text{};
    fs::path folder{};
};

std::optional<wal_link> link_in(const fs::path& data_directory) {
    std::error_code failed;
    const fs::path text = fs::read_symlink(data_directory / "pg_wal", failed);
    if (failed) return std::nullopt;
    fs::path folder = fs::weakly_canonical(data_directory / text, failed);
    if (failed) return std::nullopt;
    if (!folder.has_filename()) folder = folder.parent_path();
    return wal_link{text, std::move(folder)};
}

result<void> copy_files(const fs::path& from, const fs::path& to) {
    std::error_code failed;
    fs::create_directory(to, from, failed);  // with the same mode
    fs::directory_iterator it(from, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        const fs::path target = to / it->path().filename();
        auto copied = it->is_directory(failed) ? copy_files(it->path(), target)
                                               : copy_file_durably(it->path(), target);
        if (!copied) return copied;
    }
    if (failed) return platform::path_error("copy directory", from, failed);
    return platform::sync_directory(to);
}

}  // namespace

fs::path growing_wal(const fs::path& data_directory) {
    const auto link = link_in(data_directory);
    return link ? growing_place(link->folder) : fs::path();
}

result<void> move_wal_out(const fs::path& copy, const fs::path& to) {
    const fs::path from = copy / "pg_wal";
    std::error_code failed;
    if (fs::is_symlink(from, failed)) return {};
    fs::remove_all(to, failed);
    if (!failed) fs::create_directories(to.parent_path(), failed);
    if (failed) return platform::path_error("create directory", to, failed);
    if (auto copied = copy_files(from, to); !copied) return copied;
    fs::remove_all(from, failed);
    if (failed) return platform::path_error("remove directory", from, failed);
    return point_link(from, to);
}

result<void> remove_half_wal(const fs::path& data_directory) {
    const fs::path grown = growing_wal(data_directory);
    std::error_code failed;
    if (!grown.empty()) fs::remove_all(grown, failed);
    if (failed) return platform::path_error("remove directory", grown, failed);
    return {};
}

result<void> exchange_wal(const fs::path& data_directory, const fs::path& copy) {
    const auto own = link_in(data_directory);
    const auto theirs = link_in(copy);
    if (!own || !theirs || theirs->folder != growing_place(own->folder)) return {};
    const aside_note keep = [&data_directory](const fs::path& old) {
        return point_link(data_directory / "pg_wal", old);
    };
    const auto old = exchange_folders(own->folder, theirs->folder, keep);
    if (!old) return old.error();
    return point_link(copy / "pg_wal", own->text);
}

}  // namespace repld::postgres
