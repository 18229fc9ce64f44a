// Tries a major upgrade on a copy of this standby's server, for `cluster upgrade --dry-run
// --measure`, or rehearses it on an empty cluster. One at a time.
#pragma once

#include <memory>
#include <string>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"
#include "core/types.hpp"
#include "net/rpc.hpp"
#include "postgres/upgrade/upgrade_rehearsal.hpp"

namespace repld {

class local_node;

class trial_host {
public:
    explicit trial_host(local_node& here) : here_(here) {}

    // `named_programs`: the directory that a person named; may be empty. Errors: refused (one is
    // under way, this is no standby, a person has called it off), configuration (no programs),
    // those of postgres::try_upgrade().
    task<result<postgres::trial_outcome>> run(int to, std::string named_programs,
                                              net::progress_sink progress);
    // On any data node; the primary also restores its schema. Errors: as above, and those of
    // find_home() and postgres::rehearse_upgrade().
    task<result<postgres::rehearsal_outcome>> rehearse(int to, std::string named_programs);
    // Ends the trial that is under way. Its run() removes everything.
    task<void> call_off();
    // Removes the trial of an earlier daemon.
    task<void> sweep();

    // The schema of a very large cluster is rehearsed only in part.
    static constexpr duration rehearsal_limit = std::chrono::minutes(30);

    // On the leader: the standby that tries an upgrade for it; 0: none does.
    node_id asked = 0;

private:
    [[nodiscard]] async::disk_worker& worker();
    [[nodiscard]] postgres::disk_runner disk();
    task<result<postgres::trial_place>> place();
    task<result<postgres::trial_request>> request_for(int to, std::string named_programs);

    local_node& here_;
    // With its first work, since it has a thread: a removal may take minutes. Witnesses have none.
    std::unique_ptr<async::disk_worker> worker_;
    bool under_way_ = false;
    bool called_off_ = false;
};

}  // namespace repld
