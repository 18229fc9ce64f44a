#include "features/parameters/auth_install.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/disk_worker.hpp"

namespace repld {

namespace {

constexpr duration auth_step_limit = std::chrono::seconds(10);

// The column file_name exists from version 16 on.
constexpr const char* hba_errors_sql = R"(
SELECT CASE WHEN count(*) = 0 THEN 'pg_hba.conf has no rules'
  ELSE coalesce(string_agg(format('%s, line %s: %s',
    coalesce(to_jsonb(r) ->> 'file_name', current_setting('hba_file')), line_number,
    coalesce(error, 'invalid')), '; ') FILTER (WHERE type IS NULL), '') END
FROM pg_catalog.pg_hba_file_rules() r)";

// The function fails if the file is missing, which PostgreSQL tolerates.
constexpr const char* ident_errors_sql = R"(
SELECT coalesce(string_agg(format('%s, line %s: %s',
  coalesce(to_jsonb(r) ->> 'file_name', current_setting('ident_file')), line_number,
  coalesce(error, 'invalid')), '; '), '')
FROM pg_catalog.pg_ident_file_mappings() r WHERE map_name IS NULL
  AND (SELECT size IS NOT NULL FROM pg_stat_file(current_setting('ident_file'), true)))";

// Before version 15 there is no such function, so only lines with too few fields are found.
constexpr const char* short_ident_lines_sql = R"(
SELECT coalesce(string_agg(format('%s, line %s: missing entry at end of line',
  current_setting('ident_file'), number), '; '), '')
FROM pg_read_file(current_setting('ident_file'), 0, 1048576, true) content,
  regexp_split_to_table(regexp_replace(content, '\\\r?\n', '', 'g'), '\n')
    WITH ORDINALITY AS lines (line, number)
WHERE regexp_replace(regexp_replace(line, '"[^"]*"', 'x', 'g'), '#.*', '')
  ~ '^\s*\S+(\s+\S+)?\s*$')";

}  // namespace

task<result<std::string>> find_auth_errors(postgres::local_server& server) {
    const auto hba = co_await server.query_value(hba_errors_sql, auth_step_limit);
    if (!hba || !hba->empty()) co_return hba;
    const auto has_view = co_await server.query_value(
        "SELECT current_setting('server_version_num')::int >= 150000", auth_step_limit);
    if (!has_view) co_return has_view;
    const char* const sql = *has_view == "t" ? ident_errors_sql : short_ident_lines_sql;
    co_return co_await server.query_value(sql, auth_step_limit);
}

task<result<void>> auth_install::apply(file_texts files) {
    auto replaced = co_await server_.read_disk(
        async::job(replace_files, std::move(files), private_file_mode), config_file_limit);
    // After a timeout the work goes on.
    files_unknown_ = !replaced && (replaced.error().code == errc::timed_out ||
                                   replaced.error().code == errc::needs_person);
    if (!replaced) co_return replaced.error();
    replaced_ = std::move(*replaced);
    const auto errors = co_await find_auth_errors(server_);
    if (!errors) co_return errors.error();
    if (!errors->empty())
        co_return error{errc::configuration, "the new authentication files are not valid",
                        *errors + ".", "Fix them on the source, or add what they refer to."};
    co_return co_await server_.reload(auth_step_limit);
}

task<std::vector<std::string>> auth_install::undo() {
    std::vector<std::string> left;
    if (files_unknown_) left.emplace_back("pg_hba.conf and pg_ident.conf");
    if (replaced_.empty()) co_return left;
    auto done = co_await server_.on_disk(async::job(restore_files, replaced_), config_file_limit);
    if (done) done = co_await server_.reload(auth_step_limit);
    if (!done) left.push_back(fmt::format("pg_hba.conf ({})", done.error().message));
    co_return left;
}

error after_undo(error why, const std::vector<std::string>& left) {
    why.code = left.empty() ? errc::failed_undone : errc::needs_person;
    why.detail += why.detail.empty() ? "" : " ";
    why.detail += left.empty()
                      ? "The previous configuration was restored."
                      : fmt::format("Could not restore {}; saved files are named *.repld-old*.",
                                    fmt::join(left, ", "));
    return why;
}

}  // namespace repld
