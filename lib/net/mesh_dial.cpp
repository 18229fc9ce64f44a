// Outgoing connections of the mesh: one coroutine per configured peer. It dials when there is no
// live link, and waits otherwise.
#include <algorithm>

#include "async/deadline.hpp"
#include "async/spawn.hpp"
#include "net/mesh_core.hpp"

namespace repld::net {
namespace {

constexpr std::size_t addresses_tried_max = 4;
constexpr int first_attempts = 6;  // times the pause before the next one: from 0.3 s on

}  // namespace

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
    log_.limited("dial " + std::to_string(peer.id) + why.message, log_level::info,
                 "could not reach node " + std::to_string(peer.id) + ": " + peer.last_failure);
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
    // Even if the name leads to another host now, this node reaches its peer.
    if (listed && peer->proven) {
        const asio::ip::tcp::endpoint before(*peer->proven, port);
        if (std::find(addresses->begin(), addresses->end(), before) == addresses->end())
            addresses->push_back(before);
    }
    const auto proofs = self->own_credentials().in_order();
    if (proofs.empty())
        co_return repld::error{.code = errc::configuration,
                               .message = "there is no cluster key yet"};
    repld::error last{.code = errc::unreachable, .message = "no address for " + host};
    for (const auto& address : *addresses) {
        bool answered = false;
        for (const auto& proof : proofs) {
            if (self->stopped_ || peer->removed || peer->live()) co_return result<void>{};
            auto socket = co_await connect(self, peer, address);
            if (!socket) {
                if (!answered) last = socket.error();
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
    // TCP repeats a lost connection request only after a whole second. So the first attempts are
    // short, unless the way is long.
    const auto short_one = std::max(first_attempts * peer->redial, 3 * peer->connecting_took);
    const auto begun = std::chrono::steady_clock::now();
    auto connected =
        co_await connect_tcp(socket, address, std::min(self->settings_.connect_limit, short_one));
    peer->connecting.reset();
    if (!connected) co_return connected.error();
    peer->connecting_took = std::chrono::steady_clock::now() - begun;
    co_return socket;
}

task<result<void>> mesh_core::open_link(self_ptr self, peer_ptr peer, tcp_socket_ptr socket,
                                        tls_proof proof) {
    if (self->stopped_ || peer->removed || peer->live()) co_return result<void>{};
    if (self->callbacks_.own_hello().quiet_seconds.value_or(0) > 0) look_rarely(*socket);
    auto made = connect_tls(std::move(*socket), std::move(proof));
    if (!made) co_return made.error();
    const auto tls = *made;
    peer->opening = tls;
    self->track(tls);
    async::deadline guard(self->executor_, self->settings_.setup_limit, [tls] { tls->close(); });
    const repld::error late{.code = errc::timed_out,
                            .message = tls->address() + " did not complete the handshake in time"};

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
    auto outcome = co_await exchange_hello(stream, self->callbacks_.own_hello(), std::move(check));
    guard.cancel();
    if (!outcome) {
        if (guard.fired()) co_return late;
        auto why = outcome.refused().why;
        self->log_.refused(outcome.refused(), origin.address, peer->id);
        if (outcome.refused().by != refusal::side::nobody) why.code = errc::refused;
        co_return why;
    }
    if (self->stopped_ || peer->removed) {
        stream->close(repld::error{.code = errc::unreachable, .message = "not a peer any more"});
        co_return result<void>{};
    }
    auto link = self->add_link(std::move(stream), outcome.accepted(), std::move(origin));
    async::spawn(self->executor_, run_link(self, std::move(link)));
    co_return result<void>{};
}

}  // namespace repld::net
