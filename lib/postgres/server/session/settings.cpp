#include "postgres/server/session/settings.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <set>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/server_title.hpp"
#include "postgres/server/session/reload_errors.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration look_at_sessions_again = 5ms;
constexpr duration sessions_limit = 100ms;
constexpr int may_forbid_alter = 170000;

std::string alter(const std::string& name, const std::optional<std::string>& value) {
    if (!value) return "ALTER SYSTEM RESET " + name;
    return fmt::format("ALTER SYSTEM SET {} = {}", name, quote_literal(*value));
}

// The title of a process shows its command.
bool somebody_alters(pid_t postmaster) {
    const auto children = server_children(postmaster);
    if (!children) return true;
    return std::any_of(children->begin(), children->end(), [](const server_child& child) {
        return short_title(child.title).ends_with(" ALTER SYSTEM");
    });
}

constexpr int repair_rounds_max = 20;

constexpr const char* running_values_query = R"(
SELECT lower(name) AS key, name, reset_val, sourcefile FROM pg_catalog.pg_show_all_settings()
  WHERE source = 'configuration file'
    AND (sourcefile NOT LIKE '%/postgresql.auto.conf' OR starts_with(reset_val, '{}')))";

constexpr const char* configured_names_query = R"(
SELECT lower(name) AS key FROM pg_catalog.pg_show_all_file_settings()
  WHERE sourcefile NOT LIKE '%/postgresql.auto.conf')";

std::vector<config_error> reload_blockers(const row_set& rows) {
    auto errors = read_config_errors(nlohmann::json::parse(rows.text(0, "errors"), nullptr, false));
    std::erase_if(errors, [](const config_error& e) { return !e.blocks_reload; });
    return errors;
}

error reload_is_blocked(const std::vector<config_error>& errors, const std::string& more = {}) {
    return error{errc::configuration, "PostgreSQL cannot reload its configuration",
                 describe(errors) + more, "Fix the configuration file."};
}

using text_edit = std::function<std::optional<std::string>(std::string)>;

// Follows a symbolic link, and keeps the group and the bits of the mode that `mode_mask` allows. A
// file that this user does not own or may not write is left alone, although a rename could replace
// it.
result<void> edit_config_file(const std::string& file, const text_edit& edit,
                              mode_t mode_mask = 07777U) {
    std::error_code failed;
    const auto path = std::filesystem::canonical(file, failed);
    struct stat status {};
    if (failed || ::stat(path.c_str(), &status) != 0 || ::access(path.c_str(), W_OK) != 0)
        return platform::os_error(fmt::format(R"(could not write file "{}")", file),
                                  failed ? failed.value() : errno);
    if (status.st_uid != ::geteuid())
        return error{errc::refused, fmt::format(R"(file "{}" belongs to another user)", file)};
    auto text = platform::read_file(path, config_file_bytes_max);
    if (!text) return text.error();
    const auto edited = edit(std::move(*text));
    if (!edited)
        return error{errc::refused, fmt::format(R"(file "{}" was changed concurrently)", file)};
    // Not "FILE.new", which the owner may have staged.
    const std::string staged = path.string() + ".repld";
    if (auto written = platform::write_file_durably(staged, *edited, status.st_mode & mode_mask);
        !written)
        return written;
    if (::chown(staged.c_str(), status.st_uid, status.st_gid) != 0 ||
        ::rename(staged.c_str(), path.c_str()) != 0) {
        const int number = errno;
        ::unlink(staged.c_str());
        return platform::path_error("replace file", file, number);
    }
    return platform::sync_directory(path.parent_path());
}

}  // namespace

task<result<void>> running_settings::reload(boot_time deadline) {
    auto done = co_await force_reload(deadline);
    if (!done && done.error().code != errc::configuration) co_return done;
    co_return result<void>{};
}

