// The leader's record of each standby between observations. It gathers the facts for R56, and asks
// for an observation or a round when commits may be waiting for the answer.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "core/node/others.hpp"
#include "core/node/rounds.hpp"
#include "core/standby_progress.hpp"
#include "core/sync_set.hpp"
#include "core/sync_verdict.hpp"

namespace repld {

class standby_watch {
public:
    standby_watch(const node_config& config, outbox& out, const own_server& postgres,
                  const others& heard, rounds& rounds);

    // A lead begins.
    void begin();
    // After begin(), if the lead was won in an election that adopted the value `previous`.
    void succeed(const cluster_state& previous);
    // Precondition: the server is a primary, and its WAL ends at `end`.
    void look(const std::optional<commit_rule>& in_effect, lsn end);
    // The input of choose_target(). Precondition: a value is committed.
    [[nodiscard]] std::vector<standby_choice> judge(const commit_rule& in_effect);
    // Before a promotion: true if the only standby is a failed primary, and R56 leaves it out.
    [[nodiscard]] bool leaves_out_only_standby();
    [[nodiscard]] bool is_stalled(node_id standby) const;
    void wake(alarm& next) const;

private:
    struct connection {
        backlog_watch backlog, replay_backlog;
        reach_watch flushed;
        flush_progress replayed;
        bool blocks = false;  // as in sync_facts
    };
    struct record {
        std::optional<standby_seen> seen;  // at the last observation
        flush_progress progress;           // outlasts a connection while it is stalled
        connection link;
        std::optional<boot_time> away_since;
        // For a member of S that has not streamed since the election: until when it may have
        // confirmed the previous primary's commits.
        std::optional<boot_time> inherited;
        sync_facts::predecessor was_primary = sync_facts::predecessor::no;
        bool left_out = false;  // by the last verdict, so it has to catch up even if it is in S
        lsn admitted_at{};      // the primary's end of WAL at its last verdict as a non-member
    };

    [[nodiscard]] std::optional<standby_seen> find_sender(node_id id) const;
    void find_blocked_replay(const std::optional<commit_rule>& in_effect);
    [[nodiscard]] sync_facts gather_facts(node_id id, record& its);
    [[nodiscard]] boot_time silent_since(node_id id, const record& its) const;
    void look_at(boot_time due);

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const server_observation& server_;
    const others& others_;
    rounds& rounds_;

    std::map<node_id, record> records_;
    boot_time looked_at_{};
    lsn end_{};
    // Earlier ends of the primary's WAL. A standby's report is no older than the first one.
    lsn end_before_reports_{}, sampled_end_{};
    boot_time sampled_at_{};
    boot_time look_requested_{};
    boot_time commit_due_{};  // when the oldest waiting commit reaches a limit; 0: none waits
    boot_time next_look_{};   // while a standby is catching up or awaited; 0: none is
};

}  // namespace repld
