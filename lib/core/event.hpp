// Everything that the core is told.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/error.hpp"
#include "core/message.hpp"
#include "core/server.hpp"

namespace repld {

// Time passed. `realtime` is CLOCK_REALTIME since its epoch: used to distrust, never to trust
// (R12).
struct tick {
    duration realtime{};
};

struct message_received {
    envelope from;
    message body;
};

// The durable write with this number, and all before it, reached the disk; or could not.
struct disk_done {
    std::uint64_t sequence = 0;
    bool ok = true;
    std::string reason;
};

// R41: that member refuses a link, because this node was declared lost and its id was taken.
struct replaced_after_force {
    node_id by = 0;
};

// R60: a node that has retired this node's cluster key tells how far the cluster has come.
struct cluster_continued {
    era_notice era;
    value_mark newest{};  // the value that the sender has accepted
    node_set members{};   // of that value
};

struct link_opened {
    node_id peer = 0;
};

// R53
struct link_measured {
    node_id peer = 0;
    std::optional<duration> round_trip{};  // nothing: the link is down
};

struct server_seen {
    server_observation seen;
};

enum class clone_origin { none, backup, member };

struct server_task_done {
    std::uint64_t task = 0;
    bool ok = false;
    std::string text;  // the reason of a failure, or a finding
    // freeze, salvage, fence of a primary: where the WAL ends; promote: where the new timeline
    // began
    std::optional<wal_position> position;
    // rejoin, when it failed: nothing in the data directory was changed (R25).
    bool untouched = false;
    std::uint64_t salvaged = 0;  // bytes
    // promote: the timeline that it is on. If it failed without touching the server, the number to
    // try instead; then `untouched` is set if the archive answered.
    timeline_id timeline = 0;
    std::optional<error> failure{};  // in full, for the feature that has asked for the task
    clone_origin cloned = clone_origin::none;  // rejoin: a copy has replaced the data
    bool keeps_unlogged = false;               // fence: as in server_observation
};

// Requests of a person, all answered by a `reply` action with the same number.
struct create_cluster {
    std::string cluster;
    std::uint64_t system_identifier = 0;
    member self;
    cluster_settings settings;
    wal_position position;  // of the running primary
};
struct enter_cluster {  // the leader has admitted this node
    std::string cluster;
    std::uint64_t system_identifier = 0;
    wal_origin origin{};  // R26: what the join has found
};
struct add_member {
    member added;
};
struct change_settings {
    std::vector<std::pair<std::string, std::string>> changes;
};
struct remove_member {
    node_id id = 0;
    bool force = false;  // also when it is the leader's only standby, or alive
};
struct choose_voter {  // R23
    node_id id = 0;
    voter_choice votes = voter_choice::automatic;
};
// `node set`, `node drain` and `node undrain`. Absent attributes stay as they are.
struct change_member {
    node_id id = 0;
    std::optional<std::string> name{};
    std::optional<std::string> location{};
    std::optional<int> priority{};
    std::optional<bool> drained{};
    std::optional<bool> no_sync{};
    std::optional<bool> no_reads{};
    bool force = false;  // also if `strict` would block commits afterwards
};
struct choose_upstream_of {  // R27; to be given to the leader
    node_id id = 0;
    node_id upstream = 0;  // 0: the primary
};
struct pause_cluster {
    pause_note note;
};
// R40: to be given to the leader, in a pause: its server goes on with these data.
struct adopt_upgrade {
    upgraded_data data;
};
struct resume_cluster {
    // Without the leader: a person says that the old primary is fenced (R34).
    // On a paused leader without a majority: it stops its server and gives up its role.
    bool force = false;
    std::optional<accepted_value> newest{};  // that the other nodes have just reported
};
struct dissolve_membership {};    // R51: to be given to each member, the leader first
struct acknowledge_failovers {};  // failover_limit counts from now on
struct accept_lost_commits {};    // R55: to be given to the leader
struct switch_over {              // to be given to the leader
    node_id to = 0;               // 0: the best standby that can take over (R37)
    duration stop_limit{};        // for the fast stop; 0: as long as it advances (R42)
    nonce planned = 0;      // the plan that this carries out; while one waits no other may begin
    node_set unsuitable{};  // never chosen as the best standby
    std::string cause{};    // for its event; may be empty
    bool force = false;     // the primary may be too broken for a checkpoint or a clean stop
};
// To be given to the leader, which fills in the plan's id and its own id.
struct plan_switchover {
    planned_switchover plan;
};
struct forget_planned {
    nonce id = 0;
};
// To be given to the leader: the switchover under way is undone, while that is possible. The reply
// comes with the decision, before the old primary is started again.
struct abort_switchover {
    std::string by;
};
// A person wants this node to be elected, even if failover is manual or failover_limit is reached.
// All other conditions still apply.
struct stand_for_election {
    // Also when this node's data may have gone back and a silent data node may hold more. Commits
    // that only the silent node has are then lost (R25).
    bool accept_loss = false;
    // R43: also when acknowledged commits may be missing here. Implies the above.
    bool accept_data_loss = false;
    std::optional<accepted_value> newest{};  // that the other nodes have just reported
    wal_position must_reach{};               // as in remedy
};
// A person declares that the nodes in `lost`, a majority of the voters, never come back. Within a
// minute this node may be elected without them. Refused while one of them answers, while a lease
// may still run, and where it is not needed.
struct force_quorum {
    node_set lost{};
    node_set reachable{};  // nodes whose link is up
    std::string by{};
    std::optional<accepted_value> newest{};  // that the other nodes have just reported
};
// A person wants this node's PostgreSQL under the leader now, not at the next try.
struct rejoin_now {
    // For this one time, instead of the setting `rejoin`.
    std::optional<rejoin_policy> allow{};
    bool afresh = false;     // cloned again, even if a rewind would do
    bool automatic = false;  // no operator has seen the earlier attempts
};
// A feature needs this node's PostgreSQL changed. The reply comes when that has been done.
struct change_server {
    enum class kind {
        stop,
        start_standby,
        start_primary,
        detach,     // from its upstream
        reconnect,  // to `upstream`, if it still has that one, by a new connection string
        borrow      // for one step of an operation
    };
    kind what = kind::stop;
    shut_down_server stop{};
    // R34: a majority has just confirmed that the cluster is paused, with this node as its primary.
    bool pause_confirmed = false;
    node_id upstream = 0;
    std::uint64_t loan = 0;
};
struct adopt_node {};  // R24: this machine is the node from now on
// The daemon is about to end and will not watch the lease any more.
struct step_down {
    std::string why;
    // The server stops as well. So the guard keeps no lease, and PostgreSQL is not started again.
    bool host_ends = false;
};

struct operator_request {
    std::uint64_t request = 0;
    std::variant<create_cluster, enter_cluster, add_member, change_settings, remove_member,
                 choose_voter, pause_cluster, resume_cluster, acknowledge_failovers, switch_over,
                 plan_switchover, forget_planned, abort_switchover, stand_for_election,
                 force_quorum, rejoin_now, adopt_node, step_down, choose_upstream_of, adopt_upgrade,
                 change_member, change_server, dissolve_membership, accept_lost_commits>
        what;
};

// The guard's answer to the order with this number and every earlier one. Not ok: it refused, or
// its process is dead. Silence of the guard is no event: it may have carried the order out, or may
// do so later. R10 relies on this difference.
struct guard_done {
    std::uint64_t order = 0;
    bool ok = false;
    std::string reason;
};

struct fence_command_done {
    ballot closed{};
    bool ok = false;
    std::string text;
};

enum class promotion_verdict {
    agreed,
    refused,
    silent  // the command could not be run, or did not end in time
};

struct promotion_judged {
    std::uint64_t question = 0;
    promotion_verdict verdict = promotion_verdict::silent;
    std::string text;
};

using event = std::variant<tick, message_received, disk_done, server_seen, server_task_done,
                           operator_request, guard_done, fence_command_done, promotion_judged,
                           replaced_after_force, link_opened, link_measured, cluster_continued>;

}  // namespace repld
