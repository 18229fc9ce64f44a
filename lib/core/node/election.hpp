// This node as a candidate (R5, R19): when it stands, which nodes it asks, when it has won. Whether
// it may lead at all is in eligibility.hpp.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/election_record.hpp"
#include "core/node/fencing.hpp"
#include "core/node/leader.hpp"
#include "core/node/mandate.hpp"
#include "core/node/preference.hpp"
#include "core/node/successor.hpp"
#include "core/node/vote_count.hpp"
#include "core/node/wal_fetcher.hpp"

namespace repld {

class election {
public:
    election(const node_config& config, outbox& out, standing& role, own_server& postgres,
             others& heard, const guard_watch& guard, voter& votes, const rounds& rounds,
             leader& leader, fencing& fencing, objection& objection, const eligibility& eligibility,
             successor& successor, mandate& mandate, const leaving& leaving);

    // A question that comes while this candidate looks at its own server is answered after the
    // look. With the position of an earlier one it would seem to have less WAL, and the asking node
    // would not see that this one goes first (R37). True: `question` is kept.
    bool put_off(const message_received& question);
    // Empty while it looks.
    [[nodiscard]] std::vector<message_received> take_put_off();
    void hear(const envelope& from, const prevote_answer& m);
    void hear(const envelope& from, const promise_answer& m);
    // R10: a leader has given its ballot up.
    void hear(const envelope& from, const release& m);
    // After each look at the own server.
    void look();
    // The own server is cut off from its upstream (R14) for this candidacy.
    [[nodiscard]] bool is_freezing(std::uint64_t task) const {
        return standing_.stands() && candidate_.freeze_task == task;
    }
    void frozen(const server_task& how, const server_task_done& e);
    // False: no fetch of this candidacy was under way.
    bool caught_up(const server_task& how, const server_task_done& e);
    void time_passes();
    void wake(alarm& next) const;
    // In the attempt under way, or in the last one if that has failed.
    [[nodiscard]] node_set awaited() const;
    [[nodiscard]] const std::optional<election_record>& last_won() const { return last_won_; }

private:
    [[nodiscard]] candidacy* candidate();
    [[nodiscard]] bool is_looking() const {
        return standing_.stands() && candidate_.at == candidacy::phase::looking;
    }
    [[nodiscard]] ballot next_ballot() const;
    void consider();
    void ask_owner();
    void start();
    void ask(candidacy& c);
    [[nodiscard]] std::vector<node_id> electorate() const;
    [[nodiscard]] node_set unanswered(const candidacy& c) const;
    [[nodiscard]] boot_time answers_due(const candidacy& c) const;
    void plan_to_ask_again(candidacy& c);
    void ask_again(candidacy& c);
    [[nodiscard]] prevote_request question_of(const candidacy& c) const;
    void freeze_self(candidacy& c);
    void prepare_frozen(candidacy& c);
    void send_prepare(candidacy& c);
    void request_promises(candidacy& c);

    // pre-vote
    [[nodiscard]] std::string refusals(const candidacy& c) const;
    void judge_opinions();
    bool fetch_first(candidacy& c, const cluster_state& known);
    void go_first_or_defer(candidacy& c, const cluster_state& known, bool all_said);
    bool fence_the_silent(const candidacy& c);

    // promises
    void judge_promises();
    void keep_as_member(cluster_state& value);
    void record_win(const candidacy& c, const cluster_state& before, timeline_id timeline);
    [[nodiscard]] std::optional<lsn> replay_target(const cluster_state& basis,
                                                   const wal_position& own) const;
    void resume(const candidacy& c, cluster_state value, const cluster_state& previous);
    void win(const candidacy& c, const accepted_value& basis);

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    standing& standing_;
    own_server& postgres_;
    const server_observation& server_;
    others& others_;
    const guard_watch& guard_;
    voter& voter_;
    const rounds& rounds_;
    leader& leader_;
    fencing& fencing_;
    objection& objection_;
    const eligibility& eligibility_;
    successor& successor_;
    mandate& mandate_;
    const leaving& leaving_;
    vote_count count_;
    preference preference_;
    wal_fetcher missing_;
    candidacy candidate_;
    std::optional<election_record> last_won_;
    std::vector<message_received> put_off_;  // one of each node at most
};

}  // namespace repld
