// Kills a server: its postmaster, the children noted before, and every process whose working
// directory is the data directory. A backend outlives its postmaster by seconds and can still
// commit. One that has changed its working directory is found because it was noted.
#pragma once

#include <array>
#include <cstddef>

#include "processes.hpp"
#include "waker.hpp"

namespace repld::guard {

class noted_processes {
public:
    // Adds the postmaster and the children that the kernel lists now. Cheap, but may miss one.
    void note_listed(pid_t postmaster) noexcept;
    // Adds the postmaster (0: not known), all its children, and every process in the folder. Looks
    // at all processes.
    void note_all(pid_t postmaster, const folder_id& folder) noexcept;
    // Sends SIGSTOP to all of them.
    void stop() const noexcept;
    void clear() noexcept { count_ = 0; }

    [[nodiscard]] std::size_t size() const noexcept { return count_; }
    [[nodiscard]] bool knows(const process_name& name) const noexcept;
    [[nodiscard]] const process_name& operator[](std::size_t i) const noexcept { return list_[i]; }

private:
    void add(pid_t pid) noexcept;
    void drop_dead() noexcept;
    [[nodiscard]] bool knows(pid_t pid) const noexcept;

    // Further children are found by their working directory.
    std::array<process_name, 2048> list_{};
    std::size_t count_ = 0;
};

// One pass: sends SIGKILL to every living process of the server and returns their number. -1: the
// list of processes could not be read to its end.
[[nodiscard]] int kill_pass(const folder_id& folder, const noted_processes& noted) noexcept;

// Begins a fast shutdown, in which the archiver starts no further command. The search for the
// archiver takes at most a quarter of `time_left`; nothing else is waited for.
void request_fast_shutdown(pid_t postmaster, duration time_left, waker& timer) noexcept;

enum class server_life {
    gone,     // each of its processes is dead or exiting
    standby,  // a startup process is there, so it is in recovery or just leaves it
    other     // a primary, or nobody can say
};
[[nodiscard]] server_life look_at_server(const folder_id& folder,
                                         const noted_processes& noted) noexcept;

}  // namespace repld::guard
