// This host's PostgreSQL as the node knows it, and the one task that is under way on it: a newer
// task ends the older.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "core/node/outbox.hpp"

namespace repld {

class own_server {
public:
    own_server(const node_config& config, outbox& out);

    [[nodiscard]] const server_observation& seen() const { return seen_; }
    // `leads`: this node leads. A person may have restored its server, whose timeline then counts
    // although the register did not give it out.
    void see(const server_observation& seen, bool leads);
    // A new value was accepted. By it the server's timeline may belong to another node.
    void hear_value();
    // A person has just shut it down and may start it again. Of two starts at one time one fails.
    [[nodiscard]] bool is_left_to_person() const { return out_.now() < left_to_person_until_; }
    // After a switchover or a failover it has no primary to follow yet.
    void stay_down(duration length) { stays_down_until_ = out_.now() + length; }
    [[nodiscard]] bool stays_down() const { return out_.now() < stays_down_until_; }
    // R15: after a handover whose election needs this node's vote. A starting server has none.
    void stay_down_to_vote(duration length) { votes_until_ = out_.now() + length; }
    [[nodiscard]] bool waits_to_vote() const;
    // It waits to vote, and its last processes have yet to be seen gone.
    [[nodiscard]] bool is_about_to_vote() const;
    // R15: it has been down for longer than a restart takes, and no start is advancing.
    [[nodiscard]] bool is_out_of_order() const;
    // R35: it is a former primary, and will soon know the end of its WAL or be up with it.
    [[nodiscard]] bool recovers() const;
    // R58: it is down, and stays so until this node has the lease again or another node leads.
    [[nodiscard]] bool awaits_lease(const cluster_state& known) const;

    // --- the task
    std::uint64_t run(server_task what, std::uint64_t after = 0);
    // `told` is called before each task, because a new task ends the one under way.
    void tell_before_tasks(std::function<void()> told) { before_tasks_ = std::move(told); }
    // A verification changes nothing, and gives way to any other task.
    [[nodiscard]] bool is_busy() const { return running_ && doing<verify_wal>() == nullptr; }
    template <class Task>
    [[nodiscard]] const Task* doing() const {
        return running_ ? std::get_if<Task>(&*running_) : nullptr;
    }
    [[nodiscard]] std::uint64_t task() const { return task_; }
    [[nodiscard]] duration task_age() const { return out_.now() - task_begun_at_; }
    // Of a server that is starting: since its recovery has last advanced.
    [[nodiscard]] duration start_stalled_for() const { return out_.now() - start_advanced_at_; }
    // Since it was last seen as a standby or a primary.
    [[nodiscard]] duration unavailable_for() const { return out_.now() - ran_at_; }
    // R42: whether it has been seen stalled, or waiting for its disk, within that time.
    [[nodiscard]] bool was_stalled(duration within) const;
    [[nodiscard]] bool waited_for_disk(duration within) const;
    // Of a primary, also where that is no position that could count as confirmed. 0: unknown.
    [[nodiscard]] lsn wal_end() const { return wal_end_; }
    // The task that has ended; nothing when a newer task had already replaced it.
    [[nodiscard]] std::optional<server_task> end(const server_task_done& e);
    void abandon();
    // The upstream that the task under way will set; 0: none.
    [[nodiscard]] node_id pointed_at_by_task() const;

    // --- the result of a task, until the next look
    void cut_off();
    void cut_off(const std::optional<wal_position>& end);
    void freeze(const std::optional<wal_position>& end);  // R14, for a promise
    void freeze_early(const std::optional<wal_position>& end);
    void stop() { seen_.state = server_state::stopped; }
    void stop_for_good(const std::optional<wal_position>& left = {});
    void start();
    void point_at(node_id upstream) {
        seen_.upstream = upstream;
        seen_.wal_gone = false;  // that was the previous upstream
    }
    void change();
    void shut_down();
    void note_unlogged(bool kept) { seen_.keeps_unlogged = kept; }
    void distrust(std::string why);

    // A look or a freeze has just shown a standby that receives nothing. The next look would tell
    // the same position.
    [[nodiscard]] bool is_at_rest() const;
    // Precondition: it has no position.
    [[nodiscard]] std::string why_no_position() const;
    // R14: an early freeze has ended in this very moment, and told the position.
    [[nodiscard]] bool is_just_frozen() const;

