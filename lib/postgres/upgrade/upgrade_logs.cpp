#include "postgres/upgrade/upgrade_logs.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <fstream>
#include <iterator>
#include <sstream>
#include <system_error>
#include <utility>

#include "core/strings.hpp"
#include "core/utf8.hpp"
#include "platform/os_error.hpp"
#include "postgres/server/programs.hpp"
#include "postgres/upgrade/upgrade_run.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kept_log_bytes = 256 * 1024;
constexpr std::size_t kept_logs_max = 63;
constexpr std::size_t cause_bytes_max = 600;
constexpr const char* output_directory = "pg_upgrade_output.d";

bool has_text(std::string_view text, std::string_view part) {
    return text.find(part) != std::string_view::npos;
}

std::string on_one_line(std::string_view text) {
    return fmt::to_string(fmt::join(split_words(text), " "));
}

void replace_each(std::string& text, const std::string& from, const std::string& to) {
    for (auto at = text.find(from); at != std::string::npos; at = text.find(from, at + to.size()))
        text.replace(at, from.size(), to);
}

// Newest first. Before version 15 all of them are in pg_upgrade's working directory.
std::vector<fs::path> pg_upgrade_files(const fs::path& new_data, const std::string& output) {
    std::vector<std::pair<fs::file_time_type, fs::path>> found;
    std::error_code failed;
    std::error_code ignored;
    for (fs::recursive_directory_iterator it(new_data / output_directory, failed), end;
         !failed && it != end; it.increment(failed))
        if (it->is_regular_file(ignored)) found.emplace_back(it->last_write_time(ignored), *it);
    for (fs::directory_iterator it(new_data, failed), end; !failed && it != end;
         it.increment(failed)) {
        const std::string name = it->path().filename().string();
        const bool report =
            (name.ends_with(".txt") || name.ends_with(".sql")) && has_text(output, " " + name);
        if (it->is_regular_file(ignored) && (report || name.starts_with("pg_upgrade_")))
            found.emplace_back(it->last_write_time(ignored), *it);
    }
    std::sort(found.rbegin(), found.rend());
    std::vector<fs::path> files;
    files.reserve(found.size());
    for (auto& each : found) files.push_back(std::move(each.second));
    return files;
}

bool is_dump(const std::string& name) {
    return name.starts_with("pg_upgrade_dump_") && !name.ends_with(".log");
}

// Not synced: nobody can write to the cluster meanwhile.
result<void> write_kept_log(const fs::path& file, const std::string& text) {
    std::ofstream out(file, std::ios::binary);
    out << text;
    out.close();
    if (out) return {};
    return error{errc::io, fmt::format("could not write file \"{}\"", file.string())};
}

}  // namespace

std::string last_logged_error(std::string_view log) {
    for (const std::string_view mark : {"ERROR:", "FATAL:", "error:"}) {
        const auto at = log.rfind(mark);
        if (at == std::string_view::npos) continue;
        const std::string rest = utf8_head(log.substr(at), cause_bytes_max);
        return on_one_line(rest.substr(0, rest.find("\n\n")));
    }
    return {};
}

result<pg_upgrade_report> keep_upgrade_logs(const fs::path& new_data, const fs::path& to,
                                            std::string output) {
    const std::vector<fs::path> files = pg_upgrade_files(new_data, output);
    pg_upgrade_report report{std::move(output), {}};
    if (files.empty() && report.output.empty()) return report;
    std::error_code failed;
    fs::remove_all(to, failed);
    if (!failed) fs::create_directories(to, failed);
    // A server log may quote statements with passwords.
    if (!failed) fs::permissions(to, fs::perms::owner_all, failed);
    result<void> written;
    if (failed) written = platform::path_error("create directory", to, failed);
    std::size_t kept = 0;
    for (const fs::path& file : files) {
        const std::string name = file.filename().string();
        const bool named = has_text(report.output, name);
        if (written && !is_dump(name) && (named || kept < kept_logs_max)) {
            ++kept;
            const std::string text = file_tail(file, kept_log_bytes);
            written = write_kept_log(to / name, text);
            const bool full_path = has_text(report.output, file.string());
            replace_each(report.output, full_path ? file.string() : name, (to / name).string());
            if (named && report.cause.empty())
                report.cause = name.ends_with(".log")
                                   ? last_logged_error(text)
                                   : on_one_line(utf8_head(text, cause_bytes_max));
        }
        fs::remove(file, failed);
    }
    fs::remove_all(new_data / output_directory, failed);
    if (written) written = write_kept_log(to / "pg_upgrade.out", report.output);
    if (!written) return written.error();
    return report;
}

// A step that ends in "warning" or "notice" is followed by its explanation (report_status() in
// pg_upgrade's util.c), up to the next step or heading.
std::vector<std::string> upgrade_warnings(std::string_view output) {
    std::vector<std::string> warnings;
    bool inside = false;
    std::istringstream lines{std::string(output)};
    for (std::string line; std::getline(lines, line);) {
        const std::string step = upgrade_step_of(line);
        const bool heading = line.starts_with("Performing ") || line.starts_with("*Clusters ") ||
                             line.starts_with("Upgrade Complete");
        if (!step.empty() || heading) {
            inside = line.ends_with(" warning") || line.ends_with(" notice");
            if (inside) warnings.push_back(step + ":");
        } else if (line.starts_with("WARNING:")) {
            inside = true;
            warnings.push_back(line);
        } else if (inside) {
            warnings.back() += " " + line;
        }
    }
    for (std::string& each : warnings) each = on_one_line(each);
    return warnings;
}

}  // namespace repld::postgres
