#include "operations/restore/backups.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <nlohmann/json.hpp>
#include <sstream>

#include "config/command_line.hpp"
#include "core/quoting.hpp"
#include "core/utf8.hpp"
#include "postgres/server/programs.hpp"

namespace repld {

namespace {

using tool_json = nlohmann::json;

constexpr std::int64_t second_us = 1'000'000;
constexpr std::size_t timeline_digits = 8;

// Whole seconds, cut off.
std::int64_t end_of_second(std::int64_t seconds) {
    return (seconds + 1) * second_us;
}

std::int64_t number_of(const tool_json& value) {
    if (value.is_number()) return value.get<std::int64_t>();
    std::int64_t number = 0;
    if (!value.is_string()) return number;
    const auto& text = value.get_ref<const std::string&>();
    std::from_chars(text.data(), text.data() + text.size(), number);
    return number;
}

std::int64_t number_at(const tool_json& object, const char* key) {
    return object.is_object() && object.contains(key) ? number_of(object[key]) : 0;
}

tool_json part_of(const tool_json& object, const char* key) {
    return object.is_object() ? object.value(key, tool_json()) : tool_json();
}

std::string text_at(const tool_json& object, const char* key) {
    const tool_json value = part_of(object, key);
    return value.is_string() ? value.get<std::string>() : std::string();
}

// "000000010000000000000002"
timeline_id timeline_of(const std::string& segment) {
    timeline_id timeline = 0;
    if (segment.size() > timeline_digits)
        std::from_chars(segment.data(), segment.data() + timeline_digits, timeline, 16);
    return timeline;
}

struct listing {
    wanted_data wanted{};
    std::vector<backup> found{};
    std::string skipped{};     // describes the last backup of other data
    std::string unreadable{};  // the tool's reason

