// The inner part of peer_mesh. The coroutines hold this object, so that the mesh itself may be
// destroyed at any time. mesh_core.cpp keeps the table of peers and links, mesh_dial.cpp makes
// outgoing connections, mesh_accept.cpp accepts incoming ones, mesh_copies.cpp keeps copies out.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "async/name_resolver.hpp"
#include "net/handshake.hpp"
#include "net/log.hpp"
#include "net/log_limiter.hpp"
#include "net/peer_mesh.hpp"
#include "net/tcp.hpp"

namespace repld::net {

// The log lines of the mesh. Complaints about another side are limited to one a minute per side and
// reason.
class mesh_log {
public:
    explicit mesh_log(log_sink sink) : sink_(std::move(sink)) {}

    void say(log_level level, std::string text) const;
    // Once a minute per key.
    void limited(const std::string& key, log_level level, std::string text);
    // `expected`: the node that was dialed; 0 for an incoming connection.
    void refused(const refusal& given, const std::string& address, node_id expected);
    // TLS of an incoming connection has failed.
    void insecure(const repld::error& why, const std::string& address);
    // Nothing is said after this.
    void silence() { silent_ = true; }

private:
    log_sink sink_;  // kept to the end: it may itself call silence()
    bool silent_ = false;
    log_limiter complaints_;
};

// Each incoming connection holds a copy of the mesh's own, which so counts them.
using inbound_place = std::shared_ptr<const char>;

// The address in "10.0.0.1:7432" or "[fd00::1]:7432".
[[nodiscard]] std::optional<asio::ip::address> address_of(const std::string& endpoint);

// A process that was seen running at the same time as the peer that it claims to be.
struct refused_copy {
    nonce boot = 0;
    std::string host{};
    std::chrono::steady_clock::time_point refused_at{};
};

// One accepted connection to a peer.
struct peer_link {
    std::shared_ptr<connection> stream;
    std::shared_ptr<rpc_endpoint> rpc;
    hello remote;
    bool certified = false;  // made with certificates
    bool listed = false;     // the other end is at the peer's listed address
    // Finishes its open requests but takes no new ones: a newer link does.
    bool draining = false;
    // The other side has said that it will send nothing new.
    bool farewell_received = false;
    bool dismissed = false;  // nothing new is taken from it
    inbound_place place{};   // null: this side has made the connection
};

struct peer_state {
    peer_state(node_id node, const asio::any_io_executor& executor) : id(node), wake(executor) {}
    // For messages: its name in quotes, if that is known.
    [[nodiscard]] std::string label() const {
        return endpoint && !endpoint->name.empty() ? '"' + endpoint->name + '"'
                                                   : std::to_string(id);
    }

    node_id id;
    std::optional<peer_endpoint> endpoint{};          // nothing: only known by its incoming link
    std::vector<std::shared_ptr<peer_link>> links{};  // oldest first
    bool up = false;                                  // as last reported to on_link
    hello last_hello{};                               // of the link that made it up
    // The last bytes from links that have ended; nothing: none has.
    std::optional<std::chrono::steady_clock::time_point> received_at{};
    bool removed = false;     // its dialer ends when it sees this
    asio::steady_timer wake;  // the dialer waits on it
    duration redial{};
    duration connecting_took{};  // the last time that it succeeded
    std::string last_failure{};
    error_kind failure_kind{};
    std::optional<asio::ip::address> proven{};  // its last address, in case the name is wrong
    tcp_socket_ptr connecting{};                // of the dial under way
    std::weak_ptr<byte_stream> opening{};
    std::vector<asio::ip::address> listed{};  // what the endpoint's host last resolved to
    std::uint64_t dials = 0;                  // finished attempts to reach that host
    nonce answered = 0;                       // boot nonce of the process that answered there
    std::vector<refused_copy> copies{};       // least recently refused first

    [[nodiscard]] std::shared_ptr<peer_link> live() const;
    [[nodiscard]] bool is_listed_at(const std::string& address) const;
};

// An incoming connection whose other end has proved to hold a key, and has said hello.
struct early_caller {
    early_caller(std::shared_ptr<tls_stream> on, std::shared_ptr<connection> link, envelope said)
        : tls(std::move(on)), stream(std::move(link)), first(std::move(said)) {}
    std::shared_ptr<tls_stream> tls;
    std::shared_ptr<connection> stream;
    envelope first;  // not answered yet
};

class mesh_core : public std::enable_shared_from_this<mesh_core> {
public:
    mesh_core(const asio::any_io_executor& executor, mesh_settings settings,
              mesh_callbacks callbacks);

    result<void> listen(const std::string& host, std::uint16_t port);
    [[nodiscard]] std::uint16_t port() const;
    void set_peers(const std::vector<peer_endpoint>& peers);
    void dismiss(node_id peer);
    void set_idle_limit(duration limit);
    void set_leading(bool leads);
    bool send(node_id peer, json message);
    void send(const std::vector<node_id>& peers, json message);
    bool send_text(node_id peer, std::string_view message);
    [[nodiscard]] std::shared_ptr<peer_link> live_link(node_id peer) const;
    [[nodiscard]] std::vector<link_status> links() const;
    [[nodiscard]] std::optional<duration> silence(node_id peer) const;
    void stop();

