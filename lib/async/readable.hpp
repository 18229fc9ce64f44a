// Waits until a descriptor is readable, for callers that do not find out by reading from it.
#pragma once

#include <poll.h>

#include "async/asio.hpp"

namespace repld::async {

// Asio may deliver the queued event of a closed descriptor to the next one that is opened, so a
// wake-up alone proves nothing. To end the wait, close the descriptor: a cancellation can be lost.
inline task<boost::system::error_code> wait_readable(asio::posix::stream_descriptor& descriptor) {
    for (;;) {
        auto [failed] =
            co_await descriptor.async_wait(asio::posix::stream_descriptor::wait_read, as_result);
        pollfd polled{descriptor.native_handle(), POLLIN, 0};
        if (failed || ::poll(&polled, 1, 0) == 1) co_return failed;
    }
}

}  // namespace repld::async
