// One connection of packets to a guard, non-blocking.
#pragma once

#include <filesystem>
#include <optional>
#include <variant>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "guard/wire.hpp"

namespace repld::guard {

class guard_socket {
public:
    // A Unix socket connects at once or not at all. Errors: unreachable (nobody listens there),
    // timed_out (the guard accepts no connections), refused (no permission), io.
    [[nodiscard]] static result<guard_socket> connect(const asio::any_io_executor& executor,
                                                      const std::filesystem::path& path);
    // Errors: timed_out (the buffer is full, nothing was sent), unreachable.
    [[nodiscard]] result<void> send(const message& m);
    // The next packet; nothing when none has arrived. Errors: unreachable, protocol.
    [[nodiscard]] result<std::optional<message>> receive();

    [[nodiscard]] asio::posix::stream_descriptor& descriptor() noexcept { return descriptor_; }
    void close() noexcept;

private:
    explicit guard_socket(asio::posix::stream_descriptor descriptor)
        : descriptor_(std::move(descriptor)) {}
    asio::posix::stream_descriptor descriptor_;
};

}  // namespace repld::guard
