#include "postgres/rewind/rewind_marker.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <set>
#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/rewind/rewind.hpp"
#include "postgres/rewind/rewind_undo.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

fs::path aside_of(const fs::path& data_directory, const std::string& suffix) {
    fs::path data = data_directory;
    if (!data.has_filename()) data = data.parent_path();
    data += ".repld-" + suffix;
    return data;
}

// A path below the data directory as a single file name, and back.
std::string flattened(const fs::path& path) {
    std::string name = path.string();
    std::replace(name.begin(), name.end(), '/', '\\');
    return name;
}
fs::path unflattened(std::string name) {
    std::replace(name.begin(), name.end(), '\\', '/');
    return name;
}

// Moves what was set aside into the data directory, in place of what pg_rewind has put there.
result<void> move_back(const fs::path& from, const fs::path& to) {
    std::error_code failed;
    fs::remove_all(to, failed);
    if (!failed) fs::create_directories(to.parent_path(), failed);
    // A link is created again, because the data directory may be a mount point.
    if (!failed && fs::is_symlink(from, failed))
        fs::create_symlink(fs::read_symlink(from, failed), to, failed);
    else if (!failed)
        fs::rename(from, to, failed);
    if (failed) return platform::path_error("restore", from, failed);
    return platform::sync_directory(to.parent_path());
}

result<void> move_all_back(const fs::path& aside, const fs::path& data_directory) {
    std::error_code failed;
    if (!fs::exists(aside, failed)) return {};
    fs::directory_iterator it(aside, failed);
    for (const fs::directory_iterator end; !failed && it != end; it.increment(failed)) {
        const fs::path to = data_directory / unflattened(it->path().filename().string());
        if (auto moved = move_back(it->path(), to); !moved) return moved;
    }
    if (failed) return platform::path_error("read directory", aside, failed);
    fs::remove_all(aside, failed);
    return {};
}

}  // namespace

fs::path rewind_marker(const fs::path& state_directory) {
    return state_directory / "rewind-under-way";
}

fs::path rewind_config(const fs::path& state_directory) {
    return state_directory / "rewind-config";
}

result<void> write_rewind_marker(const fs::path& state_directory, const std::string& text) {
    return platform::write_file_durably(rewind_marker(state_directory), text, S_IRUSR | S_IWUSR);
}

bool rewind_interrupted(const fs::path& state_directory) {
    std::error_code failed;
    // If the folder cannot be read, the marker may be there.
    const bool there = fs::exists(rewind_marker(state_directory), failed);
    return there || failed;
}

result<void> clear_rewind_marker(const fs::path& state_directory) {
    if (auto gone = platform::remove_file_durably(rewind_marker(state_directory)); !gone)
        return gone;
    if (auto forgotten = forget_undo(state_directory); !forgotten) return forgotten;
    std::error_code failed;
    fs::remove_all(rewind_config(state_directory), failed);
    if (failed)
        return platform::path_error("remove directory", rewind_config(state_directory), failed);
    return {};
}

void set_logs_aside(const fs::path& data_directory) {
    std::set<fs::path> logs = find_configured_paths(data_directory).logs;
    logs.insert({"log", "pg_log"});
    const fs::path aside = aside_of(data_directory, "logs");
    std::error_code failed;
    for (const fs::path& name : logs) {
        const fs::path from = data_directory / name;
        const fs::path to = aside / flattened(name);
        const bool real = fs::symlink_status(from, failed).type() == fs::file_type::directory;
        if (!real || fs::exists(to, failed)) continue;
        // Logs that cannot be moved stay, and pg_rewind may replace them.
        fs::create_directory(aside, failed);
        if (!failed) fs::rename(from, to, failed);
    }
}

result<void> bring_logs_back(const fs::path& data_directory) {
    // Where an interrupted rewind of an earlier release has left them.
    std::error_code failed;
    for (const char* name : {"log", "pg_log"})
        if (const fs::path from = aside_of(data_directory, name); fs::exists(from, failed))
            if (auto moved = move_back(from, data_directory / name); !moved) return moved;
    return move_all_back(aside_of(data_directory, "logs"), data_directory);
}

result<void> set_links_aside(const fs::path& data_directory) {
    const auto own = local_files(data_directory);
    if (!own) return own.error();
    const fs::path to = aside_of(data_directory, "links");
    std::error_code failed;
    for (const fs::path& name : *own) {
        const fs::path link = data_directory / name;
        if (!fs::is_symlink(link, failed)) continue;
        fs::create_directory(to, failed);
        // Without the folder the links stay, and pg_rewind reports them.
        if (failed) return {};
        if (auto put = point_link(to / flattened(name), fs::read_symlink(link, failed)); !put)
            return put;
        fs::remove(link, failed);
        if (failed) return platform::path_error("remove link", link, failed);
    }
    return platform::sync_directory(data_directory);
}

result<void> bring_links_back(const fs::path& data_directory) {
    return move_all_back(aside_of(data_directory, "links"), data_directory);
}

}  // namespace repld::postgres
