// The guard's socket and the connections to it: the one daemon that is obeyed, and
// newcomers that have not attached yet.
#pragma once

#include <sys/un.h>

#include <array>
#include <cstddef>
#include <optional>
#include <variant>

#include "guard/record.hpp"
#include "guard/wire.hpp"
#include "platform/unique_fd.hpp"

namespace repld::guard {

class connections {
public:
    static constexpr std::size_t count = 6;
    static constexpr std::size_t nobody = count;
    struct place {
        platform::unique_fd fd;
        process_name peer;
        std::uint64_t age = 0;  // of two newcomers the one with the lower number came first
    };

    // Binds the socket in the run directory and replaces the one that a dead guard has left. False:
    // errno says why. Precondition: this guard holds the run directory's lock, or replaces its
    // holder.
    [[nodiscard]] bool listen(const char* run_directory) noexcept;
    [[nodiscard]] int listener() const noexcept { return listener_.get(); }
    [[nodiscard]] std::array<place, count>& places() noexcept { return places_; }

    // Accepts all connections that wait, and turns away other users than this one and root. When
    // all places are taken, the oldest one makes room, except for the attached one and `keep`.
    void accept_all(std::size_t keep) noexcept;

    // The place of the daemon that is obeyed.
    [[nodiscard]] std::size_t attached() const noexcept { return attached_; }
    void attach(std::size_t at) noexcept { attached_ = at; }

    struct nothing {};  // nothing waits
    struct closed {};   // the other side is gone
    using received = std::variant<message, flaw, nothing, closed>;
    [[nodiscard]] received receive(std::size_t at) noexcept;

    // Never waits: a daemon that does not read its answers loses them.
    void send(std::size_t at, const message& m) noexcept;
    void send_attached(const message& m) noexcept { send(attached_, m); }
    void close(std::size_t at) noexcept {
        places_[at] = {};
        if (at == attached_) attached_ = nobody;
    }

private:
    [[nodiscard]] std::size_t free_place(std::size_t keep) noexcept;
    platform::unique_fd listener_;
    std::array<place, count> places_;
    std::uint64_t last_age_ = 0;
    std::size_t attached_ = nobody;
};

// The address of the guard's socket. False, with ENAMETOOLONG: the path does not fit.
[[nodiscard]] bool socket_address(const char* run_directory, sockaddr_un& address) noexcept;
// Neither of these blocks.
[[nodiscard]] connections::received receive_message(int fd) noexcept;
void send_message(int fd, const message& m) noexcept;

}  // namespace repld::guard