// One by one: ALTER SYSTEM is refused in a group of statements.
task<result<void>> running_settings::alter_system(setting_changes changes, boot_time deadline) {
    for (const auto& [name, value] : changes) {
        auto done = co_await link_.disk_statement_until(alter(name, value), deadline);
        if (!done) co_return std::move(done).error();
    }
    co_return result<void>{};
}

// With allow_alter_system = off (PostgreSQL 17 and later) the server refuses ALTER SYSTEM to
// everybody, but still reads the file that it writes.
task<result<bool>> running_settings::alter_system_works(boot_time deadline) {
    if (server_.is_shut_out()) co_return false;
    if (const int version = link_.server_version(); version != 0 && version < may_forbid_alter)
        co_return true;
    auto seen = co_await link_.statement_until(
        "SELECT coalesce(current_setting('allow_alter_system', true), 'on') <> 'off' AS yes",
        deadline);
    if (!seen) co_return std::move(seen).error();
    co_return seen->flag(0, "yes");
}

task<result<void>> running_settings::change(setting_changes changes, boot_time deadline) {
    deadline = std::max(deadline, platform::boot_now() + server_.settings.disk_allowance());
    auto stored = co_await store(std::move(changes), deadline);
    if (!stored) co_return stored;
    co_return co_await force_reload(deadline);
}

// Uses ALTER SYSTEM, for which sessions take turns. Without a session, or if ALTER SYSTEM is not
// allowed, writes its file directly, when no other change is in progress.
task<result<void>> running_settings::store(setting_changes changes, boot_time deadline) {
    const auto works = co_await alter_system_works(deadline);
    if (!works) co_return works.error();
    if (*works) {
        auto altered = co_await alter_system(changes, deadline);
        if (altered || altered.error().code != errc::postgres) co_return altered;
        // It refuses to rewrite a postgresql.auto.conf that has a syntax error.
        const auto repaired = co_await disable_blocking_lines(deadline);
        if (!repaired || !*repaired) co_return altered;
        co_return co_await alter_system(std::move(changes), deadline);
    }
    for (;;) {
        const auto busy = co_await server_.looking.run(
            async::job(somebody_alters, server_.last_postmaster.pid), sessions_limit);
        if (busy && !*busy) break;
        if (passed(deadline))
            co_return time_is_up("change the PostgreSQL configuration",
                                 "Another session's ALTER SYSTEM is still running.");
        co_await pause_for(look_at_sessions_again);
    }
    co_return co_await server_.disk.run(
        async::job(write_auto_settings, server_.settings.data_directory, std::move(changes)),
        until(deadline));
}

task<result<void>> running_settings::reload_unedited(boot_time deadline) {
    if (server_.is_shut_out()) co_return co_await server_.signal(SIGHUP, until(deadline));
    if (const auto kept = co_await keep_running_values(deadline); !kept) co_return kept;
    // The signal comes first: the server reads its files while this session does.
    std::string sql = "SELECT pg_reload_conf(), " + config_errors_sql() + " AS errors";
    const auto rows = co_await link_.statement_until(std::move(sql), deadline);
    if (!rows) co_return rows.error();
    const auto errors = reload_blockers(*rows);
    if (!errors.empty()) co_return reload_is_blocked(errors);
    co_return result<void>{};
}

task<result<void>> running_settings::force_reload(boot_time deadline) {
    auto reloaded = co_await reload_unedited(deadline);
    if (reloaded || reloaded.error().code != errc::configuration) co_return reloaded;
    const auto repaired = co_await disable_blocking_lines(deadline);
    if (!repaired) co_return repaired.error();
    co_return co_await reload_unedited(deadline);
}

