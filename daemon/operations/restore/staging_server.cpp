#include "operations/restore/staging_server.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <functional>
#include <system_error>

#include "core/quoting.hpp"
#include "operations/restore/backups.hpp"
#include "operations/restore/staging_dir.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/client/causes.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/datadir/tablespace.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/postmaster.hpp"
#include "postgres/server/programs.hpp"
#include "postgres/server/server_files.hpp"
#include "process/runner.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

constexpr duration staging_start_limit = std::chrono::seconds(60);
constexpr duration staging_stop_limit = std::chrono::seconds(60);
constexpr duration staging_disk_limit = std::chrono::seconds(10);
constexpr duration staging_query_limit = std::chrono::seconds(5);
constexpr std::size_t log_tail_bytes = std::size_t{64} * 1024;
constexpr std::size_t kept_log_bytes = 500'000;
// Only the owner of the socket's directory gets there, and that one could read the files as well.
constexpr std::string_view staging_access = "local all all trust\n";
constexpr int first_without_stats_directory = 15;
constexpr std::uint64_t staging_wal_kept = std::uint64_t{1} << 30U;
// PostgreSQL wants two segments at least, and one may have 1 GB.
constexpr std::uint64_t staging_wal_max = 2 * staging_wal_kept;
constexpr const char* all_wal = "1TB";

// Removes the files that belong to the server from which the backup was made.
result<void> forget_origin(const fs::path& data) {
    for (const char* name : {"standby.signal", "recovery.signal", "promote", "postmaster.pid",
                             "postmaster.opts", postgres::mark_name, postgres::tablespace_map})
        if (auto gone = platform::remove_file_durably(data / name); !gone) return gone;
    for (const fs::path& slot :
         postgres::list_directory(data / "pg_replslot").value_or(std::vector<fs::path>()))
        if (auto gone = postgres::remove_tree(slot); !gone) return gone;
    return {};
}

struct server_signs {
    bool runs = false;
    std::string log{};  // its end
};

task<result<server_signs>> signs_of(async::disk_worker& disk, staging_dir place) {
    std::function<result<server_signs>()> read = [place]() -> result<server_signs> {
        const auto running = postgres::find_postmaster(place.data());
        if (!running) return running.error();
        return server_signs{running->has_value(), postgres::file_tail(place.log(), log_tail_bytes)};
    };
    co_return co_await disk.run(std::move(read), staging_disk_limit);
}

// pg_ctl hands them to a shell.
std::string start_words(const staging_server& s) {
    const auto set = [](const std::string& name, const std::string& value) {
        return " -c " + shell_word(name + "=" + value);
    };
    std::string words = set("data_directory", s.place.data().string()) +
                        set("hba_file", s.place.access().string()) +
                        set("external_pid_file", (s.place.root / "server.pid").string());
    std::error_code failed;
    if (!fs::exists(s.place.data() / "postgresql.conf", failed))
        if (const auto outside = postgres::conf_outside(s.own_data))
            words += set("config_file", outside->string());
    return words.substr(1);
}

std::string after(std::string_view log, std::string_view words) {
    const auto at = log.rfind(words);
    if (at == std::string_view::npos) return {};
    const auto begin = at + words.size();
    return std::string(log.substr(begin, log.find('\n', begin) - begin));
}

}  // namespace

std::string staging_server::conninfo(const std::string& database) const {
    postgres::conninfo c;
    c.set("host", socket_directory.string());
    c.set("port", std::to_string(port));
    c.set("user", user);
    c.set("dbname", database);
    return c.to_string();
}

std::optional<std::uint64_t> room_for_wal(const std::optional<std::uint64_t>& replayed,
                                          const std::optional<std::uint64_t>& max_wal_size) {
    if (!max_wal_size) return replayed;
    const std::uint64_t most = *max_wal_size + staging_wal_max;
    return replayed ? std::min(*replayed, most) : most;
}

