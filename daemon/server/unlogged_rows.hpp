// R58: whether this host's server has unlogged rows whose loss has not been accepted. Event loop
// only.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "node/services.hpp"
#include "postgres/server/server.hpp"

namespace repld {

// The databases that have such rows on the running primary. What cannot be checked counts as rows.
// A loss is accepted by this node's repld.yaml, or by that of every other data node.
task<std::set<std::string>> find_unlogged_rows(const node_services& node);

// The same for the last primary while it is down, by its files and its own repld.yaml alone.
class unlogged_at_rest {
public:
    // All arguments outlive this object.
    unlogged_at_rest(postgres::local_server& server, const cluster_service& cluster,
                     const host_service& host)
        : server_(server), cluster_(cluster), host_(host) {}

    // Precondition: no postmaster runs.
    task<bool> has_rows();
    // The server is not at rest. `postmaster` may be 0.
    void see_running(pid_t postmaster) {
        has_pages_.reset();
        if (postmaster != 0 && postmaster != given_up_) given_up_ = 0;
    }
    // An operator is stopping that postmaster to cause a failover.
    void give_up(pid_t postmaster) { given_up_ = postmaster; }

private:
    postgres::local_server& server_;
    const cluster_service& cluster_;
    const host_service& host_;
    std::optional<bool> has_pages_;
    pid_t given_up_ = 0;
};

}  // namespace repld
