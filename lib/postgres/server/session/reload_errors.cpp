#include "postgres/server/session/reload_errors.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <sstream>

#include "platform/files.hpp"

namespace repld::postgres {
namespace {

constexpr std::size_t config_errors_described = 3;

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
        text += fmt::format("; and {} more", errors.size() - config_errors_described);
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

}  // namespace repld::postgres
