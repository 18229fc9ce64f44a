// The context of a command: the global options, the printer, and the way to the daemon.
#pragma once

#include <functional>
#include <string>

#include "api/codec.hpp"
#include "api/command.hpp"
#include "api/diagnostic.hpp"
#include "client.hpp"
#include "exit_codes.hpp"
#include "output/console.hpp"
#include "output/progress_bar.hpp"

namespace repld::cli {

struct session {
    std::string config_file;  // resolved, see config_file_name()
    console out;
    std::string node{};  // --node: the member that ask() addresses; empty: this one
};

// A parsed command, ready to run.
using command = std::function<exit_code(session&)>;

// Loads the host's settings, asks the local daemon and reports failures: notices and errors are
// printed, and the answer comes back only when there is a result to show. With `display` the
// progress is shown there, and finished before anything else is printed.
struct outcome {
    exit_code code = exit_code::done;
    std::optional<response> answer;
};
[[nodiscard]] outcome ask(session& s, const request& question, const patience& wait,
                          progress_display* display = nullptr);

// The untyped form of a request of lib/api.
template <class Request>
[[nodiscard]] request to_request(const Request& typed, effect what = effect::reads) {
    return {Request::command.name, what, api::encode(typed)};
}

// Fields that the daemon did not send, or sent with another type, have their defaults.
template <class Response>
[[nodiscard]] Response read_result(const response& answer) {
    return api::decode<Response>(answer.result).value_or(Response{});
}

template <class Response>
struct typed_outcome {
    exit_code code = exit_code::done;
    std::optional<Response> answer{};  // its texts need printable()
    json result{};                     // as received, for --format json and csv
};
template <class Request>
[[nodiscard]] typed_outcome<typename Request::response> ask(session& s, const Request& typed,
                                                            effect what, const patience& wait,
                                                            progress_display* display = nullptr) {
    auto [code, answer] = ask(s, to_request(typed, what), wait, display);
    if (!answer) return {code};
    return {code, read_result<typename Request::response>(*answer), std::move(answer->result)};
}

// The sentences for an action, as the daemon has checked it. Precondition: it has a purpose.
[[nodiscard]] std::string advised(const session& s, const api::action& proposed);

// Prints the error and returns the exit code that belongs to it.
[[nodiscard]] exit_code fail(const session& s, const error& why);
// The same for an invalid command line or configuration, whatever the error's own code.
[[nodiscard]] exit_code usage_error(const session& s, const error& why);

// Prints notices and the failure of an answer. True when there is a result to show.
[[nodiscard]] bool report(session& s, const response& answer);

// How long commands wait for an answer.
inline constexpr duration reading_limit = std::chrono::seconds(5);
// A change is agreed on by the quorum, or the daemon says within this time why not.
inline constexpr duration changing_limit = std::chrono::seconds(30);
// The daemon reports on long operations at least every 5 s.
inline constexpr duration silence_limit = std::chrono::seconds(60);

}  // namespace repld::cli