// True if it has edited a file. PostgreSQL reports some errors only once others are gone, so it is
// asked again after each edit.
task<result<bool>> running_settings::disable_blocking_lines(boot_time deadline) {
    bool edited = false;
    for (int round = 0; round < repair_rounds_max; ++round) {
        std::string sql = "SELECT " + config_errors_sql() + " AS errors";
        const auto rows = co_await link_.statement_until(std::move(sql), deadline);
        if (!rows) co_return rows.error();
        const auto errors = reload_blockers(*rows);
        if (errors.empty()) break;
        const config_error& wrong = errors.front();
        if (wrong.file.empty()) co_return reload_is_blocked(errors);
        std::function<result<void>()> edit = [wrong] {
            return edit_config_file(wrong.file, [&](std::string text) {
                // Without the last newline, a syntax error there gets the previous line's number.
                if (!text.ends_with('\n')) return std::optional(text + "\n");
                return disable_line(std::move(text), wrong);
            });
        };
        // Before the edit: the signal of the blocked reload may reach this session after it.
        if (const auto read = co_await read_running_values(deadline); !read) co_return read.error();
        const bool first = repair_.edited_file.empty();
        if (first) repair_.edited_file = wrong.file;
        const auto done = co_await server_.disk.run(std::move(edit), until(deadline));
        if (!done && first && done.error().code != errc::timed_out) repair_.edited_file.clear();
        if (!done)
            co_return reload_is_blocked(
                errors,
                fmt::format("; repld could not comment out the line: {}", words_of(done.error())));
        server_.note(
            note_level::warning,
            fmt::format(
                "commenting out a configuration line that prevents PostgreSQL from reloading: {}",
                describe(std::vector{wrong})));
        edited = true;
    }
    co_return edited;
}

// Once per repair. After its deadline an operator may have reloaded other values.
task<result<void>> running_settings::read_running_values(boot_time deadline) {
    const auto is_current = [this] {
        return !repair_.edited_file.empty() && !passed(repair_.values_expire);
    };
    if (is_current()) co_return result<void>{};
    auto rows = co_await link_.statement_until(fmt::format(running_values_query, gated_conf_mark),
                                               deadline);
    if (!rows) co_return rows.error();
    if (is_current()) co_return result<void>{};  // a concurrent repair has begun to edit
    repair_.running_values = std::move(*rows);
    repair_.values_expire = deadline;
    co_return result<void>{};
}

// The faulty line may have replaced a good one, as "sssl = on" or an archive_command without its
// quotes would. The reload must not reset that parameter to its default.
task<result<void>> running_settings::keep_running_values(boot_time deadline) {
    if (repair_.edited_file.empty()) co_return result<void>{};
    const std::string file = repair_.edited_file;
    if (const auto read = co_await read_running_values(deadline); !read) co_return read;
    const auto rows = co_await link_.statement_until(configured_names_query, deadline);
    if (!rows) co_return rows.error();
    std::set<std::string> configured;
    for (std::size_t row = 0; row < rows->size(); ++row) configured.insert(rows->text(row, "key"));
    std::string lines;
    mode_t mode_mask = 07777U;
    for (std::size_t row = 0; row < repair_.running_values.size(); ++row) {
        if (configured.contains(repair_.running_values.text(row, "key"))) continue;
        lines += fmt::format(
            "{} = {}  # added by repld: the value in force\n",
            repair_.running_values.text(row, "name"),
            quote_setting(users_command(repair_.running_values.text(row, "reset_val"))));
        // A file that is no longer included may have been a private one.
        if (repair_.running_values.text(row, "sourcefile") != file) mode_mask = 0600U;
    }
    // At the top, so that the owner's corrected line wins.
    std::function<result<void>()> prepend = [file, lines, mode_mask] {
        const text_edit edit = [&](const std::string& text) { return std::optional(lines + text); };
        return lines.empty() ? result<void>{} : edit_config_file(file, edit, mode_mask);
    };
    auto kept = co_await server_.disk.run(std::move(prepend), until(deadline));
    if (kept || kept.error().code != errc::timed_out) repair_.edited_file.clear();
    co_return kept;
}

}  // namespace repld::postgres
