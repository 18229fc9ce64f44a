#include "api/reply.hpp"

#include "api/error_codec.hpp"

namespace repld::api {

namespace {

struct reply_head {
    int exit_code = api::exit_code_of(errc::protocol);
    std::vector<std::string> notices;

    void fields(auto& field) {
        field("exit_code", exit_code);
        field("notices", notices);
    }
};

json encode_body(const reply_base& head, const char* key, json content) {
    json body = head.received;
    if (body.is_null()) body = {{"exit_code", head.exit_code}, {key, std::move(content)}};
    body["notices"] = head.notices;
    return body;
}

}  // namespace

int exit_code_of(errc code) {
    switch (code) {
        case errc::usage:
        case errc::configuration: return 1;
        case errc::refused: return 2;
        case errc::unreachable: return 3;
        case errc::timed_out: return 4;
        case errc::failed_undone: return 5;
        case errc::needs_person:
        case errc::corrupt:
        case errc::io:
        case errc::protocol:
        case errc::postgres:
        case errc::internal: return 6;
    }
    return 6;
}

json encode_response(const reply_base& head, json response) {
    return encode_body(head, "result", std::move(response));
}

json encode_failure(const reply_base& head, const error& failure) {
    json fields = encode_error(failure);
    fields.erase("kind");  // only the transport reports it
    return encode_body(head, "error", std::move(fields));
}

json encode_failure(const error& failure) {
    return encode_failure(reply_base{api::exit_code_of(failure.code)}, failure);
}

result<json> split_reply(result<json> body, reply_base& head) {
    if (!body) {
        head.answered = false;
        return body;
    }
    auto decoded = decode<reply_head>(*body);
    if (!decoded) return decoded.error();
    head.exit_code = decoded->exit_code;
    head.notices = std::move(decoded->notices);
    head.received = std::move(*body);
    if (head.received.contains("error")) return decode_error(head.received["error"]);
    return head.received.value("result", json());
}

}  // namespace repld::api
