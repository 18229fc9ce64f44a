#include "postgres/upgrade/upgrade_server.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <memory>
#include <sstream>
#include <utility>
#include <vector>

#include "core/quoting.hpp"
#include "logging/redact.hpp"
#include "platform/files.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/server/programs.hpp"
#include "postgres/upgrade/trial_place.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "postgres/upgrade/upgrade_logs.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

constexpr std::chrono::seconds private_server_limit = std::chrono::minutes(5);
constexpr duration private_log_limit = std::chrono::seconds(30);
constexpr std::size_t private_log_bytes = 1500;
constexpr const char* private_log_name = "repld-upgrade.log";
constexpr int idle_session_timeout_since = 14;
constexpr int transaction_timeout_since = 17;  // and login event triggers

// Leaves out what every such start logs.
std::string unusual_messages(const std::string& log) {
    constexpr std::array routine{"starting PostgreSQL", "listening on Unix socket",
                                 "external PID file", "database system is shut down"};
    std::string messages;
    std::istringstream lines(log);
    for (std::string line; std::getline(lines, line);)
        if (std::none_of(routine.begin(), routine.end(),
                         [&](const char* text) { return line.find(text) != std::string::npos; }))
            messages += (messages.empty() ? "" : "\n") + line;
    return messages;
}

task<result<void>> control_private(private_server server, std::vector<std::string> action) {
    const std::filesystem::path log = server.new_data / private_log_name;
    const std::string purpose = action.front() + " PostgreSQL";
    action.insert(action.begin(), {(server.programs / "pg_ctl").string(), "-w", "-s", "-t",
                                   fmt::to_string(private_server_limit.count()), "-D",
                                   server.home.data.string(), "-l", log.string()});
    process::command what = c_locale_command(std::move(action));
    what.working_dir = server.new_data;
    const auto done =
        co_await run_program(std::move(what), purpose, private_server_limit + private_log_limit);
    if (done) co_return result<void>();
    const auto messages = std::make_shared<std::string>();
    std::function<result<void>()> read = [log, messages] {
        *messages = unusual_messages(file_tail(log, private_log_bytes));
        return result<void>();
    };
    const auto was_read = co_await server.disk(std::move(read), private_log_limit);
    error why = done.error();
    if (was_read && !messages->empty()) why.detail = logging::redact(*messages);
    co_return why;
}

}  // namespace

// Before version 17 pg_upgrade lets subscriptions run, and in every version the workers of
// extensions. What they write in the old server has transaction IDs that the new one uses again.
std::string isolation_options(const server_home& home) {
    std::string options =
        "-c max_worker_processes=0 -c max_logical_replication_workers=0 -c archive_mode=off "
        "-c synchronous_commit=local -c synchronous_standby_names= -c shared_buffers=128MB "
        "-c huge_pages=off -c external_pid_file= -c logging_collector=off "
        "-c log_destination=stderr -c lc_messages=C";
    // The file may name the directory in which the data will run, or used to.
    if (!home.configuration.empty())
        options += " -c config_file=" + (home.configuration / "postgresql.conf").string();
    return fmt::format("{} -c data_directory={}", options, home.data.string());
}

std::string upgrade_session_options(int old_version) {
    std::string options =
        "-c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 "
        "-c default_transaction_read_only=off -c role=none";
    if (old_version >= idle_session_timeout_since) options += " -c idle_session_timeout=0";
    if (old_version >= transaction_timeout_since)
        options += " -c transaction_timeout=0 -c event_triggers=off";
    return options;
}

std::string private_server::conninfo(const std::string& database) const {
    postgres::conninfo c;
    c.set("host", sockets.string());
    c.set("port", fmt::to_string(trial_port));
    c.set("user", owner);
    c.set("dbname", database);
    c.set("options", upgrade_session_options(old_version));
    return c.to_string();
}

task<result<void>> start_for_upgrade(private_server server, std::string more_options) {
    std::string arguments =
        fmt::format("-b -c ssl=off -c max_slot_wal_keep_size=-1 -c hba_file={} {}",
                    (server.new_data / upgrade_hba).string(), more_options);
    co_return co_await start_as_configured(std::move(server), std::move(arguments));
}

task<result<void>> start_as_configured(private_server server, std::string arguments) {
    arguments += fmt::format(
        " {} -c port={} -c listen_addresses= -c unix_socket_permissions=0700 -c log_line_prefix= "
        "-c log_min_messages=warning -c unix_socket_directories={}",
        isolation_options(server.home), trial_port, shell_word(server.sockets.string()));
    std::vector<std::string> action{"start", "-o", std::move(arguments)};
    co_return co_await control_private(std::move(server), std::move(action));
}

task<result<void>> stop_private(private_server server) {
    std::vector<std::string> action{"stop", "-m", "fast"};
    auto done = co_await control_private(server, std::move(action));
    if (!done) co_return done;
    std::function<result<void>()> remove = [log = server.new_data / private_log_name] {
        return platform::remove_file_durably(log);
    };
    co_return co_await server.disk(std::move(remove), private_log_limit);
}

}  // namespace repld::postgres
