// The answer to a request: a response or an error, with notices and an exit code. On the wire it is
// {"exit_code", "notices", "result" or "error"}.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "api/codec.hpp"
#include "api/command.hpp"

namespace repld::api {

// Receives the reports of a request that is still running.
using progress_sink = std::function<void(json)>;

[[nodiscard]] int exit_code_of(errc code);

// The part of a reply that does not depend on the response type.
struct reply_base {
    int exit_code = 0;  // may be non-zero beside a response, such as exit_problems
    std::vector<std::string> notices{};
    // False: the error is the transport's, and the peer may or may not have run the request.
    bool answered = true;
    // The body as it came from another daemon, or null. If the reply is passed on, this is sent
    // instead of the decoded value, so that the fields of a newer version survive.
    json received{};
};

template <class Response>
class [[nodiscard]] reply : public reply_base, public result<Response> {
public:
    reply(Response response) : result<Response>(std::move(response)) {}
    reply(Response response, std::vector<std::string> remarks, int code = 0)
        : reply_base{code, std::move(remarks)}, result<Response>(std::move(response)) {}
    reply(repld::error failure)
        : reply_base{api::exit_code_of(failure.code)}, result<Response>(std::move(failure)) {}
    reply(result<Response> outcome)
        : reply_base{outcome ? 0 : api::exit_code_of(outcome.error().code)},
          result<Response>(std::move(outcome)) {}

    // True: there is a response, and the exit code is zero.
    [[nodiscard]] bool succeeded() const { return this->has_value() && exit_code == 0; }
};

template <class Request>
using reply_to = reply<typename Request::response>;

[[nodiscard]] json encode_response(const reply_base& head, json response);
[[nodiscard]] json encode_failure(const reply_base& head, const error& failure);
[[nodiscard]] json encode_failure(const error& failure);
// Fills `head` and returns the member "result", or the error of the peer or of the transport.
result<json> split_reply(result<json> body, reply_base& head);

template <class Request>
[[nodiscard]] json encode_request(const Request& request) {
    return {{"command", Request::command.name}, {"args", encode(request)}};
}

template <class Response>
[[nodiscard]] json encode_reply(const reply<Response>& answer) {
    return answer ? encode_response(answer, encode(*answer))
                  : encode_failure(answer, answer.error());
}

template <class Response>
reply<Response> decode_reply(result<json> body) {
    reply_base head;
    const result<json> response = split_reply(std::move(body), head);
    reply<Response> answer(response ? decode<Response>(*response)
                                    : result<Response>(response.error()));
    // A response that cannot be decoded is an error here, whatever the peer's exit code.
    if (!answer && head.exit_code == 0) head.exit_code = answer.exit_code;
    static_cast<reply_base&>(answer) = std::move(head);
    return answer;
}

}  // namespace repld::api
