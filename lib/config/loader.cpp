#include "config/loader.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "config/accepted.hpp"
#include "config/event_names.hpp"
#include "config/problem.hpp"
#include "config/sections.hpp"
#include "config/typed_text.hpp"
#include "config/upgraded_values.hpp"
#include "config/yaml_tree.hpp"
#include "core/strings.hpp"
#include "core/utf8.hpp"

namespace repld::config {
namespace {

// Probable mistakes in a repld.yaml that is valid all the same. Released versions accepted them,
// so they are warnings. Pure.

void warn_of_events(const yaml_node& value, std::vector<problem>& warnings) {
    const auto names = split_words(event_names);
    const std::vector<std::string_view> known(names.begin(), names.end());
    const auto typed = accept_events(value.text);
    if (!typed) return;
    for (const std::string& name : *typed) {
        if (std::find(known.begin(), known.end(), name) != known.end()) continue;
        const std::string meant(nearest(name, known));
        add_problem(warnings,
                    {value.line, "hooks.events",
                     fmt::format("unknown event \"{}\", so the hook never runs for it; {}", name,
                                 meant.empty() ? "docs/reference.md lists all events"
                                               : fmt::format("did you mean \"{}\"?", meant))});
    }
}

void warn_below(const yaml_node& node, const std::string& key, std::vector<problem>& warnings) {
    if (key == "hooks.events") warn_of_events(node, warnings);
    if (has_lookalike(node.text))
        add_problem(warnings, {node.line, key,
                               "the value contains a no-break space, a curly quote or an invisible "
                               "character, which is taken literally; retype it if it was pasted"});
    for (const yaml_node& item : node.items) warn_below(item, key, warnings);
    for (const yaml_entry& entry : node.entries)
        warn_below(entry.value, key.empty() ? entry.key : key + "." + entry.key, warnings);
}

struct keyed_line {
    std::size_t depth = 0;
    bool commented = false;
    std::string_view key{};  // empty: the line has none
};

keyed_line read_keyed_line(std::string_view line) {
    keyed_line read;
    read.depth = std::min(line.find_first_not_of(' '), line.size());
    read.commented = line.substr(read.depth).starts_with('#');
    line.remove_prefix(std::min(line.find_first_not_of("# "), line.size()));
    const auto end = line.find_first_not_of("abcdefghijklmnopqrstuvwxyz_");
    if (end != std::string_view::npos && line[end] == ':') read.key = line.substr(0, end);
    return read;
}

// Unknown names in hooks.events, and values with characters that look like plain ones.
void warn_of_values(const yaml_node& root, std::vector<problem>& warnings) {
    warn_below(root, "", warnings);
}

// Keys that were uncommented without their section, and so landed in the one above.
void warn_of_commented_sections(const std::vector<std::string>& lines,
                                std::vector<problem>& warnings) {
    keyed_line heading;  // the last commented section, while its lines go on
    int heading_number = 0;
    int number = 0;
    std::vector<keyed_line> parents;
    for (const std::string_view raw : lines) {
        ++number;
        const keyed_line line = read_keyed_line(raw);
        if (line.key.empty()) continue;
        if (line.commented) {
            if (keys_of_section(line.key).empty()) continue;
            heading = line;
            heading_number = number;
            continue;
        }
        if (line.depth <= heading.depth) heading = {};
        std::erase_if(parents, [&](const keyed_line& p) { return p.depth >= line.depth; });
        const auto keys = keys_of_section(heading.key);
        if (!parents.empty() && parents.back().key != heading.key &&
            std::find(keys.begin(), keys.end(), line.key) != keys.end())
            add_problem(
                warnings,
                {number, std::string(line.key),
                 fmt::format(
                     "is read as a key of \"{}\", because \"{}:\" on line {} is commented out",
                     parents.back().key, heading.key, heading_number)});
        parents.push_back(line);
    }
}

void name_slips(const std::vector<std::string>& lines, std::vector<problem>& problems) {
    const auto slip_at = [&lines](int line) {
        const auto index = static_cast<std::size_t>(line - 1);
        return index < lines.size() ? slip_in(lines[index]) : std::string_view();
    };
    for (problem& p : problems) {
        if (const auto slip = slip_at(p.line); !slip.empty()) p.text += fmt::format("; {}", slip);
        // A line that is not "key: value" often becomes a syntax error only in the next one.
        else if (const auto before = slip_at(p.line - 1); p.key.empty() && !before.empty())
            p.text += fmt::format("; line {}: {}", p.line - 1, before);
    }
}

struct open_file {
    int descriptor = -1;
    ~open_file() {
        if (descriptor >= 0) ::close(descriptor);
    }
};

error unreadable(const std::string& file, int code) {
    return {
        errc::io,
        fmt::format("could not read configuration file \"{}\": {}", file,
                    std::generic_category().message(code)),
        "",
        code == ENOENT
            ? "Specify the file with --config or REPLD_CONFIG, or create it with \"replctl setup\"."
        : code == EACCES
            ? "Root and the user that runs repld must be able to read it; others use sudo."
            : ""};
}

error unfit(const std::string& file, std::string detail) {
    return {errc::configuration, fmt::format("\"{}\" is not a configuration file", file),
            std::move(detail), ""};
}

result<std::string> read_file(const std::string& file) {
    // Non-blocking, so that a fifo in the place of the file is refused rather than waited for.
    open_file input{::open(file.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
    if (input.descriptor < 0) return unreadable(file, errno);
    struct stat status {};
    if (::fstat(input.descriptor, &status) != 0) return unreadable(file, errno);
    if (S_ISDIR(status.st_mode)) {
        error why = unfit(file, "It is a directory.");
        why.hint =
            "Specify the file of one cluster. Only repld accepts a directory, and it must contain "
            "a *.yaml file.";
        return why;
    }
    if (!S_ISREG(status.st_mode)) return unfit(file, "It is not a regular file.");
    std::string text;
    std::array<char, 8192> block{};
    while (text.size() <= file_size_max) {
        const auto got = ::read(input.descriptor, block.data(), block.size());
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) return unreadable(file, errno);
        if (got == 0) return text;
        text.append(block.data(), static_cast<std::size_t>(got));
    }
    return unfit(file, fmt::format("It is larger than {} kB.", file_size_max / 1024));
}

}  // namespace

std::filesystem::path find_file(const std::optional<std::string>& command_line) {
    if (command_line) return *command_line;
    const char* const named = std::getenv("REPLD_CONFIG");
    if (named != nullptr && *named != '\0') return named;
    return "/etc/repld/repld.yaml";
}

outcome parse(const std::string& bytes, const conninfo_check& check) {
    outcome o;
    const auto document = parse_yaml(bytes, o.problems);
    if (document.syntax_ok) o.value = read_sections(document.root, check, o.problems);
    if (o.problems.empty()) warn_of_values(document.root, o.warnings);
    // Only for advice, which a file in UTF-16 or UTF-32 goes without.
    const auto lines = split_lines(without_bom(bytes));
    name_slips(lines, o.problems);
    warn_of_commented_sections(lines, o.problems.empty() ? o.warnings : o.problems);
    std::stable_sort(o.problems.begin(), o.problems.end(),
                     [](const problem& a, const problem& b) { return a.line < b.line; });
    return o;
}

result<host_config> load(const std::filesystem::path& file, const conninfo_check& check) {
    auto text = read_file(file.string());
    if (!text) return std::move(text).error();
    auto o = parse(*text, check);
    if (!o.problems.empty()) return to_error(file.string(), std::move(o.problems));
    o.value.file = file;
    for (const problem& p : o.warnings) o.value.warnings.push_back(to_string(file.string(), p));
    o.value.text = std::move(*text);
    if (auto used = use_upgraded(o.value); !used) return std::move(used).error();
    return std::move(o.value);
}

}  // namespace repld::config
