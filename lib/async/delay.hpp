// Suspends a coroutine for a while.
#pragma once

#include "async/asio.hpp"
#include "core/time.hpp"

namespace repld::async {

inline task<void> delay(duration time) {
    asio::steady_timer timer(co_await asio::this_coro::executor, time);
    co_await timer.async_wait(as_result);
}

}  // namespace repld::async
