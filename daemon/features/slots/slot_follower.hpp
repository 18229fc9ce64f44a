// The standby's side of slot failover: keeps the copies up to date.
#pragma once

#include "features/slots/slot_access.hpp"
#include "node/commands/table.hpp"
#include "postgres/datadir/slot_files.hpp"

namespace repld {

// What a standby knows of the primary's slots and of its copies.
struct standby_copies {
    std::optional<api::sync_slots_request> report{};  // the last one, without its files
    postgres::slots_to_load staged{};
    copy_evidence evidence{};
    copy_plan plan{};
    // For copy_limits.
    std::map<std::string, boot_time> current_at{};
    bool feedback = true;  // hot_standby_feedback, unless it is known to be off
    std::uint64_t free_bytes = UINT64_MAX;
};

// As sync_slots_response::clock_ms.
[[nodiscard]] inline std::int64_t monotonic_ms() {
    return platform::boot_now().time_since_epoch() / std::chrono::milliseconds(1);
}

class slot_follower {
public:
    slot_follower(const node_services& services, slot_store& store);
    void add_commands(command_table& table);

    // For the ranking of candidates: the more, the fewer consumers a promotion would break.
    [[nodiscard]] unsigned readiness() const;
    // For the next start of the server.
    [[nodiscard]] postgres::slots_to_load slots_to_load() const;

    [[nodiscard]] standby_copies& copies() { return copies_; }
    // This node has been promoted.
    void forget();
    // This node has left the cluster.
    task<void> drop_copies();

private:
    task<result<api::sync_slots_response>> sync(api::sync_slots_request request);

    void accept(api::sync_slots_request report);
    [[nodiscard]] bool holds_anything() const;
    [[nodiscard]] slot_names wanted_files() const;
    [[nodiscard]] api::sync_slots_response response() const;
    [[nodiscard]] copy_plan plan_for(const api::sync_slots_request& report,
                                     const server_slots& local);
    task<void> follow(api::sync_slots_request report);
    [[nodiscard]] bool is_due(const slot_action& step, bool may_decode);
    task<void> apply(slot_action step);
    task<void> create_seed(slot_action step);
    task<void> check_plugins(const api::sync_slots_request& report);
    task<void> yield_to_replay();
    void report_drop(const slot_action& step);
    void report_orphans(const server_slots& local);
    void report_stalled_sync();

    cluster_service& cluster_;
    const peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    slot_store& store_;
    slot_session session_;
    std::shared_ptr<bool> following_ = std::make_shared<bool>(false);

    standby_copies copies_;
    boot_time staged_at_{};
    lsn staged_wal_end_{};  // the primary's, before it read the files
    pid_t evidence_postmaster_ = 0;
    std::map<std::string, std::string> failures_;  // by slot
    slot_names seeding_;                           // seeds that are being created
    slot_names newly_lost_;                        // logical slots, until the next response
    struct last_advance {
        lsn to{};
        unsigned times = 0;
    };
    std::map<std::string, last_advance> advances_;
    boot_time next_advance_{};
    // When a slot was first seen waiting for the sync worker at that position.
    std::map<std::pair<std::string, lsn>, boot_time> awaiting_worker_since_;
    std::map<std::string, boot_time> plugins_checked_at_;
    boot_time planned_at_{};
    bool yielding_ = false;
};

}  // namespace repld
