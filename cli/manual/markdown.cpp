#include <algorithm>
#include <stdexcept>
#include <string>

#include <spdlog/fmt/fmt.h>

#include "core/strings.hpp"
#include "manual/pages.hpp"
#include "topics.hpp"

namespace repld::manual {
namespace {

// One line, in which Markdown takes no character for markup.
std::string escaped(const std::string& text) {
    std::string out;
    for (const char c : text) {
        if (std::string_view("\\`*<[|").find(c) != std::string_view::npos) out += '\\';
        out += c == '\n' ? ' ' : c;
    }
    return out;
}

std::string anchor(std::string title) {
    std::ranges::replace(title, ' ', '-');
    return to_lower(title);
}

std::string option_list(const command& c) {
    std::string text;
    for (const option& o : c.options)
        if (o.names.back() != "--help")
            text += fmt::format("- `{}`: {}\n", spelled(o), escaped(o.text));
    return text.empty() ? text : "\n" + text;
}

void collect(const command& c, std::vector<const command*>& leaves) {
    if (c.commands.empty()) leaves.push_back(&c);
    for (const command& each : c.commands) collect(each, leaves);
}

}  // namespace

std::string command_reference(const command& tree) {
    std::vector<const command*> unlisted;
    collect(tree, unlisted);
    std::string index;
    std::string body;
    for (const cli::topic& topic : cli::topics()) {
        std::vector<std::string> links;
        body += fmt::format("\n## {}\n", topic.title);
        for (const std::string& path : topic.commands) {
            const auto found = std::ranges::find_if(
                unlisted, [&path](const command* c) { return c->path == path; });
            if (found == unlisted.end())
                throw std::runtime_error("\"" + path + "\" is not a command, or is listed twice");
            const command& c = **found;
            unlisted.erase(found);
            links.push_back(fmt::format("[{}](#{})", path, anchor(path)));
            body += fmt::format("\n### {}\n{}\n{}\n```text\n{}\n```\n", path, escaped(c.text),
                                option_list(c), c.example);
        }
        index += fmt::format("- **{}:** {}\n", topic.title, fmt::join(links, ", "));
    }
    if (!unlisted.empty())
        throw std::runtime_error("\"" + unlisted.front()->path + "\" is missing in cli/topics.cpp");
    return fmt::format(
        "<!-- Generated from the options of replctl; see cli/manual/README.md. -->\n# Commands\n\n"
        "`replctl` sends each command to this host's daemon. `replctl COMMAND --help` prints the "
        "text below, and the [reference](reference.md#exit-codes) lists the exit codes.\n\n{}\n"
        "## Global options\nThese can appear before or after the command.\n{}{}",
        index, option_list(tree), body);
}

}  // namespace repld::manual
