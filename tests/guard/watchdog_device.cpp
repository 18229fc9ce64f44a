// The ioctls of a watchdog driver, for a FIFO in place of the device: a real one would reset the
// test machine. Its timeout starts at 60 s and cannot go below 2 s. Each change is written to the
// FIFO as "(SECONDS)".
#include <linux/watchdog.h>

#include <cerrno>
#include <cstdarg>
#include <cstdio>

extern "C" int __wrap_ioctl(int fd, unsigned long request, ...) {
    constexpr int shortest = 2;
    static int timeout = 60;
    std::va_list arguments;
    va_start(arguments, request);
    int* const seconds = va_arg(arguments, int*);
    va_end(arguments);
    if (request == WDIOC_GETTIMEOUT) {
        *seconds = timeout;
        return 0;
    }
    if (request != WDIOC_SETTIMEOUT || *seconds < shortest) {
        errno = EINVAL;
        return -1;
    }
    timeout = *seconds;
    ::dprintf(fd, "(%d)", timeout);
    return 0;
}
