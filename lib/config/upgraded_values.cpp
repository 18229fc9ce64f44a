#include "config/upgraded_values.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>

#include <spdlog/fmt/fmt.h>

#include "platform/files.hpp"

namespace repld::config {

namespace fs = std::filesystem;

namespace {

constexpr std::string_view upgraded_first_line = "repld-upgraded 1";
constexpr const char* upgraded_name = "repld.yaml.upgraded";
constexpr std::size_t upgraded_bytes_max = 256 * 1024;
constexpr std::size_t version_bytes_max = 64;
constexpr std::string_view data_key = "data_directory";

std::string* command_called(service_commands& service, std::string_view key) {
    if (key == "start") return &service.start;
    if (key == "stop") return &service.stop;
    if (key == "restart") return &service.restart;
    if (key == "reload") return &service.reload;
    if (key == "promote") return &service.promote;
    return nullptr;
}

std::string next_line(std::string_view& rest) {
    const auto end = std::min(rest.find('\n'), rest.size());
    std::string line(rest.substr(0, end));
    rest.remove_prefix(std::min(end + 1, rest.size()));
    return line;
}

int number_of(const std::string& text) {
    int number = 0;
    const auto [end, failed] = std::from_chars(text.data(), text.data() + text.size(), number);
    return failed == std::errc{} ? number : 0;
}

// 0: there is no server.
int version_in(const fs::path& data_directory) {
    const auto text = platform::read_file(data_directory / "PG_VERSION", version_bytes_max);
    return text ? number_of(*text) : 0;
}

// One record for each upgrade. Nothing: one of them is damaged, or of a later format.
std::optional<std::vector<upgraded_values>> decode_all(std::string_view content) {
    const std::string next = "\n" + std::string(upgraded_first_line) + "\n";
    std::vector<upgraded_values> all;
    do {
        const auto end = content.find(next);
        const std::size_t length = end == std::string_view::npos ? content.size() : end + 1;
        auto one = decode_upgraded(content.substr(0, length));
        if (!one) return std::nullopt;
        all.push_back(std::move(*one));
        content.remove_prefix(length);
    } while (!content.empty());
    return all;
}

// The oldest upgrade first. None where there is no file, or another user's.
result<std::vector<upgraded_values>> read_upgraded(const fs::path& state_directory) {
    const fs::path file = state_directory / upgraded_name;
    if (::access(file.c_str(), R_OK) != 0) return std::vector<upgraded_values>();
    const auto text = platform::read_file(file, upgraded_bytes_max);
    auto all = text ? decode_all(*text) : std::nullopt;
    if (all) return std::move(*all);
    return error{errc::corrupt, fmt::format("could not read \"{}\"", file.string()),
                 text ? "The file is corrupt or was written by a newer version of repld. It "
                        "overrides repld.yaml after a PostgreSQL upgrade."
                      : text.error().message,
                 "Update data_directory and the service commands in repld.yaml for the current "
                 "PostgreSQL version, then remove the file."};
}

}  // namespace

std::string encode(const upgraded_values& values) {
    std::string text =
        std::string(upgraded_first_line) + "\n" + std::to_string(values.version) + "\n";
    for (const upgraded_value& each : values.list)
        text += each.key + "\n" + each.before + "\n" + each.now + "\n";
    return text;
}

std::optional<upgraded_values> decode_upgraded(std::string_view content) {
    if (!content.ends_with('\n') || next_line(content) != upgraded_first_line) return std::nullopt;
    upgraded_values values;
    values.version = number_of(next_line(content));
    if (values.version <= 0) return std::nullopt;
    while (!content.empty()) {
        upgraded_value each;
        each.key = next_line(content);
        if (content.empty()) return std::nullopt;
        each.before = next_line(content);
        if (content.empty()) return std::nullopt;
        each.now = next_line(content);
        values.list.push_back(std::move(each));
    }
    return values;
}

upgraded_values followed_by(upgraded_values earlier, const upgraded_values& later) {
    for (const upgraded_value& next : later.list) {
        bool known = false;
        for (upgraded_value& each : earlier.list) {
            if (each.key != next.key) continue;
            if (each.now == next.before) each.now = next.now;
            known = known || each.before == next.before;
            if (each.before == next.before) each.now = next.now;
        }
        if (!known) earlier.list.push_back(next);
    }
    earlier.version = later.version;
    return earlier;
}

void put_upgraded(postgres_section& postgres, const upgraded_values& values) {
    const postgres_section read = postgres;
    service_commands before = read.service;
    for (const upgraded_value& each : values.list) {
        if (each.key == data_key) {
            if (read.data_directory.string() == each.before) postgres.data_directory = each.now;
            continue;
        }
        const std::string* was = command_called(before, each.key);
        if (was != nullptr && *was == each.before && !was->empty())
            *command_called(postgres.service, each.key) = each.now;
    }
}

result<void> note_upgraded(const fs::path& state_directory, const upgraded_values& values) {
    std::vector<upgraded_values> all;
    if (auto known = read_upgraded(state_directory)) all = std::move(*known);
    // Somebody has gone back to a version before these.
    while (!all.empty() && all.back().version > values.version) all.pop_back();
    const bool again = !all.empty() && all.back().version == values.version;
    if (again)
        all.back() = followed_by(all.back(), values);
    else
        all.push_back(values);
    std::string text;
    for (const upgraded_values& each : all) text += encode(each);
    return platform::write_file_durably(state_directory / upgraded_name, text, S_IRUSR | S_IWUSR);
}

result<void> use_upgraded(host_config& read) {
    if (!read.postgres) return {};
    postgres_section& values = *read.postgres;
    const auto all = read_upgraded(read.paths.state);
    std::optional<postgres_section> serving;
    if (version_in(values.data_directory) != 0) serving = values;
    // A file that names the present data needs no record.
    if (!all && !serving) return all.error();
    if (!all) return {};
    for (const upgraded_values& each : *all) {
        const fs::path before = values.data_directory;
        put_upgraded(values, each);
        const int there = version_in(values.data_directory);
        // A standby's old data move to the new place before a clone replaces them.
        const bool moved = there != 0 && values.data_directory != before;
        if (moved || there >= each.version) serving = values;
    }
    if (serving) values = std::move(*serving);
    return {};
}

std::vector<fs::path> data_directories(const host_config& c) {
    std::vector<fs::path> found;
    const auto add = [&found](const fs::path& path) {
        if (std::find(found.begin(), found.end(), path) == found.end()) found.push_back(path);
    };
    if (c.postgres) add(c.postgres->data_directory);
    const auto all = read_upgraded(c.paths.state);
    if (!all) return found;
    for (const upgraded_values& upgrade : *all)
        for (const upgraded_value& each : upgrade.list)
            if (each.key == data_key) add(each.before);
    return found;
}

}  // namespace repld::config
