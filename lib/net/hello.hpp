// The identity of the two ends of a connection, which each side sends first after TLS.
#pragma once

#include <optional>
#include <string>

#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "net/certificate.hpp"
#include "net/envelope.hpp"

namespace repld::net {

// The newest and the oldest version that this program speaks of everything above the envelope. A
// link uses the newest version that both ends speak, and is refused if there is none. Within a
// version fields may be added, which older programs ignore. A new kind of message, or a field that
// must not be ignored, is a new version. Its sender checks first that the other end speaks it
// (common_protocol).
inline constexpr int peer_protocol_version = 1;
inline constexpr int peer_protocol_oldest = 1;

struct hello {
    std::string cluster{};            // empty: not in a cluster yet
    std::string system_identifier{};  // decimal; empty on a witness
    node_id node = 0;                 // 0: a client, or a daemon that has no id yet
    std::string node_name{};
    nonce identity = 0;  // of the installation
    nonce boot = 0;      // of this daemon's process; never 0 for a daemon
    std::string machine_id{};
    std::string advertise{};  // host:port where others reach this daemon
    std::string program_version{};
    int protocol = peer_protocol_version;
    int protocol_oldest = peer_protocol_oldest;
    // Links to this node may be silent for so long, if that is more than usual.
    std::uint16_t quiet_seconds = 0;
    // Sends requests only (a joining host, replctl) and is never registered as a peer.
    bool client = false;
    json notice{};  // of the upper layer (mesh_callbacks::notice_for); null: none
};

// The transport's own knowledge about a connection, in addition to the hello.
struct link_origin {
    enum class direction { inbound, outbound };
    direction way = direction::inbound;
    std::string address{};               // numeric "host:port" of the other end
    std::string psk_identity{};          // of the key that TLS uses: a key file's, or "join:<id>"
    std::optional<certificate> shown{};  // of the other end, where TLS was made without a key
};

// The newest version that both speak; nothing when there is none.
[[nodiscard]] std::optional<int> common_protocol(const hello& a, const hello& b);

// How long the link between two nodes may be silent; zero: not longer than usual. Both ends find
// the same.
[[nodiscard]] duration quiet_time(const hello& a, const hello& b);

// The 64-bit nonces travel as decimal strings: many JSON readers keep only 53 bits of a number.
[[nodiscard]] json encode_hello(const hello& h);
// errc::protocol: a field is missing or has the wrong type, or a client has a node id.
[[nodiscard]] result<hello> decode_hello(const json& body);

}  // namespace repld::net
