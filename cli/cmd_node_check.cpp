// `replctl node status` and `replctl node check`.
#include <algorithm>
#include <map>
#include <memory>

#include "commands.hpp"
#include "outcome_view.hpp"
#include "text.hpp"

namespace repld::cli {
namespace {

struct check_options {
    std::map<std::string, bool> only;  // by name of the check
    bool nagios = false;
};

// Names of the checks; as options they choose one.
constexpr const char* check_names[] = {
    "role",          "replication-lag",       "archive-ready", "upstream", "downstream", "slots",
    "missing-slots", "data-directory-config", "daemon",        "quorum",   "health"};

int level_of(const std::string& status) {
    if (status == "OK") return 0;
    if (status == "WARNING") return 1;
    if (status == "CRITICAL") return 2;
    return 3;
}

// REPLD_REPLICATION_LAG
std::string plugin_name(std::string check) {
    for (char& c : check)
        c = c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
    return "REPLD_" + check;
}

// Not known is less than known to be critical, and more than a warning.
int weight_of(const json& check) {
    constexpr int weights[] = {0, 1, 3, 2};
    return weights[level_of(text_of(check, "status"))];
}

std::string nagios_line(const json& check) {
    const std::string perfdata = text_of(check, "perfdata");
    return plugin_name(text_of(check, "check")) + " " + text_of(check, "status") + ": " +
           text_of(check, "text") + (perfdata.empty() ? "" : " | " + perfdata) + "\n";
}

void print_checks(const session& s, const json& checks, bool nagios) {
    if (nagios) {
        // Monitoring shows the first line.
        std::vector<json> rows(checks.begin(), checks.end());
        std::stable_sort(rows.begin(), rows.end(),
                         [](const json& a, const json& b) { return weight_of(a) > weight_of(b); });
        for (const auto& check : rows) s.out.print(nagios_line(check));
        return;
    }
    const bool csv = s.out.format == output_format::as_csv;
    table rows(csv ? std::vector<std::string>{"check", "status", "text", "perfdata"}
                   : std::vector<std::string>{"Check", "Status", "Finding"});
    for (const auto& check : checks) {
        const std::string status = text_of(check, "status");
        const int level = level_of(status);
        std::vector<cell> row{text_of(check, "check"),
                              {status, level == 0   ? tint::good
                                       : level == 1 ? tint::doubtful
                                                    : tint::bad},
                              text_of(check, "text")};
        if (csv) row.emplace_back(text_of(check, "perfdata"));
        rows.add(std::move(row));
    }
    s.out.print(rows);
}

exit_code run_check(session& s, const check_options& options) {
    auto [code, answer] = ask(s, {"node check"}, {reading_limit});
    // A plugin's word for "could not find out"; the error has been said.
    if (!answer) return options.nagios ? static_cast<exit_code>(3) : code;
    json chosen = json::array();
    bool some = false;
    for (const auto& [name, wanted] : options.only) some = some || wanted;
    json worst;
    for (const auto& check : array_of(answer->result, "checks")) {
        const auto wanted = options.only.find(text_of(check, "check"));
        if (some && (wanted == options.only.end() || !wanted->second)) continue;
        if (worst.is_null() || weight_of(check) > weight_of(worst)) worst = check;
        chosen.push_back(check);
    }
    if (s.out.format == output_format::as_json) {
        json result = answer->result;
        result["checks"] = chosen;
        s.out.print(pretty(result));
    } else {
        print_checks(s, chosen, options.nagios);
    }
    const int level = worst.is_null() ? 0 : level_of(text_of(worst, "status"));
    if (some || options.nagios) return static_cast<exit_code>(level);
    return level == 0 ? exit_code::done : exit_code::problems;
}

std::string size_of(const json& facts, const char* key) {
    const auto bytes = number_of(facts, key);
    return bytes ? bytes_text(*bytes) : std::string();
}

exit_code run_node_status(session& s) {
    auto [code, answer] = ask(s, {"node status"}, {reading_limit});
    if (!answer) return code;
    const json& r = answer->result;
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(r));
        return code;
    }
    const json& server = member(r, "server");
    const std::vector<std::pair<std::string, std::string>> all = {
        {"Node", text_of(r, "name") + " (id " + text_of(r, "id") + ")"},
        {"Cluster", text_of(r, "cluster")},
        {"Role", text_of(r, "role")},
        {"State", text_of(r, "state")},
        {"Reason", text_of(r, "reason")},
        {"Leader", text_of(r, "leader")},
        {"Upstream", text_of(r, "upstream")},
        {"Timeline", text_of(r, "timeline")},
        {"Received", text_of(r, "receive")},
        {"Replayed", text_of(r, "replay")},
        {"Votes", text_of(r, "voter")},
        {"Priority", text_of(r, "priority")},
        {"Location", text_of(r, "location")},
        {"No candidate", text_of(r, "why_not_candidate")},
        {"Paused", bool_of(r, "paused") == true ? "yes" + text_of(member(r, "pause"), "text") : ""},
        {"PostgreSQL", text_of(server, "server_version")},
        {"Databases", size_of(server, "database_size")},
        {"Free", size_of(server, "free_bytes")},
        {"Archiving", text_of(server, "archive_mode")},
        {"WAL to archive", text_of(server, "archive_ready")},
        {"Sessions", text_of(server, "sessions")},
        {"Slots", std::to_string(array_of(server, "slots").size())},
        {"Standbys", std::to_string(array_of(server, "senders").size())},
        {"Not known", text_of(server, "failure")}};
    table rows({"key", "value"});
    for (const auto& [name, value] : all) {
        if (value.empty()) continue;
        if (s.out.format == output_format::as_csv)
            rows.add({name, value});
        else
            s.out.print(name + ":" + std::string(16 - name.size(), ' ') + value + "\n");
    }
    if (s.out.format == output_format::as_csv) s.out.print(rows);
    return code;
}

}  // namespace

void add_node_check(CLI::App* group, command& chosen) {
    auto* status = add_command(group, "status", "Show this node: server, WAL, slots, vote.",
                               "replctl node status --format json");
    status->callback([&chosen] { chosen = run_node_status; });

    auto* check = add_command(group, "check", "Check this node, for people and for monitoring.",
                              "replctl node check --replication-lag --nagios");
    auto options = std::make_shared<check_options>();
    for (const char* name : check_names)
        check->add_flag(
            std::string("--") + name + (name == std::string("daemon") ? ",--repmgrd" : ""),
            options->only[name], "only this one");
    check->add_flag("--nagios", options->nagios,
                    "one line per check; exit code 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN");
    check->callback(
        [options, &chosen] { chosen = [options](session& s) { return run_check(s, *options); }; });
}

}  // namespace repld::cli
