// The step of a rejoin that saves the rows which a rewind or a clone is about to discard (R49).
#pragma once

#include <string>

#include "core/server.hpp"
#include "features/lost_rows/commit_watch.hpp"
#include "features/lost_rows/tails.hpp"
#include "features/lost_rows/temporary_server.hpp"
#include "node/services.hpp"

namespace repld::lost {

// The database that has repld's own tables.
[[nodiscard]] std::string metadata_database(const host_service& host);

class extractor {
public:
    // Precondition: this is a data node.
    extractor(const node_services& services, postgres::server_controller& server)
        : services_(services), server_(server, services.host) {}
    void add_jobs(scheduler& jobs);

    // Writes a report if committed changes are missing on the node to rejoin; the report says what
    // went wrong. Enters the outcome in the record of damage, even with lost_rows off. May leave
    // PostgreSQL stopped. `strayed`: it wrote on a timeline of another node. Precondition: no
    // rewind has touched the data directory. Returns a line about the report for the operator;
    // empty: nothing is lost. Fails only if a rewind must wait for the primary.
    task<result<std::string>> run(rejoin_server rejoin, bool strayed);

    // Removes the temporary server of a cancelled run or of an earlier daemon.
    task<void> clean_up();

private:
    task<void> record(wal_position fork, api::tail_facts tail, std::vector<std::uint32_t> xids);

    const node_services services_;
    temporary_server server_;
    commit_watch commits_{services_};
    empty_tail_watch empty_tail_{services_};
    async::disk_worker worker_;  // reading WAL takes seconds, and nothing else may wait for it
};

}  // namespace repld::lost