    // R14: a freeze has just failed for lack of disk space.
    [[nodiscard]] bool cannot_detach() const { return out_.now() < disk_full_until_; }
    // R14: it may still receive WAL from another node than that leader.
    [[nodiscard]] bool must_freeze(node_id for_leader) const;

    // --- the part of its WAL that counts
    // Its server has written on a timeline of another node. That WAL looks like the cluster's
    // (R26).
    [[nodiscard]] bool strayed_by(const cluster_state& known) const;
    [[nodiscard]] bool strayed() const;
    // R26: its WAL on an assigned timeline may stem from another promotion to that number.
    [[nodiscard]] bool unproven_by(const cluster_state& known) const;
    [[nodiscard]] bool unproven() const;
    // R26: its WAL is the cluster's, and it gets more from `source` only. Nothing waits for the
    // disk: WAL that arrives without the record is unproven, which errs on the safe side.
    void note_source(node_id source, timeline_id up_to);
    [[nodiscard]] const std::optional<std::string>& foreign() const { return foreign_; }
    [[nodiscard]] bool holds_nothing() const;
    [[nodiscard]] wal_position worth(const wal_position& position) const;
    [[nodiscard]] std::optional<wal_position> own_worth() const;
    // R43: how far its WAL is known to go, also while the server is down or starting.
    [[nodiscard]] std::optional<wal_position> held() const;
    // R15: the end of the WAL on its disk while it is down, if that WAL is the cluster's.
    [[nodiscard]] std::optional<wal_position> stored_position() const;
    // R54: where its WAL once ended, if it ends earlier now; otherwise invalid.
    [[nodiscard]] wal_position shrunk_from() const;
    void note_flushed(const wal_position& end);

    // --- R25: whether its earlier data still count; on disk with the next write
    // Its data are replaced, or have changed without repld.
    void void_data() {
        out_.change().voided = out_.random();
        out_.change().flushed = {};
    }
    void undo_void(nonce before) { out_.change().voided = before; }
    // The data may have gone back together with the state (R24).
    void doubt_data() { out_.change().data_unsure = true; }
    [[nodiscard]] bool is_unsure() const;
    // It is elected, so no node has WAL that it lacks.
    void trust_data();
    // `heard_by_leader`: the number of the last loss that the leader has heard of.
    void forget_void(const cluster_state& agreed, nonce heard_by_leader);

    // --- R41: data from an earlier era
    // An operator has let this node join, and the join has checked its data.
    void join(wal_origin found);
    // Precondition: the accepted value is still that of the earlier era.
    void enter_era(const cluster_state& later);
    // The data is known to be of the current era.
    void leave_old_era();

    // R56: it cannot start or has to be repaired, so no commit should wait for it.
    void see_unable(bool unable) { unable_ = unable; }
    [[nodiscard]] bool cannot_confirm() const { return unable_ || durable_.rejoining; }

    // The explanation for people.
    void explain(std::string text) { note_ = std::move(text); }
    [[nodiscard]] const std::string& explanation() const { return note_; }

    void wake(alarm& next) const {
        next.at(left_to_person_until_);
        next.at(stays_down_until_);
        next.at(votes_until_);
    }

private:
    void judge_timeline();  // R26
    void note_shown();
    void record(const wal_origin& origin);
    [[nodiscard]] bool votes_while_stopped() const;
    [[nodiscard]] bool counts_from_disk(const wal_position& end) const;

    const node_config& config_;
    outbox& out_;
    const durable_state& durable_;
    server_observation seen_;
    std::optional<boot_time> seen_at_, frozen_at_;
    bool stopped_frozen_ = false;  // it is stopped and its configuration names no upstream
    std::uint64_t task_ = 0;       // number of the last task given
    std::optional<server_task> running_;
    std::function<void()> before_tasks_;
    boot_time left_to_person_until_{}, stays_down_until_{}, votes_until_{}, advanced_at_{};
    boot_time task_begun_at_{}, start_advanced_at_{}, disk_full_until_{};
    std::optional<boot_time> stalled_at_, disk_wait_at_;
    lsn wal_end_{};
    boot_time ran_at_ = out_.now();
    boot_time reads_wal_until_{};  // after a hang: the time allowed for finding the end of its WAL
    std::optional<std::string> foreign_;  // why its data is not this cluster's
    std::optional<wal_position> last_worth_;
    std::string note_;
    bool joining_ = false;
    bool has_data_ = true;
    bool unable_ = false;
};

}  // namespace repld
