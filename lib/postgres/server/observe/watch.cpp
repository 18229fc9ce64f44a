#include "postgres/server/observe/watch.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "platform/os_error.hpp"

namespace repld::postgres {
namespace {

using asio::experimental::awaitable_operators::operator||;

constexpr std::uint32_t file_events =
    IN_CREATE | IN_CLOSE_WRITE | IN_DELETE | IN_MOVED_FROM | IN_MOVED_TO;
constexpr std::uint32_t own_events = IN_MOVE_SELF | IN_DELETE_SELF;
// Room for many events, or for one with the longest name.
constexpr std::size_t buffer_size = 8192;

// Only these files in a data directory count: logs may be written there as well.
constexpr std::array<std::string_view, 4> role_files{"standby.signal", "recovery.signal", "promote",
                                                     "postmaster.pid"};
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

}  // namespace

result<platform::unique_fd> open_directory_watch(const std::filesystem::path& directory) {
    platform::unique_fd fd(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
    if (!fd.valid()) return platform::os_error("could not initialize inotify", errno);
    if (::inotify_add_watch(fd.get(), directory.c_str(), file_events | own_events | IN_ONLYDIR) < 0)
        return platform::os_error(
            fmt::format(R"(could not watch directory "{}")", directory.string()), errno,
            errno == ENOENT ? errc::refused : errc::io);
    return fd;
}

struct directory_watch::state {
    state(const asio::any_io_executor& executor, int fd, reports r)
        : descriptor(executor, fd), callbacks(std::move(r)) {}
    asio::posix::stream_descriptor descriptor;
    reports callbacks;
    bool ended = false;

    // False when no more events will come.
    bool read_events();
};

bool directory_watch::state::read_events() {
    alignas(inotify_event) std::array<char, buffer_size> buffer{};
    for (;;) {
        const ssize_t n = ::read(descriptor.native_handle(), buffer.data(), buffer.size());
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return errno == EAGAIN;
        for (ssize_t at = 0; at < n && !ended;) {
            inotify_event e{};
            std::memcpy(&e, buffer.data() + at, sizeof e);
            const char* const name = buffer.data() + at + sizeof e;
            at += static_cast<ssize_t>(sizeof e + e.len);
            if ((e.mask & (own_events | IN_IGNORED | IN_UNMOUNT)) != 0) return false;
            if ((e.mask & IN_Q_OVERFLOW) != 0)
                callbacks.changed("");
            else if (e.len > 0)
                callbacks.changed(std::string(name, ::strnlen(name, e.len)));
        }
        if (ended) return true;
    }
}

directory_watch::directory_watch(const asio::any_io_executor& executor, platform::unique_fd watched,
                                 reports callbacks)
    : state_(std::make_shared<state>(executor, watched.release(), std::move(callbacks))) {
    asio::co_spawn(executor, run(state_), asio::detached);
}

directory_watch::~directory_watch() {
    state_->ended = true;
    boost::system::error_code ignored;
    state_->descriptor.close(ignored);
}

task<void> directory_watch::run(std::shared_ptr<state> s) {
    while (!s->ended) {
        const auto [failed] =
            co_await s->descriptor.async_wait(asio::posix::stream_descriptor::wait_read, as_result);
        if (s->ended || failed) co_return;
        if (s->read_events()) continue;
        // Copied first: the listener may create another watch.
        const auto gone = s->callbacks.gone;
        gone();
        co_return;
    }
}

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

void death_watch::stop() {
    ++number_;
    watched_ = {};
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
    directory_watch::reports callbacks;
    callbacks.changed = [this, held_by = server_.weak_from_this()](const std::string& name) {
        const auto held = held_by.lock();
        const bool relevant = name.empty() || std::find(role_files.begin(), role_files.end(),
                                                        name) != role_files.end();
        if (held && relevant && on_change) on_change();
    };
    // A clone renames the directory away. The next look begins to watch its replacement.
    callbacks.gone = [this, held_by = server_.weak_from_this()] {
        const auto held = held_by.lock();
        if (!held) return;
        watch_.reset();
        retry_at_ = {};
        if (on_change) on_change();
    };
    watch_ = std::make_unique<directory_watch>(server_.executor, std::move(**opened),
                                               std::move(callbacks));
}

}  // namespace repld::postgres
