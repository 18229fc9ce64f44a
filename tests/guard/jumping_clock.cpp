// clock_gettime with a wall clock that is ahead by the milliseconds in the file that
// GUARD_TEST_WALL_AHEAD names.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>

namespace {

std::chrono::milliseconds ahead() noexcept {
    const char* const name = std::getenv("GUARD_TEST_WALL_AHEAD");
    std::FILE* const file = name != nullptr ? std::fopen(name, "re") : nullptr;
    if (file == nullptr) return {};
    long ms = 0;
    const int got = std::fscanf(file, "%ld", &ms);
    std::fclose(file);
    return std::chrono::milliseconds(got == 1 ? ms : 0);
}

}  // namespace

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): named by ld --wrap
extern "C" int __real_clock_gettime(clockid_t clock, timespec* time);

extern "C" int __wrap_clock_gettime(clockid_t clock, timespec* time) {
    using namespace std::chrono;
    const int result = __real_clock_gettime(clock, time);
    if (result != 0 || clock != CLOCK_REALTIME) return result;
    const nanoseconds wall = seconds(time->tv_sec) + nanoseconds(time->tv_nsec) + ahead();
    *time = {duration_cast<seconds>(wall).count(), (wall % seconds(1)).count()};
    return 0;
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)
