// Bytes in order over TLS or a Unix socket: everything that a connection needs to know about its
// socket. At most one read and one write at a time, which may overlap. The caller of an operation
// holds a shared_ptr to the stream until the operation has returned; close() makes both return
// soon.
#pragma once

#include <cstddef>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld::net {

class byte_stream {
public:
    byte_stream() = default;
    byte_stream(const byte_stream&) = delete;
    byte_stream& operator=(const byte_stream&) = delete;
    virtual ~byte_stream() = default;

    // Returns at least one byte, or an error. The end of the stream is errc::unreachable. Touches
    // `data` only right before it returns, so that the streams of a thread can share the buffer.
    virtual task<result<std::size_t>> read_some(char* data, std::size_t size) = 0;
    // Writes a part of the data. The caller comes again with the rest.
    virtual task<result<std::size_t>> write_some(const char* data, std::size_t size) = 0;
    // Writes what can go without waiting. If that is not all, write_some() has to get the rest,
    // from the same place in memory, before anything else is written.
    virtual result<std::size_t> write_now(const char* /*data*/, std::size_t /*size*/) {
        return std::size_t{0};
    }
    // How long the kernel tolerates an unresponsive host at the other end, if there is a network.
    virtual void set_host_timeout(duration /*limit*/) {}
    // Closes at once, without farewell. Allowed at any time and any number of times.
    virtual void close() noexcept = 0;
    // The address of the other end, for people: "10.0.0.12:7432".
    [[nodiscard]] virtual const std::string& address() const noexcept = 0;
};

// The error that a failed socket operation becomes for the layers above.
[[nodiscard]] repld::error stream_error(const boost::system::error_code& code,
                                        const std::string& address);

[[nodiscard]] std::string to_string(const asio::ip::tcp::endpoint& endpoint);
// "" when the socket is not connected any more.
[[nodiscard]] std::string remote_address(const asio::ip::tcp::socket& socket);

}  // namespace repld::net
