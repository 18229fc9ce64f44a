// Hands a standby's copies to their consumers at a promotion, and reports the outcome (R48).
#pragma once

#include <functional>

#include "features/slots/slot_follower.hpp"
#include "features/slots/slot_hold.hpp"
#include "features/slots/slot_outcome.hpp"

namespace repld {

class slot_promotion {
public:
    slot_promotion(const node_services& services, slot_store& store, slot_follower& follower,
                   slot_holder& holder)
        : cluster_(services.cluster),
          peers_(services.peers),
          events_(services.events),
          host_(services.host),
          server_(services.server),
          store_(store),
          follower_(follower),
          holder_(holder),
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
    task<result<void>> prepare_copies(postgres::server_controller& server);
    std::string restart_risk(const result<std::string>& answer);
    task<void> stage_own_mappings();
    task<result<void>> load_before_promotion(postgres::server_controller& server);
    task<void> drop_overtaken_copies(lsn wal_end);
    task<void> advance_loaded_copies();
    task<void> complete_copies(slot_session& session, server_slots local, promotion_facts& facts);
    [[nodiscard]] promotion_facts facts_at(wal_position fork, int version) const;
    task<void> drop_obsolete_copies(slot_session& session, const server_slots& local);
    void judge_own_slots();
    task<void> shut_out_consumers();
    [[nodiscard]] slot_outcome outcome_of(const std::string& name, const server_slots& local,
                                          promotion_facts& facts) const;
    task<void> hand_over(slot_session& session, server_slots local, promotion_facts facts,
                         lsn fork);

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    slot_store& store_;
    slot_follower& follower_;
    slot_holder& holder_;
    standby_copies& copies_;

    std::optional<api::final_slots_response> former_;
    bool was_synchronized_ = false;
    lsn received_{};  // before the promotion; beyond the fork if the last record was torn
    timeline_id judged_timeline_ = 0;
    slot_names absent_;  // logical slots of which it had no copy before the promotion
};

}  // namespace repld
