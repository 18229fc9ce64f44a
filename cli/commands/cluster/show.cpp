#include "commands/cluster/show.hpp"

#include <spdlog/fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <set>

#include "logging/redact.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

// The local daemon asks others for half a second at most; one that needs longer than this hangs.
constexpr duration local_limit = std::chrono::seconds(1);
constexpr duration members_limit = std::chrono::seconds(2);

using api::member_report;

cell status_of(const member_report& node, const std::optional<std::string>& leader) {
    if (!node.reachable || node.state == member_report::unreachable)
        return {"? unreachable", tint::bad};
    if (node.state.empty()) return {"? unknown", tint::bad};
    if (node.drained) return {"  drained, " + node.state, tint::doubtful};
    if (node.state == member_report::failed || node.state == member_report::stopped)
        return {"- " + node.state, tint::bad};
    if (node.state != member_report::running) return {"! " + node.state, tint::doubtful};
    // It runs, but could not replace the primary. "!" is repmgr's mark for a wrong state.
    if (node.role == member_role::standby && node.streaming == false)
        return {"! running", tint::doubtful};
    if (node.role != member_role::primary) return {"  running"};
    // Two nodes may call themselves primary for a moment. The quorum's choice counts.
    if (leader && node.name != *leader) return {"! running as primary", tint::bad};
    return {"* running", tint::good};
}

// repmgr's marks: "! n1": it streams from n1, which is not its configured upstream. "? n3": it
// should stream from n3 and does not stream.
cell upstream_of(const member_report& node) {
    if (!node.upstream_wished) return node.upstream.value_or("");
    if (!node.upstream || node.streaming == false)
        return {"? " + *node.upstream_wished, tint::doubtful};
    if (node.upstream != node.upstream_wished) return {"! " + *node.upstream, tint::doubtful};
    return *node.upstream;
}

std::string lag_of(const member_report& node) {
    if (node.role != member_role::standby || node.former_primary) return {};
    if (!node.lag_bytes) return "?";
    std::string text = bytes_text(static_cast<double>(*node.lag_bytes));
    if (node.lag_seconds >= 1) text += ", " + seconds_text(*node.lag_seconds);
    return text;
}

cell notes_of(const member_report& node) {
    if (node.pending_restart.empty()) return std::string(node.synchronous ? "sync" : "");
    return {node.synchronous ? "sync, pending restart" : "pending restart", tint::doubtful};
}

// Scripts read this table by position: new columns go to its end, and nothing goes above it.
table node_table(const api::cluster_report& report) {
    table rows({"ID", "Name", "Role", "Status", "Upstream", "Location", "Priority", "Timeline",
                "Lag", "Connection string", "Notes"});
    rows.may_drop({"Connection string", "ID", "Priority", "Location", "Timeline"});
    for (const member_report& node : report.nodes) {
        rows.add({node.id != 0 ? fmt::to_string(node.id) : "", node.name,
                  node.former_primary ? "former primary" : to_string(node.role),
                  status_of(node, report.leader), upstream_of(node), node.location,
                  text_of(api::encode(node.priority)), text_of(api::encode(node.timeline)),
                  lag_of(node), logging::redact(node.conninfo.value_or("")), notes_of(node)});
    }
    return rows;
}

// The columns are members of the JSON form.
table node_rows(const api::cluster_report& report) {
    static const std::vector<std::string> names{
        "id",          "name",     "role",        "state",       "reachable",  "upstream",
        "location",    "priority", "timeline",    "receive_lsn", "replay_lsn", "lag_bytes",
        "lag_seconds", "voter",    "age_seconds", "reason",      "conninfo"};
    table rows(names);
    for (const member_report& node : report.nodes) {
        const json values = api::encode(node);
        std::vector<cell> row;
        row.reserve(names.size());
        for (const auto& name : names) row.emplace_back(csv_text_of(values, name.c_str()));
        row.back() = logging::redact(row.back().text);
        rows.add(std::move(row));
    }
    return rows;
}

