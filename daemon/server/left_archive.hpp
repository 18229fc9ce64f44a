// After a promotion that may lack commits: looks in the archive for the former primary's commits
// beyond the fork, and records them as damage. An archive that did not answer then is asked again.
#pragma once

#include <optional>

#include "node/scheduler.hpp"
#include "server/server_context.hpp"

namespace repld {

class left_archive {
public:
    // The references outlive this object.
    left_archive(postgres::local_server& server, const server_host_context& context,
                 const postgres::observation& last)
        : server_(server), context_(context), last_(last) {}

    void add_jobs(scheduler& jobs);
    // `known`: the end of the parent's WAL that is known to be archived.
    void promoted(timeline_id timeline, wal_position fork, lsn known);

private:
    struct promotion {
        timeline_id timeline = 0;
        wal_position fork{};
        lsn known{};
    };

    task<void> search();
    task<std::optional<bool>> has_later_commit(promotion of, std::string command);
    void record(const promotion& of);

    postgres::local_server& server_;
    const server_host_context& context_;
    const postgres::observation& last_;
    scheduler::handle job_{};
    std::optional<promotion> open_{};
    duration pause_{};
};

}  // namespace repld
