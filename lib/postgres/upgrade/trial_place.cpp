#include "postgres/upgrade/trial_place.hpp"

#include <spdlog/fmt/fmt.h>

#include <signal.h>
#include <sys/stat.h>

#include <system_error>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr mode_t owner_only = S_IRUSR | S_IWUSR;
// Only the owner of the socket's directory gets there.
constexpr std::string_view trial_access = "local all all trust\n";

}  // namespace

trial_place trial_place_of(const fs::path& data_directory, const fs::path& sockets) {
    return {real_directory(data_directory).string() + ".repld-trial", sockets};
}

result<void> make_trial_place(const trial_place& place, const fs::path& data_directory) {
    if (stays_in_place(data_directory))
        return error{
            errc::refused, "cannot create a copy next to the data directory",
            fmt::format("\"{}\" is a mount point, or its parent directory belongs to another user.",
                        data_directory.string())};
    for (const fs::path& folder : {place.root, place.old()}) {
        std::error_code failed;
        fs::create_directory(folder, failed);
        if (!failed) fs::permissions(folder, fs::perms::owner_all, failed);
        if (failed) return platform::path_error("create directory", folder, failed);
    }
    return {};
}

std::vector<tablespace_place> trial_tablespaces(const trial_place& place,
                                                const std::vector<source_tablespace>& spaces) {
    std::vector<tablespace_place> places;
    for (const source_tablespace& each : spaces)
        places.push_back({each.oid, each.location, place.root / "tablespaces" / each.oid, false});
    return places;
}

// By their working directory alone: a postmaster.pid in a copied directory could name the server
// that was copied.
result<std::size_t> end_trial_programs(const trial_place& place) {
    std::size_t found = 0;
    for (const fs::path& folder : {place.root, place.old(), place.fresh()}) {
        std::error_code failed;
        if (!fs::exists(folder, failed)) continue;
        const auto working = process::processes_with_cwd(folder);
        if (!working) return working.error();
        for (const process::process_info& each : *working) ::kill(each.pid, SIGKILL);
        found += working->size();
    }
    return found;
}

result<void> clear_trial(const trial_place& place) {
    std::error_code failed;
    if (!fs::exists(place.root, failed)) return {};
    // A server that was killed has left them.
    const std::string socket = fmt::format(".s.PGSQL.{}", trial_port);
    for (const std::string& name : {socket, socket + ".lock"})
        fs::remove(place.sockets / name, failed);
    return remove_tree(place.root);
}

setting_changes trial_settings(const setting_changes& carried, const fs::path& sockets) {
    setting_changes settings = carried;
    settings["port"] = fmt::to_string(trial_port);
    settings["listen_addresses"] = "";
    settings["unix_socket_directories"] = sockets.string();
    settings["unix_socket_permissions"] = "0700";
    settings["archive_mode"] = "off";
    settings["max_wal_senders"] = "0";
    // Jobs of extensions and subscriptions would have effects outside.
    settings["max_worker_processes"] = "0";
    settings["max_logical_replication_workers"] = "0";
    settings["autovacuum"] = "off";
    // The cluster's server needs the memory and the room.
    settings["shared_buffers"] = "128MB";
    settings["huge_pages"] = "off";
    settings["max_wal_size"] = "256MB";
    return settings;
}

result<void> isolate_trial(const fs::path& data, const setting_changes& settings) {
    for (const char* name : {"standby.signal", "recovery.signal", "promote", mark_name})
        if (auto gone = platform::remove_file_durably(data / name); !gone) return gone;
    for (const char* name : {"postgresql.conf", "postgresql.auto.conf", "pg_ident.conf"})
        if (auto put = platform::write_file_durably(data / name, "", owner_only); !put) return put;
    for (const char* name : {"pg_hba.conf", upgrade_hba})
        if (auto put = platform::write_file_durably(data / name, trial_access, owner_only); !put)
            return put;
    return write_auto_settings(data, settings);
}

}  // namespace repld::postgres
