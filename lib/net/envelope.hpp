// The content of a frame: {"v":1,"t":TYPE,"id":N,"b":BODY}. README.md has the table of types,
// senders and bodies. An unknown version or type is refused and never skipped: a daemon that does
// not know a type cannot know whether it may ignore it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "core/result.hpp"

namespace repld::net {

using json = nlohmann::json;

inline constexpr int envelope_version = 1;

enum class envelope_type {
    hello,
    accept,
    refuse,
    goodbye,
    ping,
    message,
    request,
    progress,
    response
};

struct envelope {
    envelope_type type = envelope_type::ping;
    // Numbers the requests of one side of one connection; 0 in everything that belongs to no
    // request.
    std::uint64_t id = 0;
    json body{};
};

// The parser stops at this limit. A few megabytes of small values would hold up the event loop for
// seconds, which costs a leader its lease. The agreed value with 100 members and 1,000 timelines
// has 15,000.
inline constexpr std::size_t json_values_max = 200000;
// For texts from strangers and clients.
inline constexpr std::size_t json_values_max_client = 5000;

[[nodiscard]] const char* to_string(envelope_type type) noexcept;

// Replaces invalid UTF-8 in strings by U+FFFD. Never fails.
[[nodiscard]] std::string encode_envelope(const envelope& e);
// The envelope of a ping, as every version writes it.
[[nodiscard]] const std::string& ping_text();
// The envelope of a message whose body is JSON text already.
[[nodiscard]] std::string wrap_message(std::string_view body);
// errc::protocol for everything that is not an envelope of this version.
[[nodiscard]] result<envelope> decode_envelope(std::string_view text,
                                               std::size_t values_max = json_values_max);

}  // namespace repld::net
