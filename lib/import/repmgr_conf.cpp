#include "import/repmgr_conf.hpp"

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <fstream>
#include <iterator>
#include <set>
#include <system_error>

#include <spdlog/fmt/fmt.h>

#include "core/strings.hpp"
#include "core/utf8.hpp"
#include "import/conf_line.hpp"
#include "logging/redact.hpp"

namespace repld::import {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t problems_max = 50;
constexpr std::size_t key_shown_max = 200;
// A file that includes itself several times would be read billions of times within depth_max.
constexpr std::size_t includes_max = 1000;

struct reading {
    std::vector<conf_entry> entries{};
    std::vector<std::string> problems{};
    std::size_t includes = 0;
    std::size_t bytes = 0;
    bool over_limit = false;  // nothing more is read
};

void add(reading& to, std::string problem) {
    if (to.problems.size() < problems_max) to.problems.push_back(std::move(problem));
}

result<std::string> content_of(const fs::path& file) {
    std::error_code ec;
    const auto status = fs::status(file, ec);
    if (ec || !fs::exists(status))
        return error{errc::io, fmt::format("could not read \"{}\"", file.string()),
                     "The file does not exist, or its directory is not accessible."};
    if (!fs::is_regular_file(status))
        return error{errc::configuration,
                     fmt::format("\"{}\" is not a regular file", file.string())};
    if (fs::file_size(file, ec) > repmgr_conf::size_max || ec)
        return error{errc::configuration,
                     fmt::format("configuration file \"{}\" is too large", file.string()),
                     fmt::format("The maximum size is {} bytes.", repmgr_conf::size_max)};
    std::ifstream in(file, std::ios::binary);
    std::string text((std::istreambuf_iterator<char>(in)), std::istreambuf_iterator<char>());
    if (!in.good() && !in.eof())
        return error{errc::io, fmt::format("could not read \"{}\"", file.string()),
                     std::strerror(errno) + std::string(".")};
    if (text.find('\0') != std::string::npos)
        return error{errc::configuration, fmt::format("\"{}\" is not a text file", file.string()),
                     "It contains NUL bytes, as UTF-16 does. repmgr cannot read it either."};
    return text;
}

void read_text(const std::string& text, const fs::path& file, int depth, reading& to);

void stop_at_limit(const conf_entry& at, std::string_view text, reading& to) {
    // It comes first, because the list of problems may be full.
    to.problems.insert(to.problems.begin(), complaint(at, text));
    to.over_limit = true;
}

void include_file(const conf_entry& at, const fs::path& file, int depth, reading& to) {
    if (to.over_limit) return;
    if (++to.includes > includes_max)
        return stop_at_limit(at, fmt::format("more than {} files are included", includes_max), to);
    if (depth >= repmgr_conf::depth_max) {
        add(to, complaint(at, fmt::format("includes are nested more than {} deep",
                                          repmgr_conf::depth_max)));
        return;
    }
    const auto text = content_of(file);
    if (!text) {
        add(to, complaint(at, text.error().message +
                                  (text.error().detail.empty() ? "" : ". " + text.error().detail)));
        return;
    }
    to.bytes += text->size();
    if (to.bytes > repmgr_conf::size_max)
        return stop_at_limit(
            at, fmt::format("the file and its includes exceed {} bytes", repmgr_conf::size_max),
            to);
    read_text(*text, file, depth + 1, to);
}

// In the order of their names, as PostgreSQL does it; hidden files are none.
void include_folder(const conf_entry& at, const fs::path& folder, int depth, reading& to) {
    std::error_code ec;
    std::vector<fs::path> files;
    for (fs::directory_iterator it(folder, ec), end; !ec && it != end; it.increment(ec)) {
        const std::string name = it->path().filename().string();
        if (name.ends_with(".conf") && !name.starts_with(".") && !fs::is_directory(it->path()))
            files.push_back(it->path());
    }
    if (ec) {
        add(to, complaint(at, fmt::format("could not read directory \"{}\": {}", folder.string(),
                                          ec.message())));
        return;
    }
    std::sort(files.begin(), files.end());
    for (const auto& file : files) include_file(at, file, depth, to);
}

void take(conf_entry entry, const fs::path& file, int depth, reading& to) {
    const std::string directive = to_lower(entry.key);
    const bool optional = directive == "include_if_exists";
    if (directive != "include" && directive != "include_dir" && !optional) {
        to.entries.push_back(std::move(entry));
        return;
    }
    if (entry.value.empty()) {
        add(to, complaint(entry, "found nothing, expected a path"));
        return;
    }
    const fs::path path = file.parent_path() / entry.value;
    std::error_code ec;
    if (optional && !fs::exists(path, ec)) return;
    if (directive == "include_dir")
        include_folder(entry, path, depth, to);
    else
        include_file(entry, path, depth, to);
}

void read_text(const std::string& text, const fs::path& file, int depth, reading& to) {
    std::string_view rest = text;
    for (int line = 1; !rest.empty() && !to.over_limit; ++line) {
        const std::size_t end = std::min(rest.find('\n'), rest.size());
        const auto parsed = parse_conf_line(rest.substr(0, end));
        rest.remove_prefix(std::min(end + 1, rest.size()));
        conf_entry entry{parsed.key, parsed.value, file.string(), line};
        if (!parsed.problem.empty())
            add(to, complaint(entry, parsed.problem));
        else if (!parsed.key.empty())
            take(std::move(entry), file, depth, to);
    }
}

// It had "node" and "cluster", and no data_directory.
bool is_of_repmgr_3(const std::vector<conf_entry>& entries) {
    const auto has = [&](std::string_view key) {
        return std::any_of(entries.begin(), entries.end(),
                           [&](const conf_entry& e) { return e.key == key; });
    };
    return has("node") && !has("node_id");
}

error wrong(const conf_entry& at, const std::string& expected) {
    return {errc::configuration, fmt::format("invalid value in \"{}\"", at.file),
            complaint(at, fmt::format("found \"{}\", expected {}", at.value, expected))};
}

}  // namespace

