#include "net/envelope.hpp"

#include <array>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "protocol/json_text.hpp"

namespace repld::net {
namespace {

constexpr std::array all_types{
    envelope_type::hello,   envelope_type::accept,   envelope_type::refuse,
    envelope_type::goodbye, envelope_type::ping,     envelope_type::message,
    envelope_type::request, envelope_type::progress, envelope_type::response};

repld::error malformed(std::string detail) {
    return repld::error{
        .code = errc::protocol, .message = "malformed message", .detail = std::move(detail)};
}

std::optional<envelope_type> parse_type(const std::string& name) {
    for (const auto type : all_types) {
        if (name == to_string(type)) return type;
    }
    return std::nullopt;
}

// An envelope as text is a head, the body and a tail.
constexpr std::string_view envelope_head = "{\"b\":";

std::string envelope_tail(envelope_type type, std::uint64_t id) {
    return ",\"id\":" + std::to_string(id) + ",\"t\":\"" + to_string(type) +
           "\",\"v\":" + std::to_string(envelope_version) + "}";
}

const std::string& message_tail() {
    static const std::string text = envelope_tail(envelope_type::message, 0);
    return text;
}

std::string text_of(const json& body, const char* key) {
    const auto found = body.find(key);
    return found != body.end() && found->is_string() ? found->get<std::string>() : std::string{};
}

}  // namespace

const char* to_string(envelope_type type) noexcept {
    switch (type) {
        case envelope_type::hello: return "hello";
        case envelope_type::accept: return "accept";
        case envelope_type::refuse: return "refuse";
        case envelope_type::goodbye: return "goodbye";
        case envelope_type::ping: return "ping";
        case envelope_type::message: return "message";
        case envelope_type::request: return "request";
        case envelope_type::progress: return "progress";
        case envelope_type::response: return "response";
    }
    return "unknown";
}

std::string encode_envelope(const envelope& e) {
    // As text, since a JSON value of the whole would need a copy of the body.
    std::string text(envelope_head);
    protocol::append_json_text(text, e.body);
    text += envelope_tail(e.type, e.id);
    return text;
}

std::string wrap_message(std::string_view body) {
    std::string text;
    text.reserve(envelope_head.size() + body.size() + message_tail().size());
    return text.append(envelope_head).append(body).append(message_tail());
}

const std::string& ping_text() {
    static const std::string text = encode_envelope(envelope{});
    return text;
}

result<envelope> decode_envelope(std::string_view text, std::size_t values_max) {
    auto parsed = protocol::parse_json(text, values_max);
    if (!parsed) return malformed(parsed.error().detail);
    json& whole = *parsed;
    if (!whole.is_object()) return malformed("It is not a JSON object.");
    const auto version = whole.find("v");
    if (version == whole.end() || !version->is_number_integer()) {
        return malformed("It has no version.");
    }
    if (*version != envelope_version) {
        return repld::error{.code = errc::protocol,
                            .message = fmt::format("unknown message version {}", version->dump()),
                            .detail = {},
                            .hint = "Upgrade repld on the host with the older version."};
    }
    const auto type_name = text_of(whole, "t");
    const auto type = parse_type(type_name);
    if (!type) {
        return repld::error{.code = errc::protocol,
                            .message = "unknown message type",
                            .detail = fmt::format("The type is \"{}\".", type_name.substr(0, 40)),
                            .hint = "Upgrade repld on the host with the older version."};
    }
    const auto id = whole.find("id");
    if (id == whole.end() || !id->is_number_unsigned()) return malformed("It has no id.");
    envelope e;
    e.type = *type;
    e.id = id->get<std::uint64_t>();
    if (const auto body = whole.find("b"); body != whole.end()) e.body = std::move(*body);
    return e;
}

}  // namespace repld::net
