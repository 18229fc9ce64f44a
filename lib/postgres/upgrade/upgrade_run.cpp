#include "postgres/upgrade/upgrade_run.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <memory>
#include <sstream>
#include <thread>

#include "async/disk_worker.hpp"
#include "logging/redact.hpp"
#include "platform/boottime.hpp"
#include "platform/os_error.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/programs.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "postgres/upgrade/upgrade_logs.hpp"
#include "postgres/upgrade/upgrade_server.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr duration small_program_limit = std::chrono::seconds(30);
constexpr unsigned jobs_max = 8;
constexpr int version_with_checksums = 18;  // by default

constexpr const char* properties_question = R"(
SELECT pg_catalog.pg_encoding_to_char(encoding) AS encoding, datcollate, datctype,
  coalesce(to_jsonb(d)->>'datlocprovider', 'c') AS provider,
  coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale', '') AS locale,
  (SELECT rolname FROM pg_catalog.pg_roles WHERE oid = 10) AS owner,
  current_setting('data_checksums') = 'on' AS checksums,
  (SELECT setting FROM pg_catalog.pg_settings WHERE name = 'wal_segment_size') AS segment,
  current_setting('data_directory_mode') = '0750' AS by_group
FROM pg_catalog.pg_database d WHERE datname = 'template0')";

task<result<upgrade_notices>> report_pg_upgrade(const upgrade_request& r,
                                                result<process::command_outcome> outcome,
                                                std::string purpose) {
    if (!outcome) co_return process::require_success(std::move(outcome), purpose).error();
    const auto report = std::make_shared<pg_upgrade_report>();
    std::function<result<void>()> keep = [report, data = r.fresh.data, to = r.logs,
                                          output = outcome->output]() -> result<void> {
        auto kept = keep_upgrade_logs(data, to, output);
        if (!kept) return kept.error();
        *report = std::move(*kept);
        return {};
    };
    const auto kept = co_await r.disk(std::move(keep), small_program_limit);
    std::string logs = fmt::format("The pg_upgrade logs are in \"{}\".", r.logs.string());
    if (kept)
        outcome->output = report->output;
    else
        logs = fmt::format("Could not save the pg_upgrade logs: {}.", kept.error().message);
    upgrade_notices warnings = upgrade_warnings(outcome->output);
    if (!kept) warnings.push_back(logs);
    const auto done = process::require_success(std::move(outcome), purpose);
    if (done) co_return warnings;
    error why = done.error();
    if (kept && !report->cause.empty()) why.detail += "\nCause: " + report->cause;
    why.detail = fmt::format("{}\n{}", logging::redact(why.detail), logs);
    co_return why;
}

// The lines of pg_controldata that change with every transaction that writes or locks a row.
task<result<std::string>> transaction_counters(fs::path programs, fs::path data) {
    process::command what =
        c_locale_command({(programs / "pg_controldata").string(), data.string()});
    const auto output =
        co_await program_output(std::move(what), "read the old control file", small_program_limit);
    if (!output) co_return output.error();
    std::string counters;
    std::istringstream lines(*output);
    for (std::string line; std::getline(lines, line);)
        for (const std::string name : {"NextXID", "NextMultiXactId"})
            if (line.starts_with(fmt::format("Latest checkpoint's {}:", name)))
                counters += (counters.empty() ? "" : ", ") + name + line.substr(line.rfind(' '));
    if (counters.empty())
        co_return error{errc::protocol, "could not parse the output of pg_controldata",
                        "The line \"Latest checkpoint's NextXID\" is missing."};
    co_return counters;
}

// pg_upgrade has renamed the old control file, so pg_controldata reads it through a link.
task<result<std::string>> counters_after_link(const upgrade_request& r) {
    const fs::path view = r.fresh.data / "repld-old-control";
    std::function<result<void>()> link = [view, old = r.old.data]() -> result<void> {
        std::error_code failed;
        fs::create_directories(view / "global", failed);
        if (!failed) fs::create_symlink(old / "PG_VERSION", view / "PG_VERSION", failed);
        if (!failed)
            fs::create_symlink(old / "global/pg_control.old", view / "global/pg_control", failed);
        if (failed) return platform::path_error("create directory", view, failed);
        return {};
    };
    auto done = co_await r.disk(std::move(link), small_program_limit);
    if (!done) co_return done.error();
    auto counters = co_await transaction_counters(r.old_programs, view);
    done = co_await r.disk(async::job(remove_tree, view), small_program_limit);
    if (!done) co_return done.error();
    co_return counters;
}

task<result<upgrade_notices>> run_pg_upgrade(const upgrade_request& r, std::string mode,
                                             std::string purpose) {
    const std::string common = " -c ssl=off -c hba_file=" + (r.fresh.data / upgrade_hba).string();
    const unsigned jobs = std::clamp(std::thread::hardware_concurrency(), 1U, jobs_max);
    std::vector<std::string> words{
        (r.new_programs / "pg_upgrade").string(),
        "--old-bindir=" + r.old_programs.string(),
        "--new-bindir=" + r.new_programs.string(),
        "--old-datadir=" + r.old.data.string(),
        "--new-datadir=" + r.fresh.data.string(),
        "--socketdir=" + r.sockets.string(),
        "--username=" + r.owner,
        fmt::format("--old-options={}{}", isolation_options(r.old), common),
        fmt::format("--new-options={}{}", isolation_options(r.fresh), common),
        fmt::format("--jobs={}", jobs),
        "--retain",
        std::move(mode)};
    process::command what = c_locale_command(std::move(words));
    what.working_dir = r.fresh.data;
    what.extra_env["PGOPTIONS"] = upgrade_session_options(r.old_version);
    what.on_line = [say = r.on_step](std::string_view line) {
        if (std::string step = upgrade_step_of(line); say && !step.empty()) say(std::move(step));
    };
    auto outcome = co_await process::run_command(std::move(what), r.limit);
    co_return co_await report_pg_upgrade(r, std::move(outcome), std::move(purpose));
}

}  // namespace

