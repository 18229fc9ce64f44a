// The sending side of sd_notify(3). Header-only and free of allocation, because the guard uses it.
#pragma once

#include <sys/socket.h>
#include <sys/un.h>

#include <cstddef>
#include <string_view>

#include "platform/unique_fd.hpp"

namespace repld::platform {

// Sends one datagram to `socket_path`, the value of $NOTIFY_SOCKET. Never blocks. Failures are
// ignored: systemd's own timeouts cover a lost message.
inline void sd_notify(std::string_view socket_path, std::string_view state) noexcept {
    sockaddr_un address{};
    const bool abstract = socket_path.starts_with('@');
    if (!abstract && !socket_path.starts_with('/')) return;
    if (socket_path.size() >= sizeof address.sun_path) return;
    address.sun_family = AF_UNIX;
    socket_path.copy(address.sun_path, socket_path.size());
    if (abstract) address.sun_path[0] = '\0';
    const unique_fd fd(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!fd.valid()) return;
    static_cast<void>(::sendto(
        fd.get(), state.data(), state.size(), MSG_NOSIGNAL, reinterpret_cast<sockaddr*>(&address),
        static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + socket_path.size())));
}

}  // namespace repld::platform
