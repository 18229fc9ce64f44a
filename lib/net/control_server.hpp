// The Unix socket on which replctl talks to its local daemon: framed requests, no hello, no TLS.
// The kernel names the user of the other end. Only this daemon's user and root may speak.
#pragma once

#include <memory>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "net/log.hpp"
#include "net/rpc.hpp"

namespace repld::net {

inline constexpr std::size_t control_connections_max = 64;
// The longest path that Linux allows for a Unix socket.
inline constexpr std::size_t control_path_bytes_max = 107;

class control_core;

// Event loop only. May be stopped and destroyed at any time; a running request runs on.
class control_server {
public:
    control_server(const asio::any_io_executor& executor, request_handler handler, log_sink log);
    control_server(const control_server&) = delete;
    control_server& operator=(const control_server&) = delete;
    ~control_server();

    // Creates the socket with mode 0600, and replaces a socket on which nobody answers.
    // errc::configuration: the path is too long. errc::refused: another daemon answers there, or
    // another kind of file is in the way. errc::io otherwise. At most once.
    result<void> listen(const std::string& path);
    // In place of listen(): continues on the socket of `earlier`, so that no client is turned away.
    // That server's handler still answers the connections that are open.
    void take_over(control_server& earlier);

    // Whether clients find this server at its path. Somebody may have removed the folder and
    // created it again; then listen_again() takes the same path once more. Errors as those of
    // listen().
    [[nodiscard]] bool is_found() const;
    result<void> listen_again();

    // Removes the socket file if it is still this server's, and closes all connections.
    void stop();

private:
    std::shared_ptr<control_core> core_;
};

}  // namespace repld::net