std::string quorum_line(const api::cluster_report& report, colours use) {
    if (!report.quorum) return {};
    const api::quorum_report& q = *report.quorum;
    const std::int64_t left_ms = q.lease_left_ms.value_or(0);
    // A majority may answer while nobody leads, because no standby may be promoted. Or the holder
    // of the lease is just ending or beginning its term.
    const bool lost = !q.has_quorum && (2 * q.reached <= q.voters || (q.holder && left_ms <= 0));
    const std::string lease =
        !q.holder ? "no lease holder"
        : left_ms > 0
            ? fmt::format("lease held by {}, {} left", *q.holder,
                          seconds_text(static_cast<double>(left_ms) / 1000))
            : fmt::format("lease of {}{}", *q.holder, q.lease_left_ms ? " has expired" : "");
    std::string line = fmt::format("Quorum: {}{} of {} voters reached; {}; term {}",
                                   lost ? tinted("lost", tint::bad, use) + ", " : "", q.reached,
                                   q.voters, lease, report.term.value_or(0));
    std::vector<std::string> spares;
    for (const member_report& node : report.nodes)
        if (!node.voter) spares.push_back(node.name);
    if (!spares.empty()) line += fmt::format("; non-voting: {}", fmt::join(spares, ", "));
    return line + "\n";
}

std::string synchronous_line(const api::cluster_report& report) {
    if (!report.synchronous) return {};
    const api::synchronous_report& mode = *report.synchronous;
    if (mode.required == 0 &&
        std::ranges::count(report.warnings, reported_cause(cause_id::synchronous),
                           &diagnostic::check) > 0)
        return {};
    const std::string names = fmt::to_string(fmt::join(mode.standbys, ", "));
    const std::string rule =
        mode.own_list        ? "the server's own list is in force; no standby counts as a holder"
        : mode.required == 0 ? "no synchronous standby"
        : mode.required == mode.standbys.size() ? fmt::format("{} must confirm each commit", names)
        : names.empty()                         ? "a standby must confirm each commit"
                        : fmt::format("{} of {} must confirm each commit", mode.required, names);
    return fmt::format("Synchronous: {} (synchronous {}, strict {})\n", rule, mode.wanted,
                       mode.strict ? "on" : "off");
}

std::string restart_line(const api::cluster_report& report) {
    std::set<std::string> names;
    for (const member_report& node : report.nodes)
        names.insert(node.pending_restart.begin(), node.pending_restart.end());
    if (names.empty()) return {};
    return fmt::format("Pending restart: {}; run \"replctl cluster restart --pending\"\n",
                       fmt::join(names, ", "));
}

std::string age_line(const api::cluster_report& report) {
    std::vector<std::string> ages;
    for (const member_report& node : report.nodes)
        if (node.name != report.source)
            ages.push_back(
                node.last_seen_seconds
                    ? fmt::format("{} {} ago", node.name, seconds_text(*node.last_seen_seconds))
                    : node.name + " never");
    if (ages.empty()) return {};
    return fmt::format("Last seen by {}: {}\n", report.source.empty() ? "this node" : report.source,
                       fmt::join(ages, ", "));
}

// " by ann@n1 (reason), 5 min ago"
std::string pause_text(const std::optional<api::pause_report>& pause) {
    if (!pause || pause->text.empty()) return " automatic failover is disabled";
    if (!pause->since_seconds) return pause->text;
    return fmt::format("{}, {} ago", pause->text, seconds_text(*pause->since_seconds));
}

void show_table(const session& s, const api::cluster_report& report) {
    const colours use = s.out.stdout_colours;
    s.out.print(node_table(report));
    s.out.print("\n");
    // The warnings give the reason of a node that is not streaming, or the cause behind it.
    const bool explained =
        std::any_of(report.warnings.begin(), report.warnings.end(),
                    [](const auto& warning) { return warning.check != cause_id::repld_versions; });
    for (const member_report& node : report.nodes)
        if (!node.reason.empty() && (node.streaming == true || !explained))
            s.out.print_wrapped(fmt::format("{}: {}\n", node.name, node.reason));
    s.out.print_wrapped(diagnostics_text(report.warnings, use));
    if (!report.warnings.empty()) s.out.print("\n");
    if (report.cluster) s.out.print(fmt::format("Cluster: {}\n", *report.cluster));
    s.out.print_wrapped(quorum_line(report, use) + synchronous_line(report) + restart_line(report) +
                        age_line(report));
    for (const std::string& operation : operation_texts(report))
        s.out.print(fmt::format("Operation: {}\n", operation));
    if (report.paused)
        s.out.print(fmt::format("{}{}\n", tinted("Paused:", tint::doubtful, use),
                                pause_text(report.pause)));
}

