#include "postgres/client/cancel.hpp"

#include <array>
#include <atomic>
#include <memory>
#include <system_error>
#include <thread>

#include "platform/signals_blocked.hpp"

namespace repld::postgres {
namespace {

constexpr int threads_max = 4;

struct free_cancel {
    void operator()(PGcancel* c) const noexcept { PQfreeCancel(c); }
};

// Never destroyed: the detached threads may outlive main's statics.
std::atomic<int>& running() noexcept {
    static constinit std::atomic<int> count{0};
    return count;
}

}  // namespace

void cancel_in_background(PGconn* connection) noexcept {
    // Copies the address and the key: the connection may be closed while the thread works.
    std::unique_ptr<PGcancel, free_cancel> request(PQgetCancel(connection));
    if (!request) return;
    if (running().fetch_add(1) >= threads_max) {
        running().fetch_sub(1);
        return;
    }
    try {
        const platform::signals_blocked blocked;
        std::thread([r = std::move(request)] {
            std::array<char, 256> message{};
            static_cast<void>(PQcancel(r.get(), message.data(), static_cast<int>(message.size())));
            running().fetch_sub(1);
        }).detach();
    } catch (const std::exception&) {
        running().fetch_sub(1);  // no thread could be started: the statement goes on
    }
}

}  // namespace repld::postgres
