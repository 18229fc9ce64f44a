// R20: a confirmation counts only for WAL without a gap. A standby that may skip the beginning of a
// new timeline (torn_record.hpp) streams under a name that no commit rule contains.
#pragma once

#include <string>

#include "server/server_context.hpp"

namespace repld {

class gap_watch {
public:
    // The references outlive this object.
    gap_watch(postgres::local_server& server, const server_host_context& context)
        : server_(server), context_(context) {}

    // primary_conninfo for that upstream. `seen`: empty if the server is about to be started.
    task<std::string> conninfo(node_id upstream, postgres::observation seen);
    // It has an upstream, and a fork to pass or its own name to get back.
    [[nodiscard]] bool concerns(const postgres::observation& seen) const;
    // It has to reconnect under the other name. Precondition: concerns().
    task<bool> is_misnamed(postgres::observation seen);
    // Sets core.withholds and core.confirmed_past_gap. Removes the position if it cannot tell.
    task<void> describe(postgres::observation& seen);

private:
    [[nodiscard]] bool has_fork_ahead(const postgres::observation& seen) const;
    task<bool> may_skip(postgres::observation seen);

    postgres::local_server& server_;
    const server_host_context& context_;
    bool withheld_ = false;  // by its last known name, which a freeze or a start erases
};

}  // namespace repld
