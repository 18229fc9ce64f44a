#include <algorithm>
#include <stdexcept>

#include <spdlog/fmt/fmt.h>

#include "core/settings.hpp"
#include "manual/pages.hpp"

namespace repld::manual {
namespace {

// The kind of value that the shell offers. _replctl_offer knows these words.
std::string kind_of(const command& c, const option& o) {
    const std::string& name = o.names.back();
    const std::string& value = o.argument ? name : o.value;
    if (value == "FILE" || value == "PATH") return "file";
    if (value == "DIRECTORY") return "folder";
    if (value == "FORMAT") return "format";
    if (value == "KEY=VALUE") return "assignment";
    if (value == "KEY") return "setting";
    if (value == "ACTION") return "action";
    if (value == "METHOD") return "rung";
    if (value == "NODE" || value == "MEMBER") return "member";
    // A new cluster's name is nobody's yet.
    const bool names_member = name == "--node-name" || name == "--to" || name == "--upstream";
    if (names_member || (value == "NAME" && o.argument && c.path != "cluster create"))
        return "member";
    return "nothing";
}

std::string joined(const std::vector<std::string>& words) {
    return fmt::to_string(fmt::join(words, " "));
}

struct tables {
    std::string words{};      // path -> the words that fit there
    std::string values{};     // path and option -> kind of its value
    std::string arguments{};  // path and number -> kind of the argument
};

void add(const command& c, const command& root, tables& to) {
    std::vector<std::string> words;
    for (const auto& sub : c.commands)
        words.push_back(sub.path.substr(sub.path.rfind(' ') + 1));  // npos + 1 is the beginning
    std::vector<std::string> options;
    int argument = 0;
    for (const auto& o : c.options) {
        if (o.argument) {
            to.arguments += "        '" + c.path + ":" + std::to_string(argument++) + "') REPLY='" +
                            kind_of(c, o) + "' ;;\n";
            continue;
        }
        options.push_back(o.names.back().starts_with("--") ? o.names.back() : o.names.front());
        if (o.value.empty()) continue;
        std::string pattern;
        for (const auto& name : o.names)
            pattern += (pattern.empty() ? "'" : "' | '") + c.path + ":" + name;
        to.values += "        " + pattern + "') REPLY='" + kind_of(c, o) + "' ;;\n";
    }
    if (&c != &root)
        for (const auto& o : root.options)
            if (std::find(options.begin(), options.end(), o.names.back()) == options.end())
                options.push_back(o.names.back());
    to.words += "        '" + c.path + "') REPLY='" + joined(words) + (words.empty() ? "" : " ") +
                joined(options) + "' ;;\n";
    for (const auto& sub : c.commands) add(sub, root, to);
}

std::string function(const std::string& name, const std::string& cases) {
    return name + "() {\n    REPLY=''\n    case $1 in\n" + cases + "    esac\n}\n\n";
}

}  // namespace

std::string bash_completion(const command& tree, const std::string& pattern) {
    tables t;
    add(tree, tree, t);
    std::string settings;
    for (const auto& row : list_settings(cluster_settings{}))
        settings += (settings.empty() ? "" : " ") + row.key;
    const std::string made =
        function("_replctl_commands", t.words) + function("_replctl_values", t.values) +
        function("_replctl_arguments", t.arguments) + "_replctl_settings='" + settings + "'\n";
    const std::string mark = "@tables@\n";
    const auto at = pattern.find(mark);
    if (at == std::string::npos) throw std::runtime_error("there is no line \"@tables@\"");
    return pattern.substr(0, at) + made + pattern.substr(at + mark.size());
}

}  // namespace repld::manual
