#include "server/inspect/next_start.hpp"

#include <spdlog/fmt/fmt.h>

#include <cstdlib>
#include <fstream>
#include <sstream>

#include "logging/redact.hpp"
#include "node/host.hpp"
#include "node/server.hpp"
#include "platform/os_error.hpp"
#include "platform/parse_number.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/standby_limits.hpp"
#include "process/runner.hpp"
#include "server/inspect/parameter_values.hpp"

namespace repld {

namespace {

using obstacle_list = std::vector<std::string>;

constexpr duration start_check_limit = std::chrono::seconds(8);
constexpr int reports_memory_size = 150000;  // the first version with shared_memory_size

// A "hostssl" line has an error while ssl is off, but it has a type too, and the server starts.
constexpr const char* start_facts_sql = R"(
SELECT current_setting('config_file') AS config_file,
  (SELECT count(*) FROM pg_get_replication_slots()) AS max_replication_slots,
  (SELECT count(*) FROM pg_stat_get_wal_senders()) AS max_wal_senders,
  (SELECT count(*) FROM pg_show_replication_origin_status()) AS origins,
  (SELECT count(*) FROM pg_prepared_xact()) AS max_prepared_transactions,
  (SELECT min(slot_name) FROM pg_get_replication_slots() WHERE slot_type = 'logical') AS logical,
  (SELECT format('%s has an error in line %s',
      coalesce(to_jsonb(r) ->> 'file_name', current_setting('hba_file')), line_number)
     FROM pg_hba_file_rules() r WHERE type IS NULL LIMIT 1) AS hba_error)";

// A data directory without data, in which the server's binary can read its configuration.
struct start_trial {
    std::filesystem::path directory{};
    std::filesystem::path program{};
    std::string arguments{};  // of the last start, quoted for a shell
    std::string config_file{};
    std::string mode_problem{};  // of the real data directory
};

// Certificates and included files may have relative paths, so everything that is not the server's
// own is linked. Blocks on the disk.
result<void> fill_trial_directory(const std::filesystem::path& directory,
                                  const std::filesystem::path& data,
                                  const postgres::setting_changes& changes) {
    namespace fs = std::filesystem;
    std::error_code failed;
    for (fs::directory_iterator it(data, failed), end; !failed && it != end; it.increment(failed)) {
        const std::string name = it->path().filename().string();
        if (name == "postgresql.auto.conf")
            fs::copy_file(it->path(), directory / name, failed);
        else if (name == "base" || name == "global" ||
                 (name.starts_with("pg_") && !name.ends_with(".conf")))
            fs::create_directory(directory / name, failed);
        else if (!name.starts_with("postmaster."))
            fs::create_symlink(it->path(), directory / name, failed);
        if (failed) break;
    }

    if (!failed) fs::copy_file(data / "global/pg_control", directory / "global/pg_control", failed);
    if (failed) return platform::path_error("prepare directory", directory, failed);
    return postgres::write_auto_settings(directory, changes);
}

result<start_trial> create_start_trial(const std::filesystem::path& parent,
                                       const std::filesystem::path& data,
                                       const postgres::setting_changes& changes) {
    std::string directory = (parent / "start-trial.XXXXXX").string();
    if (::mkdtemp(directory.data()) == nullptr)
        return platform::path_error("create directory", directory, errno);
    const auto filled = fill_trial_directory(directory, data, changes);
    if (filled)
        return start_trial{
            directory, {}, postgres::start_arguments(data), {}, postgres::mode_problem(data)};
    std::error_code ignored;
    std::filesystem::remove_all(directory, ignored);
    return filled.error();
}

// The later options override those of the last start and of the files.
task<result<process::command_outcome>> run_trial(const start_trial& trial,
                                                 const std::vector<std::string>& options) {
    std::vector<std::string> words{"/bin/sh",
                                   "-c",
                                   fmt::format(R"(exec "$0" {} "$@")", trial.arguments),
                                   trial.program.string(),
                                   "-D",
                                   trial.directory.string(),
                                   "--config_file=" + trial.config_file,
                                   "--data_directory=" + trial.directory.string(),
                                   "--log_destination=stderr",
                                   "--log_line_prefix=",
                                   "--log_min_messages=warning",
                                   "--log_error_verbosity=default",
                                   "--lc_messages=C"};
    words.insert(words.end(), options.begin(), options.end());
    process::command what(std::move(words));
    what.extra_env = {{"LC_ALL", "C"}};
    return process::run_command(std::move(what), start_check_limit);
}

// The messages of a failed start, as one line without the time stamps and severities.
std::string start_failure_text(const process::command_outcome& outcome) {
    std::vector<std::string> messages;
    std::vector<std::string> printed;  // perhaps by ssl_passphrase_command
    std::istringstream lines(outcome.output);
    for (std::string line; std::getline(lines, line);) {
        const auto severity = line.find(":  ");
        line.erase(0, severity == std::string::npos ? 0 : severity + 3);
        // ssl_passphrase_command may contain the passphrase, and this text reaches witnesses.
        if (line.find("command \"") != std::string::npos) line = "ssl_passphrase_command failed";
        if (!line.empty() && line != "database system is shut down")
            (severity == std::string::npos ? printed : messages).push_back(line);
    }
    if (messages.empty()) messages.push_back("postgres " + process::describe(outcome));
    if (!printed.empty())
        messages.push_back(fmt::format("its output was: {}", fmt::join(printed, "; ")));
    return logging::redact(fmt::to_string(fmt::join(messages, "; ")));
}

// Errors: configuration (the server rejects its configuration), io, timed_out.
task<result<std::string>> trial_value(const start_trial& trial, std::string name) {
    const std::vector<std::string> options{"-C", std::move(name)};
    const auto ran = co_await run_trial(trial, options);
    if (!ran) co_return ran.error();
    if (ran->timed_out) co_return error{errc::timed_out, "the trial start of PostgreSQL timed out"};
    if (!ran->succeeded()) co_return error{errc::configuration, start_failure_text(*ran)};
    std::string value = ran->output.substr(0, ran->output.size() - 1);
    co_return value.substr(value.rfind('\n') + 1);
}

// In MB. On the way the postmaster checks its parameters against each other, and loads its
// libraries and TLS files. Before version 15 "-C" exits too early for that, but a start without any
// socket fails soon after those steps. Errors: those of trial_value().
task<result<std::int64_t>> trial_shared_memory(const start_trial& trial, int version) {
    const bool exact = version >= reports_memory_size;
    std::string name = exact ? "shared_memory_size" : "shared_buffers";
    const auto value = co_await trial_value(trial, std::move(name));
    if (!value) co_return value.error();
    const auto size = platform::parse_number<std::int64_t>(*value).value_or(0);
    if (exact) co_return size;
    const std::vector<std::string> options{
        "--listen_addresses=", "--unix_socket_directories=", "--shared_buffers=1MB",
        "--huge_pages=off", "--logging_collector=off"};
    const auto ran = co_await run_trial(trial, options);
    if (!ran) co_return ran.error();
    if (ran->output.find("no socket created for listening") == std::string::npos)
        co_return error{errc::configuration, start_failure_text(*ran)};
    constexpr std::int64_t pages_per_mb = 128;
    co_return size / pages_per_mb;
}

// Of /proc/meminfo, in MB. Reads only memory of the kernel.
std::int64_t host_memory(std::string_view wanted) {
    std::ifstream file("/proc/meminfo");
    std::int64_t kb = 0;
    for (std::string key, rest; file >> key >> kb && std::getline(file, rest);)
        if (key == wanted) return kb / 1024;
    return 0;
}

task<void> check_memory(const start_trial& trial, std::int64_t needed, obstacle_list& found) {
    const bool huge = (co_await trial_value(trial, "huge_pages")).value_or("") == "on";
    const std::int64_t available = huge ? host_memory("Hugetlb:") : host_memory("MemTotal:");
    if (needed > available)
        found.push_back(fmt::format("it needs {} MB of shared memory, but the host has {} MB of {}",
                                    needed, available, huge ? "huge pages" : "RAM"));
}

// What the server finds out only when it reads its data, or when a client connects.
task<void> check_against_data(const start_trial& trial, const postgres::row_set& facts,
                              postgres::connection& session, obstacle_list& found) {
    std::map<std::string, long long> in_use;
    for (const char* name :
         {"max_replication_slots", "max_wal_senders", "max_prepared_transactions"})
        in_use[name] = facts.number(0, name).value_or(0);
    long long& origins = in_use[postgres::origin_limit_name(session.server_version() / 10000)];
    origins = std::max<long long>(origins, facts.number(0, "origins").value_or(0));
    for (const auto& [name, used] : in_use) {
        if (used == 0) continue;
        const auto value = co_await trial_value(trial, name);
        if (value && platform::parse_number<long long>(*value).value_or(used) < used)
            found.push_back(fmt::format("{} is {}, but {} are in use", name, *value, used));
    }
    if (const std::string slot = facts.text(0, "logical"); !slot.empty()) {
        const auto level = co_await trial_value(trial, "wal_level");
        // From 19 on, a logical slot turns logical decoding on by itself.
        const bool replica_suffices = session.server_version() >= 190000;
        if (level && *level != "logical" && (*level == "minimal" || !replica_suffices))
            found.push_back(fmt::format(
                R"(wal_level is {}, but logical replication slot "{}" exists)", *level, slot));
    }
    for (const std::string_view scope : {"session", "local"}) {
        const auto list = co_await trial_value(trial, fmt::format("{}_preload_libraries", scope));
        for (std::string library : split_list(list.value_or(""))) {
            if (scope == "local" && library.find('/') == std::string::npos)
                library.insert(0, "$libdir/plugins/");
            const auto loaded = co_await session.query_simple(
                "LOAD " + postgres::quote_literal(library), start_check_limit);
            if (!loaded)
                found.push_back(fmt::format("no client could connect: {}", loaded.error().message));
        }
    }
}

}  // namespace

