#include "connections.hpp"

#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "guard/names.hpp"
#include "processes.hpp"
#include "say.hpp"

namespace repld::guard {

bool socket_address(const char* run_directory, sockaddr_un& address) noexcept {
    address.sun_family = AF_UNIX;
    const int size = std::snprintf(address.sun_path, sizeof address.sun_path, "%s/%s",
                                   run_directory, socket_name);
    if (size < 0 || static_cast<std::size_t>(size) >= sizeof address.sun_path) {
        errno = ENAMETOOLONG;
        return false;
    }
    return true;
}

bool connections::listen(const char* run_directory) noexcept {
    sockaddr_un address{};
    if (!socket_address(run_directory, address)) return false;
    listener_.reset(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!listener_.valid()) return false;
    ::unlink(address.sun_path);
    const mode_t mask = ::umask(0177);
    const int bound =
        ::bind(listener_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address);
    ::umask(mask);
    return bound == 0 && ::listen(listener_.get(), static_cast<int>(count)) == 0;
}

std::size_t connections::free_place(std::size_t keep) noexcept {
    std::size_t oldest = count;
    for (std::size_t i = 0; i < count; ++i) {
        if (!places_[i].fd.valid()) return i;
        if (i == keep || i == attached_) continue;
        if (oldest == count || places_[i].age < places_[oldest].age) oldest = i;
    }
    return oldest;
}

void connections::accept_all(std::size_t keep) noexcept {
    for (;;) {
        platform::unique_fd fd(
            ::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
        if (!fd.valid()) return;
        ucred peer{};
        socklen_t size = sizeof peer;
        if (::getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) continue;
        process_line line;
        if ((peer.uid != ::geteuid() && peer.uid != 0) || !read_process(peer.pid, line)) {
            say("rejected a connection from process %d of user %u", peer.pid, peer.uid);
            continue;
        }
        const std::size_t at = free_place(keep);
        places_[at] = {std::move(fd), line.name(), ++last_age_};
    }
}

connections::received connections::receive(std::size_t at) noexcept {
    return receive_message(places_[at].fd.get());
}

connections::received receive_message(int fd) noexcept {
    std::array<std::byte, packet_bytes_max + 1> bytes{};
    const ssize_t n = ::recv(fd, bytes.data(), bytes.size(), MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return connections::nothing{};
    if (n <= 0) return connections::closed{};
    const auto decoded = decode(std::span(bytes).first(static_cast<std::size_t>(n)));
    if (const auto* wrong = std::get_if<flaw>(&decoded)) return *wrong;
    return *std::get_if<message>(&decoded);
}

void connections::send(std::size_t at, const message& m) noexcept {
    if (at < count && places_[at].fd.valid()) send_message(places_[at].fd.get(), m);
}

void send_message(int fd, const message& m) noexcept {
    packet bytes;
    const auto used = encode(m, bytes);
    ::send(fd, used.data(), used.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

}  // namespace repld::guard
