// The cluster as the local server's parts see it.
#pragma once

#include <filesystem>
#include <functional>
#include <string>

#include "async/asio.hpp"
#include "core/action.hpp"
#include "core/event.hpp"
#include "logging/log.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/server/server.hpp"

namespace repld {

// Facts about the cluster that the tasks need. Each function is called at the moment of use.
struct server_host_context {
    std::function<void(event)> feed;
    // Reports about the server that do not come from the core.
    std::function<void(const note&)> tell;
    // How this node streams from that one: conninfo with application_name and passfile; empty when
    // the node is not known.
    std::function<std::string(node_id)> upstream_conninfo;
    // The application_name of each member when it streams.
    std::function<postgres::member_names()> member_names;
    // The member whose server `primary_conninfo` names; 0 for none, UINT32_MAX for a stranger.
    std::function<node_id(const std::string& primary_conninfo)> whose_server;
    std::function<rejoin_policy()> policy;
    // R35: from another node's daemon.
    std::function<task<result<std::string>>(node_id, wal_position from, duration limit)> unsent_wal;
    // R40: from the leader's daemon.
    postgres::seed_source upgrade_seed;
    std::function<bool()> is_member;
    std::function<node_id()> leader;
    std::function<duration()> interval;
    // Waits on the timer for that time at most.
    std::function<task<void>(asio::steady_timer& timer, duration at_most)> rest;
    std::function<timeline_id()> last_timeline;
    // A join is stopping, replacing or starting the server. Processes without a postmaster then
    // belong to that and must not be killed.
    std::function<bool()> in_hand;
    // Data nodes whose server refused this one as a standby at the last trial.
    std::function<node_set()> cannot_follow;
    // Why data that end there are not of the cluster's history; empty: they are.
    postgres::history_check why_not_history;
    // Behind the poolers of all nodes, until a switchover is over.
    std::function<task<void>()> hold_clients;
    // Before pg_wal is replaced: archives the rest of this server's WAL, as far as time allows.
    std::function<task<void>(duration limit)> archive_the_rest;
    // Before a copy of another major version takes the place of the data (R40): they go where that
    // version has its own.
    std::function<task<result<void>>()> enter_version;
    std::string clone_command;  // of the site; empty: clones are copied from a member
    std::filesystem::path state_directory;
    node_id self = 0;
    logging::logger* log = nullptr;
};

}  // namespace repld
