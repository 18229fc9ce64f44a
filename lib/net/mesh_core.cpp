#include "net/mesh_core.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "async/spawn.hpp"
#include "net/peer_mesh.hpp"
#include "net/shared_port.hpp"
#include "platform/host.hpp"

namespace repld::net {
namespace {

constexpr duration drain_limit = std::chrono::seconds(60);
constexpr duration drain_poll = std::chrono::milliseconds(50);
constexpr duration idle_limit_min = std::chrono::milliseconds(100);

repld::error closed(std::string message) {
    return repld::error{.code = errc::unreachable, .message = std::move(message)};
}

repld::error refuse(std::string message, std::string hint) {
    return repld::error{.code = errc::refused,
                        .message = std::move(message),
                        .detail = {},
                        .hint = std::move(hint)};
}

std::string host_of(const std::string& address) {
    return address.substr(0, address.rfind(':'));
}

// Not a member, since a call may outlive its mesh.
task<result<json>> call_over(std::shared_ptr<peer_link> link, node_id peer, json request,
                             duration limit, progress_sink on_progress) {
    if (!link) {
        co_return repld::error{.code = errc::unreachable,
                               .message = fmt::format("node {} is not connected", peer)};
    }
    co_return co_await rpc_endpoint::call(link->rpc, std::move(request), limit,
                                          std::move(on_progress));
}

}  // namespace

std::optional<asio::ip::address> address_of(const std::string& endpoint) {
    std::string host = endpoint.substr(0, endpoint.rfind(':'));
    if (host.size() > 2 && host.front() == '[') host = host.substr(1, host.size() - 2);
    boost::system::error_code failed;
    auto address = asio::ip::make_address(host, failed);
    if (failed) return std::nullopt;
    return address;
}

std::shared_ptr<peer_link> peer_state::live() const {
    for (auto link = links.rbegin(); link != links.rend(); ++link) {
        if (!(*link)->draining && (*link)->stream->open()) return *link;
    }
    return nullptr;
}

mesh_core::mesh_core(const asio::any_io_executor& executor, mesh_settings settings,
                     mesh_callbacks callbacks)
    : executor_(executor),
      settings_(settings),
      callbacks_(std::move(callbacks)),
      resolver_(std::make_shared<async::name_resolver>()),
      acceptor_(executor),
      accept_pause_(executor),
      log_(callbacks_.log),
      jitter_(platform::random_nonce()) {
    settings_.idle_limit = std::max(settings_.idle_limit, idle_limit_min);
    if (settings_.intake_bytes_per_second > 0)
        intake_ = std::make_shared<intake>(settings_.intake_bytes_per_second);
    if (callbacks_.on_request) {
        requests_ =
            std::make_shared<request_service>(executor, callbacks_.on_request, callbacks_.log);
    }
}

void mesh_core::set_peers(const std::vector<peer_endpoint>& peers) {
    if (stopped_) return;
    std::set<node_id> named;
    for (const auto& endpoint : peers) named.insert(endpoint.node);
    const auto before = peers_;
    for (const auto& [id, peer] : before) {
        if (peer->endpoint && !named.contains(id)) drop_peer(peer);
    }
    for (const auto& endpoint : peers) {
        if (stopped_) return;  // by a callback of drop_peer
        const auto peer = peer_of(endpoint.node);
        if (peer->endpoint) peer->endpoint->name = endpoint.name;
        if (peer->endpoint == endpoint) continue;
        const bool dialed_already = peer->endpoint.has_value();
        if (!dialed_already || peer->endpoint->host != endpoint.host) {
            peer->listed.clear();
            if (const auto numeric = address_of(endpoint.host + ":"))
                peer->listed.push_back(*numeric);
            for (const auto& link : peer->links)
                link->listed = peer->is_listed_at(link->stream->address());
        }
        peer->endpoint = endpoint;
        peer->redial = settings_.redial_min;
        if (dialed_already) {
            peer->proven.reset();
            peer->wake.cancel();
        } else {
            start_dialer(peer);
        }
    }
    renew_idle_limits();
}

void mesh_core::dismiss(node_id id) {
    const auto found = peers_.find(id);
    if (found == peers_.end()) return;
    const peer_ptr peer = found->second;
    for (const auto& link : peer->links) {
        link->dismissed = true;
        start_drain(link);
    }
    check_down(peer);
}

void mesh_core::set_idle_limit(duration limit) {
    settings_.idle_limit = std::max(limit, idle_limit_min);
    renew_idle_limits();
}

void mesh_core::set_leading(bool leads) {
    if (std::exchange(leads_, leads) != leads) renew_idle_limits();
}

void mesh_core::renew_idle_limits() {
    for (const auto& [id, peer] : peers_) {
        for (const auto& link : peer->links) limit_silence(*link->stream, *peer, link->remote);
    }
}

bool mesh_core::send(node_id peer, json message) {
    if (!live_link(peer)) return false;
    const envelope e{.type = envelope_type::message, .id = 0, .body = std::move(message)};
    return post(peer, encode_envelope(e));
}

void mesh_core::send(const std::vector<node_id>& peers, json message) {
    const envelope e{.type = envelope_type::message, .id = 0, .body = std::move(message)};
    const std::string text = encode_envelope(e);
    for (const node_id peer : peers) post(peer, text);
}

bool mesh_core::send_text(node_id peer, std::string_view message) {
    return post(peer, wrap_message(message));
}

bool mesh_core::post(node_id peer, const std::string& text) {
    const auto link = live_link(peer);
    if (!link) return false;
    auto posted = link->stream->post(envelope_type::message, text);
    if (!posted && posted.error().code == errc::refused) {
        log_.say(log_level::error,
                 fmt::format("could not send to node {}: {}", peer, one_line(posted.error())));
    }
    return posted.has_value();
}

std::shared_ptr<peer_link> mesh_core::live_link(node_id peer) const {
    const auto found = peers_.find(peer);
    return found == peers_.end() ? nullptr : found->second->live();
}

std::vector<link_status> mesh_core::links() const {
    std::vector<link_status> all;
    for (const auto& [id, peer] : peers_) {
        link_status status;
        status.peer = id;
        status.last_failure = peer->last_failure;
        status.failure_kind = peer->failure_kind;
        // A copy that still runs calls again after redial_refused.
        const auto lately = std::chrono::steady_clock::now() - 3 * settings_.redial_refused;
        for (const auto& copy : peer->copies)
            if (copy.refused_at > lately && std::ranges::count(status.copies, copy.host) == 0)
                status.copies.push_back(copy.host);
        if (const auto link = peer->live()) {
            status.up = true;
            status.address = link->stream->address();
            status.received_age = link->stream->received_age();
            status.remote = link->remote;
            status.certified = link->certified;
        } else if (peer->endpoint) {
            status.address = peer->endpoint->host + ":" + std::to_string(peer->endpoint->port);
        }
        all.push_back(std::move(status));
    }
    return all;
}

std::optional<duration> mesh_core::silence(node_id peer) const {
    const auto found = peers_.find(peer);
    if (found == peers_.end()) return std::nullopt;
    std::optional<duration> least;
    if (const auto& earlier = found->second->received_at)
        least = std::chrono::steady_clock::now() - *earlier;
    for (const auto& link : found->second->links) {
        const duration age = link->stream->received_age();
        if (!least || age < *least) least = age;
    }
    return least;
}

void mesh_core::stop() {
    if (stopped_) return;
    stopped_ = true;
    log_.silence();
    if (requests_) requests_->silence();
    boost::system::error_code ignored;
    acceptor_.close(ignored);
    accept_pause_.cancel();
    resolver_->stop();
    for (const auto& [id, peer] : std::exchange(peers_, {})) drop_peer(peer);
    for (const auto& one : std::exchange(streams_, {})) {
        if (const auto stream = one.lock()) stream->close();
    }
}

mesh_core::peer_ptr mesh_core::peer_of(node_id id) {
    auto& peer = peers_[id];
    if (!peer) {
        peer = std::make_shared<peer_state>(id, executor_);
        peer->redial = settings_.redial_min;
    }
    return peer;
}

void mesh_core::drop_peer(const peer_ptr& peer) {
    peer->removed = true;
    peers_.erase(peer->id);
    peer->wake.cancel();
    if (peer->connecting) {
        boost::system::error_code ignored;
        peer->connecting->close(ignored);
    }
    if (const auto stream = peer->opening.lock()) stream->close();
    for (const auto& link : std::exchange(peer->links, {})) {
        link->stream->close(closed(fmt::format("node {} is no longer a peer", peer->id)));
    }
    check_down(peer);
}

mesh_core::link_ptr mesh_core::add_link(std::shared_ptr<connection> stream, hello remote,
                                        link_origin origin) {
    const auto peer = peer_of(remote.node);
    limit_silence(*stream, *peer, remote);
    stream->set_intake(intake_);
    if (callbacks_.on_round_trip)
        stream->measure_round_trip([weak = weak_from_this(), id = remote.node](duration time) {
            if (const auto self = weak.lock(); self && !self->stopped_)
                self->callbacks_.on_round_trip(id, time);
        });
    request_origin asker{.from = request_origin::channel::peer,
                         .node = remote.node,
                         .identity = remote.identity,
                         .address = origin.address,
                         .psk_identity = origin.psk_identity};
    auto rpc = std::make_shared<rpc_endpoint>(executor_, stream, requests_, std::move(asker));
    auto link = std::make_shared<peer_link>(
        peer_link{.stream = std::move(stream), .rpc = std::move(rpc), .remote = std::move(remote)});
    link->certified = origin.shown.has_value();
    link->listed = peer->is_listed_at(origin.address);
    log_.say(
        log_level::info,
        fmt::format("link to node {} is up ({} {})", peer->label(),
                    origin.way == link_origin::direction::inbound ? "from" : "to", origin.address));
    peer->redial = settings_.redial_min;
    peer->last_failure.clear();
    peer->failure_kind = error_kind::other;
    if (const auto address = address_of(origin.address)) peer->proven = address;
    replace_older(peer, link);
    if (peer->removed) {  // by a callback of replace_older
        link->stream->close(closed(fmt::format("node {} is no longer a peer", peer->id)));
        return link;
    }
    peer->links.push_back(link);
    peer->wake.cancel();
    set_up(peer, link->remote);
    return link;
}

// Links to an earlier process of the peer are dead, even if TCP does not know it yet. Of several
// links to the same process only one side, the lower node id, ends the older ones. If both chose,
// each might end the link that the other keeps.
void mesh_core::replace_older(const peer_ptr& peer, const link_ptr& newest) {
    for (const auto& link : std::vector<link_ptr>(peer->links)) {
        if (link->remote.boot != newest->remote.boot) {
            std::erase(peer->links, link);
            link->stream->close(closed(fmt::format("node {} was restarted", peer->id)));
        } else if (callbacks_.own_hello().node < peer->id) {
            start_drain(link);
        }
    }
    if (peer->up && peer->last_hello.boot != newest->remote.boot) check_down(peer);
    while (peer->links.size() >= links_per_peer_max) {
        const auto oldest = peer->links.front();
        peer->links.erase(peer->links.begin());
        oldest->stream->close(closed(fmt::format("too many links to node {}", peer->id)));
    }
}

void mesh_core::set_up(const peer_ptr& peer, const hello& remote) {
    if (peer->up || stopped_) return;
    peer->up = true;
    peer->last_hello = remote;
    if (callbacks_.on_link) callbacks_.on_link(peer->id, true, peer->last_hello);
}

void mesh_core::check_down(const peer_ptr& peer) {
    if (!peer->up || peer->live()) return;
    peer->up = false;
    peer->wake.cancel();
    if (stopped_) return;
    log_.say(log_level::info, fmt::format("link to node {} is down", peer->label()));
    if (callbacks_.on_link) callbacks_.on_link(peer->id, false, peer->last_hello);
}

void mesh_core::start_drain(const link_ptr& link) {
    if (link->draining) return;
    link->draining = true;
    const envelope goodbye{.type = envelope_type::goodbye};
    static_cast<void>(link->stream->post(goodbye));
    async::spawn(executor_, drain(shared_from_this(), link));
}

task<void> mesh_core::drain(self_ptr self, link_ptr link) {
    asio::steady_timer timer(self->executor_);
    const auto end = std::chrono::steady_clock::now() + drain_limit;
    while (!self->stopped_ && link->stream->open() && std::chrono::steady_clock::now() < end) {
        if (link->farewell_received && link->rpc->active() == 0) break;
        timer.expires_after(drain_poll);
        co_await timer.async_wait(as_result);
    }
    link->stream->finish();
}

task<void> mesh_core::run_link(self_ptr self, link_ptr link) {
    for (;;) {
        auto received = co_await link->stream->receive();
        if (!received) {
            self->remove_link(link, received.error());
            break;
        }
        if (self->stopped_) continue;  // the stream is closed and says so next
        auto delivered = self->deliver(link, std::move(*received));
        if (!delivered) link->stream->close(delivered.error());
    }
}

result<void> mesh_core::deliver(const link_ptr& link, envelope e) {
    if (link->dismissed && (e.type == envelope_type::message || e.type == envelope_type::request))
        return {};
    switch (e.type) {
        case envelope_type::message:
            if (callbacks_.on_message) callbacks_.on_message(link->remote.node, std::move(e.body));
            return {};
        case envelope_type::request:
        case envelope_type::progress:
        case envelope_type::response: link->rpc->handle(std::move(e)); return {};
        case envelope_type::goodbye:
            link->farewell_received = true;
            start_drain(link);
            check_down(peer_of(link->remote.node));
            return {};
        case envelope_type::ping: return {};
        case envelope_type::hello:
        case envelope_type::accept:
        case envelope_type::refuse: break;
    }
    return repld::error{.code = errc::protocol,
                        .message = fmt::format("unexpected message of type {}", to_string(e.type))};
}

void mesh_core::remove_link(const link_ptr& link, const repld::error& why) {
    link->rpc->fail_all(why);
    const auto id = link->remote.node;
    if (why.code == errc::protocol && !stopped_) {
        log_.limited(fmt::format("protocol {}{}", id, why.message), log_level::warning,
                     fmt::format("closed link to node {}: {}", id, one_line(why)));
    } else {
        log_.say(log_level::debug, fmt::format("link to node {} ended: {}", id, one_line(why)));
    }
    const auto found = peers_.find(id);
    if (found == peers_.end()) return;
    const auto peer = found->second;
    const auto received_at = std::chrono::steady_clock::now() - link->stream->received_age();
    peer->received_at = std::max(peer->received_at, std::optional(received_at));
    std::erase(peer->links, link);
    check_down(peer);
    if (!peer->endpoint && peer->links.empty()) peers_.erase(id);
}

result<void> mesh_core::check_hello(const hello& other, const link_origin& origin,
                                    node_id expected) const {
    if (stopped_) return refuse("this daemon is shutting down", {});
    if (!other.notice.is_null() && callbacks_.on_notice) callbacks_.on_notice(other, origin);
    const auto own = callbacks_.own_hello();
    const bool inbound = origin.way == link_origin::direction::inbound;
    if (other.boot == own.boot && !other.client) {
        return refuse("the daemon connected to itself", "Check the addresses of the peers.");
    }
    if (!other.client) {
        if (other.node == 0) return refuse("the daemon at this address has no node id yet", {});
        if (other.node == own.node) {
            return refuse(fmt::format("node id {} is used by two daemons", own.node),
                          "Give each node its own node.id.");
        }
    }
    if (!inbound && (other.client || other.node != expected)) {
        return refuse(fmt::format("found node {} at the address of node {}", other.node, expected),
                      "Check the addresses of the peers.");
    }
    return callbacks_.admit(other, origin);
}

hello mesh_core::hello_for(const link_origin& origin) const {
    hello own = callbacks_.own_hello();
    if (callbacks_.notice_for) own.notice = callbacks_.notice_for(origin);
    return own;
}

credentials mesh_core::own_credentials() const {
    return {callbacks_.own_key ? callbacks_.own_key() : std::nullopt,
            callbacks_.own_certificate ? callbacks_.own_certificate() : nullptr};
}

void mesh_core::track(const std::shared_ptr<byte_stream>& stream) {
    std::erase_if(streams_, [](const auto& one) { return one.expired(); });
    streams_.push_back(stream);
}

connection_limits mesh_core::limits() const {
    return connection_limits{.receive_bytes_max = frame_bytes_max_hello,
                             .idle_limit = settings_.idle_limit};
}

// The lease may hang on the answers of members to a leader's heartbeats. So its end does not wait
// as long as the other one may be quiet: at least every fourth heartbeat is answered.
void mesh_core::limit_silence(connection& with, const peer_state& peer, const hello& other) const {
    const duration quiet = quiet_time(callbacks_.own_hello(), other);
    const bool answers = leads_ && peer.endpoint && !peer.endpoint->leaves;
    const duration usual = settings_.idle_limit;
    with.set_idle_limit(std::max(usual, answers ? std::min(3 * usual, quiet) : quiet), quiet);
}

void mesh_log::say(log_level level, std::string text) const {
    if (!silent_) log_to(sink_, level, std::move(text));
}

void mesh_log::limited(const std::string& key, log_level level, std::string text) {
    if (complaints_.allow(key)) say(level, std::move(text));
}

void mesh_log::refused(const refusal& given, const std::string& address, node_id expected) {
    const auto id = given.node != 0 ? given.node : expected;
    const auto peer = id != 0 ? fmt::format("node {} at {}", id, address) : address;
    const auto key = id != 0 ? std::to_string(id) : host_of(address);
    switch (given.by) {
        case refusal::side::here:
            limited("here " + key + given.why.message, log_level::warning,
                    fmt::format("refused {}: {}", peer, one_line(given.why)));
            return;
        case refusal::side::there:
            limited("there " + key + given.why.message, log_level::warning,
                    fmt::format("{} refused this node: {}", peer, one_line(given.why)));
            return;
        case refusal::side::nobody: {
            const bool strange =
                given.why.code == errc::protocol || given.why.code == errc::refused;
            limited(
                "broken " + key + given.why.message,
                strange ? log_level::warning : log_level::debug,
                fmt::format("could not establish a link with {}: {}", peer, one_line(given.why)));
            return;
        }
    }
}

void mesh_log::insecure(const repld::error& why, const std::string& address) {
    limited("tls " + host_of(address) + why.detail,
            why.code == errc::refused ? log_level::warning : log_level::debug, one_line(why));
}

mesh_settings shared_mesh_settings() {
    mesh_settings s;
    s.redial_max = std::chrono::seconds(5);
    // About 500 messages, or 25 ms of the loop. A member sends three or four.
    s.intake_bytes_per_second = 1024 * 1024;
    return s;
}

peer_mesh::peer_mesh(const asio::any_io_executor& executor, mesh_settings settings,
                     mesh_callbacks callbacks)
    : core_(std::make_shared<mesh_core>(executor, settings, std::move(callbacks))) {}

peer_mesh::~peer_mesh() {
    core_->stop();
}

result<void> peer_mesh::listen(const std::string& host, std::uint16_t port) {
    return core_->listen(host, port);
}

void peer_mesh::listen(shared_port& port) {
    port.add(core_);
}

std::uint16_t peer_mesh::port() const {
    return core_->port();
}

void peer_mesh::set_peers(const std::vector<peer_endpoint>& peers) {
    const auto core = core_;  // callbacks may destroy the mesh
    core->set_peers(peers);
}

void peer_mesh::dismiss(node_id peer) {
    const auto core = core_;  // callbacks may destroy the mesh
    core->dismiss(peer);
}

void peer_mesh::set_idle_limit(duration limit) {
    core_->set_idle_limit(limit);
}

void peer_mesh::set_leading(bool leads) {
    core_->set_leading(leads);
}

bool peer_mesh::send(node_id peer, json message) {
    return core_->send(peer, std::move(message));
}

void peer_mesh::send(const std::vector<node_id>& peers, json message) {
    core_->send(peers, std::move(message));
}

bool peer_mesh::send_text(node_id peer, std::string_view message) {
    return core_->send_text(peer, message);
}

task<result<json>> peer_mesh::call(node_id peer, json request, duration limit,
                                   progress_sink on_progress) {
    return call_over(core_->live_link(peer), peer, std::move(request), limit,
                     std::move(on_progress));
}

std::vector<link_status> peer_mesh::links() const {
    return core_->links();
}

bool peer_mesh::is_linked(node_id peer) const {
    return core_->live_link(peer) != nullptr;
}

std::optional<duration> peer_mesh::silence(node_id peer) const {
    return core_->silence(peer);
}

void peer_mesh::stop() {
    core_->stop();
}

}  // namespace repld::net
