// `replctl standby ...`: switchover and promotion; the rest of the group is added by others.
#include <unistd.h>

#include <memory>

#include "commands.hpp"
#include "confirm.hpp"
#include "core/units.hpp"
#include "if_needed.hpp"
#include "moment.hpp"
#include "outcome_view.hpp"
#include "platform/boottime.hpp"
#include "text.hpp"

namespace repld::cli {
namespace {

struct switchover_options {
    std::string to;
    std::string at;
    std::string timeout;
    std::string wait;
    bool force = false;
    bool if_needed = false;
    bool dry_run = false;
};

// Seconds of an option that is a duration; nothing when it is wrong, which has been said.
std::optional<std::int64_t> seconds_of(session& s, const char* option, const std::string& text) {
    const auto span = parse_duration(text);
    const auto seconds = span ? std::chrono::duration_cast<std::chrono::seconds>(*span).count() : 0;
    if (seconds >= 1) return seconds;
    s.out.fail({errc::usage, "invalid value \"" + printable(text) + "\" of " + option,
                span ? "It is shorter than one second." : span.error().message,
                "Give a number with a unit, such as 10s or 2min."});
    return std::nullopt;
}

std::string local_time(double seconds) {
    return local_moment_text(std::chrono::seconds(std::llround(seconds)));
}

void show_switchover(const session& s, const json& result, bool dry_run) {
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(result));
        return;
    }
    if (was_already_done(result)) return show_outcome(s, result);
    if (show_checks(s, result, dry_run)) return;
    if (const auto at = number_of(result, "at_seconds")) {
        json told = result;
        told["text"] = text_of(result, "text") + " for " + local_time(*at);
        show_outcome(s, told);
        if (!dry_run && s.out.format == output_format::as_table)
            s.out.remark(
                "All checks are made again then. \"replctl cluster abort\" cancels it until it "
                "begins.");
    } else if (s.out.format == output_format::as_table || !dry_run) {
        show_outcome(s, result);
    }
}

exit_code run_switchover(session& s, const switchover_options& options) {
    request question{"standby switchover", effect::changes};
    question.args = {{"dry_run", options.dry_run}, {"force", options.force}};
    if (!options.to.empty()) question.args["to"] = options.to;
    if (options.if_needed) question.args["if_needed"] = true;
    if (!options.at.empty()) {
        const auto moment = parse_moment(options.at, platform::realtime_since_epoch());
        if (!moment) {
            error why = moment.error();
            why.message = "invalid value \"" + printable(options.at) + "\" of --at";
            s.out.fail(why);
            return exit_code::usage;
        }
        const auto whole = [](duration d) { return d / std::chrono::seconds(1); };
        if (moment->in) question.args["in_seconds"] = whole(*moment->in);
        if (moment->at) question.args["at_seconds"] = whole(*moment->at);
    }
    if (!options.timeout.empty()) {
        const auto seconds = seconds_of(s, "--timeout", options.timeout);
        if (!seconds) return exit_code::usage;
        question.args["stop_seconds"] = *seconds;
    }
    if (!options.wait.empty()) {
        const auto seconds = seconds_of(s, "--wait", options.wait);
        if (!seconds) return exit_code::usage;
        question.args["wait_seconds"] = *seconds;
    }
    progress_display display(isatty(STDERR_FILENO) == 1);
    auto [code, answer] = ask(s, question, {changing_limit, silence_limit}, &display);
    if (answer) show_switchover(s, answer->result, options.dry_run);
    return code;
}

void add_switchover(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "switchover",
                            "Make this standby, or another, the primary; nothing is lost.",
                            "replctl standby switchover --to n2 --dry-run");
    auto options = std::make_shared<switchover_options>();
    app->add_option("--to", options->to, "the standby that is to be primary (default: this node)")
        ->type_name("NAME");
    app->add_option(
           "--at", options->at,
           "begin then: a local time such as 02:30 or \"2027-01-10 02:30\", or a span such "
           "as +20min; the daemons keep it")
        ->type_name("TIME");
    app->add_option("--timeout", options->timeout,
                    "how long the old primary may take to stop before all is undone (default: as "
                    "long as its shutdown makes progress)")
        ->type_name("TIME");
    app->add_option(
           "--wait", options->wait,
           "how long to wait for the standby to catch up, and then for the end; once begun, "
           "the switchover continues without us (default: 1min without progress)")
        ->type_name("TIME");
    app->add_flag("-F,--force", options->force,
                  "override checks that say \"blocked\"; \"refused\" cannot be overridden");
    add_if_needed(app, options->if_needed, "that node is the primary");
    app->add_flag("--dry-run", options->dry_run, "only make the checks, change nothing");
    app->callback([options, &chosen] {
        chosen = [options](session& s) { return run_switchover(s, *options); };
    });
}

struct promote_options {
    std::string wait;
    bool accept_data_loss = false;
    bool yes = false;
    bool force = false;
    bool dry_run = false;
};

exit_code run_promote(session& s, const promote_options& options) {
    request question{"standby promote", effect::changes};
    question.args = {{"dry_run", options.dry_run}};
    if (options.force) question.args["force"] = true;
    if (options.accept_data_loss) question.args["accept_data_loss"] = true;
    if (!options.wait.empty()) {
        const auto seconds = seconds_of(s, "--wait", options.wait);
        if (!seconds) return exit_code::usage;
        question.args["wait_seconds"] = *seconds;
    }
    if (options.accept_data_loss && !options.yes && !options.dry_run) {
        const exit_code sure = confirm_consequences(s, question, "Accepting data loss means:");
        if (sure != exit_code::done) return sure;
    }
    progress_display display(isatty(STDERR_FILENO) == 1);
    // A daemon of an older release reports no progress.
    const duration silence = std::chrono::seconds(question.args.value("wait_seconds", 60) + 15);
    auto [code, answer] = ask(s, question, {silence, silence}, &display);
    if (!answer) return code;
    if (options.dry_run || options.accept_data_loss) show_consequences(s, answer->result);
    show_outcome(s, answer->result);
    return code;
}

void add_promote(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "promote",
                            "Make this standby the primary, where the primary is dead and failover "
                            "is not automatic.",
                            "replctl standby promote");
    auto options = std::make_shared<promote_options>();
    app->add_option(
           "--wait", options->wait,
           "how long to wait for the end (default: 1min, or as long as the promotion advances)")
        ->type_name("TIME");
    app->add_flag("-F,--force", options->force,
                  "also if its priority is 0 or it is being removed, or if it was restored and a "
                  "silent data node may hold more");
    app->add_flag("--accept-data-loss", options->accept_data_loss,
                  "also if acknowledged commits may be missing here; shows the risk and asks");
    app->add_flag("--yes", options->yes, "do not ask; for scripts");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    app->callback([options, &chosen] {
        chosen = [options](session& s) { return run_promote(s, *options); };
    });
}

}  // namespace

void add_standby_commands(CLI::App& root, command& chosen) {
    auto* group = add_group(root, "standby", "Standbys of the primary.");
    add_switchover(group, chosen);
    add_promote(group, chosen);
    add_standby_rejoin(group, chosen);
    add_standby_replay(group, chosen);
    add_register(group, chosen, "standby");
    add_unregister(group, chosen, "standby");
    auto* primary = add_group(root, "primary", "The primary, and former ones.");
    add_unregister(primary, chosen, "primary");
    add_register(primary, chosen, "primary");
}

}  // namespace repld::cli
