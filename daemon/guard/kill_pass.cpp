#include "kill_pass.hpp"

#include <signal.h>
#include <unistd.h>

#include <algorithm>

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

void request_fast_shutdown(pid_t postmaster) noexcept {
    process_line parent;
    if (!read_process(postmaster, parent)) return;
    for_each_process([postmaster](pid_t pid) {
        process_line line;
        if (read_process(pid, line) && line.parent == postmaster && may_be_archiver(pid))
            signal_process(line.name(), SIGTERM);
    });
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
