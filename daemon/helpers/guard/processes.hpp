// Reads /proc without allocating: the guard looks when memory may be short. Finding a process's
// working directory needs no descriptor either, so that a full file table does not stop a kill.
// Only one thread may list all processes.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "guard/record.hpp"

namespace repld::guard {

// Opens /proc, once, at the start. False: there is none.
[[nodiscard]] bool open_process_table() noexcept;

struct process_line {
    pid_t pid = 0;
    pid_t parent = 0;
    pid_t group = 0;
    pid_t session = 0;
    bool dead = false;     // a zombie
    bool exiting = false;  // it runs no more code, but the kernel may still be freeing its memory
    std::uint64_t start_ticks = 0;
    [[nodiscard]] process_name name() const noexcept { return {pid, start_ticks}; }
};

// Pure, of the text of /proc/<pid>/stat.
[[nodiscard]] bool parse_stat(std::string_view text, process_line& out) noexcept;
// False when the process is gone, or when a full file table prevents the look.
[[nodiscard]] bool read_process(pid_t pid, process_line& out) noexcept;
// Whether this very process lives. A zombie does not.
[[nodiscard]] bool lives(const process_name& name) noexcept;
[[nodiscard]] bool descends_from(pid_t pid, pid_t ancestor) noexcept;

[[nodiscard]] folder_id folder_of(int descriptor) noexcept;
// Whether its working directory is that folder. False for a zombie, and for a process that may not
// be looked at.
[[nodiscard]] bool stands_in(pid_t pid, const folder_id& folder) noexcept;

// Whether it runs a program of PostgreSQL. In doubt it does.
[[nodiscard]] bool is_server_program(pid_t pid) noexcept;
// A startup process: the server is in recovery (or has not been out of it for long).
[[nodiscard]] bool is_startup_process(pid_t pid) noexcept;
// The archiver, which leads the session of its archive_command. An exiting process has no title.
[[nodiscard]] bool may_be_archiver(pid_t pid) noexcept;
// Whether its environment, as it was when its program began, has this entry ("name=value").
[[nodiscard]] bool has_environment(pid_t pid, std::string_view entry) noexcept;

// Its children as the kernel lists them, at most as many as fit. One may be missing while another
// one ends: enough for noting, not for certainty.
[[nodiscard]] std::size_t listed_children(pid_t pid, std::span<pid_t> out) noexcept;

// Calls visit(pid) for every process; false when the list could not be read to its end.
bool visit_processes(void (*visit)(pid_t, void*), void* context) noexcept;

template <class Visit>
bool for_each_process(Visit visit) noexcept {
    return visit_processes([](pid_t pid, void* context) { (*static_cast<Visit*>(context))(pid); },
                           &visit);
}

// Sends SIGKILL or SIGSTOP to this process, never to another one that has got its number. False: it
// is gone, or may not be signalled (errno says which).
bool signal_process(const process_name& name, int signal) noexcept;

}  // namespace repld::guard
