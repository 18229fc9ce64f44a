#include "postgres/datadir/foreign_folders.hpp"

#include <sys/stat.h>

#include <cerrno>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

bool may_read(const struct stat& folder, const struct stat& owned) {
    const mode_t all = folder.st_uid == owned.st_uid   ? S_IRUSR | S_IXUSR
                       : folder.st_gid == owned.st_gid ? S_IRGRP | S_IXGRP
                                                       : S_IROTH | S_IXOTH;
    return (folder.st_mode & all) == all;
}

result<void> look_into(const fs::path& folder, const std::string& called, const struct stat& owned,
                       foreign_folders& found) {
    std::error_code failed;
    fs::directory_iterator it(folder, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        std::error_code gone;
        if (it->is_symlink(gone) || !it->is_directory(gone)) continue;
        const std::string name = it->path().filename().string();
        struct stat info {};
        if (::stat(it->path().c_str(), &info) != 0) continue;
        if (!may_read(info, owned)) found.closed.push_back(called + name);
        if (name.starts_with(old_prefix) && name.find(spared_ending) == std::string::npos)
            found.exposed.push_back(called + name);
    }
    if (failed) return platform::path_error("read directory", folder, failed);
    return {};
}

}  // namespace

fs::path free_name_inside(const fs::path& folder) {
    std::error_code failed;
    for (int n = 1;; ++n) {
        std::string name(old_prefix);
        name.append(std::to_string(n)).append(spared_ending);
        fs::path path = folder / name;
        if (!fs::exists(fs::symlink_status(path, failed)) || n == 100000) return path;
    }
}

result<foreign_folders> find_foreign_folders(const fs::path& data_directory) {
    foreign_folders found;
    struct stat owned {};
    if (::stat(data_directory.c_str(), &owned) != 0)
        return platform::os_error("could not look at \"" + data_directory.string() + "\"", errno);
    if (auto done = look_into(data_directory, "", owned, found); !done) return done.error();
    std::error_code failed;
    if (fs::exists(data_directory / "pg_wal", failed))
        if (auto done = look_into(data_directory / "pg_wal", "pg_wal/", owned, found); !done)
            return done.error();
    const fs::path spaces = data_directory / "pg_tblspc";
    if (!fs::exists(spaces, failed)) return found;
    fs::directory_iterator it(spaces, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        const std::string called = "pg_tblspc/" + it->path().filename().string() + "/";
        if (!fs::is_directory(it->path(), failed)) continue;
        if (auto done = look_into(it->path(), called, owned, found); !done) return done.error();
    }
    if (failed) return platform::path_error("read directory", spaces, failed);
    return found;
}

}  // namespace repld::postgres
