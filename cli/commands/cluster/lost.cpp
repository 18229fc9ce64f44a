// `replctl cluster lost`: the rows that a failover discarded, as a summary, JSON, CSV or SQL.
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <memory>

#include "commands/commands.hpp"
#include "lost_rows/script.hpp"
#include "lost_rows/text.hpp"
#include "output/text.hpp"
#include "protocol/base64.hpp"
#include "protocol/json_text.hpp"

namespace repld::cli {
namespace {

using namespace lost_rows;

// Longer than the daemon waits for another node.
constexpr duration lost_request_limit = std::chrono::seconds(65);
// A damaged summary may give any size.
constexpr std::uint64_t reserved_bytes_max = std::uint64_t{1} << 30U;

struct lost_options {
    bool sql = false;
    bool partial = false;
    bool acknowledge = false;
    std::string incident;
};

struct lost_incident {
    api::report_location location;
    api::lost_report report;
    std::optional<api::incident_verdict> verdict{};
};

class report_client {
public:
    explicit report_client(host_settings host) : host_(std::move(host)) {}

    template <class Request>
    result<typename Request::response> call(const Request& wanted) const {
        const auto answer = ask_local(host_, to_request(wanted), {lost_request_limit}, {});
        if (!answer) return answer.error();
        if (const auto& failure = answer->failure) return *failure;
        return api::decode<typename Request::response>(answer->result);
    }

    result<api::lost_report> summary(const api::report_location& location) const {
        const auto text = read_file({location, false});
        if (!text) return text.error();
        auto summary = api::decode<api::lost_report>(protocol::parse_json(*text).value_or(json()));
        if (!summary) return error{errc::corrupt, "the report is damaged"};
        if (summary->format > api::lost_report::current_format)
            return error{errc::refused, "the report was written by a later version of repld"};
        return summary;
    }

    result<std::vector<api::lost_row>> rows(const lost_incident& incident) const {
        std::vector<api::lost_row> all;
        if (incident.report.rows_bytes == 0) return all;
        const error damaged{errc::corrupt, fmt::format("the rows of incident {} are damaged",
                                                       incident.location.id)};
        const auto text = read_file({incident.location, true}, incident.report.rows_bytes);
        if (!text) return text.error();
        if (text->size() != incident.report.rows_bytes) return damaged;
        for (std::string_view rest = *text; !rest.empty();) {
            const std::string_view line = rest.substr(0, rest.find('\n'));
            rest.remove_prefix(std::min(rest.size(), line.size() + 1));
            auto row = api::decode<api::lost_row>(protocol::parse_json(line).value_or(json()),
                                                  api::strictness::strict);
            if (!row || row->table >= incident.report.tables.size()) return damaged;
            all.push_back(std::move(*row));
        }
        // Small rows are saved first.
        const auto order_of = [](const auto& row) { return std::tie(row.table, row.committed_at); };
        if (!std::ranges::is_sorted(all, {}, order_of)) std::ranges::stable_sort(all, {}, order_of);
        return all;
    }

private:
    result<std::string> read_file(api::lost_file_request wanted, std::uint64_t expected = 0) const {
        std::string text;
        text.reserve(std::min(expected, reserved_bytes_max));
        for (;; wanted.offset = text.size()) {
            const auto answer = call(wanted);
            if (!answer) return answer.error();
            const auto chunk = protocol::from_base64(answer->base64);
            if (!chunk) return error{errc::protocol, "the daemon sent invalid base64"};
            if (chunk->empty()) return text;
            text += *chunk;
        }
    }

