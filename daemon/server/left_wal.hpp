// The WAL of this host's server while it is down: where it ends (R15), and the part that others
// lack (R35). Event loop only.
#pragma once

#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/server.hpp"
#include "core/types.hpp"
#include "logging/log.hpp"
#include "node/cluster.hpp"
#include "postgres/server/server.hpp"

namespace repld {

class left_wal {
public:
    // All arguments outlive this object.
    left_wal(postgres::local_server& server, const cluster_service& cluster, logging::logger& log)
        : server_(server), cluster_(cluster), log_(log) {}

    // After a fence: its end, where it can be told.
    task<std::optional<wal_position>> find();
    // Completes an observation. True: no fence has found the end, so search() is due.
    // `at_rest`: no task is changing the server.
    bool look(server_observation& seen, bool at_rest);
    task<void> search();
    // For a promise: the server may have run since the search. Nothing unless that has succeeded.
    task<std::optional<wal_position>> find_again();
    // Some bytes of it, from there on. Errors: refused, io, timed_out.
    task<result<std::string>> read(wal_position from) const;
    // A task begins. The WAL stays as it is until this server follows another one.
    void begins(const server_task& what);

private:
    task<result<wal_position>> find_on_disk();
    task<result<wal_position>> find_stored(duration limit);

    postgres::local_server& server_;
    const cluster_service& cluster_;
    logging::logger& log_;
    std::optional<wal_position> end_;
    // Once after each time that it has run. A task that changes the WAL makes a search void.
    enum class search_state { due, running, over };
    search_state search_ = search_state::due;
};

}  // namespace repld
