// One member of the cluster: the rules of docs/design as a value that is fed events and returns
// actions. No I/O, no clock, no log; the same state, time and event give the same actions.
//
// The caller's duties, in this order, for every action list:
//   1. `persist`: write the state durably, then feed `disk_done`. Actions that rely on it are
//      not in the list yet: the node holds them back until then (R1).
//   2. `send`: hand the message to the link of that peer; a failed send is forgotten.
//   3. `run_server_task`: carry it out, then feed `server_task_done` with the same number. A new
//      task ends the one before it; a result of an ended task is ignored.
//   4. `observe_now`: look at PostgreSQL and feed `server_seen`.
//   5. `guard_order`: pass it to the guard, feed `guard_done` with its answer, or when it is dead.
//   6. `run_fence_command`: run it, feed `fence_command_done`.
//   7. `judge_promotion`: ask the owner's command, feed `promotion_judged`.
// `tick` is fed at next_deadline() at the latest. `now` never goes back.
//
// The node itself hands events on; its parts decide. Each part knows those above it in the list of
// members below, and only by their functions. The README has the part for each decision.
#pragma once

#include <optional>
#include <vector>

#include "core/action.hpp"
#include "core/event.hpp"
#include "core/node/election.hpp"
#include "core/node/entry.hpp"
#include "core/node/eras.hpp"
#include "core/node/keeper.hpp"
#include "core/node/server_requests.hpp"
#include "core/node_config.hpp"
#include "core/node_view.hpp"
#include "core/readiness.hpp"
#include "core/rejoin_outlook.hpp"
#include "core/remedy.hpp"

namespace repld {

class node {
public:
    // `durable` is the state on the disk. Without a file it has only the identity.
    node(node_config config, durable_state durable, boot_time now);
    node(const node&) = delete;
    node& operator=(const node&) = delete;

    // To be called once, before any step.
    std::vector<action> start(boot_time now);
    std::vector<action> step(boot_time now, const event& e);

    [[nodiscard]] boot_time next_deadline() const;
    [[nodiscard]] const durable_state& durable() const { return out_.durable(); }
    // The newest value this node knows; nothing before it has heard of one.
    [[nodiscard]] const cluster_state* state() const { return durable().state(); }
    [[nodiscard]] node_view view() const;
    // This node's input to recommend().
    [[nodiscard]] node_report report() const;
    // This node's input to forecast_loss(), except for what only the daemon knows.
    [[nodiscard]] readiness report_readiness() const;
    // The last election that this node has won since its start.
    [[nodiscard]] const std::optional<election_record>& last_election() const {
        return election_.last_won();
    }
    [[nodiscard]] bool is_leader() const { return standing_.leads(); }
    [[nodiscard]] const pace& speeds() const { return out_.speeds(); }
    // Some messages, such as a release, still wait for the disk or the guard.
    [[nodiscard]] bool withholds_actions() const {
        return out_.withholds_actions() || guard_.withholds_actions();
    }
    // Leader only: the end of the lease, by this host's clock (R8).
    [[nodiscard]] std::optional<boot_time> lease_end() const { return rounds_.lease_end(); }
    // Leader only: whether that node answers its rounds.
    [[nodiscard]] bool is_answered_by(node_id id) const { return rounds_.answered_lately(id); }
    [[nodiscard]] const server_observation& server() const { return postgres_.seen(); }
    [[nodiscard]] bool starts_standby() const {
        return postgres_.doing<start_standby>() != nullptr;
    }
    // The reason against a forced quorum without the named nodes now; nothing: it is allowed.
    [[nodiscard]] std::optional<error> why_not_force(const force_quorum& r) const {
        return mandate_.why_not(r);
    }
    // For a start of PostgreSQL that is not this daemon's (R32). `now` is not before
    // the last step's; feed a tick first, so that a clock that jumped is noticed (R12).
    [[nodiscard]] start_verdict may_start(boot_time now) const;
    [[nodiscard]] rejoin_outlook outlook(const rejoin_now& wish) const {
        return keeper_.outlook(wish);
    }

private:
    void drain();
    void time_passes();
    void begin_requested();

    void handle(const tick& e) { leader_.hear(e); }
    void handle(const message_received& e);
    void handle(const disk_done& e);
    void handle(const server_seen& e);
    void handle(const server_task_done& e);
    void handle(const operator_request& e);
    void handle(const guard_done& e);
    void handle(const link_opened& e);
    void handle(const link_measured& e);
    void handle(const fence_command_done& e) { fencing_.done(e); }
    void handle(const promotion_judged& e) { objection_.hear(e); }
    void handle(const replaced_after_force& e) { eras_.hear(e); }
    void handle(const cluster_continued& e);

    void hand_on(const message_received& m);
    void hand_on(const server_task& ended, const server_task_done& e);
    void cut_off(const server_task& how, const server_task_done& e);
    void hear_leader(const ballot& under);
    void answer_put_off();
    void give_up(const action& what, const std::string& why);
    [[nodiscard]] start_verdict may_start_as_primary(boot_time now) const;
    [[nodiscard]] std::string state_text(const node_view& v) const;

    node_config config_;
    outbox out_;
    standing standing_;
    guard_watch guard_;
    own_server postgres_;
    others others_;
    voter voter_;
    pause_record pause_;
    rounds rounds_;
    reign reign_;
    identity identity_;
    eras eras_;
    leaving leaving_;
    leader leader_;
    fencing fencing_;
    objection objection_;
    eligibility eligibility_;
    successor successor_;
    mandate mandate_;
    election election_;
    keeper keeper_;
    server_requests requests_;
    entry entry_;
};

}  // namespace repld
