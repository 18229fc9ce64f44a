#include "take_over.hpp"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "guard/names.hpp"

namespace repld::guard {

void take_over::begin(const process_name& old, const process_name& successor) noexcept {
    old_ = old;
    successor_ = successor;
    std::snprintf(mark_.data(), mark_.size(), "%s=%d.%llu", mark_name, old.pid,
                  static_cast<unsigned long long>(old.start_ticks));
    count_ = 0;
    empty_passes_ = 0;
    descendants_noted_ = false;
    alive_ = 0;
    process_line line;
    number_reused_ = read_process(old.pid, line) && line.start_ticks != old.start_ticks;
    // A stopped daemon starts no more children while they are looked for.
    signal_process(old_, SIGSTOP);
}

bool take_over::is_noted(pid_t pid) const noexcept {
    return std::any_of(noted_.begin(), noted_.begin() + static_cast<std::ptrdiff_t>(count_),
                       [pid](const process_name& p) { return p.pid == pid; });
}

// Descendants are known by parent, group, session, or the mark in their environment. Each alone has
// gaps: an orphan, a group of its own, a daemon that leads no session, a child that was started
// with an empty environment.
bool take_over::belongs(const process_line& line) const noexcept {
    if (line.pid == old_.pid) return line.start_ticks == old_.start_ticks;
    // While a group or session lives, no other process gets its number, unless it had died out
    // before.
    if (!number_reused_ && (line.group == old_.pid || line.session == old_.pid)) return true;
    return is_noted(line.parent) || has_environment(line.pid, mark_.data());
}

void take_over::note_descendants(pid_t postmaster) noexcept {
    if (!lives(old_)) return;
    noted_[count_++] = old_;
    for (std::size_t before = 0; before != count_;) {
        before = count_;
        for_each_process([this, postmaster](pid_t pid) {
            process_line line;
            if (pid == postmaster || pid == ::getpid() || pid == successor_.pid) return;
            if (count_ == noted_.size() || is_noted(pid) || !read_process(pid, line)) return;
            if (!line.dead && is_noted(line.parent)) noted_[count_++] = line.name();
        });
    }
}

bool take_over::pass(pid_t postmaster) noexcept {
    if (!descendants_noted_) note_descendants(postmaster);
    descendants_noted_ = true;
    alive_ = 0;
    const auto kill = [this](const process_name& name) {
        alive_ = name.pid;
        signal_process(name, SIGKILL);
    };
    for (std::size_t i = 0; i < count_; ++i) {
        if (lives(noted_[i])) kill(noted_[i]);
    }
    const pid_t self = ::getpid();
    const bool whole = for_each_process([&](pid_t pid) {
        process_line line;
        if (pid == self || pid == 1 || !read_process(pid, line) || line.dead || !belongs(line))
            return;
        if (descends_from(pid, successor_.pid) || descends_from(pid, postmaster)) return;
        if (!is_noted(pid) && count_ < noted_.size()) noted_[count_++] = line.name();
        kill(line.name());
    });
    empty_passes_ = whole && alive_ == 0 ? empty_passes_ + 1 : 0;
    return empty_passes_ >= 2;
}

}  // namespace repld::guard
