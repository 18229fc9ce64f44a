// The content of a frame (lib/net): envelope, hello and error.
// Input: the payload of a frame.
#include "net/envelope.hpp"

#include "api/error_codec.hpp"
#include "fuzz.hpp"
#include "net/hello.hpp"

namespace repld::fuzz {

namespace {

void try_hello(const net::json& body) {
    const auto hello = net::decode_hello(body);
    if (!hello) {
        require(hello.error().code == errc::protocol, "a bad hello is errc::protocol");
        return;
    }
    // As text, because numbers change their kind on the way.
    const auto wire = net::json::parse(net::encode_hello(*hello).dump());
    const auto again = net::decode_hello(wire);
    require(again.has_value(), "an encoded hello is understood");
    require(net::encode_hello(*again).dump() == wire.dump(), "a hello comes back as it was");
    for (const auto& [key, value] : wire.items())
        require(body.contains(key) || key == "protocol_oldest" || key == "quiet_seconds" ||
                    key == "knows_upgrades" || key == "asks_for_status" || key == "knows_placement",
                "a hello is not guessed where a field is missing");
}

void try_error(const net::json& body) {
    const auto failure = api::decode_error(body);
    require(!failure.message.empty(), "an error always says something");
    const auto wire = api::encode_error(failure);
    require(api::encode_error(api::decode_error(wire)) == wire, "an error comes back as it was");
}

}  // namespace

void try_input(std::string_view input) {
    const auto e = net::decode_envelope(input);
    if (!e) {
        require(e.error().code == errc::protocol, "a bad envelope is errc::protocol");
        return;
    }
    const auto wire = net::encode_envelope(*e);
    const auto again = net::decode_envelope(wire);
    require(again.has_value(), "an encoded envelope is understood");
    require(again->type == e->type && again->id == e->id && again->body == e->body,
            "an envelope comes back as it was");
    try_hello(e->body);
    try_error(e->body);
}

}  // namespace repld::fuzz
