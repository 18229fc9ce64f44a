// This node's status, and how the members exchange theirs: each sends its changes, and the rest
// when it is asked. Event loop only.
#pragma once

#include <functional>
#include <vector>

#include "features/archive/archive_monitor.hpp"
#include "features/security/proofs.hpp"
#include "node/commands/table.hpp"
#include "node/join_state.hpp"
#include "node/operation_lock.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"
#include "node/status_board.hpp"
#include "report/status/status_rounds.hpp"
#include "server/server_host.hpp"

namespace repld {

// The features whose state is part of the status.
struct status_sources {
    status_board& board;
    host_proofs& proofs;
    const join_state& joining;
    const server_host* server;  // null on a witness, like `archive`
    archive_monitor* archive;
    bool has_guard;
    std::function<std::vector<waiting_switchover>()> waiting_switchovers;
    std::function<void(node_status&)> add_fitness;
    std::function<std::string()> read_only_at;
    const operation_lock& operations;
};

class status_exchange {
public:
    status_exchange(const node_services& services, status_sources sources);
    void add_commands(command_table& table);
    void add_jobs(scheduler& jobs);

    [[nodiscard]] node_status own() const;
    // To every member, and to this node's own board.
    void publish();
    // The same, but unless `urgent` it first collects further changes for a moment.
    void publish_change(bool urgent);
    // R21: whether the status says that commits need not wait for this server.
    void announce_shutdown(bool stopping);

    void on_link(node_id to);
    void receive(node_id from, const json& message);
    // See peer_service::refresh_status() and refresh_statuses().
    task<bool> refresh(node_id of, duration limit);
    task<void> refresh_outdated();
    // This standby has received nothing for a while, although the primary is ahead of it.
    [[nodiscard]] bool is_reception_stalled() const;

private:
    void add_server_status(const node_view& view, node_status& s) const;
    void add_replay_hold(const postgres::observation& seen, node_status& s) const;
    void add_planned_work(node_status& s) const;
    void add_repair(const node_view& view, node_status& s) const;
    void check_actions(node_status& s) const;
    void add_verdicts(const node_view& view, node_status& s) const;
    void send_round();
    void store(const node_status& status, boot_time now);
    void track_delay(boot_time now);
    void track_reception(const node_status& own, boot_time now);

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    status_sources sources_;
    status_rounds rounds_;
    scheduler::handle change_job_;
    // This standby has received nothing after `at`, although the primary has had more `since` then.
    struct reception_stall {
        lsn at;
        boot_time since;
    };
    std::optional<reception_stall> stall_;
    std::optional<boot_time> blocked_since_;  // of commits
    std::optional<boot_time> delay_seen_at_;  // when replay last waited for its delay, or advanced
    lsn replayed_;
    bool change_waits_ = false;
    bool shutting_down_ = false;
};

}  // namespace repld
