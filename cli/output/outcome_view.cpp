#include "output/outcome_view.hpp"

#include <unistd.h>

#include "output/text.hpp"

namespace repld::cli {
namespace {

table check_table(const session& s, const json& result) {
    table rows(s.out.format == output_format::as_csv
                   ? std::vector<std::string>{"check", "verdict", "finding", "hint"}
                   : std::vector<std::string>{"Check", "Verdict", "Finding"});
    for (const auto& check : array_of(result, "checks")) {
        const std::string verdict = text_of(check, "verdict");
        const tint shade = verdict == "ok"        ? tint::good
                           : verdict == "warning" ? tint::doubtful
                                                  : tint::bad;
        const bool csv = s.out.format == output_format::as_csv;
        const std::string finding = text_of(check, "finding");
        std::vector<cell> row{
            text_of(check, "check"), {verdict, shade}, csv ? finding : s.out.in_context(finding)};
        if (csv) row.emplace_back(text_of(check, "hint"));
        rows.add(std::move(row));
    }
    return rows;
}

}  // namespace

bool show_checks(const session& s, const json& result, bool dry_run) {
    const json& refused = member(result, "refused");
    if (dry_run || refused.is_object()) {
        s.out.print(check_table(s, result));
    } else {
        for (const auto& check : array_of(result, "checks"))
            if (text_of(check, "verdict") != "ok")
                s.out.warning(text_of(check, "check") + ": " + text_of(check, "finding"));
    }
    if (!refused.is_object()) return false;
    s.out.fail({errc::refused, text_of(refused, "message"),
                member(refused, "detail").is_string() ? member(refused, "detail").get<std::string>()
                                                      : std::string(),
                text_of(refused, "hint")});
    return true;
}

void show_outcome(const session& s, const json& result) {
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(result)); return;
        case output_format::as_csv: {
            std::vector<std::string> names;
            std::vector<cell> row;
            for (const auto& [key, value] : result.items()) {
                if (value.is_structured() || key == "text") continue;
                names.push_back(printable(key));
                row.emplace_back(csv_text_of(result, key.c_str()));
            }
            table rows(names);
            rows.add(std::move(row));
            s.out.print(rows);
            return;
        }
        case output_format::as_table: break;
    }
    s.out.print(s.out.in_context(text_of(result, "text")) + "\n");
    for (const auto& step : array_of(result, "steps"))
        s.out.print("  - " + s.out.in_context(text_of(step)) + "\n");
}

void show_consequences(const session& s, const json& result) {
    if (s.out.format != output_format::as_table) return;
    for (const auto& line : array_of(result, "consequences")) s.out.remark(" - " + text_of(line));
}

exit_code ask_and_show(session& s, const request& question, const patience& wait,
                       progress_display* display) {
    const auto [code, answer] = ask(s, question, wait, display);
    if (answer) show_outcome(s, answer->result);
    return code;
}

exit_code run_checked_operation(session& s, const request& question, bool dry_run) {
    progress_display display(isatty(STDERR_FILENO) == 1);
    const auto [code, answer] = ask(s, question, {changing_limit, silence_limit}, &display);
    if (!answer) return code;
    if (s.out.format == output_format::as_json)
        s.out.print(pretty(answer->result));
    else if (!show_checks(s, answer->result, dry_run) &&
             (s.out.format == output_format::as_table || !dry_run))
        show_outcome(s, answer->result);
    return code;
}

}  // namespace repld::cli
