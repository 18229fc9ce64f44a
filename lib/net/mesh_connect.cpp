// Incoming and outgoing connections of the mesh. An unauthenticated connection costs little: there
// are at most inbound_unauthenticated_max of them, each for at most the setup limit. A new one
// evicts the oldest, so that idle strangers cannot lock a peer out.
#include <algorithm>

#include <spdlog/fmt/fmt.h>

#include "async/deadline.hpp"
#include "async/spawn.hpp"
#include "net/at_exit.hpp"
#include "net/limits.hpp"
#include "net/mesh_core.hpp"
#include "net/tcp.hpp"

namespace repld::net {
namespace {

// The pause between two connections if a handshake costs this node a signature (4 ms with an RSA
// key of 4096 bits). So a flood of them cannot take the time of the event loop that renews the
// lease. Peers that have to wait are also dialed from here.
constexpr duration certificate_pace = std::chrono::milliseconds(10);

// Outgoing connections of the mesh: one coroutine per configured peer. It dials when there is no
// live link, and waits otherwise.
constexpr std::size_t addresses_tried_max = 4;
constexpr int first_attempts = 6;  // times the pause before the next one: from 0.3 s on

// Distinguishes a peer's new process from a copy of its machine that runs beside the original. Both
// have the same key, node id and identity. A copy must not get a link even for a moment: the upper
// layer would take it for a restart, and the original for a node whose state went back.
constexpr duration dial_poll = std::chrono::milliseconds(5);
constexpr std::size_t copies_per_peer_max = 8;

repld::error already_running(node_id node) {
    return {
        errc::refused, fmt::format("node {} is already running elsewhere", node),
        "This host looks like a copy of that node's machine.",
        "Stop repld on the copy. If the original is permanently lost, restart repld on the copy.",
        error_kind::another_installation};
}

}  // namespace

result<void> mesh_core::listen(const std::string& host, std::uint16_t port) {
    if (acceptor_.is_open() || stopped_) {
        return repld::error{.code = errc::internal,
                            .message = "the peer listener was already started"};
    }
    if (auto made = renew_acceptor(); !made) return made;
    if (auto taken = listen_on(acceptor_, host, port); !taken) return taken;
    async::spawn(executor_, accept_loop(shared_from_this()));
    return {};
}

result<void> mesh_core::renew_acceptor() {
    auto own = own_credentials().certificate;
    if (tls_ && own == accepts_with_) return {};
    find_key keys =
        [weak = weak_from_this()](std::string_view identity) -> std::optional<secret_bytes> {
        const auto self = weak.lock();
        if (!self || self->stopped_ || !self->callbacks_.keys) return std::nullopt;
        return self->callbacks_.keys(identity);
    };
    auto tls = make_tls_acceptor(std::move(keys), own);
    if (!tls) return tls.error();
    tls_ = std::move(*tls);
    accepts_with_ = std::move(own);
    return {};
}

std::uint16_t mesh_core::port() const {
    return port_of(acceptor_);
}

task<void> mesh_core::accept_loop(self_ptr self) {
    while (!self->stopped_) {
        auto [code, socket] = co_await self->acceptor_.async_accept(as_result);
        if (self->stopped_) break;
        if (code) {
            // No descriptor or memory was free, or the client went away. Neither is a reason to
            // end.
            self->log_.limited("accept " + code.message(), log_level::warning,
                               fmt::format("could not accept a connection: {}", code.message()));
            self->accept_pause_.expires_after(accept_retry);
            co_await self->accept_pause_.async_wait(as_result);
            continue;
        }
        if (self->is_full()) {
            self->log_.limited("too many", log_level::warning,
                               fmt::format("refused a connection: the limit of {} is reached",
                                           inbound_connections_max));
            continue;
        }
        if (const auto renewed = self->renew_acceptor(); !renewed)
            self->log_.limited("acceptor", log_level::error, one_line(renewed.error()));
        async::spawn(self->executor_, serve_inbound(self, std::move(socket), self->inbound_));
        if (!self->accepts_with_) continue;
        self->accept_pause_.expires_after(certificate_pace);
        co_await self->accept_pause_.async_wait(as_result);
    }
}

void mesh_core::add_unauthenticated(const std::shared_ptr<tls_stream>& stream) {
    unauthenticated_.push_back(stream);
    if (unauthenticated_.size() <= inbound_unauthenticated_max) return;
    log_.limited("unauthenticated", log_level::warning,
                 "too many pending handshakes; closing the oldest connection");
    unauthenticated_.front()->close();
    unauthenticated_.pop_front();
}

void mesh_core::remove_unauthenticated(const std::shared_ptr<tls_stream>& stream) {
    unauthenticated_.remove(stream);
}

result<void> mesh_core::judge(const tls_stream& tls) const {
    if (!callbacks_.judge_certificate) return {};
    auto judged = callbacks_.judge_certificate(*tls.shown());
    if (judged) return judged;
    auto why = std::move(judged).error();
    why.message = fmt::format("refused {}: {}", tls.address(), why.message);
    return why;
}

bool mesh_core::is_full() const {
    return static_cast<std::size_t>(inbound_.use_count() - 1) >= inbound_connections_max;
}

task<void> mesh_core::serve_inbound(self_ptr self, asio::ip::tcp::socket socket,
                                    inbound_place place) {
    tune_socket(socket);
    auto made = accept_tls(std::move(socket), self->tls_);
    if (!made || self->stopped_) co_return;
    const auto tls = *made;
    self->track(tls);
    self->add_unauthenticated(tls);
    const at_exit forget([&] { self->remove_unauthenticated(tls); });
    async::deadline guard(self->executor_, self->settings_.setup_limit, [tls] { tls->close(); });

    auto secured = co_await tls->handshake();
    if (secured && tls->shown() && !self->stopped_) secured = self->judge(*tls);
    link_origin origin{.way = link_origin::direction::inbound,
                       .address = tls->address(),
                       .psk_identity = tls->psk_identity(),
                       .shown = tls->shown()};
    if (!secured) {
        self->log_.insecure(secured.error(), origin.address);
        co_return;
    }
    if (self->stopped_) co_return;
    auto stream = std::make_shared<connection>(self->executor_, tls, self->limits());
    stream->start();
    std::optional<envelope> unread;
    auto outcome = co_await greet(self, stream, origin, std::move(unread));
    guard.cancel();
    self->remove_unauthenticated(tls);
    self->start_serving(std::move(stream), std::move(origin), outcome, std::move(place));
}

task<hello_outcome> mesh_core::greet(self_ptr self, std::shared_ptr<connection> stream,
                                     link_origin origin, std::optional<envelope> first) {
    hello_check check = [&](const hello& other) { return self->check_hello(other, origin, 0); };
    const slow_hello_check probe = [&](const hello& other) {
        return refuse_copy(self, other, origin.address);
    };
    hello own = self->hello_for(origin);
    co_return co_await exchange_hello(stream, std::move(own), std::move(check), std::move(first),
                                      &probe);
}

// In a coroutine of its own: that of the handshake would keep some kilobytes as long as the link
// lives.
void mesh_core::start_serving(std::shared_ptr<connection> stream, link_origin origin,
                              const hello_outcome& outcome, inbound_place place) {
    const auto self = shared_from_this();
    if (!outcome) {
        log_.refused(outcome.refused(), origin.address, 0);
    } else if (stopped_) {
        stream->close(repld::error{.code = errc::unreachable, .message = "stopped"});
    } else if (outcome.accepted().client) {
        async::spawn(executor_,
                     serve_client(self, std::move(stream), std::move(origin), std::move(place)));
    } else {
        auto link = add_link(std::move(stream), outcome.accepted(), std::move(origin));
        link->place = std::move(place);
        async::spawn(executor_, run_link(self, std::move(link)));
    }
}

task<void> mesh_core::serve_client(self_ptr self, std::shared_ptr<connection> stream,
                                   link_origin origin, [[maybe_unused]] inbound_place place) {
    // A client does not know the mesh's limit. It sends its pings for this one.
    stream->set_idle_limit(request_idle_limit);
    stream->tolerate_outages();
    stream->set_intake(self->intake_);
    request_origin asker{.from = request_origin::channel::client,
                         .node = 0,
                         .address = std::move(origin.address),
                         .psk_identity = std::move(origin.psk_identity)};
    const auto rpc =
        std::make_shared<rpc_endpoint>(self->executor_, stream, self->requests_, std::move(asker));
    for (;;) {
        auto received = co_await stream->receive();
        if (!received) break;
        if (self->stopped_) continue;  // the stream is closed and says so next
        if (received->type != envelope_type::request) {
            stream->close(repld::error{.code = errc::protocol,
                                       .message = fmt::format("unexpected message of type {}",
                                                              to_string(received->type))});
            continue;
        }
        rpc->handle(std::move(*received));
    }
    rpc->fail_all(repld::error{.code = errc::unreachable, .message = "connection was closed"});
}

std::optional<secret_bytes> mesh_core::key_called(std::string_view identity) const {
    if (stopped_ || !callbacks_.keys) return std::nullopt;
    return callbacks_.keys(identity);
}

std::string mesh_core::own_key_name() const {
    const auto own = own_credentials().key;
    return own ? own->identity : std::string();
}

bool mesh_core::is_cluster_of(const hello& caller) const {
    const hello own = callbacks_.own_hello();
    return own.cluster == caller.cluster && own.system_identifier == caller.system_identifier;
}

task<void> mesh_core::welcome(self_ptr self, early_caller caller) {
    const auto tls = caller.tls;
    if (self->stopped_ || self->is_full()) {
        self->log_.limited("too many", log_level::warning,
                           fmt::format("refused a connection: the limit of {} is reached",
                                       inbound_connections_max));
        caller.stream->close(
            repld::error{.code = errc::unreachable, .message = "too many connections"});
        co_return;
    }
    inbound_place place = self->inbound_;
    self->track(tls);
    async::deadline guard(self->executor_, self->settings_.setup_limit, [tls] { tls->close(); });
    link_origin origin{.way = link_origin::direction::inbound,
                       .address = tls->address(),
                       .psk_identity = tls->psk_identity(),
                       .shown = std::nullopt};
    std::optional<envelope> first(std::move(caller.first));
    auto outcome = co_await greet(self, caller.stream, origin, std::move(first));
    guard.cancel();
    self->start_serving(std::move(caller.stream), std::move(origin), outcome, std::move(place));
}

void mesh_core::start_dialer(const peer_ptr& peer) {
    async::spawn(executor_, dial_loop(shared_from_this(), peer));
}

task<void> mesh_core::wait(peer_ptr peer, std::optional<duration> limit) {
    if (limit) {
        peer->wake.expires_after(*limit);
    } else {
        peer->wake.expires_at(asio::steady_timer::time_point::max());
    }
    co_await peer->wake.async_wait(as_result);
}

task<void> mesh_core::dial_loop(self_ptr self, peer_ptr peer) {
    bool first = true;
    while (!self->stopped_ && !peer->removed) {
        if (peer->live()) {
            first = true;
            co_await wait(peer, std::nullopt);
            continue;
        }
        const bool hold_back = first && self->callbacks_.own_hello().node > peer->id;
        first = false;
        if (hold_back) {
            co_await wait(peer, self->settings_.first_dial_delay);
            continue;
        }
        const peer_endpoint target = *peer->endpoint;
        auto dialed = co_await dial(self, peer, target.host, target.port);
        ++peer->dials;
        if (!dialed && !target.other_host.empty()) {
            auto moved = co_await dial(self, peer, target.other_host, target.other_port);
            if (moved || moved.error().code == errc::refused) dialed = std::move(moved);
        }
        if (self->stopped_ || peer->removed) break;
        // In the meantime the peer's own link may have come up, or the new link may have ended.
        if (peer->live()) continue;
        if (peer->endpoint != target) continue;  // the new address need not wait
        auto pause = self->settings_.redial_min;
        if (!dialed) {
            self->note_dial_failure(*peer, dialed.error());
            pause = self->next_redial(*peer, dialed.error());
        }
        co_await wait(peer, pause);
    }
}

duration mesh_core::next_redial(peer_state& peer, const repld::error& why) {
    auto pause = peer.redial;
    if (why.code == errc::refused || why.code == errc::protocol) {
        // The other side answers and will not change its mind within milliseconds.
        pause = settings_.redial_refused;
    } else {
        peer.redial = std::min(peer.redial * 2, settings_.redial_max);
    }
    // Between three and five quarters of the pause, so that the daemons of a cluster do not dial at
    // the same moment.
    std::uniform_int_distribution<std::int64_t> part(750, 1250);
    return pause / 1000 * part(jitter_);
}

void mesh_core::note_dial_failure(peer_state& peer, const repld::error& why) {
    peer.last_failure = one_line(why);
    peer.failure_kind = why.kind;
    log_.limited(fmt::format("dial {}{}", peer.id, why.message), log_level::info,
                 fmt::format("could not reach node {}: {}", peer.label(), peer.last_failure));
}

task<result<void>> mesh_core::dial(self_ptr self, peer_ptr peer, std::string host,
                                   std::uint16_t port) {
    auto addresses = co_await async::name_resolver::resolve(self->resolver_, host, port,
                                                            self->settings_.resolve_limit);
    if (!addresses) co_return addresses.error();
    if (addresses->size() > addresses_tried_max) addresses->resize(addresses_tried_max);
    const bool listed = host == peer->endpoint->host;
    if (listed) {
        peer->listed.clear();
        for (const auto& address : *addresses) peer->listed.push_back(address.address());
    }
    const auto resolved = *addresses;
    // Even if the name leads to another host now, this node reaches its peer.
    if (listed && peer->proven) {
        const asio::ip::tcp::endpoint before(*peer->proven, port);
        if (std::find(addresses->begin(), addresses->end(), before) == addresses->end())
            addresses->push_back(before);
    }
    auto proofs = self->own_credentials().in_order();
    if (!self->stopped_ && peer->endpoint->leaves && self->callbacks_.former_keys)
        for (psk& key : self->callbacks_.former_keys()) proofs.emplace_back(std::move(key));
    if (proofs.empty())
        co_return repld::error{.code = errc::configuration,
                               .message = "there is no cluster key yet"};
    repld::error last{.code = errc::unreachable, .message = fmt::format("no address for {}", host)};
    for (const auto& address : *addresses) {
        bool answered = false;
        for (const auto& proof : proofs) {
            if (self->stopped_ || peer->removed || peer->live()) co_return result<void>{};
            auto socket = co_await connect(self, peer, address);
            if (!socket) {
                // The remembered address may be a gateway's, which would mislead in a message.
                const bool is_known = std::ranges::count(resolved, address) > 0;
                if (!answered && (is_known || last.code == errc::refused)) last = socket.error();
                break;
            }
            auto opened = co_await open_link(self, peer, *socket, proof);
            if (opened) co_return opened;
            // Reports the error of the first proof, since people have to solve that one.
            if (!answered) last = opened.error();
            answered = true;
        }
        if (answered && last.code != errc::refused) co_return last;
    }
    co_return last;
}

task<result<tcp_socket_ptr>> mesh_core::connect(self_ptr self, peer_ptr peer,
                                                asio::ip::tcp::endpoint address) {
    auto socket = std::make_shared<asio::ip::tcp::socket>(self->executor_);
    peer->connecting = socket;
    // The first attempts are short, so that the peer's other addresses are tried soon.
    const auto short_one = std::max(first_attempts * peer->redial, 3 * peer->connecting_took);
    const auto begun = std::chrono::steady_clock::now();
    const duration limit = std::min(self->settings_.connect_limit, short_one);
    const duration interval = std::max(peer->redial, peer->connecting_took * 3 / 2);
    auto connected = co_await connect_with_retries(socket, address, limit, interval);
    peer->connecting.reset();
    // A retry that wins has also waited for the network to return.
    if (connected && *connected == socket)
        peer->connecting_took = std::chrono::steady_clock::now() - begun;
    co_return connected;
}

task<result<void>> mesh_core::open_link(self_ptr self, peer_ptr peer, tcp_socket_ptr socket,
                                        tls_proof proof) {
    if (self->stopped_ || peer->removed || peer->live()) co_return result<void>{};
    if (self->callbacks_.own_hello().quiet_seconds > 0) look_rarely(*socket);
    auto made = connect_tls(std::move(*socket), std::move(proof));
    if (!made) co_return made.error();
    const auto tls = *made;
    peer->opening = tls;
    self->track(tls);
    async::deadline guard(self->executor_, self->settings_.setup_limit, [tls] { tls->close(); });
    const repld::error late{
        .code = errc::timed_out,
        .message = fmt::format("TLS handshake with {} timed out", tls->address())};

    auto secured = co_await tls->handshake();
    if (secured && tls->shown() && !self->stopped_) secured = self->judge(*tls);
    if (!secured) {
        if (guard.fired()) co_return late;
        const refusal failed{refusal::side::nobody, secured.error(), peer->id};
        self->log_.refused(failed, tls->address(), peer->id);
        co_return secured.error();
    }
    if (self->stopped_ || peer->removed || peer->live()) {
        tls->close();
        co_return result<void>{};
    }
    auto stream = std::make_shared<connection>(self->executor_, tls, self->limits());
    stream->start();
    link_origin origin{.way = link_origin::direction::outbound,
                       .address = tls->address(),
                       .psk_identity = tls->psk_identity(),
                       .shown = tls->shown()};
    hello_check check = [self, origin, peer](const hello& other) {
        auto admitted = self->check_hello(other, origin, peer->id);
        if (admitted && peer->is_listed_at(origin.address)) peer->answered = other.boot;
        return admitted;
    };
    hello own = self->hello_for(origin);
    auto outcome = co_await exchange_hello(stream, std::move(own), std::move(check));
    guard.cancel();
    if (!outcome) {
        if (guard.fired()) co_return late;
        auto why = outcome.refused().why;
        self->log_.refused(outcome.refused(), origin.address, peer->id);
        if (outcome.refused().by != refusal::side::nobody) why.code = errc::refused;
        co_return why;
    }
    if (self->stopped_ || peer->removed) {
        stream->close(repld::error{.code = errc::unreachable, .message = "no longer a peer"});
        co_return result<void>{};
    }
    auto link = self->add_link(std::move(stream), outcome.accepted(), std::move(origin));
    async::spawn(self->executor_, run_link(self, std::move(link)));
    co_return result<void>{};
}

bool peer_state::is_listed_at(const std::string& address) const {
    const auto ip = address_of(address);
    return ip && std::find(listed.begin(), listed.end(), *ip) != listed.end();
}

// Dials the peer's listed address. Returns the boot nonce of the process there; 0 if there is none.
task<nonce> mesh_core::ask_listed_address(self_ptr self, peer_ptr peer, time_point deadline) {
    const auto dials = peer->dials;
    peer->answered = 0;
    peer->wake.cancel();
    asio::steady_timer timer(self->executor_);
    // The hello is enough. The peer may be holding back its accept for the same reason as we are.
    while (peer->answered == 0 && peer->dials == dials && !peer->live() && !peer->removed &&
           std::chrono::steady_clock::now() < deadline) {
        timer.expires_after(dial_poll);
        co_await timer.async_wait(as_result);
    }
    co_return peer->answered;
}

// Any response proves that the process is alive, even a refusal of the empty request.
task<bool> mesh_core::responds(link_ptr link, time_point deadline) {
    json request = json::object();
    progress_sink unused;
    const duration limit = deadline - std::chrono::steady_clock::now();
    const auto response =
        co_await rpc_endpoint::call(link->rpc, std::move(request), limit, std::move(unused));
    co_return link->stream->open() && (response || response.error().code == errc::refused);
}

task<result<void>> mesh_core::refuse_copy(self_ptr self, hello caller, std::string address) {
    const auto found = self->peers_.find(caller.node);
    if (caller.client || found == self->peers_.end()) co_return result<void>{};
    const peer_ptr peer = found->second;
    // A known copy stays out while the original is away, too: it may only be restarting.
    bool is_copy = std::erase_if(peer->copies, [&](const refused_copy& known) {
                       return known.boot == caller.boot;
                   }) > 0;
    const bool listed = peer->is_listed_at(address);
    const time_point deadline =
        std::chrono::steady_clock::now() + self->settings_.setup_limit * 3 / 4;
    if (!is_copy && !listed && peer->endpoint && !peer->live() &&
        address_of(address) != peer->proven) {
        const nonce there = co_await ask_listed_address(self, peer, deadline);
        is_copy = there != 0 && there != caller.boot;
    }
    const link_ptr link = peer->live();
    // The process at the listed address has precedence, so that all peers choose the same one.
    if (!is_copy && link && link->remote.boot != caller.boot &&
        link->remote.identity == caller.identity && (link->listed || !listed)) {
        is_copy = co_await responds(link, deadline);
        // The original may only be slow. If it is dead, its link ends within the idle limit.
        if (!is_copy && link->listed && !listed && link->stream->open())
            co_return repld::error{
                errc::refused,
                fmt::format("node {} is still connected from another address", peer->id)};
    }
    if (!is_copy) co_return result<void>{};
    if (peer->copies.size() >= copies_per_peer_max) peer->copies.erase(peer->copies.begin());
    peer->copies.push_back(
        {caller.boot, address.substr(0, address.rfind(':')), std::chrono::steady_clock::now()});
    co_return already_running(peer->id);
}

}  // namespace repld::net