    // `system` and `major`: 0 if the tool does not say.
    void add(backup b, std::uint64_t system, int major) {
        const auto differ = [](auto one, auto other) {
            return one != 0 && other != 0 && one != other;
        };
        if (differ(system, wanted.system_identifier) || differ(major, wanted.major))
            skipped = fmt::format("Backup \"{}\" is from PostgreSQL {}, system identifier {}.",
                                  b.label, major, system);
        else
            found.push_back(std::move(b));
    }
};

// `info` exits with 0 even if it cannot read a repository.
std::string repository_errors(const tool_json& stanza) {
    constexpr std::int64_t no_valid_backups = 2;
    const tool_json repositories = part_of(stanza, "repo");
    std::string errors;
    for (const tool_json& each : repositories.empty() ? tool_json::array({stanza}) : repositories) {
        const tool_json status = part_of(each, "status");
        const auto code = number_at(status, "code");
        if (code == 0 || code == no_valid_backups) continue;
        errors += fmt::format("{}pgBackRest reports for stanza \"{}\" in repo{}: {}.",
                              errors.empty() ? "" : " ", text_at(stanza, "name"),
                              std::max<std::int64_t>(number_at(each, "key"), 1),
                              text_at(status, "message"));
    }
    return errors;
}

// Each repository numbers the databases of a stanza by itself.
tool_json database_of(const tool_json& stanza, const tool_json& entry) {
    const tool_json its = part_of(entry, "database");
    for (const tool_json& db : part_of(stanza, "db"))
        if (number_at(db, "id") == number_at(its, "id") &&
            number_at(db, "repo-key") == number_at(its, "repo-key"))
            return db;
    return tool_json::object();
}

void add_pgbackrest(const tool_json& stanza, listing& list) {
    list.unreadable += repository_errors(stanza);
    for (const tool_json& each : part_of(stanza, "backup")) {
        const tool_json times = part_of(each, "timestamp");
        backup b;
        b.label = each.at("label").get<std::string>();
        b.ended_us = end_of_second(number_at(times, "stop"));
        b.seconds = number_at(times, "stop") - number_at(times, "start");
        b.bytes = static_cast<std::uint64_t>(number_at(part_of(each, "info"), "size"));
        b.bad_pages = part_of(each, "error") == true;  // failed backups are not listed at all
        const auto stop = parse_lsn(text_at(part_of(each, "lsn"), "stop"));
        if (stop) b.stop = {timeline_of(text_at(part_of(each, "archive"), "stop")), *stop};
        const tool_json db = database_of(stanza, each);
        list.add(std::move(b), db.value("system-id", std::uint64_t{0}),
                 static_cast<int>(number_at(db, "version")));
    }
}

void add_barman(const tool_json& each, listing& list) {
    constexpr std::int64_t per_major = 10000;
    if (each.value("status", std::string("DONE")) != "DONE") return;
    const tool_json inner = part_of(each, "base_backup_information");
    const tool_json& times = inner.is_object() ? inner : each;
    backup b;
    b.label = each.at("backup_id").get<std::string>();
    b.ended_us = end_of_second(number_at(times, "end_time_timestamp"));
    b.seconds = number_at(times, "copy_time_seconds");
    // The name of the size depends on Barman's version.
    b.bytes = static_cast<std::uint64_t>(
        std::max({number_at(each, "cluster_size_bytes"), number_at(times, "backup_size_bytes"),
                  number_at(times, "disk_usage_bytes"), number_at(times, "size_bytes")}));
    if (const auto stop = parse_lsn(text_at(times, "end_lsn")))
        b.stop = {static_cast<timeline_id>(number_at(times, "timeline")), *stop};
    for (const tool_json& space : part_of(each, "tablespaces"))
        if (space.is_object()) b.tablespaces.push_back(text_at(space, "name"));
    list.add(std::move(b), static_cast<std::uint64_t>(number_at(each, "system_id")),
             static_cast<int>(number_at(each, "postgresql_version") / per_major));
}

void add_document(const tool_json& document, listing& list) {
    if (document.is_array()) {
        for (const tool_json& stanza : document) add_pgbackrest(stanza, list);
        return;
    }
    for (const auto& [server, value] : document.items()) {
        if (value.is_array())
            for (const tool_json& each : value) add_barman(each, list);
        else if (value.is_object() && value.contains("backup_id"))
            add_barman(value, list);
    }
}

result<void> add_line(std::string_view line, std::vector<backup>& found) {
    const auto blank = line.find(' ');
    std::int64_t seconds = 0;
    const char* const end = line.data() + std::min(blank, line.size());
    const auto [stop, wrong] = std::from_chars(line.data(), end, seconds);
    const bool whole = wrong == std::errc{} && (stop == end || *stop == '.');
    const auto label = blank == std::string_view::npos ? blank : line.find_first_not_of(' ', blank);
    if (!whole || label == std::string_view::npos)
        return error{errc::io, "could not parse the list of backups",
                     fmt::format("Invalid line: \"{}\".", utf8_head(line, 200)),
                     "Each line must contain the backup's end time in seconds since 1970, a space, "
                     "and the label for %b."};
    backup b;
    b.label = std::string(line.substr(label));
    b.ended_us = end_of_second(seconds);
    found.push_back(std::move(b));
    return {};
}

bool is_document(std::string_view line) {
    return line.starts_with('[') || line.starts_with('{');
}

error none_fits(const std::vector<backup>& known, const restore_target& target) {
    const backup& oldest = known.front();
    return {
        errc::refused, fmt::format("no backup is old enough to reach {}", describe(target)),
        fmt::format(
            "The oldest backup, \"{}\", ended at {}{}.", oldest.label, utc_text(oldest.ended_us),
            (oldest.stop.end.valid() ? fmt::format(", WAL position {}", to_string(oldest.stop.end))
                                     : ""))};
}

bool ends_after(const backup& b, const restore_target& target) {
    if (target.is == restore_target::kind::time) return b.ended_us > target.time_us;
    return target.is == restore_target::kind::position && b.stop.end > target.position;
}

result<std::vector<backup>> named_backup(const std::vector<backup>& known,
                                         const restore_target& target, const std::string& label) {
    std::string there;
    for (const backup& b : known) {
        there += (there.empty() ? "" : ", ") + b.label;
        if (b.label != label) continue;
        // The time of an entry without a position may be that of a later copy.
        if (!b.stop.end.valid() || !ends_after(b, target)) return std::vector<backup>{b};
        return error{errc::refused,
                     fmt::format("cannot reach {} from backup \"{}\"", describe(target), label),
                     fmt::format("The backup ended after the target, at {}, WAL position {}.",
                                 utc_text(b.ended_us), to_string(b.stop.end)),
                     "Specify an earlier backup, or omit --backup."};
    }
    return error{errc::usage, fmt::format("backup \"{}\" does not exist", label),
                 fmt::format("Available backups: {}.", there)};
}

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

result<std::vector<backup>> parse_backups(std::string_view text, const wanted_data& wanted) {
    listing list{wanted};
    std::vector<backup>& found = list.found;
    std::string_view rest = text;
    while (!rest.empty()) {
        const auto end = rest.find('\n');
        const std::string_view line = rest.substr(0, end);
        if (is_document(line)) break;  // warnings may come before
        rest.remove_prefix(end == std::string_view::npos ? rest.size() : end + 1);
    }
    try {
        std::istringstream documents{std::string(rest)};
        while (documents >> std::ws && !documents.eof()) {
            tool_json document;
            documents >> document;
            add_document(document, list);
        }
    } catch (const tool_json::exception& e) {
        return error{errc::io, "could not parse the list of backups", e.what()};
    }
    if (rest.empty()) {
        std::istringstream lines{std::string(text)};
        for (std::string line; std::getline(lines, line);)
            if (line.find_first_not_of(" \t\r") != std::string::npos)
                if (auto added = add_line(line, found); !added) return added.error();
    }
    if (found.empty() && !list.unreadable.empty())
        return error{errc::io, "could not read the backup repository", list.unreadable,
                     "Check that it is mounted and readable on this host, and that postgres.backup "
                     "in repld.yaml names the right stanza."};
    if (found.empty() && !list.skipped.empty())
        return error{errc::refused, "all backups are from another cluster or major version",
                     list.skipped,
                     "To restore another cluster's backup, or one from before a major upgrade, use "
                     "--new-cluster on a host that has that version and is not in a cluster; see "
                     "docs/restore.md."};
    std::stable_sort(found.begin(), found.end(),
                     [](const backup& a, const backup& b) { return a.ended_us < b.ended_us; });
    return found;
}

result<std::vector<backup>> choose_backups(const std::vector<backup>& known,
                                           const restore_target& target, const std::string& label,
                                           const postgres::history_check& history) {
    if (known.empty())
        return error{errc::refused, "there is no backup to restore from", "",
                     "Take a backup first; see docs/backup.md."};
    if (!label.empty()) return named_backup(known, target, label);
    std::vector<backup> usable;
    const backup* elsewhere = nullptr;  // early enough, but on another branch
    for (const backup& b : known) {
        if (ends_after(b, target)) continue;
        if (b.stop.end.valid() && history && !history(b.stop).empty())
            elsewhere = &b;
        else
            usable.push_back(b);
    }
    if (usable.empty() && elsewhere != nullptr)
        return error{
            errc::refused, fmt::format("no backup can reach {}", describe(target)),
            fmt::format("Backup \"{}\" is on timeline {}, which the cluster has abandoned.",
                        elsewhere->label, elsewhere->stop.timeline),
            fmt::format("To restore that timeline, add --timeline {}.", elsewhere->stop.timeline)};
    if (usable.empty()) return none_fits(known, target);
    std::reverse(usable.begin(), usable.end());
    if (target.is != restore_target::kind::name && usable.front().stop.end.valid() && history)
        usable.resize(1);
    return usable;
}

// Along a straight line between two known moments.
std::optional<lsn> estimate_position(const std::vector<backup>& known, const restore_target& target,
                                     const wal_moment& now) {
    if (target.is == restore_target::kind::position) return target.position;
    if (target.is == restore_target::kind::name || !now.position.valid()) return std::nullopt;
    if (target.is == restore_target::kind::latest) return now.position;
    std::optional<wal_moment> before;
    wal_moment after = now;
    for (const backup& b : known) {
        if (!b.stop.end.valid() || b.stop.end > now.position) continue;
        if (b.ended_us <= target.time_us)
            before = wal_moment{b.ended_us, b.stop.end};
        else if (b.ended_us < after.time_us)
            after = {b.ended_us, b.stop.end};
    }
    if (!before || after.time_us <= before->time_us || after.position < before->position)
        return std::nullopt;
    const double share = std::min(1.0, static_cast<double>(target.time_us - before->time_us) /
                                           static_cast<double>(after.time_us - before->time_us));
    const auto wal = static_cast<double>(after.position.value - before->position.value);
    return lsn{before->position.value + static_cast<std::uint64_t>(share * wal)};
}

using config::backup_tool;
std::string list_line(const config::backup_section& tool) {
    const std::string name = shell_word(tool.name);
    switch (tool.tool) {
        case backup_tool::none: break;
        case backup_tool::pgbackrest:
            return fmt::format("{} --stanza={} info --output=json", tool_call(tool, "pgbackrest"),
                               name);
        case backup_tool::barman: {
            const std::string barman = tool_call(tool, "barman");
            // Only show-backup has the position and the tablespaces of a backup.
            return fmt::format(
                "all=$({} list-backups --minimal {}) || exit; for b in $all; do {} -f json "
                "show-backup {} \"$b\" || exit; done",
                barman, name, barman, name);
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
            return fmt::format(
                "{}{} --stanza={} --pg1-path={} --set={} --tablespace-map-all={} "
                "--target-timeline={} --log-level-console=detail restore",
                lenient, tool_call(tool, "pgbackrest"), name, to, label,
                shell_word(spaces.string()),
                (timeline != 0 ? std::to_string(timeline) : "current"));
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
            return fmt::format("{} get-wal -P {} %f > \"%p\"", tool_call(tool, "barman"),
                               shell_word(tool.name));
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
    // The directories of the words with "%f": "cp /mnt/archive/%f %p".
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
