// `replctl cluster whatif`: what the loss of each host or location would mean now.
#include <spdlog/fmt/fmt.h>

#include <memory>
#include <set>

#include "api/whatif.hpp"
#include "commands/commands.hpp"
#include "output/json_view.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

std::string failure_name(const api::whatif_row& row, const api::whatif_response& answer) {
    if (row.scope == api::whatif_scope::location)
        return fmt::format("location {}", printable(row.name));
    if (row.scope == api::whatif_scope::host && row.name == answer.primary)
        return fmt::format("{} (primary)", printable(row.name));
    return printable(row.name);
}

cell verdict_cell(loss_verdict verdict) {
    switch (verdict) {
        case loss_verdict::not_needed: return {"not needed", tint::good};
        case loss_verdict::automatic: return {"automatic", tint::good};
        case loss_verdict::manual: return {"manual", tint::bad};
        case loss_verdict::blocked: return {"commits block", tint::bad};
        case loss_verdict::unknown: break;
    }
    return {"unknown", tint::doubtful};
}

std::string successor_text(const api::whatif_row& row, const api::whatif_response& answer) {
    if (!row.successor) return {};
    if (row.verdict == loss_verdict::manual && row.successor == answer.primary)
        return fmt::format("{} (fenced first)", printable(*row.successor));
    return printable(*row.successor);
}

std::string downtime_text(const api::whatif_row& row) {
    if (!row.downtime_seconds)
        return row.verdict == loss_verdict::unknown ? "unknown" : "until you act";
    if (*row.downtime_seconds == 0) return "none";
    return fmt::format("about {}", seconds_text(*row.downtime_seconds));
}

cell data_loss_cell(const api::whatif_row& row) {
    switch (row.data_loss) {
        case commit_loss::none: return {"none", tint::good};
        case commit_loss::possible:
            if (!row.lag_bytes) return {"possible", tint::doubtful};
            if (*row.lag_bytes == 0) return {"possible (the latest commits)", tint::doubtful};
            return {fmt::format("possible (lag is {})",
                                bytes_text(static_cast<double>(*row.lag_bytes))),
                    tint::doubtful};
        case commit_loss::everything: return {"all since the last backup", tint::bad};
        case commit_loss::unknown: break;
    }
    return {"unknown", tint::doubtful};
}

std::string row_paragraph(const api::whatif_row& row) {
    std::string text;
    for (const std::string& line : row.details) text += fmt::format("  {}\n", printable(line));
    for (const std::string& line : row.stops_working)
        text += fmt::format("  WARNING: {}\n", printable(line));
    for (const std::string& line : row.remedies)
        text += fmt::format("  HINT: {}\n", printable(line));
    return text;
}

void show_whatif_table(const session& s, const api::whatif_response& answer) {
    table rows({"If lost", "Failover", "New primary", "Time without writes", "Data loss"});
    std::string text;
    std::set<std::pair<std::vector<std::string>, std::string>> shown;
    for (const std::string& line : answer.notes)
        text += fmt::format("NOTICE: {}\n", printable(line));
    for (const api::whatif_row& row : answer.rows) {
        const std::string name = failure_name(row, answer);
        rows.add({name, verdict_cell(row.verdict), successor_text(row, answer), downtime_text(row),
                  data_loss_cell(row)});
        // A location with a single host may have nothing to add.
        const std::string paragraph = row_paragraph(row);
        if (!paragraph.empty() && shown.emplace(row.lost, paragraph).second)
            text += fmt::format("\nLoss of {}:\n{}", name, paragraph);
    }
    s.out.print(rows);
    s.out.print_wrapped(text);
}

void show_whatif_csv(const session& s, const api::whatif_response& answer) {
    const auto field = [](const auto& value) { return text_of(api::encode(value)); };
    const auto list = [](const std::vector<std::string>& items, const char* separator) {
        return printable(fmt::format("{}", fmt::join(items, separator)));
    };
    table rows({"scope", "name", "verdict", "successor", "downtime_seconds", "data_loss",
                "lag_bytes", "details", "stops_working", "remedies"});
    for (const api::whatif_row& row : answer.rows)
        rows.add({field(row.scope), field(row.name), field(row.verdict), field(row.successor),
                  field(row.downtime_seconds), field(row.data_loss), field(row.lag_bytes),
                  list(row.details, " "), list(row.stops_working, "; "), list(row.remedies, " ")});
    s.out.print(rows);
}

exit_code run_whatif(session& s, const api::whatif_request& question) {
    const auto [code, answer, result] = ask(s, question, effect::reads, {reading_limit});
    if (!answer) return code;
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(result)); break;
        case output_format::as_csv: show_whatif_csv(s, *answer); break;
        case output_format::as_table: show_whatif_table(s, *answer); break;
    }
    return code;
}

}  // namespace

void add_cluster_whatif(CLI::App* group, command& chosen) {
    auto* app =
        add_command(group, "whatif", "Predict what the loss of a host or location would do.",
                    "replctl cluster whatif --lose n1 --lose w");
    auto question = std::make_shared<api::whatif_request>();
    app->add_option("--lose", question->lose, "assume that this node is lost; may be repeated")
        ->type_name("NODE");
    app->add_option("--lose-location", question->lose_locations,
                    "assume that every node in this location is lost; may be repeated")
        ->type_name("NAME");
    on_parsed(app, chosen, question, run_whatif);
}

}  // namespace repld::cli
