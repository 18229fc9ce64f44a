// The messages of the register on the wire (lib/protocol), through the envelope that they come in.
// Input: the JSON text of a message.
#include "fuzz.hpp"
#include "net/envelope.hpp"
#include "protocol/message_codec.hpp"
#include "random_value.hpp"

namespace repld::fuzz {

void try_input(std::string_view input) {
    const auto carried =
        net::decode_envelope(R"({"v":1,"t":"message","id":0,"b":)" + std::string(input) + "}");
    if (!carried) return;
    const auto first = protocol::decode_message(carried->body);
    if (!first) {
        require(first.error().code == errc::protocol, "a bad message is errc::protocol");
        require(!first.error().detail.empty(), "the bad field is named");
        return;
    }
    const auto wire = protocol::encode_message(first->from, first->body);
    const auto received = net::decode_envelope(net::wrap_message(wire));
    require(received.has_value(), "an encoded message fits an envelope");
    const auto second = protocol::decode_message(received->body.front());
    require(second.has_value(), "an encoded message is understood");
    require(same(first->from, second->from), "the sender comes back as it was");
    require(same(first->body, second->body), "a message comes back as it was");
}

}  // namespace repld::fuzz
