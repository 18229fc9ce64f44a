// `replctl standby ...`: switchover and promotion; the rest of the group is added by others.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <memory>

#include "api/failover.hpp"
#include "api/switchover.hpp"
#include "commands/commands.hpp"
#include "confirm.hpp"
#include "if_needed.hpp"
#include "moment.hpp"
#include "output/outcome_view.hpp"
#include "output/text.hpp"
#include "platform/boottime.hpp"
#include "shared_options.hpp"

namespace repld::cli {
namespace {

struct switchover_options : api::switchover_request {
    std::string at_text;
    std::string timeout_text;
    std::string wait_text;
};

void show_switchover(const session& s, const api::switchover_response& answer, json result,
                     bool dry_run) {
    if (s.out.format == output_format::as_json || answer.already_done)
        return show_outcome(s, result);
    if (show_checks(s, result, dry_run)) return;
    if (answer.at) {
        result["text"] = fmt::format("{} for {}", answer.text, local_moment_text(*answer.at));
        show_outcome(s, result);
        if (!dry_run && s.out.format == output_format::as_table)
            s.out.remark(
                "All checks are repeated at that time. To cancel the switchover, run \"replctl "
                "cluster abort\".");
    } else if (s.out.format == output_format::as_table || !dry_run) {
        show_outcome(s, result);
    }
}

exit_code run_switchover(session& s, const switchover_options& options) {
    auto question = static_cast<const api::switchover_request&>(options);
    if (!options.at_text.empty()) {
        const auto moment = parse_moment(options.at_text, platform::realtime_since_epoch());
        if (!moment) {
            error why = moment.error();
            why.message = fmt::format("invalid value \"{}\" for --at", printable(options.at_text));
            return usage_error(s, why);
        }
        if (moment->in) question.in = std::chrono::duration_cast<std::chrono::seconds>(*moment->in);
        if (moment->at) question.at = std::chrono::duration_cast<std::chrono::seconds>(*moment->at);
    }
    if (!read_seconds(s, "--timeout", options.timeout_text, question.stop_limit) ||
        !read_seconds(s, "--wait", options.wait_text, question.wait))
        return exit_code::usage;
    progress_display display(isatty(STDERR_FILENO) == 1);
    const auto [code, answer, result] =
        ask(s, question, effect::changes, {changing_limit, silence_limit}, &display);
    if (answer) show_switchover(s, *answer, result, options.dry_run);
    return code;
}

void add_switchover(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "switchover",
                            "Make this or another standby the primary, without data loss.",
                            "replctl standby switchover --to n2 --dry-run");
    auto options = std::make_shared<switchover_options>();
    app->add_option("--to", options->to, "standby to promote (default: this node)")
        ->type_name("NAME");
    app->add_option("--at", options->at_text,
                    "schedule the switchover: a local time such as 02:30 or \"2027-01-10 02:30\", "
                    "or a delay such as +20min")
        ->type_name("TIME");
    app->add_option("--timeout", options->timeout_text,
                    "roll back if the old primary takes longer than this to stop (default: wait "
                    "while its shutdown makes progress)")
        ->type_name("TIME");
    app->add_option(
           "--wait", options->wait_text,
           "how long to wait for the standby to catch up, and then for completion; once started, "
           "the switchover continues in the background (default: 1min without progress)")
        ->type_name("TIME");
    app->add_flag("-F,--force", options->force,
                  "override checks that say \"blocked\"; \"refused\" cannot be overridden");
    add_if_needed(app, options->if_needed, "that node is already the primary");
    app->add_flag("--dry-run", options->dry_run, "only run the checks, change nothing");
    on_parsed(app, chosen, options, run_switchover);
}

struct promote_options : api::promote_request {
    std::string wait_text;
    bool yes = false;
};

exit_code run_promote(session& s, promote_options options) {
    if (!read_seconds(s, "--wait", options.wait_text, options.wait)) return exit_code::usage;
    const request question = to_request(options, effect::changes);
    if (options.accept_data_loss && !options.yes && !options.dry_run) {
        const exit_code sure =
            confirm_consequences(s, question, "Accepting data loss has these consequences:");
        if (sure != exit_code::done) return sure;
    }
    progress_display display(isatty(STDERR_FILENO) == 1);
    const duration silence = options.wait.value_or(api::wait_default) + std::chrono::seconds(15);
    auto [code, answer] = ask(s, question, {silence, silence}, &display);
    if (!answer) return code;
    if (options.dry_run || options.accept_data_loss) show_consequences(s, answer->result);
    show_outcome(s, answer->result);
    return code;
}

void add_promote(CLI::App* group, command& chosen) {
    auto* app = add_command(
        group, "promote",
        "Promote this standby when the primary is down and there is no automatic failover.",
        "replctl standby promote");
    auto options = std::make_shared<promote_options>();
    app->add_option(
           "--wait", options->wait_text,
           "how long to wait for completion (default: 1min, or while the promotion makes progress)")
        ->type_name("TIME");
    app->add_flag("-F,--force", options->force,
                  "proceed even if this node has priority 0, is being removed, or was restored "
                  "while an unreachable node may have more data");
    app->add_flag("--accept-data-loss", options->accept_data_loss,
                  "proceed even if acknowledged commits may be missing here; shows the risk and "
                  "asks for confirmation");
    app->add_flag("--yes", options->yes, "do not ask for confirmation");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    on_parsed(app, chosen, options, run_promote);
}

}  // namespace

void add_standby_commands(CLI::App& root, command& chosen) {
    auto* group = add_group(root, "standby", "Promote, re-clone and manage standbys.");
    add_switchover(group, chosen);
    add_promote(group, chosen);
    add_standby_rejoin(group, chosen);
    add_standby_replay(group, chosen);
    add_register(group, chosen, member_role::standby);
    add_unregister(group, chosen, member_role::standby);
    auto* primary = add_group(root, "primary", "Manage the primary and former primaries.");
    add_unregister(primary, chosen, member_role::primary);
    add_register(primary, chosen, member_role::primary);
}

}  // namespace repld::cli
