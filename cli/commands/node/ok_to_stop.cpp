// `replctl node ok-to-stop`.
#include "commands/node/ok_to_stop.hpp"

#include <chrono>
#include <memory>
#include <utility>

#include "api/reservation.hpp"
#include "commands/commands.hpp"
#include "follow.hpp"
#include "node_option.hpp"
#include "output/outcome_view.hpp"
#include "output/text.hpp"
#include "shared_options.hpp"

namespace repld::cli {
namespace {

struct ok_to_stop_options {
    api::ok_to_stop_request request;
    std::string wait;
    std::string reserve;
};

// Empty: waiting will not change this answer.
std::string awaited_by(const result<response>& answer) {
    const std::optional<error> failure = answer ? answer->failure : answer.error();
    if (!failure) return read_result<api::ok_to_stop_response>(*answer).reason;
    const bool may_pass = failure->code == errc::unreachable || failure->code == errc::timed_out;
    return may_pass ? failure->message : std::string();
}

exit_code show_stop_answer(session& s, const result<response>& answer) {
    if (!answer) return fail(s, answer.error());
    if (!report(s, *answer)) return answer->code;
    const auto verdict = read_result<api::ok_to_stop_response>(*answer);
    if (verdict.reasons.empty() || s.out.format != output_format::as_table)
        show_outcome(s, answer->result);
    else
        s.out.fail({errc::refused, verdict.text + ": " + verdict.reason, "",
                    verdict.reasons.front().hint});
    return answer->code;
}

// replctl waits, and not the daemon: that may be restarting, and must reserve nothing for a command
// that was interrupted.
exit_code run_ok_to_stop(session& s, ok_to_stop_options options) {
    std::optional<std::chrono::seconds> wait;
    std::optional<std::chrono::seconds> reserve;
    if (!read_seconds(s, "--wait", options.wait, wait) ||
        !read_seconds(s, "--for", options.reserve, reserve))
        return exit_code::usage;
    if (const auto why = api::check_wait(wait)) return usage_error(s, *why);
    options.request.reserve = reserve.value_or(options.request.reserve);
    const auto host = load_host_settings(s.config_file);
    if (!host) return usage_error(s, host.error());
    const request question =
        to_request(options.request, options.request.dry_run ? effect::reads : effect::changes);
    const auto deadline = std::chrono::steady_clock::now() + wait.value_or(std::chrono::seconds(0));
    for (std::string shown;;) {
        const auto answer = ask_local(*host, question, {changing_limit}, {});
        const std::string awaited = awaited_by(answer);
        if (awaited.empty() || std::chrono::steady_clock::now() >= deadline)
            return show_stop_answer(s, answer);
        if (std::exchange(shown, awaited) != awaited) s.out.remark("waiting: " + awaited);
        // Only for the pause: while it asks, Ctrl-C must end the process before a yes arrives.
        if (interruption().comes_within(follow_interval)) return show_stop_answer(s, answer);
    }
}

}  // namespace

void add_node_ok_to_stop(CLI::App* group, command& chosen) {
    auto* app = add_command(
        group, "ok-to-stop",
        "Check whether a host may go down now, and reserve its turn.\n"
        "The exit code is 0 for yes, and 2 if writes would stop, or if another member is away,\n"
        "catching up or has the reservation.",
        "replctl node ok-to-stop --wait 10min && reboot");
    auto options = std::make_shared<ok_to_stop_options>();
    app->add_option("--node", options->request.node, "the node to ask for; by default this one")
        ->type_name("NODE")
        ->check(names_a_node());
    auto* wait = app->add_option("--wait", options->wait, "wait at most this long for a yes")
                     ->type_name("DURATION");
    auto* reserve = app->add_option("--for", options->reserve,
                                    "when the reservation expires, unless the host has rebooted "
                                    "by then (default: 15min)")
                        ->type_name("DURATION");
    app->add_flag("--release", options->request.release, "give up the reservation")
        ->excludes(wait)
        ->excludes(reserve);
    app->add_flag("--dry-run", options->request.dry_run, "only answer, reserve nothing");
    on_parsed(app, chosen, options, run_ok_to_stop);
}

}  // namespace repld::cli
