#include "net/hello.hpp"

#include <algorithm>
#include <charconv>
#include <limits>
#include <optional>

#include <spdlog/fmt/fmt.h>

namespace repld::net {
namespace {

// Names and addresses are shown to people and kept for each link. Longer ones have no use.
constexpr std::size_t text_bytes_max = 1024;
constexpr int number_max = 1000000;

// Every field once, for both directions. `later` ones were not in the first version.
template <class Hello, class Codec>
void hello_fields(Hello& h, Codec& codec) {
    codec("cluster", h.cluster);
    codec("system_identifier", h.system_identifier);
    codec("node_id", h.node);
    codec("node_name", h.node_name);
    codec("identity", h.identity);
    codec("boot", h.boot);
    codec("machine_id", h.machine_id);
    codec("advertise", h.advertise);
    codec("program_version", h.program_version);
    codec("protocol", h.protocol);
    codec.later("protocol_oldest", h.protocol_oldest, h.protocol);
    codec.later("knows_upgrades", h.knows_upgrades, false);
    codec.later("knows_placement", h.knows_placement, false);
    codec.later("asks_for_status", h.asks_for_status, false);
    codec.later("quiet_seconds", h.quiet_seconds, std::optional<int>());
    codec("client", h.client);
}

class hello_writer {
public:
    explicit hello_writer(json& body) : body_(body) {}

    template <class T>
    void operator()(const char* key, const T& value) {
        body_[key] = value;
    }
    void operator()(const char* key, const nonce& value) { body_[key] = std::to_string(value); }
    void operator()(const char* key, const std::optional<int>& value) {
        if (value) body_[key] = *value;
    }
    template <class T>
    void later(const char* key, const T& value, const T&) {
        (*this)(key, value);
    }

private:
    json& body_;
};

class hello_reader {
public:
    explicit hello_reader(const json& body) : body_(body) {}

    void operator()(const char* key, std::string& value) {
        const auto found = body_.find(key);
        if (found == body_.end() || !found->is_string() ||
            found->get_ref<const std::string&>().size() > text_bytes_max)
            return fail(key);
        value = found->get<std::string>();
    }
    void operator()(const char* key, nonce& value) {
        std::string digits;
        (*this)(key, digits);
        const char* const end = digits.data() + digits.size();
        const auto [rest, code] = std::from_chars(digits.data(), end, value);
        if (code != std::errc{} || rest != end) fail(key);
    }
    void operator()(const char* key, node_id& value) {
        value = static_cast<node_id>(number(key, std::numeric_limits<node_id>::max()));
    }
    void operator()(const char* key, int& value) {
        value = static_cast<int>(number(key, number_max));
    }
    void operator()(const char* key, std::optional<int>& value) { (*this)(key, value.emplace()); }
    void operator()(const char* key, bool& value) {
        const auto found = body_.find(key);
        if (found == body_.end() || !found->is_boolean()) return fail(key);
        value = found->get<bool>();
    }
    // `otherwise`: the meaning of an absent field.
    template <class T>
    void later(const char* key, T& value, const T& otherwise) {
        if (body_.contains(key))
            (*this)(key, value);
        else
            value = otherwise;
    }

    // The first one that is missing or of the wrong kind.
    [[nodiscard]] const std::optional<std::string>& bad_field() const { return bad_; }

private:
    std::uint64_t number(const char* key, std::uint64_t max) {
        const auto found = body_.find(key);
        if (found != body_.end() && found->is_number_unsigned() &&
            found->get<std::uint64_t>() <= max)
            return found->get<std::uint64_t>();
        fail(key);
        return 0;
    }
    void fail(const char* key) {
        if (!bad_) bad_ = key;
    }

    const json& body_;
    std::optional<std::string> bad_;
};

}  // namespace

json encode_hello(const hello& h) {
    json body = json::object();
    hello_writer write(body);
    hello_fields(h, write);
    return body;
}

result<hello> decode_hello(const json& body) {
    if (!body.is_object()) {
        return repld::error{.code = errc::protocol, .message = "malformed hello"};
    }
    hello h;
    hello_reader read(body);
    hello_fields(h, read);
    if (read.bad_field()) {
        return repld::error{.code = errc::protocol,
                            .message = "malformed hello",
                            .detail = fmt::format("Field \"{}\" is missing or has the wrong type.",
                                                  *read.bad_field())};
    }
    if (h.client && h.node != 0) {
        return repld::error{.code = errc::protocol,
                            .message = "malformed hello",
                            .detail = "A client has no node id."};
    }
    return h;
}

std::optional<int> common_protocol(const hello& a, const hello& b) {
    const int newest = std::min(a.protocol, b.protocol);
    if (newest < std::max(a.protocol_oldest, b.protocol_oldest)) return std::nullopt;
    return newest;
}

duration quiet_time(const hello& a, const hello& b) {
    if (!a.quiet_seconds || !b.quiet_seconds) return duration::zero();
    return std::chrono::seconds(std::max(*a.quiet_seconds, *b.quiet_seconds));
}

}  // namespace repld::net
