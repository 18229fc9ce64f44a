// The primary's side of slot failover: sends its slots to the standbys, collects their readiness,
// and maintains synchronized_standby_slots.
#pragma once

#include "api/checks.hpp"
#include "api/promotion_concern.hpp"
#include "features/slots/slot_access.hpp"
#include "features/slots/standby_gate.hpp"
#include "node/commands/table.hpp"

namespace repld {

class slot_publisher {
public:
    slot_publisher(const node_services& services, slot_store& store);
    void add_commands(command_table& table);

    // About once a second on a writable primary. Runs no SQL while only repld has slots.
    task<void> publish();
    // This node is not the primary.
    void reset();

    // As of the last answers; empty on a standby.
    [[nodiscard]] std::vector<api::slot_status> status() const;
    // A consumer that polls through SQL leaves its slot inactive nearly all the time.
    [[nodiscard]] bool is_polled(const std::string& slot) const {
        return polled_at_.contains(slot);
    }
    // For `cluster whatif`, on any member.
    task<std::vector<promotion_concern>> concerns(duration limit);

    // Makes that standby (0: every one) advance its copies now, and waits briefly for its answer.
    task<void> refresh(node_id standby_id);
    [[nodiscard]] bool should_wait_for(node_id target) const;
    // Restarts the target if it has copies to load. `proceed` gets the reason for waiting, and
    // returns false to give up.
    task<void> wait_for(node_id target, boot_time deadline,
                        std::function<bool(const std::string&)> proceed);
    // `preview`: a dry run, or a switchover that is only being scheduled.
    void check_switchover(node_id target, bool preview, std::vector<api::finding>& findings) const;

private:
    struct standby {
        bool asked = false;  // and it has not answered yet
        api::sync_slots_response answer{};
        boot_time answered_at{};
        std::map<std::string, copy_state> known{};  // the last answer that named any slot
        slot_names dropped{};                       // of which it no longer has a copy
        std::optional<boot_time> unready_since{};
    };

    [[nodiscard]] bool is_current() const;
    task<result<api::slots_response>> list(api::slots_request request);
    task<void> publish_round(bool urgent);
    [[nodiscard]] bool has_work() const;
    [[nodiscard]] bool is_idle() const;
    [[nodiscard]] slot_names dropped_slots(const slot_names& present) const;
    task<bool> survey();
    void note_polls(const server_slots& current);
    task<void> update_gate();
    task<void> log_snapshot();
    [[nodiscard]] std::uint32_t held_xmin(node_id id) const;
    [[nodiscard]] api::sync_slots_request report_for(node_id id, bool urgent) const;
    task<bool> attach_files(api::sync_slots_request& request, slot_names wanted);
    task<void> send(node_id id, api::sync_slots_request request);
    [[nodiscard]] copy_state state_of(node_id id, const slot_info& slot) const;
    void warn_of_standbys(std::vector<diagnostic>& found);
    void warn_of_idle_slots(std::vector<diagnostic>& found);

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    slot_store& store_;
    slot_session session_;
    std::shared_ptr<bool> publishing_ = std::make_shared<bool>(false);
    change_signal changes_;

    term_number term_ = 0;
    server_slots local_;
    boot_time surveyed_at_{};
    boot_time changed_at_{};                      // the WAL, a slot or a standby's answer
    std::vector<postgres::slot_facts> observed_;  // by the server's monitor, at the last survey
    lsn observed_wal_end_{};
    std::vector<slot_info> slots_;  // the permanent ones of other programs
    std::map<std::string, boot_time> first_seen_;
    std::map<std::string, boot_time> idle_since_;
    std::map<std::string, boot_time> polled_at_;
    std::map<node_id, standby> standbys_;
    standby_gate gate_;
    slot_names synchronized_;
    std::map<node_id, std::int64_t> synchronized_until_ms_;
    boot_time next_snapshot_{};
};

}  // namespace repld
