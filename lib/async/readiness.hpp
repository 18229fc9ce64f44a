// Asio may deliver the queued event of a closed descriptor to the next one that is opened, so a
// wake-up alone proves nothing. These are for callers that do not find out by reading or writing.
#pragma once

#include <poll.h>

#include "async/asio.hpp"

namespace repld::async {

// Also true after an error or a hang-up.
inline bool is_ready(asio::posix::stream_descriptor& descriptor, short events) {
    pollfd polled{descriptor.native_handle(), events, 0};
    return ::poll(&polled, 1, 0) == 1;
}

// To end the wait, close the descriptor: a cancellation can be lost.
inline task<boost::system::error_code> wait_readable(asio::posix::stream_descriptor& descriptor) {
    for (;;) {
        auto [failed] =
            co_await descriptor.async_wait(asio::posix::stream_descriptor::wait_read, as_result);
        if (failed || is_ready(descriptor, POLLIN)) co_return failed;
    }
}

}  // namespace repld::async
