// Hands a standby's copies to their consumers at a promotion, and reports the outcome (R48).
#pragma once

#include <functional>

#include "features/slots/slot_follower.hpp"
#include "features/slots/slot_outcome.hpp"

namespace repld {

class slot_promotion {
public:
    slot_promotion(const node_services& services, slot_store& store, slot_follower& follower)
        : node_(services),
          cluster_(services.cluster),
          peers_(services.peers),
          events_(services.events),
          host_(services.host),
          server_(services.server),
          store_(store),
          follower_(follower),
          copies_(follower.copies()) {}
    void add_commands(command_table& table);

    // Asks the former primary how far it got, and restarts the server if that loads missing
    // copies. Errors: the server could not be restarted.
    task<result<void>> prepare_promotion(postgres::server_controller& server);
    // On a primary: reports what became of each slot, once.
    task<void> finish_promotion();
    // On a primary that archives: switches to a new segment, once after its promotion.
    task<void> leave_fork_segment();

    // Tells the cluster of a restart, and returns when commits no longer wait for this standby.
    std::function<task<void>()> announce_restart;
    std::function<void()> cancel_restart;

private:
    task<result<api::no_fields>> restart_to_load();
    task<result<api::final_slots_response>> final_position(api::final_slots_request request);

    task<void> ask_former_primary();
    task<void> expect_left_slots();
    std::string restart_risk(const result<std::string>& answer);
    task<void> stage_own_mappings();
    task<result<void>> load_before_promotion(postgres::server_controller& server);
    task<void> drop_overtaken_copies(lsn wal_end);
    task<void> advance_loaded_copies();
    task<void> complete_copies(slot_session& session, server_slots local, promotion_facts& facts);
    [[nodiscard]] promotion_facts facts_at(wal_position fork, int version) const;
    task<void> drop_obsolete_copies(slot_session& session, const server_slots& local);
    void judge_own_slots();
    void start_early_copies(wal_position end);
    task<void> copy_early(std::string database, std::map<std::string, std::string> names);
    task<void> record_risk(slot_session& session, const server_slots& local, slot_outcome outcome,
                           lsn fork, bool may_hold);

    node_services node_;
    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    slot_store& store_;
    slot_follower& follower_;
    standby_copies& copies_;

    std::optional<api::final_slots_response> former_;
    bool was_synchronized_ = false;
    lsn received_{};  // before the promotion; beyond the fork if the last record was torn
    timeline_id judged_timeline_ = 0;
    std::map<std::string, std::string> early_copies_;  // by slot
    int copying_ = 0;                                  // databases whose early copies are under way
};

}  // namespace repld
