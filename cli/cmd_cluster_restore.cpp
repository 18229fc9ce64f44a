// `replctl cluster restore`.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <memory>

#include "api/restore.hpp"
#include "commands.hpp"
#include "confirm.hpp"
#include "outcome_view.hpp"
#include "platform/boottime.hpp"
#include "point_in_time.hpp"
#include "text.hpp"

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
                                .timeline = options.timeline};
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
        return wrong("--end belongs to --inspect", "Type: replctl cluster restore --inspect --end");
    if (o.end && !o.to.empty()) return wrong("--end and --to exclude each other", "End it first.");
    if (o.finish && (o.inspect || !o.to.empty()))
        return wrong("--finish stands alone", "Type: replctl cluster restore --finish");
    if (o.begins && (o.inspect || o.finish))
        return wrong("--new-cluster does not go with --inspect or --finish",
                     "Type: replctl cluster restore --new-cluster NAME --to \"2026-03-01 14:05\"");
    if (o.begins && o.new_cluster.empty())
        return wrong("--new-cluster needs a name", "Give one that no other cluster has.");
    if (!o.begins && (o.replace || !o.archive_command.empty()))
        return wrong("--replace and --archive-command belong to --new-cluster",
                     "A restore in place keeps the present data and the archive anyway.");
    if (o.to.empty() && !o.inspect && !o.finish)
        return wrong("restore to which moment?",
                     "Say --to with a time, a WAL position or the name of a restore point.");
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
    if (!shows) common.dry_run = options.dry_run;
    if (!options.to.empty()) {
        const auto point = parse_point_in_time(options.to, platform::realtime_since_epoch());
        if (!point) {
            error why = point.error();
            why.message = fmt::format("invalid value \"{}\" of --to", printable(options.to));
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
                            "Take the cluster back to a moment in the past, from a backup; "
                            "--inspect: only show its data beside the cluster.",
                            "replctl cluster restore --inspect --to \"2026-03-01 14:05\"");
    auto options = std::make_shared<restore_options>();
    app->add_option("--to", options->to,
                    "a time (with a zone, or in this host's), a WAL position, or the name of a "
                    "restore point")
        ->type_name("TIME|LSN|NAME");
    app->add_flag("--inspect", options->inspect,
                  "a read-only server of its own on this host shows them; the cluster is not "
                  "touched");
    app->add_flag("--end", options->end, "end that server and remove its files");
    app->add_flag("--exclusive", options->exclusive, "stop right before --to, not right after it");
    app->add_option("--backup", options->backup,
                    "begin with this one (default: the last that ended before --to)")
        ->type_name("LABEL");
    app->add_option("--timeline", options->timeline,
                    "timeline to follow (default: the one that was current at the target time)")
        ->type_name("NUMBER")
        ->check(CLI::Range(1, 0x7fffffff));
    app->add_option("--directory", options->directory,
                    "restore into a folder below this one (default: beside the data directory)")
        ->type_name("FOLDER");
    auto* begins =
        app->add_option("--new-cluster", options->new_cluster,
                        "begin a cluster of this name here, on a host that is in none; the other "
                        "one is not touched")
            ->type_name("NAME");
    app->add_option("--archive-command", options->archive_command,
                    "of the new cluster (default: it does not archive yet)")
        ->type_name("COMMAND");
    app->add_flag("--replace", options->replace,
                  "set aside the data that are on the host of the new cluster");
    app->add_option("--port", options->port, "of the server's socket (default 7433)")
        ->type_name("PORT")
        ->check(CLI::Range(1, 65535));
    app->add_flag("--finish", options->finish,
                  "bring a restore to its end that was interrupted: the old data serve again, "
                  "or the restored ones where those were started");
    app->add_flag("--yes", options->yes, "do not ask; for scripts");
    app->add_flag("--dry-run", options->dry_run,
                  "name the backup, the amount of WAL and the writes that will be gone; change "
                  "nothing");
    app->callback([options, begins, &chosen] {
        options->begins = begins->count() > 0;
        chosen = [options](session& s) { return run_restore(s, *options); };
    });
}

}  // namespace repld::cli
