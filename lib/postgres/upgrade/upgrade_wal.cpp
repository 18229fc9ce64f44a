#include "postgres/upgrade/upgrade_wal.hpp"

#include <string>
#include <system_error>

#include "platform/os_error.hpp"
#include "platform/paths.hpp"
#include "postgres/datadir/clone_place.hpp"
#include "postgres/datadir/clone_tablespaces.hpp"
#include "postgres/datadir/folder_exchange.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* wal_name = "pg_wal";

// Another name than a clone's, which is swept away.
fs::path place_of_fresh_wal(const fs::path& folder) {
    if (stays_in_place(folder)) return folder / "repld-clone.upgrade";
    return folder.string() + ".repld-upgrade";
}

folder_exchange files_of_wal(const wal_elsewhere& wal) {
    return {wal.folder, wal.old, wal.fresh};
}

result<void> remove_fresh(const fs::path& folder) {
    std::error_code failed;
    fs::remove_all(folder, failed);
    if (failed) return platform::path_error("remove directory", folder, failed);
    return {};
}

}  // namespace

std::string wrong_wal(const fs::path& data_directory) {
    const fs::path link = data_directory / wal_name;
    std::error_code failed;
    if (!fs::is_symlink(link, failed)) return is_mount_point(link) ? "pg_wal is a mount point" : "";
    const fs::path folder = fs::canonical(link, failed);
    if (failed) return "pg_wal is a link that leads nowhere";
    return platform::is_inside(folder, real_directory(data_directory))
               ? "pg_wal is a link to another folder of the data directory"
               : "";
}

result<wal_elsewhere> find_wal(const fs::path& data_directory) {
    const fs::path link = data_directory / wal_name;
    wal_elsewhere found;
    std::error_code failed;
    if (!fs::is_symlink(link, failed)) return found;
    found.link = fs::read_symlink(link, failed);
    if (!failed) found.folder = fs::canonical(link, failed);
    if (failed) return platform::path_error("follow link", link, failed);
    found.old = free_old_name(found.folder);
    found.fresh = place_of_fresh_wal(found.folder);
    return found;
}

// The old data never link to the new WAL: a person who removes them would remove it, too.
result<void> bring_wal(const wal_elsewhere& wal, const fs::path& old, const fs::path& fresh,
                       const fs::path& data_directory) {
    if (wal.link.empty()) return {};
    const folder_exchange files = files_of_wal(wal);
    if (auto aside = set_aside(files); !aside) return aside;
    if (auto led = point_link(old / wal_name, wal.old); !led) return led;
    if (auto brought = bring(files); !brought) return brought;
    std::error_code failed;
    const fs::path there = fs::weakly_canonical(real_directory(data_directory) / wal.link, failed);
    return point_link(fresh / wal_name, !failed && there == wal.folder ? wal.link : wal.folder);
}

result<void> take_wal_back(const wal_elsewhere& wal, const fs::path& old) {
    if (wal.link.empty()) return {};
    const folder_exchange files = files_of_wal(wal);
    if (auto out = take_out(files); !out) return out;
    if (auto back = put_back(files); !back) return back;
    std::error_code failed;
    if (fs::read_symlink(old / wal_name, failed) == wal.link) return {};
    return point_link(old / wal_name, wal.link);
}

result<void> drop_fresh_wal(const fs::path& old) {
    std::error_code failed;
    if (!fs::is_symlink(old / wal_name, failed)) return {};
    const fs::path folder = fs::canonical(old / wal_name, failed);
    if (failed) return {};  // its disk is away, with all that was made there
    return remove_fresh(place_of_fresh_wal(folder));
}

result<void> fix_wal_link(const fs::path& data_directory) {
    const fs::path link = data_directory / wal_name;
    std::error_code failed;
    const fs::path text = fs::read_symlink(link, failed);
    if (failed || text.is_absolute()) return {};
    const fs::path folder = fs::canonical(link, failed);
    if (failed) return platform::path_error("follow link", link, failed);
    return point_link(link, folder);
}

}  // namespace repld::postgres