postgres::setting_changes staging_settings(const staging_server& s, int major) {
    postgres::setting_changes changes = recovery_settings(s.target);
    // Nobody but the owner gets in, and only by this socket.
    changes["port"] = std::to_string(s.port);
    changes["listen_addresses"] = "";
    changes["unix_socket_directories"] = s.socket_directory.string();
    changes["unix_socket_permissions"] = "0700";
    changes["unix_socket_group"] = "";
    changes["ssl"] = "off";
    // It gets out to nobody either.
    changes["archive_mode"] = "off";
    changes["primary_conninfo"] = "";
    changes["primary_slot_name"] = "";
    changes["synchronous_standby_names"] = "";
    changes["max_wal_senders"] = "0";
    changes["recovery_end_command"] = "";
    changes["archive_cleanup_command"] = "";
    // Jobs of extensions and subscriptions would have effects outside.
    changes["max_worker_processes"] = "0";
    changes["max_logical_replication_workers"] = "0";
    changes["autovacuum"] = "off";
    changes["default_transaction_read_only"] = "on";
    // A hot standby holds the locks of a transaction that the target cuts off: those of DROP TABLE.
    changes["hot_standby"] = "off";
    changes["recovery_min_apply_delay"] = "0";  // a delayed standby's own
    // More would keep the WAL that it replays, and fill the disk. See keep_all_wal().
    changes["wal_keep_size"] = std::to_string(staging_wal_kept >> 20U) + "MB";
    changes["max_wal_size"] = std::to_string(staging_wal_max >> 20U) + "MB";
    changes["cluster_name"] = "restored";
    // The cluster's server needs the memory.
    changes["shared_buffers"] = "128MB";
    changes["huge_pages"] = "off";
    changes["logging_collector"] = "off";
    changes["log_destination"] = "stderr";
    changes["lc_messages"] = "C";  // explain_recovery_failure() reads them
    if (major < first_without_stats_directory) changes["stats_temp_directory"] = "pg_stat_tmp";
    if (!s.wal_command.empty()) changes["restore_command"] = s.wal_command;
    return changes;
}

result<void> prepare_first_start(const staging_server& s) {
    const fs::path data = s.place.data();
    const auto major = postgres::data_directory_version(data);
    if (!major) return major.error();
    if (auto own = check_links(s.place, s.linked); !own) return own;
    if (auto none = check_later_tablespaces(s.own_data, data); !none) return none;
    if (auto gone = forget_origin(data); !gone) return gone;
    if (auto put = platform::write_file_durably(s.place.access(), staging_access, 0600); !put)
        return put;
    const auto archive = postgres::read_users_entry(data, postgres::restore_parameter);
    if (!archive) return archive.error();
    if (!*archive && s.wal_command.empty())
        return error{errc::refused, "the backup tool did not set restore_command", "",
                     "Use the tool \"command\" and set postgres.backup.wal in repld.yaml."};
    if (auto put = postgres::write_auto_settings(data, staging_settings(s, *major)); !put)
        return put;
    // R26: PostgreSQL takes the first number that has no history file.
    if (auto dropped = postgres::drop_reservations(data); !dropped) return dropped;
    if (s.own != 0)
        if (auto reserved = postgres::reserve_timelines(data, s.newest, s.own); !reserved)
            return reserved;
    return platform::write_file_durably(data / "recovery.signal", "", 0600);
}

result<void> check_backup_time(const staging_server& s) {
    // The time of the file's last update, in seconds, is at the same offset in 13 to 18.
    constexpr std::size_t time_at = 24;
    if (s.target.is != restore_target::kind::time) return {};
    const auto control = platform::read_file(s.place.data() / "global" / "pg_control", 64 * 1024);
    if (!control) return control.error();
    std::int64_t seconds = 0;
    if (control->size() >= time_at + sizeof seconds)
        std::memcpy(&seconds, control->data() + time_at, sizeof seconds);
    if (seconds < s.target.time_us / 1'000'000) return {};
    return error{errc::refused, fmt::format("cannot reach {} from this backup", describe(s.target)),
                 fmt::format("The backup is too recent: it contains a checkpoint from {}.",
                             utc_text(seconds * 1'000'000)),
                 "Specify an earlier backup with --backup.", error_kind::missed_target};
}

result<void> save_staging_log(const staging_dir& place, const fs::path& kept) {
    const std::string log = postgres::file_tail(place.log(), kept_log_bytes);
    if (log.empty()) return {};
    return platform::write_file_durably(kept, postgres::file_tail(kept, kept_log_bytes) + log,
                                        0600);
}

result<void> prepare_restart(const staging_server& s) {
    const fs::path data = s.place.data();
    const auto major = postgres::data_directory_version(data);
    if (!major) return major.error();
    if (auto gone = forget_origin(data); !gone) return gone;
    postgres::setting_changes settings = staging_settings(s, *major);
    settings["wal_keep_size"] = all_wal;
    return postgres::write_auto_settings(data, settings);
}

task<result<void>> start_staging_server(async::disk_worker& disk, staging_server s) {
    std::function<result<std::string>()> read = [s] { return result<std::string>(start_words(s)); };
    auto words = co_await disk.run(std::move(read), staging_disk_limit);
    if (!words) co_return words.error();
    // The cluster goes first where both want the processor.
    process::command what({"nice", "-n", "10", (s.bin_directory / "pg_ctl").string(), "start", "-W",
                           "-s", "-D", s.place.data().string(), "-l", s.place.log().string(), "-o",
                           *words});
    what.working_dir = s.place.root;
    co_return co_await postgres::run_program(std::move(what), "start the restored server",
                                             staging_start_limit);
}

