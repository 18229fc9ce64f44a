// `replctl node start-check`: for ExecStartPre= of PostgreSQL's unit, and for hands.
#include <memory>

#include "bounded_run.hpp"
#include "commands.hpp"
#include "core/units.hpp"
#include "instances.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "start_check.hpp"

namespace repld::cli {
namespace {

// For everything but the daemon's answer: a few small files.
constexpr duration disk_limit = std::chrono::seconds(10);
constexpr duration timeout_max = std::chrono::minutes(1);
// Any other file was chosen by the caller.
constexpr std::string_view default_config_file = "/etc/repld/repld.yaml";

struct start_check_options {
    std::string data_directory;
    std::string debian_cluster;
    std::string timeout = "3s";
    bool dry_run = false;
};

std::string sentence(const start_finding& found, bool dry_run) {
    const std::string verb = dry_run ? "would start" : "starts";
    std::string text = "PostgreSQL in \"" + found.data_directory.string() + "\" ";
    switch (found.what) {
        case start_finding::outcome::as_it_is: text += verb + " as it is"; break;
        case start_finding::outcome::standby:
            text += verb + " as a standby";
            if (found.written) text += " (standby.signal written)";
            break;
        case start_finding::outcome::left_alone: text += "is left alone"; break;
    }
    return text + ": " + found.reason + "\n";
}

void show(const session& s, const start_finding& found, bool dry_run) {
    switch (s.out.format) {
        case output_format::as_json:
            s.out.print(pretty({{"data_directory", found.data_directory.string()},
                                {"outcome", to_string(found.what)},
                                {"reason", found.reason},
                                {"written", found.written},
                                {"dry_run", dry_run}}));
            return;
        case output_format::as_csv: {
            table rows({"data_directory", "outcome", "reason", "written"});
            rows.add({found.data_directory.string(), to_string(found.what), found.reason,
                      found.written ? "t" : "f"});
            s.out.print(rows);
            return;
        }
        case output_format::as_table: s.out.print(sentence(found, dry_run)); return;
    }
}

exit_code check_and_show(session& s, const start_check_options& options, duration timeout) {
    start_question question;
    question.timeout = timeout;
    question.only_tell = options.dry_run ? dry_run::yes : dry_run::no;
    question.data_directory = options.data_directory;
    if (!options.debian_cluster.empty()) {
        auto where = postgres::debian_data_directory(options.debian_cluster);
        if (!where) return fail(s, where.error());
        question.data_directory = *where;
    }
    question.for_unit = s.config_file == default_config_file;
    if (question.for_unit) s.config_file = config_file_for(question.data_directory, s.config_file);
    const auto found = check_start(s, question);
    if (!found) return fail(s, found.error());
    show(s, *found, options.dry_run);
    return exit_code::done;
}

exit_code run_start_check(session& s, const start_check_options& options) {
    const auto timeout = parse_duration(options.timeout);
    if (!timeout || *timeout <= duration::zero() || *timeout > timeout_max)
        return fail(s, {errc::usage, "invalid value of --timeout: \"" + options.timeout + "\"",
                        timeout ? "It must be more than 0 and at most 1min."
                                : timeout.error().message + ".",
                        timeout ? "" : timeout.error().hint});
    const auto code =
        run_bounded(*timeout + disk_limit, [&] { return check_and_show(s, options, *timeout); });
    if (code) return *code;
    s.out.fail({errc::needs_person, "could not find out whether PostgreSQL may be started",
                code.error().message + (code.error().detail.empty() ? "" : ": ") +
                    code.error().detail + ".",
                "The disk of the data directory may hang. PostgreSQL is not to be started before "
                "this command succeeds."});
    return exit_code::needs_person;
}

}  // namespace

void add_node_start_check(CLI::App* group, command& chosen) {
    auto* app = add_command(
        group, "start-check",
        "Before PostgreSQL is started: may it come up as a primary? If this node holds no\n"
        "lease, or nobody can tell within the time, standby.signal is written, so that it comes\n"
        "up as a standby. A data directory that no repld of this host manages, or of a node that\n"
        "is in no cluster, is left alone. Ends with 0 when PostgreSQL may be started; otherwise\n"
        "it must not be. For ExecStartPre= of a systemd unit, see repld's systemd/README.md.",
        "replctl node start-check --data-directory /var/lib/postgresql/15/main\n"
        "  ExecStartPre=+/usr/bin/replctl node start-check --debian-cluster %i");
    auto options = std::make_shared<start_check_options>();
    auto* directory =
        app->add_option("--data-directory,-D", options->data_directory,
                        "the data directory of the server to start (default: that of repld.yaml)")
            ->type_name("DIR");
    app->add_option("--debian-cluster", options->debian_cluster,
                    "the same, by the name that Debian gives it, such as 15-main")
        ->type_name("NAME")
        ->excludes(directory);
    app->add_option("--timeout", options->timeout,
                    "how long to wait for the daemon's answer (default 3s)")
        ->type_name("TIME");
    app->add_flag("--dry-run", options->dry_run, "tell, write nothing");
    on_parsed(app, chosen, options, run_start_check);
}

}  // namespace repld::cli
