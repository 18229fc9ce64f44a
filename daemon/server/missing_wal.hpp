// The WAL that keeps a rewound server from coming up, as its last start has shown it.
#pragma once

#include <cstdint>
#include <optional>

#include "async/asio.hpp"
#include "core/types.hpp"
#include "postgres/server/server.hpp"

namespace repld {

class missing_wal {
public:
    // `server` outlives this object, and this object the event loop's work.
    missing_wal(asio::any_io_executor executor, postgres::local_server& server)
        : executor_(std::move(executor)), server_(server) {}

    // The server did not come up.
    task<void> learn();
    // Recovery waits for WAL that nobody sends. Asked beside all else, once for each start.
    void learn_soon();
    // It is started anew, or is up.
    void forget();
    [[nodiscard]] const std::optional<wal_position>& up_to() const { return up_to_; }

private:
    asio::any_io_executor executor_;
    postgres::local_server& server_;
    std::optional<wal_position> up_to_;
    std::uint64_t start_ = 1;
    std::uint64_t asked_in_ = 0;
};

}  // namespace repld
