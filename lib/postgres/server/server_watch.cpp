#include "postgres/server/server_watch.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "postgres/server/life_pipe.hpp"

namespace repld::postgres {
namespace {

using asio::experimental::awaitable_operators::operator||;

// Only these files in a data directory count: logs may be written there as well.
constexpr std::array<std::string_view, 4> telling_files{"standby.signal", "recovery.signal",
                                                        "promote", "postmaster.pid"};
constexpr duration watch_again = std::chrono::seconds(5);

using stop_timer = std::shared_ptr<asio::steady_timer>;

// Returns when the process ends, or when the timer is cancelled. The timer never expires by itself.
task<void> wait_for_death(process::process_watch watch, stop_timer stop,
                          std::function<void()> died) {
    auto death = watch.wait_dead();
    auto stopped = stop->async_wait(as_result);
    auto either = std::move(death) || std::move(stopped);
    co_await std::move(either);
    if (watch.dead()) died();
}

// The pipe is only a hint. A postmaster that ends by itself is left to its pidfd.
task<void> wait_for_kill(asio::posix::stream_descriptor pipe, process_life life, stop_timer stop,
                         std::function<void()> died) {
    auto closed = pipe.async_wait(asio::posix::stream_descriptor::wait_read, as_result);
    auto stopped = stop->async_wait(as_result);
    auto either = std::move(closed) || std::move(stopped);
    co_await std::move(either);
    if (is_killed(life)) died();
}

}  // namespace

// A weak reference: a living server must not keep a destroyed object. Each watch has a number: the
// event of an earlier process must not pass for this one's, and a death is reported once.
std::function<void()> death_watch::reporter() {
    return [this, held_by = server_.weak_from_this(), number = number_] {
        const auto held = held_by.lock();
        if (!held || number_ != number) return;
        reported_ = watched_;
        stop();
        if (on_death) on_death();
    };
}

void death_watch::arm(const process_life& life) {
    if (life == watched_ || life == reported_ || life.pid == 0) return;
    auto opened = process::process_watch::open(server_.executor, life.pid, life.start_ticks);
    if (!opened) return;  // it died meanwhile, or the next look tries again
    stop();
    watched_ = life;
    stop_ = std::make_shared<asio::steady_timer>(server_.executor,
                                                 asio::steady_timer::time_point::max());
    asio::co_spawn(server_.executor, wait_for_death(std::move(*opened), stop_, reporter()),
                   asio::detached);
}

void death_watch::arm_closely(const process_life& life) {
    arm(life);
    if (life != watched_ || !stop_ || std::exchange(closely_, true)) return;
    platform::unique_fd fd = open_life_pipe(life.pid);
    if (!fd.valid()) return;
    asio::posix::stream_descriptor pipe(server_.executor);
    boost::system::error_code failed;
    pipe.assign(fd.get(), failed);
    if (failed) return;
    static_cast<void>(fd.release());
    asio::co_spawn(server_.executor, wait_for_kill(std::move(pipe), life, stop_, reporter()),
                   asio::detached);
}

void death_watch::stop() {
    ++number_;
    watched_ = {};
    closely_ = false;
    if (stop_) stop_->cancel();
    stop_.reset();
}

task<void> files_watch::arm(duration limit) {
    if (!on_change || watch_ || !passed(retry_at_)) co_return;
    retry_at_ = platform::boot_now() + watch_again;
    std::function<result<std::shared_ptr<platform::unique_fd>>()> open =
        [directory =
             server_.settings.data_directory]() -> result<std::shared_ptr<platform::unique_fd>> {
        auto fd = open_directory_watch(directory);
        if (!fd) return std::move(fd).error();
        return std::make_shared<platform::unique_fd>(std::move(*fd));
    };
    const auto opened = co_await server_.looking.run(std::move(open), limit);
    if (!opened) {
        server_.note(note_level::debug, opened.error().message);
        co_return;
    }
    directory_watch::reports tell;
    tell.changed = [this, held_by = server_.weak_from_this()](const std::string& name) {
        const auto held = held_by.lock();
        const bool telling = name.empty() || std::find(telling_files.begin(), telling_files.end(),
                                                       name) != telling_files.end();
        if (held && telling && on_change) on_change();
    };
    // A clone renames the directory away. The next look begins to watch its replacement.
    tell.gone = [this, held_by = server_.weak_from_this()] {
        const auto held = held_by.lock();
        if (!held) return;
        watch_.reset();
        retry_at_ = {};
        if (on_change) on_change();
    };
    watch_ =
        std::make_unique<directory_watch>(server_.executor, std::move(**opened), std::move(tell));
}

}  // namespace repld::postgres
