#include "postgres/server/control/stale_locks.hpp"

#include <sys/stat.h>

#include <set>
#include <string>
#include <vector>

#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/clone/clone_network.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/server/control/kill.hpp"
#include "postgres/server/postmaster.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t lock_bytes_max = 64 * 1024;

// Also true for a thread. In a restarted container, where no boot dates the file, one of repld's
// threads often gets the ID of the last postmaster.
bool is_repld(pid_t pid) {
    const auto words = process::command_line(pid);
    if (words.empty()) return false;
    const auto program = fs::path(words.front()).filename();
    return program == "repld" || program == "repld-guard";
}

// Only the wall clock dates a file across a boot. If it has jumped, the search for the server's
// processes still protects a running server.
bool predates_boot(const fs::path& file) {
    struct stat info {};
    const duration booted = platform::realtime_since_epoch() - (platform::boot_now() - boot_time{});
    return ::stat(file.c_str(), &info) == 0 && std::chrono::seconds(info.st_mtime + 1) < booted;
}

// Any other program with that ID proves nothing: the server may be running in another container.
bool is_stale_lock(const fs::path& file, pid_t owner) {
    const auto process = process::look_up(owner);
    return process && (process->state == process::process_state::zombie || is_repld(owner) ||
                       predates_boot(file));
}

// postmaster.pid names only the first one, and no file names those that are compiled in.
std::set<fs::path> socket_directories_of(const fs::path& data_directory, const fs::path& first) {
    std::set<fs::path> directories{"/tmp", "/var/run/postgresql"};
    if (!first.empty()) directories.insert(data_directory / first);
    std::vector<fs::path> files = conf_candidates(data_directory);
    files.push_back(data_directory / "postgresql.auto.conf");
    for (const fs::path& file : files)
        for (std::string item : list_items(scan_conf(file).values["unix_socket_directories"])) {
            std::erase(item, '"');
            directories.insert(data_directory / item);
        }
    return directories;
}

// A socket's lock file begins like postmaster.pid. Those of other servers name other directories.
std::vector<fs::path> stale_socket_locks(const fs::path& data_directory, const fs::path& first) {
    std::vector<fs::path> stale;
    for (const fs::path& directory : socket_directories_of(data_directory, first)) {
        std::error_code failed;
        for (fs::directory_iterator it(directory, failed), end; !failed && it != end;
             it.increment(failed)) {
            const std::string name = it->path().filename().string();
            std::error_code ignored;
            if (!name.starts_with(".s.PGSQL.") || !name.ends_with(".lock") ||
                !it->is_regular_file(ignored))
                continue;
            const auto lock =
                parse_postmaster_file(platform::read_file(it->path(), lock_bytes_max).value_or(""));
            if (lock && fs::equivalent(lock->data_directory, data_directory, ignored) &&
                is_stale_lock(it->path(), lock->pid))
                stale.push_back(it->path());
        }
    }
    return stale;
}

}  // namespace

result<bool> drop_stale_pid_file(const fs::path& data_directory) {
    const fs::path path = data_directory / "postmaster.pid";
    const auto text = platform::read_file(path, lock_bytes_max);
    if (!text && text.error().code != errc::refused) return text.error();
    const auto file = parse_postmaster_file(text.value_or(""));
    // A crash may leave the file empty.
    const bool stale = text && (text->empty() || (file && is_stale_lock(path, file->pid)));
    // A process that exits loses its arguments first, then its working directory, and only then
    // becomes a zombie.
    if (!stale && file && process::look_up(file->pid))
        return process::command_line(file->pid).empty();
    const std::vector<fs::path> locks =
        stale_socket_locks(data_directory, file ? file->socket_directory : fs::path());
    if (!stale && locks.empty()) return false;
    const auto living = living_server_processes(data_directory);
    if (!living || !living->empty()) return living.has_value() && file.has_value();
    // In a shared directory the file may be another user's. PostgreSQL reports any that is in its
    // way.
    for (const fs::path& lock : locks)
        static_cast<void>(platform::remove_file_durably(lock).has_value());
    if (stale)
        if (auto gone = platform::remove_file_durably(path); !gone) return gone.error();
    return false;
}

}  // namespace repld::postgres
