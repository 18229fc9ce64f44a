// `replctl node status` and `replctl node check`.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>
#include <memory>

#include "api/doctor.hpp"
#include "commands/commands.hpp"
#include "core/strings.hpp"
#include "node_option.hpp"
#include "output/outcome_view.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

struct check_options {
    std::map<std::string, bool> only;  // by name of the check
    bool nagios = false;
};

// Each has an option of its name that selects it.
constexpr cause_id node_checks[] = {cause_id::role,          cause_id::replication_lag,
                                    cause_id::archive_ready, cause_id::upstream,
                                    cause_id::downstream,    cause_id::slots,
                                    cause_id::missing_slots, cause_id::data_directory_config,
                                    cause_id::daemon,        cause_id::quorum,
                                    cause_id::health};

// REPLD_REPLICATION_LAG
std::string plugin_name(std::string check) {
    std::ranges::replace(check, '-', '_');
    return "REPLD_" + to_upper(check);
}

// UNKNOWN is worse than WARNING, and less bad than CRITICAL.
bool is_worse(const api::node_check& a, const api::node_check& b) {
    constexpr int weights[] = {0, 1, 3, 2};
    return weights[static_cast<int>(a.is)] > weights[static_cast<int>(b.is)];
}

// Monitoring shows the first line, so the worst comes first.
void print_for_nagios(const session& s, std::vector<api::node_check> checks) {
    std::stable_sort(checks.begin(), checks.end(), is_worse);
    for (const api::node_check& c : checks)
        s.out.print(fmt::format("{} {}: {}{}{}\n", plugin_name(printable(c.check.name())),
                                api::name_of(c.is), printable(c.text),
                                c.perfdata.empty() ? "" : " | ", printable(c.perfdata)));
}

void print_checks(const session& s, const std::vector<api::node_check>& checks) {
    const bool csv = s.out.format == output_format::as_csv;
    table rows(csv ? std::vector<std::string>{"check", "status", "text", "perfdata"}
                   : std::vector<std::string>{"Check", "Status", "Finding"});
    for (const api::node_check& c : checks) {
        const tint shade = c.is == api::check_level::ok        ? tint::good
                           : c.is == api::check_level::warning ? tint::doubtful
                                                               : tint::bad;
        std::vector<cell> row{printable(c.check.name()),
                              {api::name_of(c.is), shade},
                              csv ? printable(c.text) : s.out.in_context(printable(c.text))};
        if (csv) row.emplace_back(printable(c.perfdata));
        rows.add(std::move(row));
    }
    s.out.print(rows);
}

exit_code check_node(session& s, const check_options& options) {
    auto [code, answer, result] = ask(s, api::node_check_request(), effect::reads, {reading_limit});
    if (!answer) return options.nagios ? static_cast<exit_code>(api::check_level::unknown) : code;
    const bool filtered = std::any_of(options.only.begin(), options.only.end(),
                                      [](const auto& option) { return option.second; });
    std::vector<api::node_check> checks;
    json as_received = json::array();
    for (std::size_t i = 0; i < answer->checks.size(); ++i) {
        const auto option = options.only.find(answer->checks[i].check.name());
        if (filtered && (option == options.only.end() || !option->second)) continue;
        checks.push_back(answer->checks[i]);
        as_received.push_back(result["checks"][i]);
    }
    result["checks"] = std::move(as_received);
    if (s.out.format == output_format::as_json)
        s.out.print(pretty(result));
    else if (options.nagios)
        print_for_nagios(s, checks);
    else
        print_checks(s, checks);
    const auto worst = std::min_element(checks.begin(), checks.end(), is_worse);
    const api::check_level level = worst == checks.end() ? api::check_level::ok : worst->is;
    if (filtered || options.nagios) return static_cast<exit_code>(level);
    return level == api::check_level::ok ? exit_code::done : exit_code::problems;
}

std::string size_of(const json& facts, const char* key) {
    const auto bytes = number_of(facts, key);
    return bytes ? bytes_text(*bytes) : std::string();
}

exit_code run_node_status(session& s, api::no_fields) {
    auto [code, answer] = ask(s, {"node status"}, {reading_limit});
    if (!answer) return code;
    const json& r = answer->result;
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(r));
        return code;
    }
    const json& server = member(r, "server");
    const std::vector<std::pair<std::string, std::string>> all = {
        {"Node", fmt::format("{} (id {})", text_of(r, "name"), text_of(r, "id"))},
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
        {"Slots", fmt::to_string(array_of(server, "slots").size())},
        {"Standbys", fmt::to_string(array_of(server, "senders").size())},
        {"Not known", text_of(server, "failure")}};
    table rows({"key", "value"});
    for (const auto& [name, value] : all) {
        if (value.empty()) continue;
        if (s.out.format == output_format::as_csv)
            rows.add({name, value});
        else
            s.out.print(fmt::format("{:<17}{}\n", name + ":", s.out.in_context(value)));
    }
    if (s.out.format == output_format::as_csv) s.out.print(rows);
    return code;
}

}  // namespace

void add_node_check(CLI::App* group, command& chosen) {
    auto* status =
        add_command(group, "status", "Show this node's role, WAL position, slots and vote.",
                    "replctl node status --format json");
    on_parsed_for_node(status, chosen, std::make_shared<api::no_fields>(), run_node_status);

    auto* check = add_command(group, "check",
                              "Run health checks on this node, optionally as a Nagios plugin.",
                              "replctl node check --replication-lag --nagios");
    auto options = std::make_shared<check_options>();
    for (const cause_id id : node_checks) {
        const std::string name(api::traits_of(id).name);
        check->add_flag("--" + name + (id == cause_id::daemon ? ",--repmgrd" : ""),
                        options->only[name], "run only this check");
    }
    check->add_flag("--nagios", options->nagios,
                    "one line per check; exit code 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN");
    on_parsed_for_node(check, chosen, options, check_node);
}

}  // namespace repld::cli
