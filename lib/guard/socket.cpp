#include "guard/socket.hpp"

#include <spdlog/fmt/fmt.h>

#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <string>

#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"

namespace repld::guard {
namespace {

error gone(int number) {
    return platform::os_error("lost the connection to the guard", number, errc::unreachable);
}

}  // namespace

result<guard_socket> guard_socket::connect(const asio::any_io_executor& executor,
                                           const std::filesystem::path& path) {
    const std::string what = fmt::format("could not connect to the guard at \"{}\"", path.string());
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    const std::string& name = path.native();
    if (name.empty() || name.size() >= sizeof address.sun_path)
        return platform::os_error(what, ENAMETOOLONG, errc::usage);
    std::memcpy(address.sun_path, name.c_str(), name.size());
    platform::unique_fd fd(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!fd.valid()) return platform::os_error(what, errno);
    if (::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
        // The queue of a guard that hangs is full.
        if (errno == EAGAIN) return platform::os_error(what, errno, errc::timed_out);
        const bool nobody = errno == ENOENT || errno == ECONNREFUSED;
        const bool forbidden = errno == EACCES || errno == EPERM;
        return platform::os_error(what, errno,
                                  nobody      ? errc::unreachable
                                  : forbidden ? errc::refused
                                              : errc::io);
    }
    ucred peer{};
    socklen_t size = sizeof peer;
    // A stranger with write access to the run directory could promise a fence that nobody carries
    // out.
    if (::getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 ||
        (peer.uid != ::geteuid() && peer.uid != 0))
        return error{errc::refused, fmt::format("socket \"{}\" does not belong to the guard", name),
                     fmt::format("It is owned by user id {}.", peer.uid),
                     "Make paths.run writable only by the user that runs repld (chmod 0700)."};
    asio::posix::stream_descriptor descriptor(executor);
    boost::system::error_code failed;
    descriptor.assign(fd.get(), failed);
    if (failed) return platform::os_error(what, failed.value());
    static_cast<void>(fd.release());
    return guard_socket(std::move(descriptor));
}

result<void> guard_socket::send(const message& m) {
    packet bytes;
    const auto used = encode(m, bytes);
    const ssize_t n =
        ::send(descriptor_.native_handle(), used.data(), used.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n >= 0) return {};
    if (errno == EAGAIN || errno == ENOBUFS)
        return error{errc::timed_out, "the guard is not reading from its socket"};
    return gone(errno);
}

result<std::optional<message>> guard_socket::receive() {
    std::array<std::byte, packet_bytes_max + 1> bytes{};
    const ssize_t n = ::recv(descriptor_.native_handle(), bytes.data(), bytes.size(), MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return std::optional<message>();
    if (n < 0) return gone(errno);
    if (n == 0) return gone(ECONNRESET);
    const auto decoded = decode(std::span(bytes).first(static_cast<std::size_t>(n)));
    if (const auto* said = std::get_if<message>(&decoded)) return std::optional(*said);
    return error{errc::protocol, "invalid message from the guard",
                 std::get<flaw>(decoded) == flaw::other_version
                     ? "It uses a different protocol version."
                     : "The packet is malformed."};
}

void guard_socket::close() noexcept {
    boost::system::error_code ignored;
    descriptor_.close(ignored);
}

}  // namespace repld::guard
