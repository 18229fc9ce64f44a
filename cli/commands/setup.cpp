// `replctl setup`: options, questions and output. The work is in setup/.
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <iostream>
#include <memory>

#include "commands/commands.hpp"
#include "output/json_view.hpp"
#include "output/text.hpp"
#include "postgres/format/tls_files.hpp"
#include "setup/apply.hpp"
#include "setup/discovery.hpp"
#include "shared_options.hpp"

namespace repld::cli {
namespace {

result<std::size_t> choose_one(const session& s, const char* things, const char* option,
                               const std::vector<setup::choice>& choices) {
    if (choices.size() == 1) return std::size_t{0};
    std::string alternatives;
    for (const auto& each : choices)
        alternatives += fmt::format("{}{} {} ({})", alternatives.empty() ? "" : ", ", option,
                                    each.value, each.description);
    const error ambiguous{errc::refused, fmt::format("this host has several {}", things), "",
                          fmt::format("Pass one of: {}.", alternatives)};
    if (isatty(STDIN_FILENO) != 1 || isatty(STDERR_FILENO) != 1) return ambiguous;
    s.out.remark(fmt::format("This host has several {}:", things));
    for (std::size_t i = 0; i < choices.size(); ++i)
        s.out.remark(fmt::format("  {}) {} ({})", i + 1, choices[i].value, choices[i].description));
    std::cerr << "Which one should repld use? " << std::flush;
    std::string typed;
    std::getline(std::cin, typed);
    for (std::size_t i = 0; i < choices.size(); ++i)
        if (typed == std::to_string(i + 1) || typed == choices[i].value) return i;
    return ambiguous;
}

json change_to_json(const setup::change& step) {
    using kind = setup::change::kind;
    const auto entry = [](const char* action, const std::string& target, const json& lines) {
        return json{{"action", action}, {"target", target}, {"lines", lines}};
    };
    switch (step.action) {
        case kind::create_directory: return entry("create", step.path / "", json::array());
        case kind::create_file: return entry("create", step.path, step.lines);
        case kind::prepend: return entry("prepend to", step.path, step.lines);
        case kind::append: return entry("append to", step.path, step.lines);
        case kind::override_setting: return entry("add to", step.path, step.lines);
        case kind::create_certificate:
            return entry("create", step.path / postgres::default_certificate,
                         json::array({"a self-signed certificate, with its key in server.key"}));
        case kind::reload_postgres: return entry("reload", "PostgreSQL", json::array());
        case kind::run: break;
    }
    std::string line;
    for (const std::string& word : step.lines) line += (line.empty() ? "" : " ") + word;
    return entry("run", line, json::array());
}

void print_change(const session& s, const json& entry, bool dry_run) {
    if (s.out.format != output_format::as_table) return;
    s.out.print(fmt::format("{}{} {}\n", dry_run ? "would " : "", text_of(entry, "action"),
                            text_of(entry, "target")));
    for (const auto& line : entry["lines"]) s.out.print("    " + text_of(line) + "\n");
    static_cast<void>(console::flush());  // a restart can take long; main() reports a failure
}

std::string restart_advice(const session& s, const setup::server_facts& pg) {
    const char* const reason =
        "PostgreSQL needs a restart for listen_addresses, wal_log_hints or max_replication_slots";
    if (pg.member)
        return fmt::format("{}. {}", reason,
                           advised(s, api::propose("cluster restart", "To apply them")));
    return fmt::format(
        "{}; run setup again with --restart, or \"systemctl restart {}\" when it suits you (not "
        "needed if this host will join with --replace)",
        reason, pg.which.unit);
}

void print_summary(const session& s, const setup::options& given, const setup::host_facts& host,
                   const setup::plan& plan, const json& changes) {
    for (const auto& text : plan.notices) s.out.notice(text);
    for (const auto& text : plan.problems) s.out.warning(text);
    if (plan.restart_required) s.out.warning(restart_advice(s, *host.postgres));
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty({{"node", host.name},
                            {"config_file", given.config_file().string()},
                            {"changed", !given.dry_run && !changes.empty()},
                            {"dry_run", given.dry_run},
                            {"changes", changes},
                            {"restart_required", plan.restart_required},
                            {"problems", plan.problems}}));
    } else if (s.out.format == output_format::as_csv) {
        table rows({"action", "target"});
        for (const auto& entry : changes)
            rows.add({text_of(entry, "action"), text_of(entry, "target")});
        s.out.print(rows);
    } else if (changes.empty()) {
        s.out.print("nothing to change\n");
    } else if (!given.dry_run && !host.config && plan.problems.empty()) {
        const std::string program =
            given.instance.empty() ? "replctl" : "replctl -f " + given.config_file().string();
        s.out.remark(fmt::format(
            "Next: {}run \"{} cluster token\" on a member and paste its join command here{}.",
            given.witness ? "" : fmt::format("run \"{} cluster create\" here, or ", program),
            program, given.instance.empty() ? "" : ", with the same -f"));
    }
}

