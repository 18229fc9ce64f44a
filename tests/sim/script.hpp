// A run of the simulator that is led step by step, where a schedule is fixed before it begins. The
// unit tests of the core tell their situations with it, and stories look at the cluster on the way.
//
//   script w({.data = 3});
//   w.create_and_join_all();
//   w.crash_postmaster(1);
//   CHECK(w.run_until([&] { return w.leader() > 1; }, 5s));
//
// The checkers of the simulator watch (check_*.cpp), and beside them, at every moment and without
// exceptions for machines that stand still: never two valid leases, never two writable servers,
// never two promotions to one timeline, never a standby pointed at one that may follow an earlier
// leader. `at(id)` is the host itself: its state file, the settings of its PostgreSQL and its
// `arranged` may be changed between two steps.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "host.hpp"
#include "rule_off.hpp"

namespace repld::sim {

class world;

struct script_options {
    unsigned data = 3;       // ids 1..data; node 1 runs a primary at first
    unsigned witnesses = 0;  // the ids after them
    cluster_settings settings{};
    std::uint64_t seed = 1;
    bool guard = false;  // one on every data host
};

class script : private direction {
public:
    // The hosts run, and there is no cluster yet. Messages take up to 2 ms, none is lost.
    explicit script(const script_options& options = {});
    // The schedule's own faults happen at their moments, and its first finding ends the run. The
    // cluster is there.
    script(schedule what, recording kept);
    ~script();
    script(const script&) = delete;
    script& operator=(const script&) = delete;

    // --- time
    [[nodiscard]] duration now() const;  // true time; `clock` is a host's own
    [[nodiscard]] boot_time clock(node_id id) const;
    void run_for(duration d);
    // False when `done` is not true within `limit`.
    bool run_until(const std::function<bool()>& done, duration limit = std::chrono::seconds(30));
    // Of a schedule: its first moment was `since_start() == 0s`. finish() plays the rest.
    [[nodiscard]] duration since_start() const;
    [[nodiscard]] outcome finish();

    // --- the cluster
    void create();               // on node 1
    void join(node_id id);       // a clone of the leader that follows it
    void create_and_join_all();  // and waits until all that should vote do, and all stream
    [[nodiscard]] member member_of(node_id id) const;
    std::uint64_t ask(node_id id, decltype(operator_request::what) what);
    [[nodiscard]] const result<void>* answer(std::uint64_t request) const;
    bool set(const std::string& key, const std::string& value);  // through the leader, committed

    // --- archive
    void inflict(const fault& f);

    // --- network
    void cut(node_id a, node_id b);
    void cut(node_id a);  // from everybody
    void cut_one_way(node_id from, node_id to);
    void cut_stream(node_id a, node_id b);  // WAL only
    void heal();
    using direction::route;

    // --- daemons, guards, machines
    void stop_daemon(node_id id);  // killed; PostgreSQL lives on
    void start_daemon(node_id id);
    void restart_daemon(node_id id);
    void guard_says(node_id id, bool ok);  // at last, to the newest order
    void replace_guard(node_id id);        // by one that finds no deadline on the disk
    void power_off(node_id id);
    void power_on(node_id id);
    void suspend(node_id id);  // the machine: its BOOTTIME stands still, its wall clock does not
    void resume(node_id id);   // its daemon wakes at once
    void set_rate(node_id id, std::int64_t ppm);
    void jump_wall_clock(node_id id, duration by);
    // Another state file and data directory, as from a backup. The daemon and the server are down.
    void put_back(node_id id, const durable_state& state);
    void put_back(node_id id, const durable_state& state, const data_image& data);

    // --- PostgreSQL
    using direction::clients_write;
    using direction::wal_sender_timeout;
    void crash_postmaster(node_id id);
    void promote_by_hand(node_id id);  // somebody types pg_promote(), which waits
    // New data up to `end`, on a new timeline that leaves the present history at `fork`.
    void replace_wal(node_id id, timeline_id timeline, lsn fork, lsn end);
    void run_server(node_id id, condition is);    // started by hand in this role, or stopped
    void point_at(node_id id, node_id upstream);  // primary_conninfo; 0: emptied

    // --- expectations
    [[nodiscard]] host& at(node_id id) { return *host_of(id); }
    [[nodiscard]] const host& at(node_id id) const { return *host_of(id); }
    [[nodiscard]] const node& core(node_id id) const { return *at(id).daemon.core; }
    [[nodiscard]] const cluster_state& value(node_id id) const { return *core(id).state(); }
    [[nodiscard]] wal_position position(node_id id) const;  // the end of its WAL
    [[nodiscard]] lsn fork(node_id id) const;               // the beginning of its timeline
    [[nodiscard]] std::vector<node_id> ids() const;
    // A server that is being stopped counts until its last process is gone.
    [[nodiscard]] std::vector<node_id> writable() const;
    // The node with a writable server and a lease that it knows to hold; 0: none.
    [[nodiscard]] node_id leader() const;
    [[nodiscard]] bool streams_from(node_id id, node_id upstream) const;
    [[nodiscard]] bool all_stream() const;   // every data node but the leader, from the leader
    [[nodiscard]] voter_set voters() const;  // of the leader's newest value
    [[nodiscard]] unsigned count_said(const std::string& name, node_id by = 0) const;
    // All that was said, for a failing check.
    [[nodiscard]] std::string tell() const;

    std::vector<std::string> violations;
    std::vector<std::pair<node_id, server_task>> tasks;  // given, in order

private:
    struct said {
        duration at{};
        node_id by = 0;
        note what;
    };

    [[nodiscard]] host* host_of(node_id id) const;
    void cut_link(node_id from, node_id to);
    void later(duration after, std::function<void()> what);
    void hear(node_id id, const action& a);
    void look_at_upstream(node_id pointed);
    void look();
    void violated(const std::string& what);

    schedule what_;
    std::optional<rules_for_now> rules_;  // of a schedule
    std::unique_ptr<world> world_;
    slot_pool<std::function<void()>> due_;
    std::vector<said> said_;
    std::map<std::uint64_t, result<void>> answers_;
    std::map<node_id, std::uint64_t> guard_orders_;  // the newest
    std::uint64_t requests_ = 0;
    std::size_t findings_seen_ = 0;
    branch_id branches_seen_ = 1;
};

}  // namespace repld::sim
