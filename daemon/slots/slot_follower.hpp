// The standby's side of slot failover: keeps the copies up to date, and hands them to their
// consumers at a promotion.
#pragma once

#include "commands/table.hpp"
#include "postgres/datadir/slot_files.hpp"
#include "slots/slot_access.hpp"
#include "slots/slot_outcome.hpp"

namespace repld {

class slot_follower {
public:
    slot_follower(const node_services& services, slot_store& store);
    void add_commands(command_table& table);

    // For the ranking of candidates: the more, the fewer consumers a promotion would break.
    [[nodiscard]] unsigned readiness() const;
    // For the next start of the server.
    [[nodiscard]] postgres::slots_to_load slots_to_load() const;

    // Asks the former primary how far it got, and restarts the server if that loads missing
    // copies. Errors: the server could not be restarted.
    task<result<void>> prepare_promotion();
    // On a primary: reports what became of each slot, once.
    task<void> finish_promotion();
    // This node has left the cluster.
    task<void> drop_copies();

private:
    task<result<api::sync_slots_response>> sync(api::sync_slots_request request);
    task<result<api::no_fields>> restart_to_load();
    task<result<api::final_slots_response>> final_position(api::final_slots_request request);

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
    void report_drop(const slot_action& step);
    void report_orphans(const server_slots& local);
    task<void> ask_former_primary();
    task<std::string> restart_risk(std::int64_t replay_bytes_max);
    task<void> stage_own_mappings();
    task<result<void>> load_before_promotion();
    task<void> drop_overtaken_copies(lsn wal_end);
    task<void> advance_loaded_copies();
    task<void> complete_copies(slot_session& session, server_slots local, promotion_facts& facts);

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    slot_store& store_;
    slot_session session_;
    std::shared_ptr<bool> following_ = std::make_shared<bool>(false);

    std::optional<api::sync_slots_request> report_;  // the last one, without its files
    postgres::slots_to_load staged_;
    boot_time staged_at_{};
    lsn staged_wal_end_{};  // the primary's, before it read the files
    copy_evidence evidence_;
    pid_t evidence_postmaster_ = 0;
    copy_plan plan_;
    std::map<std::string, std::string> failures_;  // by slot
    slot_names seeding_;                           // seeds that are being created
    struct last_advance {
        lsn to{};
        unsigned times = 0;
    };
    std::map<std::string, last_advance> advances_;
    boot_time next_advance_{};
    std::optional<api::final_slots_response> former_;
    bool was_synchronized_ = false;
};

}  // namespace repld
