#include "features/hooks/hook_command.hpp"

#include <algorithm>

#include "config/command_line.hpp"
#include "core/utf8.hpp"

namespace repld {

namespace {

// Far below the kernel's limit for one argument.
constexpr std::size_t value_bytes_max = 8192;

std::string hook_value(char letter, const hook_facts& facts) {
    switch (letter) {
        case 'n': return std::to_string(facts.what.node);
        case 'e': return facts.what.event;
        case 's': return facts.what.successful ? "1" : "0";
        case 't': return facts.what.time;
        case 'd': return facts.what.details;
        case 'p': return facts.primary == 0 ? std::string() : std::to_string(facts.primary);
        case 'c': return facts.conninfo;
        case 'a': return facts.primary_name;
        default: return {};
    }
}

}  // namespace

process::command hook_command(const std::string& line, bool by_shell, const hook_facts& facts) {
    const auto value = [&](char letter) {
        return utf8_head(hook_value(letter, facts), value_bytes_max);
    };
    std::vector<std::string> words;
    if (const auto split = config::split_command(line); split && !by_shell)
        for (const std::string& word : *split)
            words.push_back(config::fill_placeholders(word, value));
    process::command command = by_shell ? process::shell_command(config::for_shell(line))
                                        : process::command(std::move(words));
    for (const auto& [letter, variable] : config::hook_placeholders)
        command.extra_env[std::string(variable)] = value(letter);
    return command;
}

bool is_change_of_role(const std::string& name) {
    return name == promotion_name || name == demotion_name;
}

hook_choice choose_hook(const config::hooks_section& hooks, const std::string& name) {
    hook_choice choice{"hooks.event", &hooks.event};
    if (name == promotion_name) choice = {"hooks.promotion", &hooks.promotion};
    if (name == demotion_name) choice = {"hooks.demotion", &hooks.demotion};
    const auto& wanted = hooks.events;
    const bool filtered = !is_change_of_role(name) && !wanted.empty() &&
                          std::find(wanted.begin(), wanted.end(), name) == wanted.end();
    return filtered || choice.line->empty() ? hook_choice{} : choice;
}

}  // namespace repld