    // For a shared_port.
    [[nodiscard]] std::optional<secret_bytes> key_called(std::string_view identity) const;
    [[nodiscard]] std::string own_key_name() const;  // empty: it has none
    [[nodiscard]] bool is_cluster_of(const hello& caller) const;
    static task<void> welcome(std::shared_ptr<mesh_core> self, early_caller caller);

private:
    using self_ptr = std::shared_ptr<mesh_core>;
    using peer_ptr = std::shared_ptr<peer_state>;
    using link_ptr = std::shared_ptr<peer_link>;
    using time_point = std::chrono::steady_clock::time_point;

    // mesh_core.cpp
    bool post(node_id peer, const std::string& text);
    peer_ptr peer_of(node_id id);
    void drop_peer(const peer_ptr& peer);
    link_ptr add_link(std::shared_ptr<connection> stream, hello remote, link_origin origin);
    void remove_link(const link_ptr& link, const repld::error& why);
    void replace_older(const peer_ptr& peer, const link_ptr& newest);
    void start_drain(const link_ptr& link);
    void set_up(const peer_ptr& peer, const hello& remote);
    void check_down(const peer_ptr& peer);
    static task<void> run_link(self_ptr self, link_ptr link);
    static task<void> drain(self_ptr self, link_ptr link);
    result<void> deliver(const link_ptr& link, envelope e);
    result<void> check_hello(const hello& other, const link_origin& origin, node_id expected) const;
    [[nodiscard]] hello hello_for(const link_origin& origin) const;
    void track(const std::shared_ptr<byte_stream>& stream);
    [[nodiscard]] connection_limits limits() const;
    void limit_silence(connection& with, const peer_state& peer, const hello& other) const;
    void renew_idle_limits();

    // mesh_dial.cpp
    void start_dialer(const peer_ptr& peer);
    static task<void> dial_loop(self_ptr self, peer_ptr peer);
    static task<result<void>> dial(self_ptr self, peer_ptr peer, std::string host,
                                   std::uint16_t port);
    static task<result<tcp_socket_ptr>> connect(self_ptr self, peer_ptr peer,
                                                asio::ip::tcp::endpoint address);
    static task<result<void>> open_link(self_ptr self, peer_ptr peer, tcp_socket_ptr socket,
                                        tls_proof proof);
    [[nodiscard]] credentials own_credentials() const;
    static task<void> wait(peer_ptr peer, std::optional<duration> limit);
    duration next_redial(peer_state& peer, const repld::error& why);
    void note_dial_failure(peer_state& peer, const repld::error& why);

    // mesh_accept.cpp
    result<void> renew_acceptor();
    [[nodiscard]] result<void> judge(const tls_stream& tls) const;
    static task<void> accept_loop(self_ptr self);
    [[nodiscard]] bool is_full() const;
    static task<void> serve_inbound(self_ptr self, asio::ip::tcp::socket socket,
                                    inbound_place place);
    static task<hello_outcome> greet(self_ptr self, std::shared_ptr<connection> stream,
                                     link_origin origin, std::optional<envelope> first);
    void start_serving(std::shared_ptr<connection> stream, link_origin origin,
                       const hello_outcome& outcome, inbound_place place);
    static task<void> serve_client(self_ptr self, std::shared_ptr<connection> stream,
                                   link_origin origin, inbound_place place);
    void add_unauthenticated(const std::shared_ptr<tls_stream>& stream);
    void remove_unauthenticated(const std::shared_ptr<tls_stream>& stream);

    // mesh_copies.cpp
    static task<result<void>> refuse_copy(self_ptr self, hello caller, std::string address);
    static task<nonce> ask_listed_address(self_ptr self, peer_ptr peer, time_point deadline);
    static task<bool> responds(link_ptr link, time_point deadline);

    asio::any_io_executor executor_;
    mesh_settings settings_;
    mesh_callbacks callbacks_;
    std::shared_ptr<request_service> requests_;
    std::shared_ptr<intake> intake_;  // null: no limit
    std::shared_ptr<async::name_resolver> resolver_;
    std::map<node_id, peer_ptr> peers_;
    asio::ip::tcp::acceptor acceptor_;
    asio::steady_timer accept_pause_;
    std::shared_ptr<tls_acceptor_context> tls_;
    own_certificate_ptr accepts_with_;  // in tls_
    const inbound_place inbound_ = std::make_shared<const char>('\0');
    std::list<std::shared_ptr<tls_stream>> unauthenticated_;  // oldest first
    std::vector<std::weak_ptr<byte_stream>> streams_;         // all that stop() must close
    mesh_log log_;
    std::minstd_rand jitter_;
    bool leads_ = false;
    bool stopped_ = false;
};

}  // namespace repld::net
