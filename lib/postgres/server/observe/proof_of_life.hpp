// The one place that decides whether a server hangs. Pure; server_outside.cpp gathers the signs.
//
// | sign | proves | cost |
// |---|---|---|
// | the kept session answers | it lives | a round trip |
// | a login is refused, by an error of any kind | it lives: one of its processes answered | none |
// | WAL was written since the last look | it lives, login or not | pages of pg_wal |
// | a login fails at once, or waits for a lock | it lives, if the postmaster answers | /proc |
// | nobody listens where repld asks | nothing; it lives if its processes wake up | /proc |
// | the postmaster is stopped | it hangs | /proc |
// | the postmaster neither answers nor forks | it hangs, unless it may wait for a disk | 200 ms |
// | repld's login or query waits, and no WAL is written | it is stalled | /proc |
// | a process that recovery needs is stopped or blocked | see judge_work() | /proc |
// | the postmaster has ended | it is dead; processes that it left may still write | none |
//
// Nothing else is proof, and without proof no server is taken from its users. A stalled server
// waits for its disk, or for a lock whose holder may do so. It gets all of recovery_limit (R42).
#pragma once

#include <string>
#include <string_view>

#include "core/server.hpp"
#include "postgres/format/controldata.hpp"

namespace repld::postgres {

// The answer to a question that needs no login, no catalogue and no free connection.
enum class postmaster_answer { answers, silent, nobody_listens };

// The process that serves the current login.
enum class login_process {
    none,   // there is none
    ended,  // the login failed without waiting for anything
    waits,  // for a lock, or for the peer of a connection
    works,  // it computes, or made progress between two looks
    stands  // in a read of the disk, or for another process
};

// Signs of a server whose postmaster lives and that has not answered a statement.
struct life_signs {
    bool held = false;     // the postmaster is stopped by a signal or a debugger
    bool refused = false;  // a process of the server answered with an error
    postmaster_answer answer = postmaster_answer::silent;
    login_process login = login_process::none;
    bool wal_written = false;  // since the last look
    bool woke = false;         // one of its processes, lately
    bool forks = false;        // the postmaster has started a process since the last look
    bool disk_wait = false;    // one of its processes, or repld's read of its files
};

struct life_verdict {
    bool lives = false;
    bool stalled = false;    // neither this nor `lives`: it hangs
    bool disk_wait = false;  // the cause of the stall
    std::string_view why{};  // for people; empty if it lives
};
[[nodiscard]] life_verdict judge_life(const life_signs& signs) noexcept;

// Signs of a server that is in recovery or shutting down.
struct work_signs {
    enum class phase { start, standby, shutdown };
    phase in = phase::standby;
    bool held = false;       // a process that the work needs is stopped by a signal or a debugger
    bool disk_wait = false;  // such a process waits for a disk
    bool busy = false;       // the postmaster computes, as when it allocates shared memory
    // How long the work has not advanced, without waiting for WAL or for a program.
    duration still_for{};
};
[[nodiscard]] life_verdict judge_work(const work_signs& signs) noexcept;

// Puts a verdict into an observation.
void note_verdict(const life_verdict& verdict, server_observation& seen);

// Signs of the role of a living server that accepts no session of repld's, from files and
// processes.
struct role_signs {
    cluster_state_on_disk control = cluster_state_on_disk::starting_up;
    bool signal_file = false;   // standby.signal or recovery.signal
    bool promote_file = false;  // a promotion was asked for and is not taken up
    bool startup = false;       // the process that replays WAL lives
    bool walwriter = false;     // lives; only a server after recovery has one
    bool walreceiver = false;
    bool startup_rests = false;  // it waits for WAL, or is paused
};

struct role_verdict {
    server_state state = server_state::unknown;  // primary, standby, starting or unknown
    bool promotion = false;                      // primary: it is leaving recovery
    std::string_view why{};                      // unknown: for people
};
[[nodiscard]] role_verdict judge_role(const role_signs& signs) noexcept;

}  // namespace repld::postgres