task<result<old_properties>> ask_properties(std::string conninfo, duration limit) {
    auto opened = co_await connection::open(std::move(conninfo), limit);
    if (!opened) co_return opened.error();
    const auto rows = co_await (*opened)->query(properties_question, {}, limit);
    if (!rows) co_return rows.error();
    old_properties old;
    old.owner = rows->text(0, "owner");
    old.encoding = rows->text(0, "encoding");
    old.collate = rows->text(0, "datcollate");
    old.ctype = rows->text(0, "datctype");
    old.provider = (rows->text(0, "provider") + "c").front();
    old.provider_locale = rows->text(0, "locale");
    old.checksums = rows->flag(0, "checksums");
    old.wal_segment_size = static_cast<std::uint64_t>(rows->number(0, "segment").value_or(0));
    old.group_access = rows->flag(0, "by_group");
    if (old.owner.empty() || !valid_segment_size(old.wal_segment_size))
        co_return error{errc::protocol, "could not determine the old server's initdb options"};
    co_return old;
}

std::vector<std::string> initdb_arguments(const old_properties& old, const fs::path& place,
                                          const fs::path& wal, int version) {
    std::vector<std::string> words{
        "-D",
        place.string(),
        "--no-sync",
        "--auth=trust",
        "--username=" + old.owner,
        "--encoding=" + old.encoding,
        "--lc-collate=" + old.collate,
        "--lc-ctype=" + old.ctype,
        fmt::format("--wal-segsize={}", old.wal_segment_size / (1024 * 1024))};
    if (old.provider == 'i') {
        words.emplace_back("--locale-provider=icu");
        words.push_back("--icu-locale=" + old.provider_locale);
    } else if (old.provider == 'b') {
        words.emplace_back("--locale-provider=builtin");
        words.push_back("--builtin-locale=" + old.provider_locale);
    }
    if (old.checksums)
        words.emplace_back("--data-checksums");
    else if (version >= version_with_checksums)
        words.emplace_back("--no-data-checksums");
    if (old.group_access) words.emplace_back("--allow-group-access");
    if (!wal.empty()) words.push_back("--waldir=" + wal.string());
    return words;
}

task<result<void>> make_new_data(fs::path new_programs, std::vector<std::string> arguments,
                                 duration limit) {
    arguments.insert(arguments.begin(), (new_programs / "initdb").string());
    process::command what = c_locale_command(std::move(arguments));
    co_return co_await run_program(std::move(what), "create the new data directory", limit);
}

task<result<upgrade_notices>> check_upgrade(upgrade_request request) {
    co_return co_await run_pg_upgrade(request, "--check", "pass pg_upgrade --check");
}

// pg_upgrade reads the counters before it starts the old server, and gives them to the new one.
task<result<upgrade_notices>> run_upgrade(upgrade_request request) {
    const auto before = co_await transaction_counters(request.old_programs, request.old.data);
    if (!before) co_return before.error();
    auto notices = co_await run_pg_upgrade(request, "--link", "upgrade PostgreSQL");
    if (!notices) co_return notices;
    const auto after = co_await counters_after_link(request);
    if (!after) co_return after.error();
    if (*before == *after) co_return notices;
    co_return error{
        errc::corrupt, "the old server was written to while pg_upgrade was running",
        fmt::format("The new data would be corrupt. Before: {}. After: {}.", *before, *after),
        fmt::format("Stop whatever connects to the socket in \"{}\", then run the upgrade again.",
                    request.sockets.string())};
}

std::string upgrade_step_of(std::string_view line) {
    constexpr std::string_view gap = "   ";
    const auto end = line.find(gap);
    const auto last = line.find_last_not_of(' ');
    if (end == std::string_view::npos || end == 0 || last == std::string_view::npos || last < end)
        return {};
    return std::string(line.substr(0, end));
}

task<result<std::uint64_t>> put_on_timeline(fs::path new_programs, fs::path place,
                                            timeline_id timeline, duration limit) {
    const auto control = co_await read_control_data(new_programs, place, small_program_limit);
    if (!control) co_return control.error();
    if (control->timeline < timeline) {
        wal_segment first = segment_of(timeline, control->checkpoint, control->wal_segment_size);
        ++first.number;
        process::command reset = c_locale_command({(new_programs / "pg_resetwal").string(), "-l",
                                                   segment_name(first, control->wal_segment_size),
                                                   "-D", place.string()});
        auto done =
            co_await run_program(std::move(reset), "move the new data to a new timeline", limit);
        if (!done) co_return done.error();
    }
    const auto now = co_await read_control_data(new_programs, place, small_program_limit);
    if (!now) co_return now.error();
    if (now->timeline != timeline || now->state != cluster_state_on_disk::shut_down)
        co_return error{errc::io, fmt::format("the new data is not on timeline {}", timeline),
                        fmt::format("It is on timeline {}, in state \"{}\".", now->timeline,
                                    to_string(now->state))};
    co_return now->system_identifier;
}

}  // namespace repld::postgres
