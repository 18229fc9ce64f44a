#include "postgres/server/server_reload_errors.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <sstream>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/server/server_settings.hpp"

namespace repld::postgres {
namespace {

constexpr std::size_t config_file_bytes_max = 4 * 1024 * 1024;
constexpr std::size_t config_errors_described = 3;
constexpr int repair_rounds_max = 20;

// "setting could not be applied" is also the error of a valid value that needs a restart.
constexpr const char* file_errors_query = R"((
SELECT coalesce(json_agg(json_build_object('file', coalesce(f.sourcefile, ''),
    'line', coalesce(f.sourceline, 0), 'name', coalesce(f.name, ''), 'reason', f.error,
    'blocks', f.error <> 'setting could not be applied') ORDER BY f.seqno), '[]')
  FROM pg_catalog.pg_show_all_file_settings() f
  WHERE f.error NOT LIKE 'parameter "%" cannot be changed without restarting the server'
    AND (f.error <> 'setting could not be applied'
         OR NOT EXISTS (SELECT FROM pg_catalog.pg_show_all_settings() s
                        WHERE lower(s.name) = lower(f.name) AND s.pending_restart))))";

// The values in force that the next reload would drop, since their files no longer set them.
constexpr const char* orphaned_values_query = R"(
WITH f AS MATERIALIZED (SELECT * FROM pg_catalog.pg_show_all_file_settings())
SELECT s.name, s.reset_val, s.sourcefile FROM pg_catalog.pg_show_all_settings() s
  WHERE s.source = 'configuration file' AND s.sourcefile NOT LIKE '%/postgresql.auto.conf'
    AND NOT EXISTS (SELECT FROM f WHERE lower(f.name) = lower(s.name)
                    AND f.sourcefile NOT LIKE '%/postgresql.auto.conf'))";

std::vector<config_error> reload_blockers(const row_set& rows) {
    auto errors = read_config_errors(nlohmann::json::parse(rows.text(0, "errors"), nullptr, false));
    std::erase_if(errors, [](const config_error& e) { return !e.blocks_reload; });
    return errors;
}

error reload_is_blocked(const std::vector<config_error>& errors, const std::string& more = {}) {
    return error{errc::configuration, "PostgreSQL ignores every reload", describe(errors) + more,
                 "Fix the configuration file."};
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
        return platform::os_error("could not write file \"" + file + "\"",
                                  failed ? failed.value() : errno);
    if (status.st_uid != ::geteuid())
        return error{errc::refused, "file \"" + file + "\" belongs to another user"};
    auto text = platform::read_file(path, config_file_bytes_max);
    if (!text) return text.error();
    const auto edited = edit(std::move(*text));
    if (!edited) return error{errc::refused, "file \"" + file + "\" has changed meanwhile"};
    // Not "FILE.new", which the owner may have staged.
    const std::string staged = path.string() + ".repld";
    if (auto written = platform::write_file_durably(staged, *edited, status.st_mode & mode_mask);
        !written)
        return written;
    if (::chown(staged.c_str(), status.st_uid, status.st_gid) != 0 ||
        ::rename(staged.c_str(), path.c_str()) != 0) {
        const int number = errno;
        ::unlink(staged.c_str());
        return platform::os_error("could not replace file \"" + file + "\"", number);
    }
    return platform::sync_directory(path.parent_path());
}

}  // namespace

std::string config_errors_sql() {
    return file_errors_query;
}

std::vector<config_error> read_config_errors(const nlohmann::json& rows) {
    std::vector<config_error> errors;
    if (!rows.is_array()) return errors;
    for (const auto& row : rows)
        errors.push_back({row.value("file", ""), row.value("line", std::size_t{0}),
                          row.value("name", ""), row.value("reason", ""),
                          row.value("blocks", false)});
    return errors;
}

std::string describe(const std::vector<config_error>& errors) {
    std::string text;
    for (std::size_t i = 0; i < std::min(errors.size(), config_errors_described); ++i) {
        const config_error& e = errors[i];
        if (i > 0) text += "; ";
        if (!e.file.empty()) text += e.file + ":" + std::to_string(e.line) + ": ";
        text += e.name + (e.name.empty() || e.reason.empty() ? "" : ": ") + e.reason;
    }
    if (errors.size() > config_errors_described)
        text += "; and " + std::to_string(errors.size() - config_errors_described) + " more";
    return text;
}

std::optional<std::string> disable_line(std::string text, const config_error& wrong) {
    std::size_t begin = 0;
    for (std::size_t line = 1; line < wrong.line; ++line) {
        begin = text.find('\n', begin);
        if (begin++ == std::string::npos) return std::nullopt;
    }
    const std::string line = text.substr(begin, text.find('\n', begin) - begin);
    const auto first = line.find_first_not_of(" \t\r");
    if (wrong.line == 0 || first == std::string::npos || line[first] == '#' ||
        line.compare(first, wrong.name.size(), wrong.name) != 0)
        return std::nullopt;
    return text.insert(begin, disabled_mark);
}

std::vector<config_error> find_disabled_lines(const std::set<std::string>& files) {
    std::vector<config_error> found;
    for (const std::string& file : files) {
        const auto text = platform::read_file(file, config_file_bytes_max);
        if (!text || text->find(disabled_mark) == std::string::npos) continue;
        std::istringstream lines(*text);
        std::size_t number = 0;
        for (std::string line; std::getline(lines, line);) {
            ++number;
            if (!line.starts_with(disabled_mark)) continue;
            // Only the first word: the value may be a secret.
            std::string word;
            std::istringstream(line.substr(disabled_mark.size())) >> word;
            found.push_back({file, number, word.substr(0, word.find('=')), "", false});
        }
    }
    return found;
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
        const bool first = edited_file_.empty();
        if (first) edited_file_ = wrong.file;
        const auto done = co_await server_.disk.run(std::move(edit), until(deadline));
        if (!done && first && done.error().code != errc::timed_out) edited_file_.clear();
        if (!done)
            co_return reload_is_blocked(
                errors, "; repld cannot comment the line out: " + words_of(done.error()));
        server_.note(note_level::warning,
                     "commenting out a configuration line that makes PostgreSQL ignore every "
                     "reload: " +
                         describe(std::vector{wrong}));
        edited = true;
    }
    co_return edited;
}

// The faulty line may have replaced a good one, as "sssl = on" or an archive_command without its
// quotes would. The reload must not reset that parameter to its default.
task<result<void>> running_settings::keep_running_values(boot_time deadline) {
    if (edited_file_.empty()) co_return result<void>{};
    const std::string file = edited_file_;
    const auto rows = co_await link_.statement_until(orphaned_values_query, deadline);
    if (!rows) co_return rows.error();
    std::string lines;
    mode_t mode_mask = 07777U;
    for (std::size_t row = 0; row < rows->size(); ++row) {
        lines += rows->text(row, "name") + " = " + quote_setting(rows->text(row, "reset_val")) +
                 "  # added by repld: the value in force\n";
        // A file that is no longer included may have been a private one.
        if (rows->text(row, "sourcefile") != file) mode_mask = 0600U;
    }
    // At the top, so that the owner's corrected line wins.
    std::function<result<void>()> prepend = [file, lines, mode_mask] {
        const text_edit edit = [&](const std::string& text) { return std::optional(lines + text); };
        return lines.empty() ? result<void>{} : edit_config_file(file, edit, mode_mask);
    };
    auto kept = co_await server_.disk.run(std::move(prepend), until(deadline));
    if (kept || kept.error().code != errc::timed_out) edited_file_.clear();
    co_return kept;
}

}  // namespace repld::postgres