task<result<obstacle_list>> start_obstacles(host_service& host, server_service& server,
                                            postgres::setting_changes changes) {
    const auto session =
        co_await postgres::connection::open(host.conninfo.own_session(), start_check_limit);
    if (!session) co_return session.error();
    const auto facts = co_await (*session)->query_simple(start_facts_sql, start_check_limit);
    if (!facts) co_return facts.error();
    const postgres::server_settings& settings = server.instance().settings();
    auto trial = co_await host.disk.run(async::job(create_start_trial, host.config.paths.run,
                                                   settings.data_directory, std::move(changes)),
                                        start_check_limit);
    if (!trial) co_return trial.error();
    trial->program = settings.bin_directory / "postgres";
    trial->config_file = facts->text(0, "config_file");

    obstacle_list found;
    if (!trial->mode_problem.empty()) found.push_back(trial->mode_problem);
    if (const auto hba = facts->at(0, "hba_error")) found.push_back(*hba);
    const auto memory = co_await trial_shared_memory(*trial, (*session)->server_version());
    if (memory) {
        co_await check_memory(*trial, *memory, found);
        co_await check_against_data(*trial, *facts, **session, found);
    }
    const std::string scratch = trial->directory.string();
    std::function<result<void>()> remove = [scratch] {
        std::error_code ignored;
        std::filesystem::remove_all(scratch, ignored);
        return result<void>();
    };
    static_cast<void>(co_await host.disk.run(std::move(remove), start_check_limit));
    if (memory) co_return found;
    if (memory.error().code != errc::configuration) co_return memory.error();
    std::string failure = memory.error().message;
    for (auto at = failure.find(scratch); at != std::string::npos; at = failure.find(scratch, at))
        failure.replace(at, scratch.size(), settings.data_directory.string());
    found.push_back(std::move(failure));
    co_return found;
}

task<result<api::next_start>> check_next_start(host_service& host, server_service& server) {
    const auto session =
        co_await postgres::connection::open(host.conninfo.own_session(), start_check_limit);
    if (!session) co_return session.error();
    const auto parameters = co_await read_parameters(**session, start_check_limit);
    if (!parameters) co_return parameters.error();
    postgres::setting_changes none;
    auto obstacles = co_await start_obstacles(host, server, std::move(none));
    if (!obstacles) co_return obstacles.error();
    api::next_start next{{}, std::move(*obstacles)};
    for (const api::parameter_state& parameter : *parameters) {
        if (!parameter.needs_restart) continue;
        const api::parameter_state shown = without_secrets(parameter);
        next.pending.push_back({shown.name, shown.in_force(), shown.value});
    }
    co_return next;
}

}  // namespace repld