bool repmgr_conf::of_version_3() const {
    return is_of_repmgr_3(all_);
}

std::string complaint(const conf_entry& at, std::string_view text) {
    std::string all = at.file + ":" + std::to_string(at.line) + ": ";
    if (!at.key.empty()) all += utf8_head(at.key, key_shown_max) + ": ";
    // The message repeats the line, which may have a connection string.
    return all + logging::redact(text);
}

result<repmgr_conf> repmgr_conf::load(const fs::path& file) {
    const auto text = content_of(file);
    if (!text) return text.error();
    return parse(*text, file);
}

result<repmgr_conf> repmgr_conf::parse(const std::string& text, const fs::path& file) {
    reading read{.bytes = text.size()};
    read_text(text, file, 0, read);
    if (!read.problems.empty()) {
        std::string detail;
        for (const auto& problem : read.problems) detail += (detail.empty() ? "" : "\n") + problem;
        return error{errc::configuration, fmt::format("\"{}\" contains errors", file.string()),
                     std::move(detail), is_of_repmgr_3(read.entries) ? of_repmgr_3 : ""};
    }
    repmgr_conf conf;
    conf.file_ = file.string();
    conf.all_ = std::move(read.entries);
    return conf;
}

std::vector<conf_entry> repmgr_conf::entries() const {
    std::vector<conf_entry> list;
    std::set<std::string_view> seen;
    for (auto entry = all_.rbegin(); entry != all_.rend(); ++entry)
        if (seen.insert(entry->key).second) list.push_back(*entry);
    std::reverse(list.begin(), list.end());
    return list;
}

const conf_entry* repmgr_conf::find(std::string_view key) const {
    const auto found =
        std::find_if(all_.rbegin(), all_.rend(), [&](const conf_entry& e) { return e.key == key; });
    return found == all_.rend() ? nullptr : &*found;
}

std::string repmgr_conf::text(std::string_view key) const {
    const auto* entry = find(key);
    return entry == nullptr ? std::string() : entry->value;
}

result<std::optional<long long>> repmgr_conf::integer(std::string_view key, long long min,
                                                      long long max) const {
    const auto* entry = find(key);
    if (entry == nullptr) return std::optional<long long>();
    long long value = 0;
    const char* const end = entry->value.data() + entry->value.size();
    const auto [stop, code] = std::from_chars(entry->value.data(), end, value);
    if (code != std::errc{} || stop != end || value < min || value > max)
        return wrong(*entry, fmt::format("an integer from {} to {}, without a unit", min, max));
    return std::optional(value);
}

result<std::optional<bool>> repmgr_conf::boolean(std::string_view key) const {
    const auto* entry = find(key);
    if (entry == nullptr) return std::optional<bool>();
    const std::string word = to_lower(entry->value);
    for (const char* yes : {"true", "t", "yes", "y", "on", "1"})
        if (word == yes) return std::optional(true);
    for (const char* no : {"false", "f", "no", "n", "off", "0"})
        if (word == no) return std::optional(false);
    return wrong(*entry, "true or false");
}

}  // namespace repld::import
