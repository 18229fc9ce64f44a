#include "net/hello.hpp"

#include <algorithm>
#include <stdexcept>

#include "api/codec.hpp"
#include "api/fields.hpp"
#include "core/previous_release.hpp"
#include "platform/parse_number.hpp"

namespace repld::net {
namespace {

// Names and addresses are shown to people and kept for each link. Longer ones have no use.
constexpr std::size_t text_bytes_max = 1024;

struct sent_hello : hello {
    void fields(auto& field) {
        const auto decimal = [&field](const char* key, nonce& value) {
            std::string digits = std::to_string(value);
            field.required(key, digits);
            const auto number = platform::parse_number<nonce>(digits);
            if (!number) throw std::invalid_argument(std::string(key) + " is not a number");
            value = *number;
        };
        field.required("cluster", cluster);
        field.required("system_identifier", system_identifier);
        field.required("node_name", node_name);
        field.required("machine_id", machine_id);
        field.required("advertise", advertise);
        field.required("program_version", program_version);
        decimal("identity", identity);
        decimal("boot", boot);
        field.required("node_id", node);
        field.required("protocol", protocol);
        field.required("client", client);
        API_FIELDS(protocol_oldest, quiet_seconds);
        API_FIELDS_IF_SET(notice);
        previous_release::hello_fields(field);
    }
};

}  // namespace

json encode_hello(const hello& h) {
    return api::encode(sent_hello{h});
}

result<hello> decode_hello(const json& body) {
    const auto read = api::decode<sent_hello>(body, api::strictness::strict);
    if (!read) return repld::error{errc::protocol, "malformed hello", read.error().detail};
    if (read->client && read->node != 0)
        return repld::error{errc::protocol, "malformed hello", "A client has no node id."};
    for (const json& value : body)
        if (value.is_string() && value.get_ref<const std::string&>().size() > text_bytes_max)
            return repld::error{errc::protocol, "malformed hello", "A text is too long."};
    return static_cast<const hello&>(*read);
}

std::optional<int> common_protocol(const hello& a, const hello& b) {
    const int newest = std::min(a.protocol, b.protocol);
    if (newest < std::max(a.protocol_oldest, b.protocol_oldest)) return std::nullopt;
    return newest;
}

duration quiet_time(const hello& a, const hello& b) {
    return std::chrono::seconds(std::max(a.quiet_seconds, b.quiet_seconds));
}

}  // namespace repld::net