task<result<void>> keep_all_wal(async::disk_worker& disk, staging_server s) {
    // Nobody has heard of this server yet: no ALTER SYSTEM changes the file meanwhile.
    std::function<result<void>()> write = [data = s.place.data()] {
        return postgres::write_auto_settings(data, {{"wal_keep_size", all_wal}});
    };
    const auto written = co_await disk.run(std::move(write), staging_disk_limit);
    if (!written) co_return written;
    process::command what(
        {(s.bin_directory / "pg_ctl").string(), "reload", "-s", "-D", s.place.data().string()});
    co_return co_await postgres::run_program(std::move(what), "reload the restored server",
                                             staging_disk_limit);
}

task<result<void>> stop_staging_server(async::disk_worker& disk, staging_server s,
                                       std::string mode) {
    const auto signs = co_await signs_of(disk, s.place);
    if (!signs) co_return signs.error();
    if (!signs->runs) co_return result<void>();
    process::command what({(s.bin_directory / "pg_ctl").string(), "stop", "-w", "-s", "-m",
                           std::move(mode), "-D", s.place.data().string()});
    co_return co_await postgres::run_program(std::move(what), "stop the restored server",
                                             staging_stop_limit);
}

task<result<staging_status>> observe_staging_server(async::disk_worker& disk, staging_server s) {
    const auto signs = co_await signs_of(disk, s.place);
    if (!signs) co_return signs.error();
    if (!signs->runs) {
        const recovery_failure end = explain_recovery_failure(signs->log, s.target);
        if (end.is == recovery_failure::reason::other)
            co_return error{errc::refused, "the restored server has exited", end.text};
        // An older backup replays the same WAL, but may start before a restore point.
        const bool futile = end.is == recovery_failure::reason::target_not_reached &&
                            s.target.is != restore_target::kind::name;
        co_return error{errc::refused,
                        fmt::format("cannot reach {} from this backup", describe(s.target)),
                        end.text,
                        {},
                        futile ? error_kind::other : error_kind::missed_target};
    }
    staging_status seen;
    seen.recovers = after(signs->log, "restored log file \"");
    seen.recovers = seen.recovers.substr(0, seen.recovers.find('"'));
    // The server accepts no connection before it has reached its target.
    auto link = co_await postgres::connection::open(s.conninfo(), staging_query_limit);
    if (!link) co_return seen;
    const auto rows = co_await (*link)->query_simple(
        "SELECT pg_catalog.pg_last_wal_replay_lsn() AS reached,"
        " pg_catalog.pg_last_xact_replay_timestamp() AS last_commit",
        staging_query_limit);
    if (!rows) co_return seen;
    seen.ready = true;
    seen.reached = parse_lsn(rows->text(0, "reached")).value_or(lsn{});
    seen.last_commit = rows->text(0, "last_commit");
    co_return seen;
}

recovery_failure explain_recovery_failure(std::string_view log, const restore_target& target) {
    recovery_failure end;
    const std::string last = after(log, "last completed transaction was at log time ");
    if (log.find("recovery ended before configured recovery target was reached") !=
        std::string_view::npos) {
        end.is = recovery_failure::reason::target_not_reached;
        const std::string missing =
            target.is == restore_target::kind::name
                ? fmt::format("The archive has no restore point \"{}\" after this backup",
                              target.name)
                : "The archived WAL ends before the target";
        end.text =
            missing + (last.empty() ? std::string(".")
                                    : fmt::format("; its last transaction is from {}.", last));
        return end;
    }
    if (log.find("requested recovery stop point is before consistent recovery point") !=
        std::string_view::npos) {
        end.is = recovery_failure::reason::target_before_backup;
        end.text = "The backup was taken after the target.";
        return end;
    }
    const std::string_view line = postgres::last_fatal_line(log);
    const std::string fatal = after(line, "FATAL:  ") + after(line, "PANIC:  ");
    // A backup from an abandoned branch fails in any of these ways, depending on which segments of
    // the same numbers the target timeline has.
    for (const std::string_view words :
         {"requested timeline", "could not locate required checkpoint record",
          "could not find redo location", "WAL ends before end of online backup"})
        if (fatal.starts_with(words)) end.is = recovery_failure::reason::other_branch;
    end.text =
        fatal.empty() ? "Its log gives no reason." : fmt::format("PostgreSQL reported: {}.", fatal);
    return end;
}

}  // namespace repld
