#include "features/remote/remote_policy.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "core/strings.hpp"

namespace repld {

namespace {

struct remote_rule {
    std::string_view command;
    bool only_reads;
    std::string_view arguments;  // separated by spaces; none may hold a command or a path
};

constexpr auto remote_rules = std::to_array<remote_rule>({
    {"node status", true, ""},
    {"node check", true, "lag_warning lag_critical archive_ready_warning archive_ready_critical"},
    {"node service", false, "list action checkpoint failover force dry_run"},
    {"node rejoin", false, "allow wait_seconds dry_run"},
    {"standby clone", false,
     "from verify max_rate compress discard in_place accept_data_loss save force wait_seconds "
     "dry_run"},
    {"node sync", false, "from removals dry_run"},
});

const remote_rule* find_remote_rule(std::string_view command) {
    const auto* const found = std::ranges::find(remote_rules, command, &remote_rule::command);
    return found != remote_rules.end() ? found : nullptr;
}

std::string option_for(std::string key) {
    if (key == "tablespaces") return "--tablespace-mapping";
    if (key == "wait_seconds") return "--wait";
    std::ranges::replace(key, '_', '-');
    return "--" + key;
}

// Such a command acts on the node where it is typed, so advice has to say where that is.
bool acts_where_typed(std::string_view words) {
    constexpr auto beginnings = std::to_array<std::string_view>(
        {"node ", "daemon ", "standby clone", "standby follow", "standby replay"});
    return std::ranges::any_of(beginnings, [&](auto each) { return words.starts_with(each); });
}

std::string name_node(std::string text, const std::string& node) {
    const std::string quoted = fmt::format(R"("{}")", node);
    for (const std::string_view phrase : {"this node", "This node"})
        for (auto at = text.find(phrase); at != std::string::npos;
             at = text.find(phrase, at + quoted.size()))
            text.replace(at, phrase.size(), (phrase.front() == 'T' ? "Node " : "node ") + quoted);
    constexpr std::string_view opening = "\"replctl ";
    for (auto at = text.find(opening); at != std::string::npos; at = text.find(opening, at)) {
        at += opening.size();
        const auto end = text.find('"', at);
        // After a space, the quote opens the value of an option.
        if (end == std::string::npos || text[end - 1] == ' ') continue;
        const std::string_view command = std::string_view(text).substr(at, end - at);
        const std::string_view rest = std::string_view(text).substr(end + 1);
        if (acts_where_typed(command) && command.find("--node") == std::string_view::npos &&
            !rest.starts_with(" on ") && !rest.starts_with(" there"))
            text.insert(end + 1, " on " + quoted);
    }
    return text;
}

}  // namespace

std::optional<error> refuse_remote(const std::string& command, const json& arguments,
                                   node_role sender) {
    const remote_rule* const rule = find_remote_rule(command);
    if (rule == nullptr || !arguments.is_object())
        return error{errc::refused, fmt::format(R"("{}" cannot be run on another node)", command)};
    if (!rule->only_reads && sender != node_role::data)
        return error{errc::refused,
                     fmt::format(R"(a witness cannot run "{}" on another node)", command),
                     R"(It may only read, with "node status" and "node check".)",
                     "Run the command on a data node."};
    const std::vector<std::string> allowed = split_words(rule->arguments);
    for (const auto& argument : arguments.items())
        if (std::ranges::find(allowed, argument.key()) == allowed.end())
            return error{
                errc::refused,
                fmt::format("{} cannot be sent to another node", option_for(argument.key())),
                "A request to another node never carries a command or a path.",
                argument.key() == "command"
                    ? "Set postgres.clone_command in that node's repld.yaml, or log in there."
                    : "Log in to that node, and run the command there."};
    return std::nullopt;
}

std::optional<std::string> describe_remote_change(const std::string& command,
                                                  const json& arguments) {
    const auto is_on = [&](const char* key) { return arguments.value(key, json()) == true; };
    const remote_rule* const rule = find_remote_rule(command);
    if (rule == nullptr || rule->only_reads || is_on("dry_run") || is_on("list"))
        return std::nullopt;
    std::string text = command;
    for (const auto& argument : arguments.items()) {
        const json& value = argument.value();
        if (value == false || argument.key() == "removals") continue;
        text += " " + option_for(argument.key());
        if (value != true)
            text += " " + (value.is_string() ? value.get<std::string>() : value.dump());
    }
    return text;
}

json name_node_in_reply(json reply, const std::string& node) {
    const auto rewrite = [&node](json& text) {
        if (text.is_string()) text = name_node(text.get<std::string>(), node);
    };
    for (const char* path : {"/error/message", "/error/detail", "/error/hint", "/notices",
                             "/result/text", "/result/steps"}) {
        const json::json_pointer at(path);
        if (!reply.contains(at)) continue;
        // A single value is a range of one.
        for (json& each : reply[at]) rewrite(each);
    }
    return reply;
}

}  // namespace repld
