// A look at a living server that accepts no session of repld's: whether it works,
// and its state by files and processes.
#pragma once

#include <memory>
#include <utility>

#include "postgres/server/observe/proof_of_life.hpp"
#include "postgres/server/session/link.hpp"

namespace repld::postgres {

class outside_view {
public:
    outside_view(server_base& server, kept_link& link) : server_(server), link_(link) {}

    // `failure`: the reason why there is no session.
    task<observation> look(postmaster_process alive, error failure, boot_time deadline);
    // Only whether it lives, for a server whose files do not show its role yet.
    task<life_verdict> check_life(postmaster_process alive, error failure);
    // The end of a history's WAL, by the files: from `from` on, up to timeline `newest`. Continues
    // when the deadline passes, so that the next call has less to read.
    task<result<wal_position>> search_end(wal_position from, timeline_id newest, pid_t startup,
                                          boot_time deadline);
    // Recovery has used next to no CPU time for a while, and runs no restore_command.
    bool startup_rests(pid_t startup);

private:
    task<life_signs> gather_signs(postmaster_process alive, error failure);
    task<void> look_at_files(observation& seen, error failure, boot_time deadline);

    server_base& server_;
    const kept_link& link_;
    std::uint64_t slept_ = 0;  // how often its processes have gone to sleep
    boot_time woke_at_{};
    std::uint64_t newest_child_ = 0;  // its start time
    lsn seen_end_{};                  // the end of its WAL at the last look
    struct {
        pid_t startup = 0;
        duration cpu{};
        boot_time since{};
        bool settled = false;
    } resting_{};
    std::shared_ptr<wal_position> search_{};  // found so far; used by the thread that searches
    std::pair<process_life, pid_t> searched_in_{};
};

}  // namespace repld::postgres
