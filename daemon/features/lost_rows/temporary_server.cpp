#include "features/lost_rows/temporary_server.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <csignal>

#include "core/quoting.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/session_settings.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/server/control/limits.hpp"
#include "postgres/server/programs.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"
#include "process/proc_table.hpp"
#include "process/runner.hpp"

namespace repld::lost {
namespace {

namespace fs = std::filesystem;

constexpr duration poll_interval = std::chrono::milliseconds(10);
constexpr duration signal_patience = std::chrono::seconds(10);
constexpr duration ordinary_limit = std::chrono::seconds(60);  // without progress
constexpr std::size_t small_file_max = std::size_t{1} << 20U;
constexpr const char* temporary_port = "5432";
// On the command line of the postmaster and of the programs that start it.
constexpr std::string_view command_line_mark = "cluster_name=repld-lost-rows";

struct server_paths {
    fs::path data{};
    fs::path sockets{};  // also has its pg_hba.conf and log
    // Every start overwrites postmaster.opts, from which the next ordinary start takes its options.
    fs::path saved_options{};

    server_paths(const postgres::local_server& server, const host_service& host)
        : data(server.settings().data_directory),
          sockets(host.config.paths.run / postgres::temporary_socket_directory),
          saved_options(host.config.paths.state / "postmaster.opts") {}
};

// Returns the options of the last ordinary start.
result<std::string> prepare_files(const server_paths& paths, const postgres::limit_values& limits) {
    std::error_code failed;
    fs::remove_all(paths.sockets, failed);
    if (::mkdir(paths.sockets.c_str(), S_IRWXU) != 0)
        return platform::path_error("create directory", paths.sockets, errno);
    auto done = platform::place_file(paths.sockets / "hba", "local all all trust\n", S_IRUSR);
    if (done) done = postgres::leave_as_standby(paths.data);
    if (!done) return done.error();
    // If this fails, the start says which limit is too low.
    static_cast<void>(postgres::raise_limits(paths.data, limits));
    const auto options = platform::read_file(paths.data / "postmaster.opts", small_file_max);
    if (!options && options.error().code != errc::refused) return options.error();
    done = platform::write_file_durably(paths.saved_options, options.value_or(""), S_IRUSR);
    if (!done) return done.error();
    return postgres::start_arguments(paths.data);
}

result<void> restore_options(const server_paths& paths) {
    const auto saved = platform::read_file(paths.saved_options, small_file_max);
    if (!saved) return saved.error().code == errc::refused ? result<void>() : saved.error();
    const fs::path file = paths.data / "postmaster.opts";
    const auto present = platform::read_file(file, small_file_max);
    const bool overwritten =
        present && (present->empty() || present->find(command_line_mark) != std::string::npos);
    if (!overwritten) return {};
    return saved->empty()
               ? platform::remove_file_durably(file)
               : platform::write_file_durably(file, *saved, postgres::file_mode_in(paths.data));
}

result<void> remove_files(const server_paths& paths) {
    if (auto restored = restore_options(paths); !restored) return restored;
    std::error_code failed;
    fs::remove_all(paths.sockets, failed);
    return platform::remove_file_durably(paths.saved_options);
}

result<bool> has_saved_options(const server_paths& paths) {
    std::error_code failed;
    return fs::exists(paths.saved_options, failed);
}

// By working directory, because postmaster.pid does not exist during the first moments.
result<std::vector<postgres::process_life>> find_processes(const fs::path& data) {
    std::vector<postgres::process_life> found;
    const auto all = process::processes_with_cwd(data);
    if (!all) return found;
    for (const process::process_info& each : *all)
        for (const std::string& word : process::command_line(each.pid))
            if (word.find(command_line_mark) != std::string::npos)
                found.push_back({each.pid, each.start_ticks});
    return found;
}

// The command line overrides every configuration file.
std::string isolating_options(const server_paths& paths, timeline_id timeline, int major_version) {
    std::vector<std::string> settings{
        std::string(command_line_mark),
        "listen_addresses=",
        fmt::format("port={}", temporary_port),
        "unix_socket_directories=" + postgres::quote_identifier(paths.sockets.string()),
        "unix_socket_group=",
        "unix_socket_permissions=0700",
        "hba_file=" + (paths.sockets / "hba").string(),
        "ssl=off",
        "external_pid_file=",
        "hot_standby=on",
        "primary_conninfo=",
        "primary_slot_name=",
        "restore_command=",
        "archive_cleanup_command=",
        "archive_mode=off",
        "recovery_min_apply_delay=0",
        "recovery_target_action=pause",
        fmt::format("recovery_target_timeline={}", timeline),
        "wal_keep_size=1000000",
        "max_slot_wal_keep_size=-1",
        "shared_preload_libraries=",
        "shared_buffers=128MB",
        "huge_pages=off",
        "logging_collector=off",
        "log_destination=stderr"};
    if (major_version < 16) settings.emplace_back("promote_trigger_file=");
    if (major_version >= 17) settings.emplace_back("summarize_wal=off");
    if (major_version >= 17) settings.emplace_back("sync_replication_slots=off");
    std::string options;
    for (const std::string& setting : settings) options += " -c " + shell_word(setting);
    return options;
}

result<std::string> last_log_lines(const server_paths& paths) {
    constexpr std::size_t shown = 600;
    const std::string log = platform::read_file(paths.sockets / "log", small_file_max).value_or("");
    return log.substr(log.size() - std::min(log.size(), shown));
}

}  // namespace

temporary_server::~temporary_server() {
    if (!may_exist_) return;
    const auto found = find_processes(server_.settings().data_directory);
    if (!found) return;
    for (const postgres::process_life& each : *found)
        if (postgres::lives(each)) ::kill(each.pid, SIGINT);
}

// Crash recovery is left to an ordinary start. If the time limit ended it half-way, pg_rewind would
// take the incomplete files for those of a clean shutdown.
task<result<void>> temporary_server::stop_ordinary_server() {
    auto done = co_await server_.stop(postgres::stop_mode::fast, ordinary_limit);
    if (!done) co_return done;
    const auto control = co_await server_.read_disk(
        async::job(postgres::stored_control_of, server_.settings().data_directory),
        postgres::file_limit);
    if (!control) co_return control.error();
    if (control->state == postgres::cluster_state_on_disk::shut_down_in_recovery) co_return done;
    done = co_await server_.start_as_standby(ordinary_limit);
    if (!done) co_return done;
    co_return co_await server_.stop(postgres::stop_mode::fast, ordinary_limit);
}

task<result<void>> temporary_server::await_replay(std::string login, lsn needed,
                                                  boot_time deadline) {
    const auto session = co_await postgres::connection::open(login, postgres::until(deadline));
    if (!session) co_return session.error();
    const std::string sql =
        fmt::format("SELECT pg_last_wal_replay_lsn() >= '{}' AS done", to_string(needed));
    while (!postgres::passed(deadline)) {
        const auto rows = co_await (*session)->query_simple(sql, postgres::until(deadline));
        if (!rows) co_return rows.error();
        if (rows->flag(0, "done")) co_return result<void>();
        co_await postgres::pause_for(poll_interval);
    }
    co_return error{errc::timed_out, "could not replay the WAL within lost_rows_timeout"};
}

task<result<postgres::conninfo>> temporary_server::start(wal_position needed, int major_version,
                                                         boot_time deadline) {
    if (const auto removed = co_await remove(); !removed) co_return removed.error();
    if (const auto done = co_await stop_ordinary_server(); !done) co_return done.error();
    const server_paths paths(server_, host_);
    may_exist_ = true;
    // A hot standby needs the limits with which its WAL was written.
    const auto control = co_await postgres::read_control_data(server_.settings().bin_directory,
                                                              paths.data, postgres::file_limit);
    const auto limits = control ? control->primary_limits : postgres::limit_values();
    const auto options =
        co_await server_.read_disk(async::job(prepare_files, paths, limits), postgres::file_limit);
    if (!options) co_return options.error();
    process::command pg_ctl({(server_.settings().bin_directory / "pg_ctl").string(), "start", "-s",
                             "-w", "-t", "86400", "-D", paths.data.string(), "-l",
                             (paths.sockets / "log").string(), "-o",
                             *options + isolating_options(paths, needed.timeline, major_version)});
    pg_ctl.working_dir = paths.data;
    const auto ran = co_await process::run_command(std::move(pg_ctl), postgres::until(deadline));
    if (postgres::passed(deadline))
        co_return error{errc::timed_out, "could not start PostgreSQL within lost_rows_timeout"};
    if (!ran) co_return ran.error();
    if (!ran->succeeded()) {
        const auto log =
            co_await server_.read_disk(async::job(last_log_lines, paths), postgres::file_limit);
        co_return error{errc::io, "could not start PostgreSQL", log.value_or("")};
    }
    // At once, so that an operator's "pg_ctl restart" finds them if this daemon dies.
    auto done = co_await server_.on_disk(async::job(restore_options, paths), postgres::file_limit);
    if (!done) co_return done.error();

    const auto ordinary = postgres::conninfo::parse(host_.conninfo.local());
    postgres::conninfo login;
    for (const char* key : {"user", "dbname"})
        if (const auto value = ordinary ? ordinary->get(key) : std::nullopt) login.set(key, *value);
    login.set("host", paths.sockets.string());
    login.set("port", temporary_port);
    postgres::log_in_plainly(login, major_version);
    done = co_await await_replay(login.to_string(), needed.end, deadline);
    if (!done) co_return done.error();
    co_return login;
}

task<result<void>> temporary_server::stop() {
    for (const int signal : {SIGINT, SIGQUIT, SIGKILL}) {
        const boot_time patience = platform::boot_now() + signal_patience;
        while (!postgres::passed(patience)) {
            const auto alive = co_await server_.read_disk(
                async::job(find_processes, server_.settings().data_directory),
                postgres::file_limit);
            if (!alive) co_return alive.error();
            if (alive->empty()) co_return result<void>();
            for (const postgres::process_life& each : *alive)
                static_cast<void>(
                    postgres::signal_process(host_.loop.get_executor(), each, signal));
            co_await postgres::pause_for(poll_interval);
        }
    }
    co_return error{errc::timed_out, "could not stop the temporary PostgreSQL server"};
}

task<result<void>> temporary_server::remove() {
    while (!removal_.expired()) co_await postgres::pause_for(poll_interval);
    if (!may_exist_) co_return result<void>();
    const auto removal = std::make_shared<bool>();
    removal_ = removal;
    const server_paths paths(server_, host_);
    const auto started =
        co_await server_.read_disk(async::job(has_saved_options, paths), postgres::file_limit);
    if (!started) co_return started.error();
    if (*started) {
        auto done = co_await stop();
        if (done)
            done = co_await server_.on_disk(async::job(remove_files, paths), postgres::file_limit);
        if (!done) co_return done;
    }
    may_exist_ = false;
    co_return result<void>();
}

}  // namespace repld::lost
