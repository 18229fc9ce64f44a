#include "features/archive/archive_marks.hpp"

#include <sys/stat.h>

#include <system_error>
#include <utility>
#include <vector>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;
using postgres::archive_state;

}  // namespace

archive_marks::archive_marks(fs::path data_directory, const fs::path& state_directory)
    : data_(std::move(data_directory)), notes_(state_directory / "taken-from-archiver") {}

result<void> archive_marks::set(const std::string& name, archive_state wanted) const {
    std::error_code failed;
    // History files need no note: those without a mark are offered one by one (archive_order).
    if (postgres::parse_history_name(name)) return postgres::set_archive_state(data_, name, wanted);
    if (wanted == archive_state::open) {
        const bool made = fs::create_directory(notes_, failed);
        if (failed) return platform::path_error("create directory", notes_, failed);
        if (made) {
            if (auto synced = platform::sync_directory(notes_.parent_path()); !synced)
                return synced;
        }
        if (auto noted = platform::write_file_durably(notes_ / name, "", S_IRUSR | S_IWUSR); !noted)
            return noted;
        return postgres::set_archive_state(data_, name, wanted);
    }
    if (auto set = postgres::set_archive_state(data_, name, wanted); !set) return set;
    if (!fs::exists(notes_ / name, failed) && !failed) return {};
    if (auto synced = platform::sync_directory(data_ / "pg_wal" / "archive_status"); !synced)
        return synced;
    return platform::remove_file_durably(notes_ / name);
}

result<void> archive_marks::give_back() const {
    std::error_code failed;
    if (!fs::exists(notes_, failed) && !failed) return {};
    std::vector<std::string> names;
    fs::directory_iterator it(notes_, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed))
        names.push_back(it->path().filename().string());
    if (failed) return platform::path_error("read directory", notes_, failed);
    for (const std::string& name : names) {
        const bool exists = fs::exists(data_ / "pg_wal" / name, failed);
        if (failed) return platform::path_error("read file", data_ / "pg_wal" / name, failed);
        // A promotion may have marked it as done meanwhile. The archive can refuse it once more.
        auto given =
            exists ? set(name, archive_state::ready) : platform::remove_file_durably(notes_ / name);
        if (!given) return given;
    }
    return {};
}

}  // namespace repld