void show_csv(const session& s, const api::cluster_report& report) {
    s.out.print(node_rows(report));
    for (const diagnostic& warning : report.warnings) {
        if (warning.severity == severity_level::notice)
            s.out.notice(warning.text);
        else
            s.out.warning(warning.text);
    }
}

result<response> ask_others(const session& s, const host_settings& host, const request& question,
                            const error& local) {
    s.out.warning(local.message);
    if (!local.detail.empty()) s.out.remark("DETAIL: " + local.detail);
    s.out.explain(fmt::format("querying the other members listed in {}", host.members_file));
    auto answer = ask_members(host, question, members_limit);
    if (!answer) return answer;
    if (!local.hint.empty()) s.out.remark("HINT: " + local.hint);
    s.out.notice(fmt::format("showing the cluster as seen by node \"{}\"", answer->answered_by));
    if (answer->code == exit_code::done) answer->code = exit_code::problems;
    return answer;
}

std::string diagnostic_text(const diagnostic& found, colours use) {
    std::string text = fmt::format("{} {}\n",
                                   found.severity == severity_level::notice
                                       ? "NOTICE:"
                                       : tinted("WARNING:", tint::doubtful, use),
                                   printable(found.text));
    if (!found.detail.empty()) text += fmt::format("  DETAIL: {}\n", printable(found.detail));
    if (!found.hint.empty()) text += fmt::format("  HINT: {}\n", printable(found.hint));
    return text;
}

// Its text as a sentence, without the leading 'node "n1": '.
std::string as_consequence(const diagnostic& effect) {
    const std::string subject = fmt::format("node \"{}\": ", effect.node.value_or(""));
    // display only
    std::string text = effect.text.substr(effect.text.starts_with(subject) ? subject.size() : 0);
    if (!text.empty())
        text.front() = static_cast<char>(std::toupper(static_cast<unsigned char>(text.front())));
    return text + ".";
}

}  // namespace

std::string diagnostics_text(std::vector<diagnostic> all, colours use) {
    for (auto effect = all.begin(); effect != all.end();) {
        const auto cause = std::ranges::find_if(all, [&](const diagnostic& each) {
            return each.node == effect->caused_by && each.caused_by.empty() && each.is_problem();
        });
        if (effect->caused_by.empty() || cause == all.end()) {
            ++effect;
            continue;
        }
        cause->detail += (cause->detail.empty() ? "" : " ") + as_consequence(*effect);
        effect = all.erase(effect);
    }
    std::string text;
    for (const diagnostic& each : all) text += diagnostic_text(each, use);
    return text;
}

json without_passwords(json result) {
    if (!array_of(result, "nodes").is_array() || !result.contains("nodes")) return result;
    for (auto& node : result["nodes"]) {
        if (member(node, "conninfo").is_string()) {
            node["conninfo"] = logging::redact(node["conninfo"].get<std::string>());
        }
    }
    return result;
}

void show_cluster(const session& s, const json& result) {
    const auto report = decode_printable<api::cluster_report>(result);
    switch (s.out.format) {
        case output_format::as_table: show_table(s, report); return;
        case output_format::as_csv: show_csv(s, report); return;
        case output_format::as_json: s.out.print(pretty(without_passwords(result))); return;
    }
}

exit_code run_cluster_show(session& s) {
    const request question = to_request(api::show_request());
    const auto host = load_host_settings(s.config_file);
    if (!host) {
        s.out.fail(host.error());
        return exit_code::usage;
    }
    s.out.explain(fmt::format("asking the daemon at {}", host->control_socket));
    auto answer = ask_local(*host, question, {local_limit}, {});
    // A user who is locked out of the socket cannot ask the other members either.
    if (!answer && answer.error().code == errc::refused &&
        ::access(host->members_file.c_str(), R_OK) != 0 && errno == EACCES) {
        s.out.fail(answer.error());
        return exit_code::unreachable;
    }
    if (!answer) answer = ask_others(s, *host, question, answer.error());
    if (!answer) {
        s.out.fail(answer.error());
        return exit_code_of(answer.error().code);
    }
    if (report(s, *answer)) show_cluster(s, answer->result);
    return answer->code;
}

}  // namespace repld::cli