    host_settings host_;
};

// A standby that was ahead of the new primary reports a part of what the former primary reports.
// Only the longest report with rows is kept, and longer ones that failed.
void drop_duplicates(std::vector<lost_incident>& incidents) {
    std::ranges::sort(incidents, [](const auto& a, const auto& b) {
        return std::tie(a.report.wal_end, a.report.status, a.report.rows_bytes) >
               std::tie(b.report.wal_end, b.report.status, b.report.rows_bytes);
    });
    std::set<std::string> covered;
    std::vector<lost_incident> kept;
    for (lost_incident& each : incidents) {
        if (covered.contains(each.report.id)) continue;
        if (each.report.status >= api::report_status::partial) covered.insert(each.report.id);
        // Only repld's own writes were lost.
        if (each.report.status == api::report_status::complete && each.report.transactions == 0)
            continue;
        kept.push_back(std::move(each));
    }
    std::ranges::stable_sort(kept, {}, [](const auto& each) { return each.report.fork; });
    incidents = std::move(kept);
}

// One line. JSON allows DEL and the C1 controls in a string, but a terminal may act on them.
std::string terminal_safe_json(const json& value) {
    std::string text;
    protocol::append_json_text(text, value);
    if (!text.contains('\xC2') && !text.contains('\x7F')) return text;
    std::string safe;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const bool c1 = text[i] == '\xC2' && static_cast<unsigned char>(text[i + 1]) < 0xA0;
        if (c1 || text[i] == '\x7F')
            safe += fmt::format("\\u{:04x}", static_cast<unsigned char>(text[c1 ? ++i : i]));
        else
            safe += text[i];
    }
    return safe;
}

// Values by column name, each as PostgreSQL prints it.
json version_json(const api::lost_table& table, const std::optional<api::db_text>& literal) {
    if (!literal) return nullptr;
    row_values values = parse_record(*literal, table.columns.size());
    json object = json::object();
    for (std::size_t i = 0; i < values.size(); ++i) {
        if (auto& value = values[i];
            value && table.money && table.columns[i].type == api::money_type)
            value->bytes = local_money(value->bytes, *table.money);
        const json name = api::encode(table.columns[i].name);
        object[name.is_string() ? name.get<std::string>() : name.dump()] = api::encode(values[i]);
    }
    return object;
}

json row_json(const api::lost_table& table, const api::lost_row& row) {
    json object = api::encode(table.name);
    object["operation"] = api::encode(row.operation);
    object["xid"] = row.xid;
    object["committed_at"] = row.committed_at;
    object["old"] = version_json(table, row.before);
    object["new"] = version_json(table, row.after);
    return object;
}

// Row by row: a JSON document of all rows would take many times their size in memory.
void print_incident_json(const session& s, const lost_incident& incident,
                         const std::vector<api::lost_row>& rows) {
    const api::lost_report& summary = incident.report;
    json head = api::encode(summary);
    if (const auto& verdict = incident.verdict)
        head.update(
            {{"loss", api::encode(verdict->loss)}, {"acknowledged", verdict->acknowledged}});
    for (const char* internal : {"format", "attempts", "rows_bytes", "groups", "incomplete_tables",
                                 "deleted_parents", "first_unshared_xid"})
        head.erase(internal);
    for (json& table : head["tables"])
        for (const char* internal : {"root", "sql_ascii", "columns", "keys", "deferrable",
                                     "references", "money", "last_ids"})
            table.erase(internal);
    std::string text = terminal_safe_json(head);
    text.back() = ',';
    s.out.print(text + "\"rows\":[");
    for (const api::lost_row& row : rows) {
        s.out.print(&row == &rows.front() ? "\n" : ",\n");
        s.out.print(terminal_safe_json(row_json(summary.tables[row.table], row)));
    }
    s.out.print("]}");
}

void print_incident_csv(const session& s, const api::lost_report& summary,
                        const std::vector<api::lost_row>& rows) {
    const auto print_line = [&](const api::table_name& name, const std::vector<std::string>& rest) {
        std::string line = csv_field(printable(summary.id));
        for (const api::db_text* part : {&name.database, &name.schema, &name.table})
            line += "," + csv_field(printable(part->bytes));
        for (const std::string& field : rest) line += "," + csv_field(field);
        s.out.print(line + "\n");
    };
    for (const api::lost_row& row : rows) {
        const api::lost_table& table = summary.tables[row.table];
        const auto version = [&](const std::optional<api::db_text>& literal) {
            return literal ? terminal_safe_json(version_json(table, literal)) : "";
        };
        print_line(table.name,
                   {api::encode(row.operation).get<std::string>(), fmt::to_string(row.xid),
                    printable(row.committed_at), version(row.before), version(row.after), ""});
    }
    for (const api::lost_omission& omission : summary.omissions)
        print_line(omission.where, {"omitted", "", "", "", "", omission_text(omission)});
    if (summary.status < api::report_status::partial)
        print_line({}, {"omitted", "", "", "", "", incident_lines(summary).back()});
}

void print_incident_summary(const session& s, const lost_incident& incident) {
    const api::lost_report& summary = incident.report;
    for (const std::string& line : incident_lines(summary, incident.verdict))
        s.out.print(line + "\n");
    table counts({"Database", "Table", "Inserted", "Updated", "Deleted"});
    for (const api::lost_table& each : summary.tables)
        counts.add({printable(each.name.database.bytes),
                    display_name({{}, each.name.schema, each.name.table}),
                    fmt::to_string(each.inserted), fmt::to_string(each.updated),
                    fmt::to_string(each.deleted)});
    if (!summary.tables.empty()) s.out.print(counts);
    if (!summary.omissions.empty()) s.out.print("Could not be reconstructed:\n");
    for (const api::lost_omission& omission : summary.omissions)
        s.out.print(fmt::format("  {}\n", omission_text(omission)));
    s.out.print("\n");
}

void print_summaries(const session& s, const std::vector<lost_incident>& incidents,
                     const api::lost_list_response& list) {
    const bool complete = list.warnings.empty();
    for (const lost_incident& each : incidents) print_incident_summary(s, each);
    if (!incidents.empty())
        s.out.print(
            "For the rows add --format json or csv; for a script that restores them, --sql.\n");
    else if (complete && list.open.empty())
        s.out.print("No lost transactions are on record.\n");
    if (!complete)
        s.out.print(incidents.empty() && list.open.empty()
                        ? "No lost transactions were found, but the list may be incomplete.\n"
                        : "The list may be incomplete.\n");
    if (list.open.empty()) return;
    s.out.print_wrapped("Open until you run \"replctl cluster lost --acknowledge\":\n");
    for (const std::string& loss : list.open) s.out.print(fmt::format("  {}\n", printable(loss)));
}

result<void> print_rows(const session& s, const report_client& client, const lost_options& options,
                        const std::vector<lost_incident>& incidents,
                        const api::lost_list_response& list) {
    const std::vector<std::string>& warnings = list.warnings;
    // All are fetched first, so that a failure leaves no partial script.
    std::vector<std::vector<api::lost_row>> rows;
    for (const lost_incident& each : incidents) {
        auto fetched = client.rows(each);
        if (!fetched) return fetched.error();
        rows.push_back(std::move(*fetched));
    }
    if (options.sql) {
        s.out.print(script_header());
        for (const std::string& warning : warnings)
            s.out.print(fmt::format("-- WARNING: {}\n", printable(warning)));
        script_totals totals;
        for (std::size_t i = 0; i < incidents.size(); ++i)
            write_script(
                incidents[i].report, rows[i],
                [&](const auto& wanted) { return client.call(wanted); },
                {options.partial, list.system_identifier, list.role, incidents[i].verdict},
                [&](const std::string& text) { s.out.print(text); }, totals);
        s.out.print(script_footer(totals));
        if (totals.not_whole > 0)
            s.out.warning(fmt::format(
                "groups of transactions that cannot be restored whole: {}; {}", totals.not_whole,
                options.partial ? "their remaining statements are marked PARTIAL"
                                : "they are commented out"));
        if (totals.needs_partial) s.out.remark(fmt::format("HINT: {}", partial_hint));
    } else if (s.out.format == output_format::as_json) {
        s.out.print(fmt::format(R"({{"warnings":{},"incidents":[)", terminal_safe_json(warnings)));
        for (std::size_t i = 0; i < incidents.size(); ++i) {
            s.out.print(i == 0 ? "\n" : ",\n");
            print_incident_json(s, incidents[i], rows[i]);
        }
        s.out.print("]}\n");
    } else {
        s.out.print("incident,database,schema,table,operation,xid,committed_at,old,new,omission\n");
        for (std::size_t i = 0; i < incidents.size(); ++i)
            print_incident_csv(s, incidents[i].report, rows[i]);
    }
    return {};
}

result<exit_code> show_lost(const session& s, const lost_options& options) {
    if (options.sql && s.out.format != output_format::as_table)
        return error{errc::usage, "--sql and --format cannot be used together"};
    const auto host = load_host_settings(s.config_file);
    if (!host) return host.error();
    const report_client client(*host);
    auto list = client.call(api::lost_list_request{});
    if (!list) return list.error();
    std::vector<lost_incident> incidents;
    for (const api::report_location& location : list->reports) {
        if (!options.incident.empty() && location.id != options.incident) continue;
        if (auto summary = client.summary(location))
            incidents.push_back({location, std::move(*summary)});
        else
            list->warnings.push_back(fmt::format("could not read incident {} on node {}: {}",
                                                 location.id, location.node,
                                                 summary.error().message));
    }
    for (lost_incident& each : incidents)
        for (const api::incident_verdict& verdict : list->verdicts)
            if (verdict.incident == each.location.id) each.verdict = verdict;
    for (const std::string& warning : list->warnings) s.out.warning(warning);
    if (incidents.empty() && !options.incident.empty())
        return error{errc::refused, fmt::format("incident \"{}\" was not found", options.incident),
                     "", "Run \"replctl cluster lost\" to list the incidents."};
    drop_duplicates(incidents);
    // Incidents can conflict with each other, and an earlier one may have been restored already.
    std::set<std::string> ids;
    for (const lost_incident& each : incidents) ids.insert(printable(each.report.id));
    if (options.sql && ids.size() > 1)
        return error{errc::refused,
                     fmt::format("there are {} incidents: {}", ids.size(), fmt::join(ids, ", ")),
                     "",
                     "Choose one with --incident. Apply its script before you generate the next."};
    const bool complete = list->warnings.empty();
    if (options.sql || s.out.format != output_format::as_table) {
        const auto printed = print_rows(s, client, options, incidents, *list);
        if (!printed) return printed.error();
    } else {
        print_summaries(s, incidents, *list);
    }
    return complete ? exit_code::done : exit_code::problems;
}

exit_code acknowledge_loss(session& s, const lost_options& options) {
    const api::acknowledge_loss_request wanted{options.incident};
    const auto asked = ask(s, wanted, effect::changes, {changing_limit});
    if (!asked.answer) return asked.code;
    if (s.out.format == output_format::as_json) {
        s.out.print(terminal_safe_json(asked.result) + "\n");
        return asked.code;
    }
    for (const std::string& loss : asked.answer->acknowledged)
        s.out.print(fmt::format("Acknowledged: {}.\n", printable(loss)));
    s.out.print(asked.answer->acknowledged.empty()
                    ? "There is no loss to acknowledge.\n"
                    : "Saved rows now expire once they are older than lost_rows_retention.\n");
    return asked.code;
}

}  // namespace

void add_cluster_lost(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "lost", "List the rows that a failover discarded.",
                            "replctl cluster lost --sql > lost.sql");
    auto options = std::make_shared<lost_options>();
    auto* sql = app->add_flag("--sql", options->sql,
                              "print a psql script that restores the rows, for review");
    app->add_flag("--partial", options->partial,
                  "also restore parts of transactions that cannot be restored whole")
        ->needs(sql);
    app->add_flag("--acknowledge", options->acknowledge,
                  "end the warning about lost commits, and let their saved rows expire")
        ->excludes(sql);
    app->add_option("--incident", options->incident, "only this incident")->type_name("ID");
    on_parsed(app, chosen, options, [](session& s, const lost_options& typed) {
        if (typed.acknowledge) return acknowledge_loss(s, typed);
        const auto shown = show_lost(s, typed);
        return shown ? *shown : fail(s, shown.error());
    });
}

}  // namespace repld::cli
