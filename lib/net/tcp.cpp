#include "net/tcp.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <spdlog/fmt/fmt.h>

#include "async/deadline.hpp"
#include "async/spawn.hpp"
#include "net/byte_stream.hpp"

namespace repld::net {
namespace {

// If only this end can call the other one, a link that a cut has ended there is made anew after it.
constexpr int rare_look_seconds = 3;

void set_option(int fd, int level, int name, int value) {
    [[maybe_unused]] const int ignored = ::setsockopt(fd, level, name, &value, sizeof value);
}

// The kernel looks whether the other end of an idle connection is there, first after `seconds` and
// then each second. It gives up at the first look after the user timeout, whatever TCP_KEEPCNT
// says. So that ends after the second look: one lost packet must not end a quiet link.
void look_after(int fd, int seconds) {
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, seconds);
    set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, 1);
    set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, (seconds + 1) * 1000 + 500);
}

// After async_connect() Boost.Asio asks the kernel with each wait for input whether the socket is
// writable, too. It nearly always is, so each wait would wake the loop once for nothing.
boost::system::error_code register_anew(asio::ip::tcp::socket& socket,
                                        const asio::ip::tcp& protocol) {
    boost::system::error_code failed;
    const int fd = socket.release(failed);
    if (failed) return failed;
    socket.assign(protocol, fd, failed);
    if (failed) ::close(fd);
    return failed;
}

result<asio::ip::address> listen_address(const std::string& host) {
    if (host == "*") return asio::ip::address(asio::ip::address_v6::any());
    if (host == "localhost") return asio::ip::address(asio::ip::address_v4::loopback());
    boost::system::error_code code;
    auto address = asio::ip::make_address(host, code);
    if (!code) return address;
    return repld::error{
        .code = errc::configuration,
        .message = fmt::format("invalid listen address \"{}\"", host),
        .detail = {},
        .hint = "Use a numeric address, \"localhost\", or \"*\" for all addresses."};
}

boost::system::error_code open_acceptor(asio::ip::tcp::acceptor& acceptor,
                                        const asio::ip::tcp::endpoint& endpoint) {
    boost::system::error_code code;
    acceptor.open(endpoint.protocol(), code);
    if (!code) acceptor.set_option(asio::ip::tcp::acceptor::reuse_address(true), code);
    if (!code && endpoint.address().is_v6()) {
        acceptor.set_option(asio::ip::v6_only(!endpoint.address().is_unspecified()), code);
    }
    if (!code) acceptor.bind(endpoint, code);
    if (!code) acceptor.listen(asio::socket_base::max_listen_connections, code);
    if (code) {
        boost::system::error_code ignored;
        acceptor.close(ignored);
    }
    return code;
}

struct connect_race {
    tcp_socket_ptr first;
    tcp_socket_ptr retry{};
    bool retry_won = false;
    bool ended = false;
};

task<void> retry_beside(std::shared_ptr<connect_race> race, asio::ip::tcp::endpoint endpoint,
                        duration interval) {
    asio::steady_timer next(race->first->get_executor(), interval);
    for (;;) {
        co_await next.async_wait(as_result);
        if (race->ended) co_return;
        next.expires_after(interval);
        race->retry = std::make_shared<asio::ip::tcp::socket>(next.get_executor());
        const auto connected = co_await connect_tcp(race->retry, endpoint, interval);
        if (!connected || race->ended) continue;
        race->retry_won = true;
        boost::system::error_code ignored;
        race->first->close(ignored);
        co_return;
    }
}

}  // namespace

void tune_socket(asio::ip::tcp::socket& socket) {
    const int fd = socket.native_handle();
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    // With few segments under way, repeats them at constant intervals. The usual growing intervals
    // would wait 0.8 s after a cut of 0.7 s, and a lease may end in that time (tcp_retransmit_timer
    // in Linux' tcp_timer.c).
    set_option(fd, IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, 1);
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, 2);
    look_after(fd, 1);
}

void look_rarely(asio::ip::tcp::socket& socket) {
    look_after(socket.native_handle(), rare_look_seconds);
}

void set_user_timeout(asio::ip::tcp::socket& socket, duration limit) {
    const auto milliseconds = std::chrono::ceil<std::chrono::milliseconds>(limit).count();
    set_option(socket.native_handle(), IPPROTO_TCP, TCP_USER_TIMEOUT,
               static_cast<int>(milliseconds));
}

task<result<void>> connect_tcp(tcp_socket_ptr socket, asio::ip::tcp::endpoint endpoint,
                               duration limit) {
    const auto executor = socket->get_executor();
    const async::deadline guard(executor, limit, [socket] {
        boost::system::error_code ignored;
        socket->close(ignored);
    });
    auto [code] = co_await socket->async_connect(endpoint, as_result);
    if (!code && socket->is_open()) code = register_anew(*socket, endpoint.protocol());
    if (!code && socket->is_open()) {
        tune_socket(*socket);
        co_return result<void>{};
    }
    co_return repld::error{.code = errc::unreachable,
                           .message = fmt::format("could not connect to {}", to_string(endpoint)),
                           .detail = guard.fired() ? "Connection timed out" : code.message()};
}

task<result<tcp_socket_ptr>> connect_with_retries(tcp_socket_ptr socket,
                                                  asio::ip::tcp::endpoint endpoint, duration limit,
                                                  duration interval) {
    const auto race = std::make_shared<connect_race>(connect_race{socket});
    if (interval < limit)
        async::spawn(socket->get_executor(), retry_beside(race, endpoint, interval));
    const auto connected = co_await connect_tcp(socket, endpoint, limit);
    race->ended = true;
    if (race->retry_won) co_return race->retry;
    boost::system::error_code ignored;
    if (race->retry) race->retry->close(ignored);
    if (!connected) co_return connected.error();
    co_return socket;
}

result<void> listen_on(asio::ip::tcp::acceptor& acceptor, const std::string& host,
                       std::uint16_t port) {
    auto address = listen_address(host);
    if (!address) return address.error();
    auto code = open_acceptor(acceptor, {*address, port});
    if (code == asio::error::address_family_not_supported && host == "*") {
        code = open_acceptor(acceptor, {asio::ip::address_v4::any(), port});
    }
    if (!code) return {};
    repld::error failure{errc::io, fmt::format("could not listen on \"{}:{}\"", host, port),
                         code.message()};
    if (code == asio::error::address_in_use)
        failure.hint = "Is another repld or another program already using this port?";
    if (code == boost::system::errc::address_not_available) {
        failure.code = errc::unreachable;
        failure.hint = "If this host's address has changed, update \"listen\" in repld.yaml.";
    }
    return failure;
}

std::uint16_t port_of(const asio::ip::tcp::acceptor& acceptor) {
    boost::system::error_code code;
    const auto endpoint = acceptor.local_endpoint(code);
    return code ? std::uint16_t{0} : endpoint.port();
}

}  // namespace repld::net
