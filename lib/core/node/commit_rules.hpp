// The leader keeps the rule by which PostgreSQL acknowledges commits: R20 before the promotion, the
// three steps of R21, data that went back (R25), and the commit hold of asynchronous mode (R28).
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "core/node/others.hpp"
#include "core/node/reign.hpp"
#include "core/node/standby_watch.hpp"
#include "core/sync_set.hpp"

namespace repld {

class commit_rules {
public:
    commit_rules(const node_config& config, outbox& out, own_server& postgres, const others& heard,
                 rounds& rounds, reign& reign);

    // A lead begins. `uncertain`: the previous daemon may have left a change half-done.
    void begin(bool uncertain);
    // After begin(), if the lead was won in an election that adopted the value `previous`.
    void succeed(const cluster_state& previous) { standbys_.succeed(previous); }
    // The server was started again: the rule is read anew.
    void forget() { in_effect_.reset(); }
    // After each look at the server: how far the standbys are.
    void look();
    [[nodiscard]] bool is_stalled(node_id standby) const { return standbys_.is_stalled(standby); }
    // R42: how long commits have waited for absent standbys under a rule that cannot be changed.
    [[nodiscard]] duration stuck_for() const { return stuck_ ? now_ - stuck_->since : duration(); }

    // R20: a promoted server acknowledges commits by its configuration, so that must be right
    // before. False: it is being changed.
    [[nodiscard]] bool fits_promotion();
    // A change has begun, and has not been seen in effect.
    [[nodiscard]] bool is_changing() const { return uncertain_; }
    // True when the new rule is in effect.
    bool done(const set_commit_rule& task, const server_task_done& e);
    // Asynchronous mode: commits wait for nothing, or all of them are held.
    void keep_asynchronous();
    // The next step towards the rule that fits the settings and the present standbys.
    void keep();
    // R34: the same for a paused primary that cannot change the register.
    void keep_without_majority();
    // Whether PostgreSQL's list may have this name for another node than `id`.
    [[nodiscard]] bool lists_as_another(const std::string& name, node_id id) const;
    // R28: two rounds in a row have found no majority.
    [[nodiscard]] bool should_hold() const;
    // R38: whether a server that starts now may acknowledge commits. Where they are held without a
    // majority, one must have answered a round that was sent at `since` or later.
    [[nodiscard]] bool may_acknowledge(boot_time since) const;
    void wake(alarm& next) const;

private:
    [[nodiscard]] static unsigned least_needed(const cluster_state& value);
    void begin_change(const commit_rule& rule);
    [[nodiscard]] bool holds_without_majority() const;
    [[nodiscard]] boot_time hold_due() const;
    bool readmit_voided();
    [[nodiscard]] bool has_outdated_names() const;
    [[nodiscard]] bool is_edited() const;
    bool undo_edit();
    void watch_stuck();
    void find_confirmed();
    void announce_degradation(const commit_rule& rule);
    [[nodiscard]] bool may_change_rule() const;
    bool keep_owners_list(const std::vector<standby_choice>& choices);
    void change_rule(const commit_rule& rule);
    [[nodiscard]] bool target_has_flushed(const sync_target& target) const;
    void take_step(const sync_step& step, const sync_target& target);

    const node_config& config_;
    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    own_server& postgres_;
    const server_observation& server_;
    rounds& rounds_;
    reign& reign_;
    standby_watch standbys_;

    std::optional<commit_rule> in_effect_;  // nothing: not known, as in a new reign
    bool uncertain_ = false;   // a change was begun, or another daemon may have begun one
    bool seen_since_ = false;  // PostgreSQL was looked at after it came into effect
    lsn since_{};              // WAL end, read after it came into effect (L0)
    boot_time not_before_{};   // after a failed change
    std::optional<unsigned> degraded_to_;  // announced last; nothing: it is not degraded
    bool local_told_ = false;              // R45
    bool fails_ = false;  // a change has failed, and the rule is not yet the intended one
    struct blockage {
        boot_time since;
        wal_position at;
    };
    std::optional<blockage> stuck_;
    // The names of the standbys in the last rule that was set, and in the one being set.
    std::map<std::string, node_id> listed_, listing_;
};

}  // namespace repld
