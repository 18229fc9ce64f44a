// What the parts of the local server use: three services, the operation lock, and the calls into
// features above this directory, which the wiring provides.
#pragma once

#include <functional>
#include <string>

#include "node/cluster.hpp"
#include "node/events.hpp"
#include "node/host.hpp"
#include "node/operation_lock.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/server/server_controller.hpp"

namespace repld {

struct server_host_context {
    cluster_service& cluster;
    event_service& events;
    host_service& host;
    operation_lock& operations;

    // To the core, and to those who watch observations and task outcomes.
    std::function<void(event)> feed{};
    // The member whose server `primary_conninfo` names; 0 for none, UINT32_MAX for a stranger.
    std::function<node_id(const std::string& primary_conninfo)> whose_server{};
    // R35: from another node's daemon.
    std::function<task<result<std::string>>(node_id, wal_position from, duration limit)>
        unsent_wal{};
    // R40: from the leader's daemon.
    postgres::seed_source upgrade_seed{};
    std::function<bool(node_id)> is_linked{};
    // The furthest WAL that another member has reported on that timeline.
    std::function<lsn(timeline_id)> reached_by_others{};
    // Sets the fields of the observation that only features know.
    std::function<void(server_observation&)> add_feature_facts{};
    // May restart the standby to load replication slots.
    std::function<task<result<void>>(postgres::server_controller&)> prepare_promotion{};
    // In the poolers of all nodes, until a switchover is over.
    std::function<task<void>()> hold_clients{};
    // Before pg_wal is replaced: archives the rest of this server's WAL, as far as time allows.
    // This and the next function return a line for the operator, or nothing.
    std::function<task<std::string>(duration limit)> archive_the_rest{};
    // R49: before a rewind or a clone; and the cleanup after a call that did not finish.
    std::function<task<result<std::string>>(rejoin_server, bool strayed)> save_lost_rows{};
    std::function<task<void>()> clean_up_lost_rows{};
    // R40: before a copy of another major version replaces the data, moves both to that version's
    // directory.
    std::function<task<result<void>>()> enter_version{};

    // A join or an upgrade is stopping, replacing or starting the server. Processes without a
    // postmaster then belong to that and must not be killed.
    [[nodiscard]] bool operation_owns_server() const { return host.joining() || host.upgrading(); }
    [[nodiscard]] timeline_id last_timeline() const {
        return cluster.state() != nullptr ? cluster.state()->last_timeline() : 0;
    }
};

}  // namespace repld
