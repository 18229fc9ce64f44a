#include "api/error_codec.hpp"

#include <array>

#include "api/fields.hpp"

namespace repld::api {
namespace {

constexpr std::array all_codes{
    errc::usage,     errc::configuration, errc::refused,      errc::unreachable,
    errc::timed_out, errc::failed_undone, errc::needs_person, errc::io,
    errc::protocol,  errc::postgres,      errc::corrupt,      errc::internal};

constexpr const char* kind_replaced = "another_installation";
constexpr const char* kind_lost = "declared_lost";

struct sent_error {
    std::string code{};
    std::string message{};
    std::string detail{};
    std::string hint{};
    std::string kind{};

    void fields(auto& field) {
        API_FIELDS(code, message, detail, hint);
        API_FIELDS_IF_SET(kind);
    }
};

}  // namespace

json encode_error(const error& e) {
    sent_error sent{to_string(e.code), e.message, e.detail, e.hint};
    if (e.kind == error_kind::another_installation) sent.kind = kind_replaced;
    if (e.kind == error_kind::declared_lost) sent.kind = kind_lost;
    return encode(sent);
}

error decode_error(const json& body) {
    const sent_error sent = decode<sent_error>(body).value_or(sent_error{});
    error e{errc::internal, sent.message.empty() ? "unknown error" : sent.message, sent.detail,
            sent.hint};
    for (const errc code : all_codes)
        if (sent.code == to_string(code)) e.code = code;
    if (sent.kind == kind_replaced) e.kind = error_kind::another_installation;
    if (sent.kind == kind_lost) e.kind = error_kind::declared_lost;
    return e;
}

}  // namespace repld::api