exit_code report_failure(const session& s, const error& why) {
    s.out.fail(why);
    return why.code == errc::refused ? exit_code::refused : exit_code::usage;
}

result<void> check_invocation(const session& s, const setup::options& given) {
    if (auto valid = setup::check_options(given); !valid) return valid;
    if (s.config_file != given.config_file() && s.config_file != setup::options{}.config_file())
        return error{errc::usage, fmt::format("setup cannot write {}", s.config_file),
                     fmt::format("The systemd units read {}.", given.config_file().string()),
                     "Omit --config and unset REPLD_CONFIG. Use --instance for another cluster."};
    if (::geteuid() != 0)
        return error{errc::usage, "setup must be run as root", "", "Run \"sudo replctl setup\"."};
    return {};
}

exit_code run_setup(session& s, const setup::options& given) {
    if (auto valid = check_invocation(s, given); !valid) return report_failure(s, valid.error());
    ::umask(022);  // inherited by pg_createcluster and systemctl
    const auto host = setup::discover(given, std::bind_front(choose_one, std::cref(s)));
    if (!host) return report_failure(s, host.error());
    const auto plan = setup::make_plan(given, *host);
    if (!plan) return report_failure(s, plan.error());
    json changes = json::array();
    for (const setup::change& step : plan->changes) {
        changes.push_back(change_to_json(step));
        print_change(s, changes.back(), given.dry_run);
        if (given.dry_run) continue;
        if (auto applied = setup::apply_change(step, *host); !applied) {
            error why = applied.error();
            if (why.hint.empty()) why.hint = "Fix the problem and run setup again; it will resume.";
            s.out.fail(why);
            return exit_code::needs_person;
        }
    }
    print_summary(s, given, *host, *plan, changes);
    return plan->problems.empty() ? exit_code::done : exit_code::problems;
}

}  // namespace

void add_setup(CLI::App& root, command& chosen) {
    auto* app = add_command(&root, "setup",
                            "Prepare this host, as root: repld.yaml, PostgreSQL's settings, "
                            "pg_hba.conf, sudo rules, services.",
                            "replctl setup --restart --dry-run");
    auto given = std::make_shared<setup::options>();
    auto* witness =
        app->add_flag("--witness", given->witness, "set up a witness instead of a data node");
    app->add_option("--postgres", given->postgres,
                    "which server, if there are several: 15-main, its unit, or its data directory")
        ->type_name("SERVER")
        ->excludes(witness);
    app->add_option("--address", given->address,
                    "address at which other hosts reach this one (default: its only IP address)")
        ->type_name("HOST");
    app->add_option("--port", given->port,
                    "peer port of the daemon (default: 7432, or the next unused one)")
        ->type_name("PORT")
        ->transform(decimal());
    app->add_option("--name", given->name, "node name (default: the short host name)")
        ->type_name("NAME");
    app->add_option("--id", given->id, "node id (default: derived from the name)")
        ->type_name("ID")
        ->transform(decimal());
    app->add_option("--location", given->location, "the site or zone of this host")
        ->type_name("TEXT");
    app->add_option("--allow", given->allow,
                    "also admit data hosts of this network in pg_hba.conf; repeatable")
        ->type_name("CIDR")
        ->expected(1)
        ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll)
        ->excludes(witness);
    app->add_option("--instance", given->instance,
                    "for an additional cluster: /etc/repld/NAME.yaml and repld@NAME.service")
        ->type_name("NAME");
    app->add_flag("--tls", given->tls, "turn on TLS in PostgreSQL even if this host is a member")
        ->excludes(witness);
    app->add_flag("--activate-rules", given->activate_rules,
                  "accept the dormant rules of pg_hba.conf that setup has refused to activate")
        ->excludes(witness);
    app->add_flag("--restart", given->restart, "restart PostgreSQL if its new settings need that");
    app->add_flag("--dry-run", given->dry_run, "only list the changes");
    on_parsed(app, chosen, given, run_setup);
}

}  // namespace repld::cli
