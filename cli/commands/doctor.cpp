// `replctl doctor`: everything that will be needed some day, on all nodes at once.
#include <spdlog/fmt/fmt.h>

#include <memory>

#include "api/doctor.hpp"
#include "commands/commands.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

// Every node tries every connection, and clocks are watched for a while.
constexpr duration doctor_limit = std::chrono::seconds(30);

struct doctor_options {
    bool all = false;
};

using api::doctor_verdict;

tint verdict_tint(doctor_verdict is) {
    if (is == doctor_verdict::ok) return tint::good;
    return is == doctor_verdict::warning ? tint::doubtful : tint::bad;
}

std::string verdict_word(const api::doctor_finding& f) {
    if (f.accepted) return "accepted";
    return f.severity == severity_level::notice ? "notice" : api::name_of(f.verdict());
}

void show_findings(const session& s, const api::doctor_response& answer, bool all) {
    table rows({"Node", "Check", "Verdict", "Finding"});
    std::size_t passed = 0;
    std::string hints;
    for (const api::doctor_finding& f : answer.findings) {
        if (f.severity == severity_level::ok) ++passed;
        if (f.severity == severity_level::ok && !all) continue;
        const std::string node = printable(f.node.value_or("cluster"));
        const std::string check = printable(f.check.name());
        rows.add({node,
                  check,
                  {verdict_word(f), verdict_tint(f.verdict())},
                  s.out.in_context(printable(f.text))});
        if (f.accepted) continue;
        if (!f.detail.empty())
            hints += fmt::format("DETAIL: {}, {}: {}\n", node, check, printable(f.detail));
        if (!f.hint.empty())
            hints += fmt::format("HINT: {}, {}: {}\n", node, check, printable(f.hint));
    }
    const bool has_rows = answer.findings.size() > (all ? 0 : passed);
    if (has_rows) s.out.print(rows);
    if (!hints.empty()) s.out.print_wrapped("\n" + hints);
    const auto is_warning = [](const auto& f) { return f.severity == severity_level::warning; };
    if (std::ranges::any_of(answer.findings, is_warning))
        s.out.print_wrapped(
            "To accept a warning about a deliberate choice, add the name of its check to "
            "node.accept_warnings in that node's repld.yaml.\n");
    if (!all)
        s.out.print(fmt::format("{}{} checks passed; use --all to list them.\n",
                                has_rows ? "\n" : "", passed));
}

table finding_rows(const api::doctor_response& answer) {
    table rows({"node_id", "node", "check", "verdict", "finding", "hint"});
    for (const api::doctor_finding& f : answer.findings)
        rows.add({f.node_id ? fmt::to_string(*f.node_id) : "", printable(f.node.value_or("")),
                  printable(f.check.name()), api::name_of(f.verdict()), printable(f.text),
                  printable(f.hint)});
    return rows;
}

exit_code run_doctor(session& s, const doctor_options& options) {
    auto [code, answer, result] = ask(s, api::doctor_request(), effect::reads, {doctor_limit});
    if (!answer) return code;
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(result)); break;
        case output_format::as_csv: s.out.print(finding_rows(*answer)); break;
        case output_format::as_table: show_findings(s, *answer, options.all); break;
    }
    return code;
}

}  // namespace

void add_doctor(CLI::App& root, command& chosen) {
    auto* app =
        add_command(&root, "doctor",
                    "Check connections, roles, parameters, disks and systemd units on all nodes.",
                    "replctl doctor --all");
    auto options = std::make_shared<doctor_options>();
    app->add_flag("--all", options->all, "also list the checks that passed");
    app->callback(
        [options, &chosen] { chosen = [options](session& s) { return run_doctor(s, *options); }; });
}

}  // namespace repld::cli
