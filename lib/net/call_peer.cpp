#include "net/call_peer.hpp"

#include <algorithm>
#include <memory>
#include <optional>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "async/deadline.hpp"
#include "async/name_resolver.hpp"
#include "net/at_exit.hpp"
#include "net/handshake.hpp"
#include "net/limits.hpp"
#include "net/rpc.hpp"
#include "net/tcp.hpp"

namespace repld::net {
namespace {

using clock = std::chrono::steady_clock;

constexpr duration step_limit = std::chrono::seconds(1);
constexpr duration setup_limit = std::chrono::seconds(2);

duration left(clock::time_point end, duration most) {
    const duration remaining = end - clock::now();
    return std::clamp(remaining, duration::zero(), most);
}

task<result<tcp_socket_ptr>> connect_any(asio::any_io_executor executor, std::string host,
                                         std::uint16_t port, clock::time_point end) {
    auto resolver = std::make_shared<async::name_resolver>();
    auto addresses = co_await async::name_resolver::resolve(resolver, std::move(host), port,
                                                            left(end, 2 * step_limit));
    if (!addresses) co_return addresses.error();
    repld::error last{.code = errc::unreachable, .message = "no address"};
    for (const auto& address : *addresses) {
        auto socket = std::make_shared<asio::ip::tcp::socket>(executor);
        // A caller with time can wait for TCP to repeat a lost packet.
        const duration patience = std::max(step_limit, left(end, 20 * step_limit) / 5);
        auto connected = co_await connect_tcp(socket, address, left(end, patience));
        if (connected) co_return socket;
        last = connected.error();
    }
    co_return last;
}

// The address, the proof and the time limit of a call.
struct call_target {
    std::string host{};
    std::uint16_t port = 0;
    std::string name{};
    clock::time_point end{};
    duration allowance{};  // for the distance, which the connect has measured
};

result<void> check_shown(const tls_stream& tls, const call_target& to) {
    const auto& shown = tls.shown();
    if (!shown || shown->names(to.host) || shown->names(to.name)) return {};
    const std::string expected = to.name.empty()
                                     ? fmt::format("\"{}\"", to.host)
                                     : fmt::format("node \"{}\" or \"{}\"", to.name, to.host);
    return repld::error{
        .code = errc::refused,
        .message = fmt::format("{} presented the certificate of another host", tls.address()),
        .detail = fmt::format("The certificate was issued for {}, not for {}.",
                              shown->listed_names(), expected)};
}

// The connection after TLS and hello.
task<result<std::shared_ptr<connection>>> open(asio::any_io_executor executor,
                                               tcp_socket_ptr socket, tls_proof proof, hello own,
                                               call_target to) {
    auto made = connect_tls(std::move(*socket), std::move(proof));
    if (!made) co_return made.error();
    const auto tls = *made;
    async::deadline guard(executor, left(to.end, setup_limit) + to.allowance,
                          [tls] { tls->close(); });
    const repld::error late{
        .code = errc::timed_out,
        .message = fmt::format("TLS handshake with {} timed out", tls->address())};
    auto secured = co_await tls->handshake();
    if (secured) secured = check_shown(*tls, to);
    if (!secured) {
        tls->close();
        if (guard.fired()) co_return late;
        co_return secured.error();
    }
    const connection_limits limits{.receive_bytes_max = frame_bytes_max_hello,
                                   .idle_limit = request_idle_limit};
    auto stream = std::make_shared<connection>(executor, tls, limits);
    stream->tolerate_outages();
    stream->start();
    hello_check anybody{};
    auto outcome = co_await exchange_hello(stream, std::move(own), std::move(anybody));
    if (!outcome) {
        if (guard.fired()) co_return late;
        co_return outcome.refused().why;
    }
    co_return stream;
}

// Uses the first proof that the other end accepts. If it accepts none, the error is that of the
// first.
task<result<std::shared_ptr<connection>>> open_by_any(asio::any_io_executor executor,
                                                      std::vector<tls_proof> proofs, hello own,
                                                      call_target& to) {
    std::optional<repld::error> why;
    for (auto& proof : proofs) {
        const auto begun = clock::now();
        auto socket = co_await connect_any(executor, to.host, to.port, to.end);
        to.allowance = 3 * (clock::now() - begun);
        auto stream = result<std::shared_ptr<connection>>(nullptr);
        if (!socket)
            stream = socket.error();
        else
            stream = co_await open(executor, std::move(*socket), std::move(proof), own, to);
        if (stream) co_return stream;
        if (!why) why = stream.error();
        if (!socket) break;
    }
    if (why) co_return std::move(*why);
    co_return repld::error{.code = errc::configuration,
                           .message = "this host has neither a cluster key nor a certificate"};
}

}  // namespace

task<result<json>> call_peer(asio::any_io_executor executor, std::string host, std::uint16_t port,
                             credentials proofs, hello own, json request, duration limit,
                             progress_sink on_progress, std::string name) {
    call_target to{std::move(host), port, std::move(name), clock::now() + limit};
    own.client = true;
    own.node = 0;
    auto stream = co_await open_by_any(executor, proofs.in_order(), std::move(own), to);
    if (!stream) co_return stream.error();
    co_return co_await call_once(executor, std::move(*stream), std::move(request),
                                 left(to.end, limit) + to.allowance, std::move(on_progress));
}

}  // namespace repld::net
