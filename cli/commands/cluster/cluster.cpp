// `replctl cluster ...`: create, token, show, event, settings.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <memory>

#include "api/membership.hpp"
#include "api/settings.hpp"
#include "commands/cluster/show.hpp"
#include "commands/commands.hpp"
#include "core/units.hpp"
#include "if_needed.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

struct create_options : api::create_request {
    std::string cluster_name;
    std::vector<std::string> assignments;  // KEY=VALUE
};

struct token_options {
    std::string expires = "1h";
};

struct settings_options {
    std::string key;
    std::string value;
    bool change = false;
    bool dry_run = false;
};

void show_created(const session& s, const api::create_response& created, bool dry_run) {
    if (created.already_done) return s.out.print(printable(created.text) + "\n");
    std::string text = fmt::format("{} cluster \"{}\" of PostgreSQL system {}\n",
                                   dry_run ? "would create" : "created", printable(created.cluster),
                                   printable(created.system_identifier));
    for (const auto& step : created.steps) text += fmt::format("  - {}\n", printable(step));
    if (!created.pg_hba.empty())
        text += "\nOther hosts need these lines in pg_hba.conf; \"replctl setup\" adds them:\n";
    for (const auto& line : created.pg_hba) text += fmt::format("  {}\n", printable(line));
    if (!dry_run) text += s.out.in_context("\nTo add a node, run: replctl cluster token\n");
    s.out.print(text);
}

exit_code run_create(session& s, const create_options& options) {
    auto question = static_cast<const api::create_request&>(options);
    if (!options.cluster_name.empty()) question.name = options.cluster_name;
    for (const auto& pair : options.assignments) {
        const std::size_t equals = pair.find('=');
        if (equals == 0 || equals == std::string::npos)
            return fail(s, {errc::usage,
                            fmt::format("invalid value \"{}\" for --set", pair),
                            {},
                            "Use KEY=VALUE, for example --set lease_duration=4s."});
        const std::string key = pair.substr(0, equals);
        if (!question.settings.emplace(key, pair.substr(equals + 1)).second)
            return fail(s, {errc::usage,
                            fmt::format("setting \"{}\" is specified more than once", key),
                            {},
                            ""});
    }
    progress_display display(isatty(STDERR_FILENO) == 1);
    const auto [code, answer, result] =
        ask(s, question, effect::changes, {changing_limit, silence_limit}, &display);
    if (!answer) return code;
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(result));
    } else {
        show_created(s, *answer, options.dry_run);
    }
    return code;
}

// On stderr, so that T=$(replctl cluster token) gets the token alone. A here-string keeps the token
// out of the process list, even if the line is run with sudo.
void explain_token(const session& s, const json& result) {
    const std::string token = text_of(result, "token");
    const std::string address = text_of(result, "address");
    s.out.remark(
        fmt::format("The token is valid for one host and expires in {}. On that host, run:",
                    seconds_text(number_of(result, "expires_seconds").value_or(0))));
    s.out.remark(
        fmt::format("  replctl node join {} --replace --token-file - <<< {}", address, token));
    s.out.remark("or, on a witness host:");
    s.out.remark(fmt::format("  replctl witness join {} --token-file - <<< {}", address, token));
    s.out.remark(
        "--replace moves that host's data directory aside and clones the primary. Omit it to keep "
        "an existing standby of this cluster.");
}

exit_code run_token(session& s, const token_options& options) {
    const auto expires = parse_duration(options.expires);
    if (!expires) {
        auto e = expires.error();
        e.message = fmt::format("invalid value \"{}\" for --expires", options.expires);
        if (e.hint.empty()) e.hint = "Use a number with a unit, such as 30min or 1h.";
        return usage_error(s, e);
    }
    const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(*expires).count();
    if (seconds < 1)
        return fail(
            s, {errc::usage, "--expires must be at least 1s", {}, "Use a value such as 10min."});
    request question{"cluster token", effect::changes};
    question.args = {{"expires_seconds", seconds}};
    auto [code, answer] = ask(s, question, {changing_limit});
    if (!answer) return code;
    const json& result = answer->result;
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(result)); break;
        case output_format::as_csv: {
            table rows({"token", "address", "expires_seconds"});
            rows.add({text_of(result, "token"), text_of(result, "address"),
                      text_of(result, "expires_seconds")});
            s.out.print(rows);
            break;
        }
        case output_format::as_table:
            s.out.print(text_of(result, "token") + "\n");
            explain_token(s, result);
            break;
    }
    return code;
}

table settings_table(const session& s, const api::settings_response& shown) {
    const bool csv = s.out.format == output_format::as_csv;
    table rows(csv ? std::vector<std::string>{"key", "value", "default", "meaning"}
                   : std::vector<std::string>{"Key", "Value", "Default", "Meaning"});
    for (const api::setting& entry : shown.settings) {
        rows.add({printable(entry.key), printable(entry.value),
                  printable(entry.default_value.value_or("")),
                  printable(entry.meaning.value_or(""))});
    }
    return rows;
}

