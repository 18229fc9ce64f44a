// The links between this daemon and its peers: listens, dials, keeps one live link per peer,
// carries messages and requests. One per cluster; event loop only; nothing here blocks.
//
// Lifetime: the mesh may be stopped and destroyed at any time, also from its own callbacks. After
// stop() no callback is called any more (a request handler that runs already runs on), and all
// coroutines end within the next turns of the loop.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "net/hello.hpp"
#include "net/log.hpp"
#include "net/rpc.hpp"
#include "net/tls.hpp"

namespace repld::net {

struct peer_endpoint {
    node_id node = 0;
    std::string host{};  // name or numeric address
    std::uint16_t port = 0;
    bool leaves = false;  // no member any more: a leader sends it no heartbeats
    // Where the peer may have moved to; dialed when `host` fails. Empty: nowhere.
    std::string other_host{};
    std::uint16_t other_port = 0;
    std::string name{};  // for messages
    bool operator==(const peer_endpoint&) const = default;
};

struct mesh_settings {
    // A link is dead after this time of silence. It must be the same on all nodes: otherwise the
    // side with the shorter limit closes links on which the other side does not send often enough.
    // At least 100 ms.
    duration idle_limit = std::chrono::seconds(3);
    duration resolve_limit = std::chrono::seconds(1);
    duration connect_limit = std::chrono::seconds(1);  // per address
    duration setup_limit = std::chrono::seconds(2);    // TLS and hello together
    // The higher node id lets the lower one dial first.
    duration first_dial_delay = std::chrono::milliseconds(200);
    duration redial_min = std::chrono::milliseconds(50);
    duration redial_max = std::chrono::seconds(1);
    duration redial_refused = std::chrono::seconds(5);
    std::size_t intake_bytes_per_second = 0;  // of all links together (intake.hpp); 0: no limit
};

// For a mesh beside those of a thousand other clusters: it takes little memory, and no more than
// its share of the event loop. Its members call it too, so it need not call a silent one each
// second.
[[nodiscard]] mesh_settings shared_mesh_settings();

inline constexpr std::size_t inbound_connections_max = 256;
inline constexpr std::size_t inbound_unauthenticated_max = 32;
inline constexpr std::size_t links_per_peer_max = 4;

// All are called on the event loop and must not block. They may call the mesh. Required: own_hello,
// own_key, keys, admit.
struct mesh_callbacks {
    // Called for each new connection, so it may change (a node that joins gets its id).
    std::function<hello()> own_hello{};
    // The key for outgoing connections; nothing: there is none yet.
    std::function<std::optional<psk>()> own_key{};
    // The certificate that this node shows, and the authorities that it accepts. Null or no
    // function: only keys count. Called for each connection, so that a renewed certificate is used
    // at once. Existing links stay.
    std::function<own_certificate_ptr()> own_certificate{};
    // The keys that inbound connections may use: the cluster key, join tokens ("join:<id>").
    find_key keys{};
    // Judges the certificate of an incoming connection before anything is said on it. The error is
    // logged and not sent to the other end. No function: every certificate of an accepted authority
    // will do.
    std::function<result<void>(const certificate&)> judge_certificate{};
    // Judges cluster, system identifier, identity, the rights of a join token, and whether a
    // certificate is the member's. The mesh itself has already checked the protocol version, that
    // the other end is not this daemon and does not use this node's id, and that it is the node
    // that was dialed. The error goes to the other side word for word. Its message must name the
    // same reason in the same words, since the log is limited to one line a minute per reason.
    std::function<result<void>(const hello&, const link_origin&)> admit{};
    std::function<void(node_id, json)> on_message{};
    // The first live link to a process of a peer came up, or the last one went down. A peer that
    // was restarted goes down before it comes up again.
    std::function<void(node_id, bool up, const hello&)> on_link{};
    request_handler on_request{};
    log_sink log{};
    std::function<void(node_id, duration)> on_round_trip{};
    // Further keys for dialing a peer that leaves, in case it has missed a change of the key.
    std::function<std::vector<psk>()> former_keys{};
    // A notice travels in the hello, so it arrives even if either side refuses the link.
    std::function<json(const link_origin&)> notice_for{};
    std::function<void(const hello&, const link_origin&)> on_notice{};
};

struct link_status {
    node_id peer = 0;
    bool up = false;
    std::string address{};       // of the live link, else as configured
    duration received_age{};     // since anything was received; 0 when down
    hello remote{};              // of the live link
    bool certified = false;      // it was made with certificates
    std::string last_failure{};  // of the last dial, "" after a success
    error_kind failure_kind{};   // of that failure
    // Hosts from which a second process with this peer's identity was refused lately.
    std::vector<std::string> copies{};
};

class mesh_core;
class shared_port;

class peer_mesh {
public:
    peer_mesh(const asio::any_io_executor& executor, mesh_settings settings,
              mesh_callbacks callbacks);
    peer_mesh(const peer_mesh&) = delete;
    peer_mesh& operator=(const peer_mesh&) = delete;
    ~peer_mesh();

    // `host` is a numeric address, "localhost" or "*"; port 0 takes a free one.
    // errc::configuration: no such form of address. errc::io: the address cannot be bound. At most
    // once.
    result<void> listen(const std::string& host, std::uint16_t port);
    // Takes the callers of a port that serves other meshes too.
    void listen(shared_port& port);
    // The port on which it listens by itself; 0: it does not.
    [[nodiscard]] std::uint16_t port() const;

    // All peers to dial, without this node. Links to peers that are no longer in the list are
    // closed. Unchanged peers are left alone. A changed address is dialed when there is no live
    // link.
    void set_peers(const std::vector<peer_endpoint>& peers);
    // Ends the present links to that peer. Its open requests are answered; nothing else is
    // delivered or sent.
    void dismiss(node_id peer);
    void set_idle_limit(duration limit);
    // The members answer the heartbeats of a node that leads. So at its end none of their links may
    // be quiet for much longer than usual, whatever the hellos say.
    void set_leading(bool leads);

    // False: there is no link, or the message cannot be sent. Nothing is kept for later. True: the
    // message is queued. It may still be lost with the link, or be pushed out by 256 newer ones.
    bool send(node_id peer, json message);
    void send(const std::vector<node_id>& peers, json message);
    // The same for a message that is JSON text already.
    bool send_text(node_id peer, std::string_view message);

    // As rpc_endpoint::call, over the newest link; errc::unreachable at once when there is none.
    task<result<json>> call(node_id peer, json request, duration limit, progress_sink on_progress);

    // Every configured or linked peer, by id.
    [[nodiscard]] std::vector<link_status> links() const;
    [[nodiscard]] bool is_linked(node_id peer) const;
    // Since anything came from this peer, pings included, also over a link that has ended. Nothing:
    // never, or it is no peer any more.
    [[nodiscard]] std::optional<duration> silence(node_id peer) const;

    void stop();

private:
    std::shared_ptr<mesh_core> core_;
};

}  // namespace repld::net
