#include "postgres/upgrade/upgrade_conf.hpp"

#include <spdlog/fmt/fmt.h>

#include <sys/stat.h>

#include <algorithm>
#include <charconv>
#include <iterator>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/server/programs.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t unknown_conf_bytes_max = 4 * 1024 * 1024;
constexpr std::string_view reason = "# not known to this version of PostgreSQL: ";

// Returns the text between `before` and `after`, and takes it off the front of `text`.
std::string_view take_between(std::string_view& text, std::string_view before,
                              std::string_view after) {
    const auto begin = text.find(before);
    if (begin == std::string_view::npos) return {};
    const auto from = begin + before.size();
    const auto end = text.find(after, from);
    if (end == std::string_view::npos) return {};
    const auto found = text.substr(from, end - from);
    text.remove_prefix(end);
    return found;
}

bool lies_in(const fs::path& file, const fs::path& folder) {
    std::error_code failed;
    const fs::path root = fs::canonical(folder, failed);
    if (folder.empty() || failed) return false;
    const fs::path inside = file.lexically_relative(root);
    return !inside.empty() && *inside.begin() != "..";
}

error has_to_go(const std::vector<unknown_setting>& unknown) {
    std::string places;
    for (const unknown_setting& each : unknown)
        places += (places.empty() ? "" : ", ") + place_of(each);
    return {errc::refused, "the new version of PostgreSQL does not recognize some settings",
            fmt::format("{}. repld does not modify files outside the data directory.", places),
            "Remove or comment out these lines."};
}

result<void> change_files(const fs::path& data, const std::vector<unknown_setting>& unknown) {
    if (const auto others = left_to_owner(unknown, {data}); !others.empty())
        return has_to_go(others);
    const auto files = lines_of(unknown);
    if (!files) return files.error();
    for (const auto& [file, numbers] : *files) {
        const auto text = platform::read_file(file, unknown_conf_bytes_max);
        if (!text) return text.error();
        struct stat like {};
        const bool known = ::stat(file.c_str(), &like) == 0;
        const mode_t mode = known ? like.st_mode & 07777 : file_mode_in(file.parent_path());
        auto written = platform::write_file_durably(file, comment_out(*text, numbers), mode);
        if (!written) return written;
    }
    return {};
}

}  // namespace

std::vector<unknown_setting> parse_unknown(std::string_view said) {
    std::vector<unknown_setting> found;
    while (!said.empty()) {
        std::string_view line = said.substr(0, said.find('\n'));
        said.remove_prefix(std::min(line.size() + 1, said.size()));
        unknown_setting each;
        each.name = take_between(line, "unrecognized configuration parameter \"", "\"");
        if (each.name.empty()) continue;
        each.file = take_between(line, "in file \"", "\" line ");
        const std::string_view mark = "\" line ";
        if (!line.starts_with(mark)) continue;
        line.remove_prefix(mark.size());
        const auto [end, failed] =
            std::from_chars(line.data(), line.data() + line.size(), each.line);
        if (failed == std::errc{} && each.line > 0) found.push_back(std::move(each));
    }
    return found;
}

std::string comment_out(std::string_view text, const std::vector<std::size_t>& lines) {
    std::string changed;
    for (std::size_t number = 1; !text.empty(); ++number) {
        const auto length = std::min(text.find('\n'), text.size() - 1) + 1;
        if (std::find(lines.begin(), lines.end(), number) != lines.end()) changed += reason;
        changed += text.substr(0, length);
        text.remove_prefix(length);
    }
    return changed;
}

result<lines_of_files> lines_of(const std::vector<unknown_setting>& unknown) {
    lines_of_files files;
    for (const unknown_setting& each : unknown) {
        std::error_code failed;
        const fs::path real = fs::canonical(each.file, failed);
        if (failed)
            return error{errc::io, fmt::format("could not find \"{}\"", each.file.string())};
        files[real].push_back(each.line);
    }
    return files;
}

std::vector<unknown_setting> left_to_owner(const std::vector<unknown_setting>& unknown,
                                           const std::vector<fs::path>& folders) {
    std::vector<unknown_setting> others;
    std::copy_if(unknown.begin(), unknown.end(), std::back_inserter(others),
                 [&](const unknown_setting& each) {
                     std::error_code failed;
                     const fs::path real = fs::canonical(each.file, failed);
                     return failed || std::none_of(folders.begin(), folders.end(),
                                                   [&](const fs::path& folder) {
                                                       return lies_in(real, folder);
                                                   });
                 });
    return others;
}

std::string place_of(const unknown_setting& each) {
    return fmt::format("{} in \"{}\" line {}", each.name, each.file.string(), each.line);
}

task<result<std::vector<unknown_setting>>> find_unknown_settings(fs::path bin_directory,
                                                                 server_home home, duration limit) {
    // It reads its files, prints one value and ends.
    std::vector<std::string> words{(bin_directory / "postgres").string(), "-C", "data_directory"};
    const bool apart = !home.configuration.empty();
    words.insert(words.end(), {"-D", (apart ? home.configuration : home.data).string()});
    if (apart) words.insert(words.end(), {"-c", "data_directory=" + home.data.string()});
    process::command read = c_locale_command(std::move(words));
    auto outcome = co_await process::run_command(std::move(read), limit);
    if (!outcome) co_return outcome.error();
    auto unknown = parse_unknown(outcome->output);
    if (!unknown.empty()) co_return unknown;
    const auto done =
        process::require_success(std::move(outcome), "read the configuration with the new version");
    if (!done) co_return done.error();
    co_return unknown;
}

task<result<std::vector<std::string>>> leave_unknown_out(fs::path bin_directory, server_home home,
                                                         disk_runner disk, duration limit) {
    std::vector<std::string> names;
    const auto found = co_await find_unknown_settings(bin_directory, home, limit);
    if (!found) co_return found.error();
    if (found->empty()) co_return names;
    const auto changed = co_await disk(async::job(change_files, home.data, *found), limit);
    if (!changed) co_return changed.error();
    for (const unknown_setting& each : *found) names.push_back(each.name);
    const auto left = co_await find_unknown_settings(bin_directory, home, limit);
    if (!left) co_return left.error();
    if (!left->empty())
        co_return error{errc::io, fmt::format("could not remove setting \"{}\" from \"{}\"",
                                              left->front().name, left->front().file.string())};
    co_return names;
}

}  // namespace repld::postgres
