// The own PostgreSQL of a node that does not lead: fenced when it is writable, started when it is
// stopped, pointed at the leader (R18), rejoined when its history left the cluster's.
#pragma once

#include <optional>
#include <string>

#include "core/node/leader.hpp"
#include "core/node/rejoin.hpp"
#include "core/node/successor.hpp"
#include "core/node/upstream_link.hpp"
#include "core/rejoin_outlook.hpp"

namespace repld {

class keeper {
public:
    keeper(const node_config& config, outbox& out, standing& role, own_server& postgres,
           const others& heard, guard_watch& guard, const voter& votes, const identity& identity,
           leaving& leaving, leader& leader, successor& successor);

    // After each look at it.
    void look();
    void time_passes();
    void fence_if_writable();
    void finish_leaving();

    void ended(const server_task& task, const server_task_done& e);
    // It is cut off from its upstream, to be copied afresh.
    [[nodiscard]] bool is_freezing(std::uint64_t task) const { return rejoin_.is_freezing(task); }
    void frozen(const server_task_done& e) { rejoin_.frozen(e); }

    // R27
    void hear(const envelope& from, const upstream_question& m) { upstream_.hear(from, m); }
    void hear(const envelope& from, const upstream_answer& m) { upstream_.hear(from, m); }
    void show(node_view& v) const;

    // The next step for a command, and taking it.
    [[nodiscard]] rejoin_outlook outlook(const rejoin_now& wish) const;
    void request(std::uint64_t id, const rejoin_now& r);
    void wake(alarm& next) const;

private:
    void fenced(const server_task_done& e);
    void started(const server_task_done& e);
    void pointed(const follow_upstream& task, const server_task_done& e);
    void rejoined(const rejoin_server& task, const server_task_done& e);
    void verified(const verify_wal& task, const server_task_done& e);
    void point_at(node_id upstream);
    [[nodiscard]] bool needs_proof() const;
    void verify();
    // `wish`: the command that asks; null: none does.
    [[nodiscard]] standby_facts gather_facts(const rejoin_now* wish) const;
    [[nodiscard]] wal_history history() const;
    [[nodiscard]] wal_position fork_point() const;
    [[nodiscard]] std::string describe(const standby_step& step) const;
    void take(const standby_step& step);
    void wait(const standby_step& step);
    void note_streaming();
    void repair(const standby_step& step);
    void begin_repair(const standby_step& step);
    bool leave_dead_end(const cluster_state& known);
    void end_waiting();
    void stay_down();
    [[nodiscard]] bool waits_in_vain() const;
    [[nodiscard]] bool lacks_for_good() const;
    void distrust_strayed();
    bool fence_marked();
    [[nodiscard]] bool is_starting() const;
    [[nodiscard]] bool cannot_confirm() const;
    [[nodiscard]] std::optional<std::string> why_not_rejoin() const;

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    standing& standing_;
    own_server& postgres_;
    const server_observation& server_;
    const others& others_;
    const std::optional<contact>& followed_;
    guard_watch& guard_;
    const voter& voter_;
    const identity& identity_;
    leaving& leaving_;
    leader& leader_;
    successor& successor_;

    upstream_link upstream_;
    rejoin rejoin_;

    unsigned start_failures_ = 0, rejoin_failures_ = 0;
    std::optional<server_task_done> failed_start_, failed_rejoin_;  // until they are overcome
    bool timeline_released_ = false;  // it was started again for that, and has not streamed since
    wal_match paused_primary_ = wal_match::unneeded;  // at the last look
    // Pointed at its upstream, it does not stream since then.
    std::optional<boot_time> stalled_since_;
    std::optional<ballot> left_dead_end_;  // started again under this lead; has not streamed since
    std::optional<wal_position> restarted_at_;  // at the last start that is tried only once
    boot_time not_before_{};                    // of the next step under `led_under_`
    ballot led_under_{};
    boot_time retry_at_{};     // after a failed rejoin
    boot_time fence_again_{};  // after a fence without a lease that failed
};

}  // namespace repld
