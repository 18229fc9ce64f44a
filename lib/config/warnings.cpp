#include "config/warnings.hpp"

#include <algorithm>
#include <string>

#include "config/accepted.hpp"
#include "config/event_names.hpp"
#include "config/typed_text.hpp"

namespace repld::config {

namespace {

std::vector<std::string_view> split_at(char separator, std::string_view text) {
    std::vector<std::string_view> parts;
    while (!text.empty()) {
        parts.push_back(text.substr(0, text.find(separator)));
        text.remove_prefix(std::min(parts.back().size() + 1, text.size()));
    }
    return parts;
}

void warn_of_events(const yaml_node& value, std::vector<problem>& warnings) {
    const auto known = split_at(' ', event_names);
    const auto typed = accept_events(value.text);
    if (!typed) return;
    for (const std::string& name : *typed) {
        if (std::find(known.begin(), known.end(), name) != known.end()) continue;
        const std::string meant(nearest(name, known));
        add_problem(warnings,
                    {value.line, "hooks.events",
                     "no event is called \"" + name + "\", so the hook never runs for it; " +
                         (meant.empty() ? "the manual's reference lists all events"
                                        : "did you mean \"" + meant + "\"?")});
    }
}

void warn_below(const yaml_node& node, const std::string& key, std::vector<problem>& warnings) {
    if (key == "hooks.events") warn_of_events(node, warnings);
    if (plain_text(node.text) != node.text)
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

}  // namespace

void warn_of_values(const yaml_node& root, std::vector<problem>& warnings) {
    warn_below(root, "", warnings);
}

void warn_of_commented_sections(std::string_view text, std::vector<problem>& warnings) {
    keyed_line heading;  // the last commented section, while its lines go on
    int heading_number = 0;
    int number = 0;
    std::vector<keyed_line> parents;
    for (const std::string_view raw : split_at('\n', text)) {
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
            add_problem(warnings,
                        {number, std::string(line.key),
                         "is read as a key of \"" + std::string(parents.back().key) +
                             "\", because \"" + std::string(heading.key) + ":\" in line " +
                             std::to_string(heading_number) + " is commented out"});
        parents.push_back(line);
    }
}

}  // namespace repld::config
