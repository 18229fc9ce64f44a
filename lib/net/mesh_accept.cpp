// Incoming connections of the mesh. A connection that has not proved to hold a key costs little:
// there are at most inbound_unauthenticated_max of them, each for at most the setup limit. A
// newcomer pushes the oldest one out, so that silent strangers keep nobody out.
#include <algorithm>

#include "async/deadline.hpp"
#include "async/spawn.hpp"
#include "net/at_exit.hpp"
#include "net/limits.hpp"
#include "net/mesh_core.hpp"
#include "net/tcp_listen.hpp"

namespace repld::net {
namespace {

// The pause between two connections if a handshake costs this node a signature (4 ms with an RSA
// key of 4096 bits). So a flood of them cannot take the time of the event loop that renews the
// lease. Peers that have to wait are also dialed from here.
constexpr duration certificate_pace = std::chrono::milliseconds(10);

}  // namespace

result<void> mesh_core::listen(const std::string& host, std::uint16_t port) {
    if (acceptor_.is_open() || stopped_) {
        return repld::error{.code = errc::internal, .message = "the mesh cannot listen (again)"};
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
                               "could not accept a connection: " + code.message());
            self->accept_pause_.expires_after(accept_retry);
            co_await self->accept_pause_.async_wait(as_result);
            continue;
        }
        if (self->is_full()) {
            self->log_.limited("too many", log_level::warning,
                               "refused a connection: " + std::to_string(inbound_connections_max) +
                                   " are open already");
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
                 "too many connections wait for their handshake; the oldest is closed");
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
    why.message = "refused " + tls.address() + ": " + why.message;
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
    hello own = self->callbacks_.own_hello();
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
            stream->close(repld::error{
                .code = errc::protocol,
                .message = std::string("unexpected message of type ") + to_string(received->type)});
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
                           "refused a connection: " + std::to_string(inbound_connections_max) +
                               " are open already");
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

}  // namespace repld::net
