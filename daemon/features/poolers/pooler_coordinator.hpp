// The leader's side: makes the clients behind the poolers of every data node wait while the primary
// is replaced or restarted. Precondition for all of it: this is a data node.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "api/checks.hpp"
#include "api/server_facts.hpp"
#include "node/services.hpp"

namespace repld {

class pooler_coordinator {
public:
    explicit pooler_coordinator(const node_services& services);

    // Adds the findings about the poolers of all data nodes, for the checks of a switchover.
    void check(const std::map<node_id, api::server_facts>& facts, bool may_block,
               std::vector<api::finding>& findings) const;
    // Whether the switchover that begins waits for poolers: some data node has them, and there is
    // time. `forced`: poolers that cannot be reached do not cancel it.
    void expect_switchover(bool with_poolers, bool forced = false) {
        in_switchover_ = with_poolers;
        forced_ = forced;
    }
    [[nodiscard]] bool in_switchover() const { return in_switchover_; }
    // Before a switchover stops this server. Aborts the switchover if a pooler could not be paused
    // and its `when_busy` says so. Each node resumes its own poolers by itself.
    task<void> hold_for_switchover();

    // The same before a restart in place. Error: the restart must be cancelled.
    task<result<void>> hold_for_restart() { return hold(0, false); }
    // After a restart in place, whose end the other nodes cannot see.
    task<void> release_all();
    // The previous daemon may have ended in the middle of a restart in place.
    task<void> release_at_start();

private:
    task<result<void>> hold(nonce operation, bool forced);
    // For a data node whose daemon does not answer, by its last status. Nothing: it has no poolers.
    // Blocked: they have `when_busy: abort`, and the host is evidently up.
    [[nodiscard]] std::optional<api::finding> check_unreached(const member& m) const;
    [[nodiscard]] std::vector<node_id> data_nodes() const;
    template <class Request>
    task<std::vector<api::reply_to<Request>>> ask_each(const std::vector<node_id>& nodes,
                                                       const Request& request, duration limit);

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    bool in_switchover_ = false;
    bool forced_ = false;
};

}  // namespace repld
