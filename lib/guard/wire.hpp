// The messages between the daemon and its guard: one per packet of a Unix socket of type
// SOCK_SEQPACKET, fixed fields, little-endian. Nothing here allocates or throws, since the guard
// must answer when memory is short. README.md describes the bytes.
#pragma once

#include <sys/types.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <variant>

#include "core/time.hpp"
#include "core/types.hpp"

namespace repld::guard {

inline constexpr std::uint16_t protocol_version = 1;
inline constexpr std::size_t packet_bytes_max = 1400;
inline constexpr std::size_t directory_bytes_max = 1023;
inline constexpr std::size_t reason_bytes_max = 255;

// A text of limited size that needs no allocation. Longer texts are cut off.
template <std::size_t Max>
class short_text {
public:
    short_text() = default;
    short_text(std::string_view text) noexcept : size_(std::min(text.size(), Max)) {
        std::copy_n(text.data(), size_, bytes_.data());
    }
    [[nodiscard]] std::string_view view() const noexcept { return {bytes_.data(), size_}; }
    // Ends in a zero byte.
    [[nodiscard]] const char* c_str() const noexcept { return bytes_.data(); }
    [[nodiscard]] bool empty() const noexcept { return size_ == 0; }
    bool operator==(const short_text& other) const noexcept { return view() == other.view(); }

private:
    std::array<char, Max + 1> bytes_{};
    std::size_t size_ = 0;
};
using directory_text = short_text<directory_bytes_max>;
using reason_text = short_text<reason_bytes_max>;

// Daemon to guard, first on a connection. From now on the guard obeys only this connection.
struct attach {
    duration grace{};      // the rest of a lease that still counts after a clock has jumped; > 0
    pid_t postmaster = 0;  // 0: not known
    directory_text data_directory{};
    bool operator==(const attach&) const = default;
};

// Guard to daemon: the previous daemon is dead, and this is the state that it has left.
struct handover {
    nonce token = 0;  // 0: none
    std::optional<boot_time> armed_until{};
    bool paused = false;      // by the last order
    pid_t guard = 0;          // its process
    std::uint32_t fires = 0;  // how often this guard has fenced the server
    bool operator==(const handover&) const = default;
};

// Daemon to guard. The newest one counts; the numbers of a connection go up.
struct order {
    std::uint64_t number = 0;
    std::optional<boot_time> armed_until{};  // nothing: disarm
    nonce token = 0;      // kept in memory even if the order is refused; 0 destroys it
    bool paused = false;  // disarm although the server is a primary
    boot_time sent_at{};  // an order from before a jump of a clock does not undo its effect
    bool operator==(const order&) const = default;
};

// Guard to daemon: answers this order and every earlier one.
struct done {
    std::uint64_t number = 0;
    bool ok = false;
    reason_text reason{};
    bool operator==(const done&) const = default;
};

// Guard to daemon: the attachment is refused, or has ended because a newer daemon came. The guard
// closes the connection afterwards. The layout is the same in every version.
struct refused {
    reason_text reason{};
    bool operator==(const refused&) const = default;
};

// Guard to daemon: the deadline has passed and no process of the server is left.
struct fired {
    boot_time deadline{};
    bool operator==(const fired&) const = default;
};

// Guard to daemon: it exits as soon as it is disarmed, or has been replaced.
struct leaving {
    bool operator==(const leaving&) const = default;
};

// A starting guard to the running one. The answer is guard_state, or `done` (busy, try again).
struct replace_request {
    bool operator==(const replace_request&) const = default;
};

// The running guard to its successor: the state that is not in the deadline file.
struct guard_state {
    nonce token = 0;
    std::uint32_t fires = 0;
    boot_time jumped_at{};  // the last clock jump, and the cap on deadlines ordered before it
    boot_time capped_to{};
    bool operator==(const guard_state&) const = default;
};

// The successor to the running guard: it enforces the deadline from now on.
struct replace_confirmed {
    bool operator==(const replace_confirmed&) const = default;
};

using message = std::variant<attach, handover, order, done, refused, fired, leaving,
                             replace_request, guard_state, replace_confirmed>;

enum class flaw {
    not_ours,       // no packet of this protocol
    other_version,  // of this protocol, but of another version of it
    malformed
};

using packet = std::array<std::byte, packet_bytes_max>;

// The bytes used, from the start of `out`.
[[nodiscard]] std::span<const std::byte> encode(const message& m, packet& out) noexcept;
[[nodiscard]] std::variant<message, flaw> decode(std::span<const std::byte> bytes) noexcept;

}  // namespace repld::guard
