#include "say.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <string_view>

namespace repld::guard {

void say(const char* format, ...) noexcept {
    constexpr std::string_view head = "repld-guard: ";
    std::array<char, 1024> line{};
    head.copy(line.data(), head.size());
    std::va_list values;
    va_start(values, format);
    const int size =
        std::vsnprintf(line.data() + head.size(), line.size() - head.size(), format, values);
    va_end(values);
    if (size < 0) return;
    std::size_t bytes = std::min(head.size() + static_cast<std::size_t>(size), line.size() - 2);
    line[bytes++] = '\n';
    // A journal is a socket; anything else takes a line at once when poll says so.
    if (::send(STDERR_FILENO, line.data(), bytes, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0) return;
    if (errno != ENOTSOCK) return;
    pollfd ready{STDERR_FILENO, POLLOUT, 0};
    if (::poll(&ready, 1, 0) != 1 || (ready.revents & POLLOUT) == 0) return;
    [[maybe_unused]] const ssize_t written = ::write(STDERR_FILENO, line.data(), bytes);
}

}  // namespace repld::guard
