// TCP listeners and outgoing connections, with the options that all links have.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld::net {

using tcp_socket_ptr = std::shared_ptr<asio::ip::tcp::socket>;

// No delay for small messages, and the kernel notices a dead host within 2.5 s while data is under
// way. The connection's own watch covers the rest, so a failure to set an option does no harm.
//
// The kernel also looks each second whether the host at the other end of an idle connection is
// there. So a link that may be quiet for long ends as soon as others when a host or the way to it
// is gone.
void tune_socket(asio::ip::tcp::socket& socket);
// For one end of thousands of quiet links: the other end looks each second, and this one every
// three. It notices a dead host two seconds later.
void look_rarely(asio::ip::tcp::socket& socket);
// Replaces the time after which the kernel gives up on the other host.
void set_user_timeout(asio::ip::tcp::socket& socket, duration limit);

// errc::unreachable: it has failed. The caller may close the socket to end the attempt early.
task<result<void>> connect_tcp(tcp_socket_ptr socket, asio::ip::tcp::endpoint endpoint,
                               duration limit);

// The same, but also tries with a second socket at every `interval`, because TCP repeats a lost
// request only after a second. Returns the socket that is connected first.
task<result<tcp_socket_ptr>> connect_with_retries(tcp_socket_ptr socket,
                                                  asio::ip::tcp::endpoint endpoint, duration limit,
                                                  duration interval);

// Listens on an address for incoming connections.
// `host`: a numeric address, "localhost", or "*" for all addresses. Afterwards the acceptor
// listens, or is closed. errc::configuration: no such form of address. errc::io: the address cannot
// be taken.
[[nodiscard]] result<void> listen_on(asio::ip::tcp::acceptor& acceptor, const std::string& host,
                                     std::uint16_t port);

// 0 while it does not listen.
[[nodiscard]] std::uint16_t port_of(const asio::ip::tcp::acceptor& acceptor);

}  // namespace repld::net
