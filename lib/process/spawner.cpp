#include "process/spawner.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>

#include "async/deadline.hpp"
#include "async/readiness.hpp"
#include "platform/os_error.hpp"
#include "platform/signals_blocked.hpp"
#include "platform/unique_fd.hpp"

namespace repld::process {
namespace {

constexpr int threads_max = 16;

// Never destroyed: detached threads may still change it when the program ends.
std::atomic<int>& threads() noexcept {
    static constinit std::atomic<int> count{0};
    return count;
}

// Shared by the coroutine and the thread. It holds nothing of the event loop, which may end before
// the thread.
class hand_over {
public:
    explicit hand_over(platform::unique_fd event) : event_(std::move(event)) {}

    // Called on the thread. If the caller has left, the destructor of the child kills it.
    void give(result<child> started) {
        const std::lock_guard lock(mutex_);
        if (abandoned_) return;
        started_.emplace(std::move(started));
        const std::uint64_t one = 1;
        static_cast<void>(::write(event_.get(), &one, sizeof one));
    }

    // Called on the event loop. Nothing: there is no answer yet, and the thread must not give one
    // any more.
    std::optional<result<child>> take() {
        const std::lock_guard lock(mutex_);
        abandoned_ = !started_;
        return std::exchange(started_, std::nullopt);
    }

    [[nodiscard]] int event() const noexcept { return event_.get(); }

private:
    platform::unique_fd event_;
    std::mutex mutex_{};
    std::optional<result<child>> started_{};
    bool abandoned_ = false;
};

result<void> start_thread(const std::shared_ptr<hand_over>& shared, child::parts what) {
    const error refused{errc::io, fmt::format(R"(could not run "{}")", what.argv.front()),
                        "Too many commands are being started."};
    if (threads().fetch_add(1) >= threads_max) {
        threads().fetch_sub(1);
        return refused;
    }
    try {
        const platform::signals_blocked blocked;
        std::thread([shared, parts = std::move(what)] {
            shared->give(child::spawn(parts));
            threads().fetch_sub(1);
        }).detach();
    } catch (const std::system_error&) {
        threads().fetch_sub(1);
        return refused;
    }
    return {};
}

// Tells the thread that the caller has left, however the coroutine ends.
struct abandon_at_exit {
    explicit abandon_at_exit(std::shared_ptr<hand_over> h) : shared(std::move(h)) {}
    abandon_at_exit(const abandon_at_exit&) = delete;
    abandon_at_exit& operator=(const abandon_at_exit&) = delete;
    ~abandon_at_exit() { static_cast<void>(shared->take()); }
    std::shared_ptr<hand_over> shared;
};

}  // namespace

task<result<child>> spawn_off_loop(child::parts what,
                                   std::chrono::steady_clock::time_point deadline) {
    const std::string program = what.argv.empty() ? std::string() : what.argv.front();
    if (program.empty()) co_return error{errc::internal, "cannot run an empty command"};
    const auto executor = co_await asio::this_coro::executor;
    platform::unique_fd event(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    platform::unique_fd watched(event.valid() ? ::fcntl(event.get(), F_DUPFD_CLOEXEC, 0) : -1);
    if (!watched.valid()) co_return platform::os_error("could not create an eventfd", errno);

    asio::posix::stream_descriptor descriptor(executor);
    boost::system::error_code failed;
    descriptor.assign(watched.get(), failed);
    if (failed) co_return platform::os_error("could not watch an eventfd", failed.value());
    static_cast<void>(watched.release());

    const auto shared = std::make_shared<hand_over>(std::move(event));
    const abandon_at_exit guard(shared);
    if (auto started = start_thread(shared, std::move(what)); !started) {
        co_return std::move(started).error();
    }
    const async::deadline limit(executor, deadline - std::chrono::steady_clock::now(),
                                [&descriptor, &failed] { descriptor.close(failed); });
    co_await async::wait_readable(descriptor);
    auto answer = shared->take();
    if (answer) co_return std::move(*answer);
    if (!limit.fired()) {
        co_return error{errc::internal, fmt::format(R"(start of "{}" was cancelled)", program)};
    }
    co_return error{errc::timed_out, fmt::format(R"(could not run "{}" in time)", program),
                    "The program could not be loaded; its file system may not be responding."};
}

}  // namespace repld::process
