// The server on the staged data: reachable only by a socket, read-only unless a
// session says otherwise, and without a way to the cluster or into its archive. It outlives the
// daemon.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "operations/restore/staging_dir.hpp"
#include "operations/restore/target.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld {

struct staging_server {
    staging_dir place{};
    std::vector<linked_dir> linked{};  // tablespaces elsewhere that are its own
    std::filesystem::path own_data{};  // of the cluster's server here
    std::filesystem::path bin_directory{};
    std::filesystem::path socket_directory{};
    int port = 0;
    std::string user{};         // a superuser
    std::string wal_command{};  // restore_command; empty: the tool has written it
    restore_target target{};    // with a timeline
    timeline_id newest = 0;     // that the cluster has had
    timeline_id own = 0;        // that it gets; 0: PostgreSQL chooses

    [[nodiscard]] std::string conninfo(const std::string& database = "postgres") const;
};

// About the most bytes that its WAL takes while it replays `replayed` bytes. PostgreSQL removes
// replayed WAL at each checkpoint of the primary. These lie up to `max_wal_size` apart, the
// primary's setting. Nothing: not known. Pure.
[[nodiscard]] std::optional<std::uint64_t> room_for_wal(
    const std::optional<std::uint64_t>& replayed, const std::optional<std::uint64_t>& max_wal_size);

// The settings for postgresql.auto.conf of the restored data. `major`: the server's version. Pure.
[[nodiscard]] postgres::setting_changes staging_settings(const staging_server& s, int major);

// Blocks on the disk. Errors: io, corrupt, refused (a tablespace lies outside of the place).
[[nodiscard]] result<void> prepare_first_start(const staging_server& s);
[[nodiscard]] task<result<void>> start_staging_server(async::disk_worker& disk, staging_server s);
// Makes a server that has reached its target keep all WAL. If its data comes to serve the cluster,
// the archive needs everything that operators wrote there.
[[nodiscard]] task<result<void>> keep_all_wal(async::disk_worker& disk, staging_server s);
// Prepares data that has reached their target before. It may have the cluster's configuration by
// now. Blocks on the disk. Precondition: no server runs on it. Errors: io, corrupt.
[[nodiscard]] result<void> prepare_restart(const staging_server& s);
// Stops the server. Nothing runs there afterwards. `mode`: of pg_ctl.
[[nodiscard]] task<result<void>> stop_staging_server(async::disk_worker& disk, staging_server s,
                                                     std::string mode);

// Errors: refused, of kind missed_target (the backup was still running at the target time, so it
// may hold later commits, which PostgreSQL would not notice); io. Blocks on the disk.
[[nodiscard]] result<void> check_backup_time(const staging_server& s);
// Appends the end of the place's log to `kept`, which stays below 1 MB. Blocks on the disk.
[[nodiscard]] result<void> save_staging_log(const staging_dir& place,
                                            const std::filesystem::path& kept);

struct staging_status {
    bool ready = false;      // it has left recovery, where the target is
    std::string recovers{};  // until then: the WAL file that it is at; may be empty
    lsn reached{};
    std::string last_commit{};  // time of the last transaction that is there; may be empty
};
// Errors: refused (it does not run, and why; kind missed_target where another backup may do
// better), io, timed_out.
[[nodiscard]] task<result<staging_status>> observe_staging_server(async::disk_worker& disk,
                                                                  staging_server s);

// Why recovery ended on the way to `target`, by the end of the server's log. Pure.
struct recovery_failure {
    enum class reason { other, target_not_reached, target_before_backup, other_branch };
    reason is = reason::other;
    std::string text{};
};
[[nodiscard]] recovery_failure explain_recovery_failure(std::string_view log,
                                                        const restore_target& target = {});

}  // namespace repld
