#include "operations/restore/backup_tool.hpp"

#include <cctype>
#include <sstream>

#include "config/command_line.hpp"

namespace repld {

using config::backup_tool;

namespace {

std::string tool_call(const config::backup_section& tool, const char* program) {
    return program + (tool.options.empty() ? std::string() : " " + tool.options);
}

bool ends_a_name(std::string_view text, std::size_t at) {
    return at >= text.size() || (std::isalnum(static_cast<unsigned char>(text[at])) == 0 &&
                                 std::string_view("_-.").find(text[at]) == std::string_view::npos);
}

// As a whole name: "/mnt/archive" is not in "/mnt/archive2/%f".
bool has_name(std::string_view text, std::string_view name) {
    for (auto at = text.find(name); at != std::string_view::npos; at = text.find(name, at + 1)) {
        const bool begins = at == 0 || ends_a_name(text, at - 1);
        if (begins && ends_a_name(text, at + name.size())) return true;
    }
    return false;
}

}  // namespace

std::string shell_word(std::string_view text) {
    std::string out = "'";
    for (const char c : text) out += c == '\'' ? std::string("'\\''") : std::string(1, c);
    return out + "'";
}

std::string list_line(const config::backup_section& tool) {
    const std::string name = shell_word(tool.name);
    switch (tool.tool) {
        case backup_tool::none: break;
        case backup_tool::pgbackrest:
            return tool_call(tool, "pgbackrest") + " --stanza=" + name + " info --output=json";
        case backup_tool::barman: {
            const std::string barman = tool_call(tool, "barman");
            // Only show-backup has the position and the tablespaces of a backup.
            return "all=$(" + barman + " list-backups --minimal " + name +
                   ") || exit; for b in $all; do " + barman + " -f json show-backup " + name +
                   " \"$b\" || exit; done";
        }
        case backup_tool::command: return tool.list;
    }
    return {};
}

std::string restore_line(const config::backup_section& tool, const backup& chosen,
                         const std::filesystem::path& folder, const std::filesystem::path& spaces,
                         timeline_id timeline) {
    const std::string label = shell_word(chosen.label);
    const std::string to = shell_word(folder.string());
    const std::string name = shell_word(tool.name);
    switch (tool.tool) {
        case backup_tool::none: break;
        case backup_tool::pgbackrest: {
            // 2.60 fails on a page that was already damaged in the cluster; repld warns instead.
            // Earlier versions would reject the option, but ignore the variable.
            const std::string lenient = chosen.bad_pages ? "PGBACKREST_CHECKSUM_PAGE_ERROR=n " : "";
            // Since 2.55 it refuses a backup that does not lead to the target timeline, by default
            // the latest. repld sets the recovery target afterwards.
            return lenient + tool_call(tool, "pgbackrest") + " --stanza=" + name +
                   " --pg1-path=" + to + " --set=" + label +
                   " --tablespace-map-all=" + shell_word(spaces.string()) +
                   " --target-timeline=" + (timeline != 0 ? std::to_string(timeline) : "current") +
                   " --log-level-console=detail restore";
        }
        case backup_tool::barman: {
            std::string line = tool_call(tool, "barman") + " recover --get-wal";
            for (const std::string& space : chosen.tablespaces)
                line += " --tablespace " + shell_word(space + ":" + (spaces / space).string());
            return line + " " + name + " " + label + " " + to;
        }
        case backup_tool::command:
            return config::fill_placeholders(tool.restore, [&](char letter) {
                return letter == 'b' ? label : letter == 'd' ? to : shell_word(spaces.string());
            });
    }
    return {};
}

bool places_tablespaces(const config::backup_section& tool) {
    return tool.tool != backup_tool::command || tool.restore.find("%t") != std::string::npos;
}

std::string wal_line(const config::backup_section& tool) {
    switch (tool.tool) {
        case backup_tool::none:
        case backup_tool::pgbackrest: break;
        case backup_tool::barman:
            // -P: with streamed WAL the newest segment exists only as a partial file.
            return tool_call(tool, "barman") + " get-wal -P " + shell_word(tool.name) +
                   " %f > \"%p\"";
        case backup_tool::command: return tool.wal;
    }
    return {};
}

bool names_archive(std::string_view command, const config::backup_section& tool) {
    switch (tool.tool) {
        case backup_tool::none: return false;
        case backup_tool::pgbackrest:
            return command.find("pgbackrest") != std::string_view::npos &&
                   has_name(command, tool.name);
        case backup_tool::barman: return has_name(command, tool.name);
        case backup_tool::command: break;
    }
    // The folders of the words with "%f": "cp /mnt/archive/%f %p".
    std::istringstream words(tool.wal);
    for (std::string word; words >> word;) {
        const auto begin = word.find('/');
        const auto end = word.rfind("/%f");
        if (begin == std::string::npos || end == std::string::npos || end <= begin) continue;
        if (has_name(command, std::string_view(word).substr(begin, end - begin))) return true;
    }
    return false;
}

}  // namespace repld
