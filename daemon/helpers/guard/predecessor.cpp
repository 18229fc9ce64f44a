#include "predecessor.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "connections.hpp"
#include "processes.hpp"

namespace repld::guard {

bool predecessor::connect(const char* run_directory) noexcept {
    sockaddr_un address{};
    if (!socket_address(run_directory, address)) return false;
    fd_.reset(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!fd_.valid() ||
        ::connect(fd_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
        return false;
    ucred peer{};
    socklen_t size = sizeof peer;
    process_line line;
    if (::getsockopt(fd_.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 ||
        peer.uid != ::geteuid() || !read_process(peer.pid, line))
        return false;
    process_ = line.name();
    return true;
}

void predecessor::send(const message& m) noexcept {
    send_message(fd_.get(), m);
}

std::optional<message> predecessor::ask(const message& m, duration timeout) noexcept {
    send(m);
    pollfd readable{fd_.get(), POLLIN, 0};
    ::poll(&readable, 1, static_cast<int>(timeout / std::chrono::milliseconds(1)));
    const auto got = receive_message(fd_.get());
    const auto* answer = std::get_if<message>(&got);
    return answer != nullptr ? std::optional(*answer) : std::nullopt;
}

}  // namespace repld::guard
