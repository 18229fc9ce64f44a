#include "postgres/server/server_log.hpp"

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <optional>
#include <sstream>

#include "core/utf8.hpp"
#include "logging/redact.hpp"
#include "platform/files.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/debian_cluster.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t log_lines_shown = 12;
constexpr std::size_t log_bytes_read = 8192;
constexpr std::size_t log_bytes_searched = std::size_t{256} * 1024;
constexpr std::size_t log_message_bytes_max = 400;

bool can_append_to(const fs::path& file) {
    return ::access(file.c_str(), W_OK) == 0 ||
           (::access(file.c_str(), F_OK) != 0 && ::access(file.parent_path().c_str(), W_OK) == 0);
}

fs::path log_beside(fs::path data_directory) {
    if (!data_directory.has_filename()) data_directory = data_directory.parent_path();
    return data_directory += ".log";
}

// At most `bytes_max` before `end`, and nothing before `since` if that is in the same file.
std::string read_log(const log_position& end, const log_position& since, std::size_t bytes_max) {
    std::uintmax_t from = end.offset - std::min<std::uintmax_t>(end.offset, bytes_max);
    if (since.file == end.file && since.offset <= end.offset) from = std::max(from, since.offset);
    std::ifstream file(end.file, std::ios::binary);
    std::string text(end.offset - from, '\0');
    file.seekg(static_cast<std::streamoff>(from));
    file.read(text.data(), static_cast<std::streamsize>(text.size()));
    text.resize(static_cast<std::size_t>(file.gcount()));
    return valid_utf8(text);
}

bool names_source_line(std::string_view line) {
    const auto before_number = line.find_last_not_of("0123456789");
    return before_number + 1 < line.size() && line.substr(0, before_number + 1).ends_with(".c:");
}

}  // namespace

fs::path log_file_of(const server_settings& settings) {
    if (!settings.log_file.empty()) return settings.log_file;
    if (const auto configuration = conf_outside(settings.data_directory)) {
        const auto debian = debian_log_file(configuration->parent_path());
        if (debian && can_append_to(*debian)) return *debian;
    }
    const fs::path beside = log_beside(settings.data_directory);
    return can_append_to(beside) ? beside : settings.data_directory / "repld-start.log";
}

void point_to_log(const server_settings& settings, const fs::path& log) {
    const fs::path usual = log_beside(settings.data_directory);
    if (!settings.log_file.empty() || log == usual || !can_append_to(usual)) return;
    const std::string line = fmt::format("repld: this server logs to {}\n", log.string());
    std::string last(line.size(), '\0');
    const auto size = static_cast<std::streamoff>(line.size());
    std::ifstream(usual, std::ios::binary).seekg(-size, std::ios::end).read(last.data(), size);
    if (last != line) std::ofstream(usual, std::ios::app) << line;
}

log_position log_end(const server_settings& settings) {
    fs::path path = log_file_of(settings);
    if (auto text = platform::read_file(settings.data_directory / "current_logfiles", 4096)) {
        if (const auto at = text->find("stderr "); at != std::string::npos) {
            const auto begin = at + 7;
            fs::path collected = text->substr(begin, text->find('\n', begin) - begin);
            if (collected.is_relative()) collected = settings.data_directory / collected;
            std::error_code failed;
            const auto ours = fs::last_write_time(path, failed);
            const bool no_ours = static_cast<bool>(failed);
            const auto theirs = fs::last_write_time(collected, failed);
            if (!failed && (no_ours || theirs >= ours)) path = collected;
        }
    }
    std::error_code failed;
    const auto size = fs::file_size(path, failed);
    return {path, failed ? 0 : size};
}

std::string log_tail(const server_settings& settings) {
    std::string text;
    std::istringstream log(read_log(log_end(settings), {}, log_bytes_read));
    // log_error_verbosity = verbose adds a line with a source position to every message.
    for (std::string line; std::getline(log, line);)
        if (!names_source_line(line)) text += line + '\n';
    while (!text.empty() && text.back() == '\n') text.pop_back();
    std::size_t at = text.size();
    for (std::size_t lines = 0; lines < log_lines_shown && at != std::string::npos && at > 0;
         ++lines)
        at = text.rfind('\n', at - 1);
    return at == std::string::npos || at == 0 ? text : text.substr(at + 1);
}

std::string last_log_message(const server_settings& settings,
                             const std::vector<std::string_view>& beginnings,
                             const log_position& since) {
    const std::string text = read_log(log_end(settings), since, log_bytes_searched);
    std::optional<std::size_t> last;
    for (const std::string_view beginning : beginnings)
        if (const auto at = text.rfind(beginning); at != std::string::npos)
            last = std::max(last.value_or(0), at);
    if (!last) return {};
    const std::string line = text.substr(*last, text.find('\n', *last) - *last);
    return logging::redact(utf8_head(line, log_message_bytes_max));
}

}  // namespace repld::postgres
