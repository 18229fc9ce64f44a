// `replctl cluster pause` and `replctl cluster resume`.
#include <spdlog/fmt/fmt.h>

#include <memory>

#include "api/operations.hpp"
#include "commands.hpp"
#include "confirm.hpp"
#include "core/units.hpp"
#include "outcome_view.hpp"
#include "text.hpp"

namespace repld::cli {
namespace {

struct pause_options {
    std::string reason;
    std::string span;
    bool dry_run = false;
};

struct resume_options {
    bool force = false;
    bool acknowledge = false;
    bool yes = false;
    bool dry_run = false;
};

exit_code run_pause(session& s, const pause_options& options) {
    api::pause_request question{.reason = options.reason, .dry_run = options.dry_run};
    if (!options.span.empty()) {
        const auto span = parse_duration(options.span);
        if (span) question.limit = std::chrono::duration_cast<std::chrono::seconds>(*span);
        if (question.limit < std::chrono::seconds(1)) {
            s.out.fail({errc::usage, "invalid value \"" + printable(options.span) + "\" of --for",
                        span ? "It is shorter than one second." : span.error().message,
                        "Give a number with a unit, such as 30min or 2h."});
            return exit_code::usage;
        }
    }
    return ask_and_show(s, to_request(question, effect::changes), {changing_limit});
}

void warn_unacknowledged(const session& s, const api::resume_response& response) {
    if (!response.acknowledged) return;
    for (const api::acknowledgement& each : *response.acknowledged)
        if (!each.acknowledged)
            s.out.warning(
                fmt::format("node {} could not be told, and still counts its failovers: {}",
                            printable(each.node), printable(each.reason)));
}

// Gets the consequences from a dry run. `primary`: set to the one that the operator has confirmed.
exit_code confirm_force(session& s, std::string& primary) {
    const api::resume_request question{.force = true, .dry_run = true};
    const auto plan = ask(s, question, effect::reads, {reading_limit});
    if (!plan.answer) return plan.code;
    primary = printable(plan.answer->primary);
    if (primary.empty()) return exit_code::done;  // there is nothing to confirm
    std::string text = "Resuming by force means:";
    for (const std::string& line : plan.answer->consequences) text += "\n - " + printable(line);
    if (const auto sure = confirm(s, text, primary); !sure) {
        s.out.fail(sure.error());
        return exit_code_of(sure.error().code);
    }
    return exit_code::done;
}

exit_code run_resume(session& s, const resume_options& options) {
    api::resume_request question{options.force, options.acknowledge, options.dry_run};
    if (options.force && !options.yes && !options.dry_run) {
        std::string primary;
        const exit_code sure = confirm_force(s, primary);
        if (sure != exit_code::done) return sure;
        if (!primary.empty()) question.primary = primary;
    }
    const auto [code, answer, result] = ask(s, question, effect::changes, {changing_limit});
    if (!answer) return code;
    warn_unacknowledged(s, *answer);
    if (options.dry_run) show_consequences(s, result);
    show_outcome(s, result);
    return code;
}

}  // namespace

void add_cluster_pause(CLI::App* group, command& chosen) {
    auto* pause =
        add_command(group, "pause", "Switch automatic failover and fencing off, for work by hand.",
                    "replctl cluster pause --reason \"minor upgrade\" --for 2h");
    auto pausing = std::make_shared<pause_options>();
    pause->add_option("--reason", pausing->reason, "the reason, for \"cluster show\"")
        ->type_name("TEXT");
    pause->add_option("--for", pausing->span, "resume by itself after this time")
        ->type_name("TIME");
    pause->add_flag("--dry-run", pausing->dry_run, "only check and report, change nothing");
    pause->callback(
        [pausing, &chosen] { chosen = [pausing](session& s) { return run_pause(s, *pausing); }; });

    auto* resume = add_command(group, "resume", "Switch automatic failover on again.",
                               "replctl cluster resume");
    auto resuming = std::make_shared<resume_options>();
    resume->add_flag("--force", resuming->force,
                     "also if the paused primary's host does not answer: you confirm that its "
                     "PostgreSQL is stopped");
    resume->add_flag("--acknowledge", resuming->acknowledge,
                     "the failovers so far have been seen: failover_limit counts anew");
    resume->add_flag("--yes", resuming->yes, "do not ask; for scripts");
    resume->add_flag("--dry-run", resuming->dry_run, "only check and report, change nothing");
    resume->callback([resuming, &chosen] {
        chosen = [resuming](session& s) { return run_resume(s, *resuming); };
    });
}

}  // namespace repld::cli
