// The wait for a fast shutdown (R42), and the watched stop of a primary in a switchover (R38).
#pragma once

#include <map>
#include <set>
#include <string>

#include "postgres/format/controldata.hpp"
#include "postgres/server/control/shutdown.hpp"
#include "postgres/server/observe/server_progress.hpp"
#include "postgres/server/observe/watch.hpp"
#include "process/pidfd.hpp"

namespace repld::postgres {

// A walsender at the last look before the shutdown.
struct known_sender {
    node_id member = 0;   // 0: its client is no member
    bool behind = false;  // it had a backlog to send
};
using known_senders = std::map<pid_t, known_sender>;

// Also ends walsenders that hold the shutdown up. PostgreSQL waits until their clients have
// confirmed all WAL, which some never do. Nothing is lost: a client resumes from its slot.
class shutdown_deadline final : public progress_deadline {
public:
    // The walsender of `successor` is never ended; 0: there is none.
    shutdown_deadline(server_base& server, duration stall_limit, known_senders senders,
                      node_id successor = 0)
        : progress_deadline(server, server_work::shutdown, stall_limit),
          senders_(std::move(senders)),
          successor_(successor) {}

    // The processes that the shutdown is waiting for, as a phrase.
    [[nodiscard]] task<std::string> blockers();
    // No session or walsender is left, yet no shutdown checkpoint has begun. A fast shutdown stays
    // that way if it is requested early in the restart after a crash (docs/design/postgresql.md).
    [[nodiscard]] task<bool> has_no_checkpoint_to_send();

private:
    task<void> examine(const server_activity& sample, bool advanced) override;
    task<bool> awaits_walsenders(const server_activity& sample);
    [[nodiscard]] known_sender sender_of(pid_t pid) const;
    void terminate(const process_activity& walsender);
    [[nodiscard]] server_activity next_to_end(server_activity sample) const;

    known_senders senders_;
    node_id successor_;
    bool others_ended_ = false;  // the walsenders that serve no member
    std::set<pid_t> terminated_;
    boot_time awaited_since_ = platform::boot_now();
};

class watched_stop {
public:
    watched_stop(server_base& server, death_watch& death) : server_(server), death_(death) {}

    // local_server::stop_watched() and seal().
    task<result<stop_report>> run(shutdown_deadline& deadline);
    task<result<void>> seal(boot_time deadline);
    // The remaining processes of a sealed server are being ended.
    [[nodiscard]] bool ending() const { return ending_; }

private:
    task<result<stored_control>> await_checkpoint(const process::process_watch& postmaster,
                                                  pid_t pid, shutdown_deadline& deadline);
    task<result<stop_report>> report_stopped(boot_time deadline);
    task<void> end_the_rest(boot_time deadline);

    server_base& server_;
    death_watch& death_;
    process_life postmaster_{};  // told to stop by run()
    bool ending_ = false;
};

}  // namespace repld::postgres
