#include "session.hpp"

#include "api/remote.hpp"
#include "api/status.hpp"
#include "if_needed.hpp"
#include "output/text.hpp"

#include <spdlog/fmt/fmt.h>

namespace repld::cli {
namespace {

// The local daemon gives up first, and names the node that is silent.
result<response> ask_node(const host_settings& host, const std::string& node,
                          const request& question, patience wait,
                          const progress_handler& on_progress) {
    api::remote_request wrapped{node, question.command, question.args};
    if (!wait.silence)
        wrapped.limit = std::chrono::duration_cast<std::chrono::milliseconds>(wait.overall);
    wait.overall += reading_limit;
    return ask_local(host, to_request(wrapped, question.what), wait, on_progress);
}

}  // namespace

exit_code fail(const session& s, const error& why) {
    s.out.fail(why);
    return exit_code_of(why.code);
}

exit_code usage_error(const session& s, const error& why) {
    s.out.fail(why);
    return exit_code::usage;
}

bool report(session& s, const response& answer) {
    for (const auto& text : answer.notices) s.out.notice(text);
    if (!answer.failure) return true;
    s.out.fail(*answer.failure);
    return false;
}

std::string advised(const session& s, const api::action& proposed) {
    std::string unchecked =
        fmt::format("{}, run {}.", proposed.purpose.value_or(""), proposed.run.quoted());
    const auto host = load_host_settings(s.config_file);
    if (!host) return unchecked;
    const auto answer =
        ask_local(*host, to_request(api::advice_request{unchecked, proposed}), {reading_limit}, {});
    return answer && !answer->failure ? printable(read_result<api::advice_request>(*answer).hint)
                                      : unchecked;
}

outcome ask(session& s, const request& question, const patience& wait, progress_display* display) {
    const auto host = load_host_settings(s.config_file);
    if (!host) {
        s.out.fail(host.error());
        return {exit_code::usage, std::nullopt};
    }
    s.out.explain(fmt::format("connecting to the daemon at {}", host->control_socket));
    progress_handler on_progress;
    if (display != nullptr) on_progress = [display](const json& body) { display->show(body); };
    auto answer = s.node.empty() ? ask_local(*host, question, wait, on_progress)
                                 : ask_node(*host, s.node, question, wait, on_progress);
    if (display != nullptr) display->finish();
    if (!answer) {
        s.out.fail(answer.error());
        return {exit_code_of(answer.error().code), std::nullopt};
    }
    const exit_code code = answer->code;
    if (!report(s, *answer)) return {code, std::nullopt};
    fill_in_changed(question.args, code == exit_code::done, answer->result);
    return {code, std::move(*answer)};
}

}  // namespace repld::cli
