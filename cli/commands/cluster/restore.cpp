// `replctl cluster restore`.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <memory>

#include "api/restore.hpp"
#include "commands/commands.hpp"
#include "confirm.hpp"
#include "output/outcome_view.hpp"
#include "output/text.hpp"
#include "platform/boottime.hpp"
#include "point_in_time.hpp"
#include "shared_options.hpp"

namespace repld::cli {
namespace {

struct restore_options {
    std::string to;
    std::string backup;
    std::string directory;
    std::string new_cluster;
    std::string archive_command;
    bool begins = false;  // --new-cluster is given
    bool replace = false;
    int timeline = 0;
    int port = 0;
    bool exclusive = false;
    bool accept_incomplete = false;
    bool inspect = false;
    bool end = false;
    bool finish = false;
    bool yes = false;
    bool dry_run = false;
};

api::recovery_target target_of(const restore_options& options, const point_in_time& point) {
    api::recovery_target target{.typed = options.to,
                                .time_us = point.time_us,
                                .exclusive = options.exclusive,
                                .timeline = options.timeline,
                                .latest = point.latest};
    if (point.position) target.lsn = to_string(*point.position);
    if (!point.restore_point.empty()) target.name = point.restore_point;
    return target;
}

// False where the options do not fit together, which has been said.
bool fit_together(session& s, const restore_options& o) {
    const auto wrong = [&s](std::string message, std::string hint) {
        s.out.fail({errc::usage, std::move(message), {}, std::move(hint)});
        return false;
    };
    if (o.end && !o.inspect)
        return wrong("--end requires --inspect",
                     "Run \"replctl cluster restore --inspect --end\".");
    if (o.end && !o.to.empty())
        return wrong("--end and --to cannot be used together",
                     "Run \"replctl cluster restore --inspect --end\" first.");
    if (o.finish && (o.inspect || !o.to.empty()))
        return wrong("--finish cannot be used with --inspect or --to",
                     "Run \"replctl cluster restore --finish\".");
    if (o.begins && (o.inspect || o.finish))
        return wrong("--new-cluster cannot be used with --inspect or --finish",
                     "Run \"replctl cluster restore --new-cluster NAME --to TIME\".");
    if (o.begins && o.new_cluster.empty())
        return wrong("--new-cluster requires a name", "Choose a name that no other cluster uses.");
    if (!o.begins && (o.replace || !o.archive_command.empty()))
        return wrong("--replace and --archive-command require --new-cluster",
                     "An in-place restore always keeps the current data and the archive.");
    if (o.to.empty() && !o.inspect && !o.finish)
        return wrong("no recovery target specified",
                     "Use --to with a time, an LSN, the name of a restore point, or \"latest\".");
    return true;
}

exit_code ask_for_restore(session& s, const request& question) {
    progress_display display(isatty(STDERR_FILENO) == 1);
    auto [code, answer] = ask(s, question, {changing_limit, silence_limit}, &display);
    if (answer) show_outcome(s, answer->result);
    return code;
}

// Shows the steps of a dry run, then asks for confirmation.
exit_code confirm_restore(session& s, api::restore_request question) {
    question.dry_run = true;
    progress_display display(isatty(STDERR_FILENO) == 1);
    const auto plan = ask(s, question, effect::changes, {changing_limit, silence_limit}, &display);
    if (!plan.answer) return plan.code;
    return confirm_lines(s, fmt::format("This {}:", printable(plan.answer->text)),
                         plan.answer->steps, plan.answer->node);
}

exit_code run_restore(session& s, const restore_options& options) {
    if (!fit_together(s, options)) return exit_code::usage;
    const bool shows = options.inspect && options.to.empty() && !options.end;
    api::restore_arguments common{
        .backup = options.backup, .directory = options.directory, .port = options.port};
    common.accept_incomplete = options.accept_incomplete;
    if (!shows) common.dry_run = options.dry_run;
    if (!options.to.empty()) {
        const auto point = parse_point_in_time(options.to, platform::realtime_since_epoch());
        if (!point) {
            error why = point.error();
            why.message = fmt::format("invalid value \"{}\" for --to", printable(options.to));
            return usage_error(s, why);
        }
        common.to = target_of(options, *point);
    }
    if (options.begins) {
        const api::restore_new_request question{common, options.new_cluster,
                                                options.archive_command, options.replace};
        return ask_for_restore(s, to_request(question, effect::changes));
    }
    const api::restore_request question{common, options.inspect, options.end, options.finish};
    if (!options.inspect && !options.finish && !options.yes && !options.dry_run) {
        const exit_code sure = confirm_restore(s, question);
        if (sure != exit_code::done) return sure;
    }
    return ask_for_restore(s, to_request(question, shows ? effect::reads : effect::changes));
}

}  // namespace

void add_cluster_restore(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "restore",
                            "Restore the cluster from a backup to a point in time, or inspect its "
                            "data as of that time.",
                            "replctl cluster restore --inspect --to \"2026-03-01 14:05\"");
    auto options = std::make_shared<restore_options>();
    app->add_option("--to", options->to,
                    "recovery target: a time (default zone: this host's), an LSN, a restore point, "
                    "or latest for the last commit")
        ->type_name("TIME|LSN|NAME|latest");
    app->add_flag(
        "--inspect", options->inspect,
        "start a separate read-only server at that point in time; the cluster is not affected");
    app->add_flag("--end", options->end, "with --inspect: stop that server and remove its files");
    app->add_flag("--exclusive", options->exclusive,
                  "stop just before the target instead of just after it");
    app->add_flag("--accept-incomplete", options->accept_incomplete,
                  "with --to latest: succeed even if the last commits cannot be restored");
    app->add_option("--backup", options->backup,
                    "backup to restore (default: the last one completed before the target)")
        ->type_name("LABEL");
    app->add_option("--timeline", options->timeline,
                    "timeline to follow (default: the one that was current at the target time)")
        ->type_name("NUMBER")
        ->check(CLI::Range(1, 0x7fffffff));
    app->add_option("--directory", options->directory,
                    "restore into a subdirectory of this one (default: next to the data directory)")
        ->type_name("DIRECTORY");
    auto* begins = app->add_option("--new-cluster", options->new_cluster,
                                   "create a new cluster from the backup on this host, which must "
                                   "not be a member; the original cluster is not affected")
                       ->type_name("NAME");
    app->add_option("--archive-command", options->archive_command,
                    "archive_command of the new cluster (default: no archiving)")
        ->type_name("COMMAND");
    app->add_flag("--replace", options->replace,
                  "with --new-cluster: move an existing data directory aside");
    app->add_option("--port", options->port,
                    "port number of the restored server's socket (default 7433)")
        ->type_name("PORT")
        ->transform(decimal())
        ->check(CLI::Range(1, 65535));
    app->add_flag("--finish", options->finish,
                  "complete an interrupted restore: return to the original data, or keep the "
                  "restored data if a server was already started on it");
    app->add_flag("--yes", options->yes, "do not ask for confirmation");
    app->add_flag(
        "--dry-run", options->dry_run,
        "show the backup, the amount of WAL and the writes that would be lost; change nothing");
    app->callback([options, begins, &chosen] {
        options->begins = begins->count() > 0;
        chosen = [options](session& s) { return run_restore(s, *options); };
    });
}

}  // namespace repld::cli
