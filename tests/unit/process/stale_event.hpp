// Starts a coroutine while the event loop still holds an event for a descriptor that was just
// closed. Asio delivers it to the next descriptor that is opened.
#pragma once

#include <sys/eventfd.h>
#include <sys/socket.h>

#include "async/asio.hpp"

namespace repld::testing {

template <class T>
task<T> after_stale_event(task<T> work) {
    const auto executor = co_await asio::this_coro::executor;
    asio::posix::stream_descriptor awaited(executor, ::eventfd(1, EFD_CLOEXEC));
    asio::posix::stream_descriptor closed(executor, ::socket(AF_UNIX, SOCK_STREAM, 0));  // EPOLLHUP
    co_await awaited.async_wait(asio::posix::stream_descriptor::wait_read, as_result);
    closed.close();
    co_return co_await std::move(work);
}

}  // namespace repld::testing
