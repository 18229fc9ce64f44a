#include "kill_pass.hpp"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>

#include "clocks.hpp"

namespace repld::guard {

namespace {

// Part of an archive_command, which would leave a truncated file. The daemon's fence may have
// killed the archiver already. A backend leads its own session, whatever its program is called.
bool is_spared(const process_line& line) noexcept {
    if (line.session <= 1 || line.session == line.pid || line.group != line.session) return false;
    process_line leader;
    const bool led = read_process(line.session, leader) && !leader.dead;
    return (!led || may_be_archiver(line.session)) && !is_server_program(line.pid);
}

constexpr duration archiver_search_limit = std::chrono::milliseconds(200);
constexpr std::size_t search_stack_bytes = 128 * 1024;

struct archiver_search {
    std::atomic<bool> runs = false;
    pid_t postmaster = 0;
    boot_time until{};
};

// On a thread of its own: reading a title waits for that process's memory, possibly for ever.
void* stop_archiver(void* context) noexcept {
    auto& search = *static_cast<archiver_search*>(context);
    std::array<pid_t, 2048> children{};
    const std::size_t count = listed_children(search.postmaster, children);
    for (std::size_t i = 0; i < count && boot_now() < search.until; ++i) {
        process_line line;
        if (read_process(children[i], line) && line.parent == search.postmaster &&
            may_be_archiver(line.pid))
            signal_process(line.name(), SIGTERM);
    }
    search.runs = false;
    return nullptr;
}

}  // namespace

bool noted_processes::knows(const process_name& name) const noexcept {
    const auto end = list_.begin() + static_cast<std::ptrdiff_t>(count_);
    return std::find(list_.begin(), end, name) != end;
}

bool noted_processes::knows(pid_t pid) const noexcept {
    return std::any_of(list_.begin(), list_.begin() + static_cast<std::ptrdiff_t>(count_),
                       [pid](const process_name& p) { return p.pid == pid; });
}

void noted_processes::add(pid_t pid) noexcept {
    process_line line;
    if (count_ == list_.size() || !read_process(pid, line) || line.dead) return;
    list_[count_++] = line.name();
}

void noted_processes::drop_dead() noexcept {
    const auto end = list_.begin() + static_cast<std::ptrdiff_t>(count_);
    const auto kept =
        std::remove_if(list_.begin(), end, [](const process_name& p) { return !lives(p); });
    count_ = static_cast<std::size_t>(kept - list_.begin());
}

void noted_processes::note_listed(pid_t postmaster) noexcept {
    std::array<pid_t, 2048> children{};
    std::array<bool, 2048> known{};
    const std::size_t count = listed_children(postmaster, children);
    const auto end = children.begin() + static_cast<std::ptrdiff_t>(count);
    std::sort(children.begin(), end);
    std::size_t kept = 0;
    for (std::size_t i = 0; i < count_; ++i) {
        const auto at = std::lower_bound(children.begin(), end, list_[i].pid);
        const bool listed = at != end && *at == list_[i].pid;
        // A listed process lives. Checking hundreds of them each time would be this program's only
        // use of the processor.
        if (listed)
            known[static_cast<std::size_t>(at - children.begin())] = true;
        else if (!lives(list_[i]))
            continue;
        list_[kept++] = list_[i];
    }
    count_ = kept;
    if (!knows(postmaster)) add(postmaster);
    for (std::size_t i = 0; i < count; ++i) {
        if (!known[i]) add(children[i]);
    }
}

void noted_processes::note_all(pid_t postmaster, const folder_id& folder) noexcept {
    drop_dead();
    if (!knows(postmaster)) add(postmaster);
    for_each_process([this, postmaster, &folder](pid_t pid) {
        process_line line;
        if (pid == ::getpid() || !read_process(pid, line) || line.dead) return;
        const bool child = postmaster != 0 && line.parent == postmaster;
        if (!child && (!stands_in(pid, folder) || is_spared(line))) return;
        if (!knows(pid) && count_ < list_.size()) list_[count_++] = line.name();
    });
}

void noted_processes::stop() const noexcept {
    for (std::size_t i = 0; i < count_; ++i) {
        if (lives(list_[i])) signal_process(list_[i], SIGSTOP);
    }
}

int kill_pass(const folder_id& folder, const noted_processes& noted) noexcept {
    int found = 0;
    for (std::size_t i = 0; i < noted.size(); ++i) {
        if (!lives(noted[i])) continue;
        ++found;
        signal_process(noted[i], SIGKILL);
    }
    const pid_t self = ::getpid();
    const bool whole = for_each_process([&](pid_t pid) {
        if (pid == self || !stands_in(pid, folder)) return;
        process_line line;
        // With a full file table nobody can read its start time. Its working directory says enough.
        if (read_process(pid, line)) {
            if (line.dead || is_spared(line)) return;
            signal_process(line.name(), SIGKILL);
            if (noted.knows(line.name())) return;  // counted above
        } else if (stands_in(pid, folder)) {
            ::kill(pid, SIGKILL);
        }
        ++found;
    });
    return whole ? found : -1;
}

void request_fast_shutdown(pid_t postmaster, duration time_left, waker& timer) noexcept {
    process_line parent;
    if (!read_process(postmaster, parent)) return;
    static archiver_search search;  // outlives this call if the thread hangs
    if (!search.runs.exchange(true)) {
        search.postmaster = postmaster;
        search.until = boot_now() + std::min(archiver_search_limit, time_left / 4);
        pthread_attr_t attributes;
        ::pthread_attr_init(&attributes);
        ::pthread_attr_setstacksize(&attributes, search_stack_bytes);
        ::pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
        pthread_t thread{};
        if (::pthread_create(&thread, &attributes, stop_archiver, &search) != 0)
            search.runs = false;
        ::pthread_attr_destroy(&attributes);
        timer.poll_until(search.until, [] { return !search.runs; });
    }
    signal_process(parent.name(), SIGINT);
}

server_life look_at_server(const folder_id& folder, const noted_processes& noted) noexcept {
    bool any = false, startup = false;
    for (std::size_t i = 0; i < noted.size(); ++i) {
        process_line line;
        any = any || (read_process(noted[i].pid, line) && line.name() == noted[i] && !line.exiting);
    }
    const bool whole = for_each_process([&](pid_t pid) {
        process_line line;
        if (!stands_in(pid, folder) || !is_server_program(pid)) return;
        if (!read_process(pid, line) || line.exiting) return;
        any = true;
        startup = startup || is_startup_process(pid);
    });
    if (!whole) return server_life::other;
    if (startup) return server_life::standby;
    return any ? server_life::other : server_life::gone;
}

}  // namespace repld::guard
