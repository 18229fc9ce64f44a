// Whether slow work of a server is advancing, and how long its replay will take (R42). Pure;
// server_progress.hpp takes the samples.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/time.hpp"
#include "core/types.hpp"
#include "postgres/server/server_title.hpp"

namespace repld::postgres {

// One process of the server, from /proc: a server that recovers or shuts down answers no SQL.
struct process_activity {
    pid_t pid = 0;
    std::uint64_t start_ticks = 0;
    server_role role = server_role::other;
    std::uint64_t bytes_read = 0;  // from files, not from sockets
    std::uint64_t bytes_written = 0;
    std::uint64_t sleeps = 0;  // voluntary context switches
    bool idle = false;         // waits for a latch, a socket or a child
    bool in_disk_wait = false;
    bool blocked = false;   // in one and the same call since the sample before
    std::string segment{};  // the WAL file that its title names; empty: none
};
using server_activity = std::vector<process_activity>;
[[nodiscard]] bool has_role(const server_activity& sample, server_role role);

// Takes the counters from the text of /proc/<pid>/io.
void parse_io_counters(std::string_view text, process_activity& into);
// The name of a WAL segment in a process title; empty: none.
[[nodiscard]] std::string segment_in_title(std::string_view title);
// True if the startup process waits for more WAL. Whatever is left then is an incomplete record.
[[nodiscard]] bool is_out_of_wal(std::string_view wait_event);

enum class server_work {
    promotion,  // the startup process and the WAL summarizer; a restartpoint does not count
    recovery,   // the startup process, and the checkpoint at its end
    shutdown    // the checkpointer and the archiver
};

// Compares each sample with the one before. Retries, polling and a busy loop are not progress.
class work_meter {
public:
    [[nodiscard]] bool advanced(server_work work, server_activity sample);
    // The newest WAL segment that the startup process has named; empty: none.
    [[nodiscard]] std::string segment() const;

private:
    server_activity last_{};
};

// The time that a standby needs for the WAL that it has received and not replayed.
class replay_estimator {
public:
    struct sample {
        boot_time at{};
        lsn replayed{};
        lsn received{};
        std::string_view wait_event{};  // of the startup process
    };
    [[nodiscard]] duration estimate(const sample& now);

private:
    struct point {
        boot_time at{};
        lsn replayed{};
    };
    // The rate is measured from `from_`. Replay has had a backlog ever since.
    std::optional<point> from_{};
    point next_from_{};
    lsn received_{};
};

}  // namespace repld::postgres