std::string value_of(const api::settings_response& shown, const std::string& key) {
    for (const api::setting& entry : shown.settings) {
        if (entry.key == key) return printable(entry.value);
    }
    return {};
}

exit_code run_settings(session& s, const settings_options& options) {
    api::settings_request question{options.key};
    // The old value is shown too, so that the operator can revert the change.
    const auto before = ask(s, question, effect::reads, {reading_limit});
    if (!before.answer) return before.code;
    if (!options.change) {
        if (s.out.format == output_format::as_json) {
            s.out.print(pretty(before.result));
        } else {
            s.out.print(settings_table(s, *before.answer));
        }
        return before.code;
    }
    question.value = options.value;
    question.dry_run = options.dry_run;
    const auto [code, answer, result] = ask(s, question, effect::changes, {changing_limit});
    if (!answer) return code;
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(result)); break;
        case output_format::as_csv: s.out.print(settings_table(s, *answer)); break;
        case output_format::as_table: {
            const std::string was = value_of(*before.answer, options.key);
            std::string now = value_of(*answer, options.key);
            // On a dry run the daemon may answer with the value that is still in effect.
            if (options.dry_run || now.empty()) now = printable(options.value);
            s.out.print(fmt::format("{}{}: {} -> {}\n", options.dry_run ? "would set " : "",
                                    printable(options.key), was, now));
            break;
        }
    }
    return code;
}

void add_create(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "create",
                            "Create a cluster with this host's PostgreSQL server as its primary.",
                            "replctl cluster create --name main --set lease_duration=4s");
    auto options = std::make_shared<create_options>();
    app->add_option("--name", options->cluster_name, "cluster name (default: chosen by the daemon)")
        ->type_name("NAME");
    app->add_option("--set", options->assignments, "initial value of a cluster setting; repeatable")
        ->type_name("KEY=VALUE")
        ->expected(1)
        ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
    app->add_flag("--adopt-marked", options->adopt_marked,
                  "proceed even if the data directory belongs to another cluster (repld.member).\n"
                  "No server of that cluster may be writable; a standby is promoted");
    app->add_flag("--accept-data-loss", options->accept_data_loss,
                  "with --adopt-marked: even if another server of that cluster has more WAL");
    app->add_option("--lost", options->lost,
                    "a node in repmgr.nodes that is permanently lost; repeatable")
        ->type_name("NAME")
        ->expected(1)
        ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
    add_if_needed(app, options->if_needed, "this node is already a member of that cluster");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    on_parsed(app, chosen, options, run_create);
}

void add_settings(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "settings", "Show or change cluster settings.",
                            "replctl cluster settings lease_duration 4s");
    auto options = std::make_shared<settings_options>();
    app->add_option("KEY", options->key, "setting name (default: all settings)");
    auto* value = app->add_option("VALUE", options->value, "new value, including its unit");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    app->callback([options, value, &chosen] {
        options->change = value->count() > 0;
        chosen = [options](session& s) { return run_settings(s, *options); };
    });
}

}  // namespace

void add_cluster_commands(CLI::App& root, command& chosen) {
    auto* group = add_group(root, "cluster", "Inspect and manage the cluster.");
    add_create(group, chosen);

    auto* token = add_command(group, "token", "Print a one-time token that lets a host join.",
                              "T=$(replctl cluster token --expires 10min)");
    auto token_values = std::make_shared<token_options>();
    token->add_option("--expires", token_values->expires, "lifetime of the token (default 1h)")
        ->type_name("TIME");
    on_parsed(token, chosen, token_values, run_token);

    auto* show = add_command(group, "show", "Show every node, the quorum and all problems.",
                             "replctl cluster show --format json");
    show->callback([&chosen] { chosen = run_cluster_show; });

    add_cluster_dsn(group, chosen);
    add_cluster_event(group, chosen);
    add_cluster_lost(group, chosen);
    add_settings(group, chosen);
    add_cluster_parameters(group, chosen);
    add_cluster_hba(group, chosen);
    add_cluster_pause(group, chosen);
    add_cluster_operation(group, chosen);
    add_cluster_restart(group, chosen);
    add_cluster_restore(group, chosen);
    add_cluster_dissolve(group, chosen);
    add_cluster_upgrade(group, chosen);
    add_cluster_force(group, chosen);
    add_cluster_explain(group, chosen);
    add_cluster_whatif(group, chosen);
    add_cluster_matrix(group, chosen);
    add_cluster_slots(group, chosen);
    add_cluster_watch(group, chosen);
    add_cluster_secrets(group, chosen);
}

}  // namespace repld::cli
