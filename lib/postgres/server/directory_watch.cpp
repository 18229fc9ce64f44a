#include "postgres/server/directory_watch.hpp"

#include <sys/inotify.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "platform/os_error.hpp"

namespace repld::postgres {
namespace {

constexpr std::uint32_t file_events =
    IN_CREATE | IN_CLOSE_WRITE | IN_DELETE | IN_MOVED_FROM | IN_MOVED_TO;
constexpr std::uint32_t own_events = IN_MOVE_SELF | IN_DELETE_SELF;
// Room for many events, or for one with the longest name.
constexpr std::size_t buffer_size = 8192;

}  // namespace

result<platform::unique_fd> open_directory_watch(const std::filesystem::path& directory) {
    platform::unique_fd fd(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
    if (!fd.valid()) return platform::os_error("could not watch files", errno);
    if (::inotify_add_watch(fd.get(), directory.c_str(), file_events | own_events | IN_ONLYDIR) < 0)
        return platform::os_error("could not watch directory \"" + directory.string() + "\"", errno,
                                  errno == ENOENT ? errc::refused : errc::io);
    return fd;
}

struct directory_watch::state {
    state(const asio::any_io_executor& executor, int fd, reports r)
        : descriptor(executor, fd), tell(std::move(r)) {}
    asio::posix::stream_descriptor descriptor;
    reports tell;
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
                tell.changed("");
            else if (e.len > 0)
                tell.changed(std::string(name, ::strnlen(name, e.len)));
        }
        if (ended) return true;
    }
}

directory_watch::directory_watch(const asio::any_io_executor& executor, platform::unique_fd watched,
                                 reports tell)
    : state_(std::make_shared<state>(executor, watched.release(), std::move(tell))) {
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
        const auto gone = s->tell.gone;
        gone();
        co_return;
    }
}

}  // namespace repld::postgres
