// What a node that is not the primary does next with its server (P7). The automatic path, `node
// rejoin`, its dry run and `cluster explain` all ask here, and nothing else advises a rewind or a
// clone. Pure.
#pragma once

#include <string>

#include "core/error.hpp"
#include "core/server.hpp"
#include "core/settings.hpp"

namespace repld {

// How a standby's WAL relates to the cluster's history.
enum class wal_history { unknown, newer_primary, before_upgrade, shared, past_restore, diverged };

struct standby_facts {
    server_state server = server_state::unknown;
    wal_history history = wal_history::unknown;
    error_kind fault = error_kind::other;  // observed, or of the last failed start or rejoin
    rejoin_policy allowed = rejoin_policy::rewind;
    bool requested = false;  // by a command
    bool clone_requested = false;
    bool has_primary = false;  // and its latest cluster state
    bool paused = false;
    bool drained = false;  // R46
    bool leaving = false;  // and neither a vote nor a commit depends on it

    enum class link_state { none, elsewhere, chosen };
    link_state link = link_state::none;  // where primary_conninfo points
    bool upstream_chosen = false;        // R27
    bool streaming = false;
    bool needs_restart = false;
    bool pinned = false;  // by recovery_target_timeline

    bool foreign = false;     // another database
    bool strayed = false;     // R26
    bool unverified = false;  // R26
    bool wal_gone = false;    // the primary cannot supply the WAL that it needs
    bool cannot_rewind = false;
    bool rejoining = false;     // R25: a rejoin has begun and not ended
    bool old_era = false;       // R41
    bool exhausted = false;     // R25: automatic repairs have not helped
    bool has_lost_wal = false;  // R55

    // R34: the paused primary may have come back with older data.
    wal_match paused_primary = wal_match::unneeded;
    bool points_at_primary = false;
    bool primary_is_silent = false;  // its daemon, and this node has promised nobody else
};

enum class step_action { none, wait, start, detach, verify, follow, rewind, clone };

enum class step_cause {
    streaming,
    not_streaming,
    not_running,
    unresponsive,
    may_be_writable,
    needs_restart,
    pinned,
    no_primary,
    no_upstream,
    drained,
    leaving,
    unverified,
    unmatched,
    no_position,
    newer_primary,
    upgrade_pending,
    requested,
    interrupted,
    diverged,
    cannot_rewind,
    past_restore,
    wal_removed,
    wal_lost,
    strayed,
    foreign
};

// Why a rewind or a clone waits for an operator.
enum class step_hold { none, setting, old_era, exhausted, confirmation, lost_commits };

struct standby_step {
    step_action action = step_action::wait;
    step_cause cause = step_cause::no_primary;
    step_hold hold = step_hold::none;
    rejoin_policy allowed = rejoin_policy::follow;  // with a rewind: whether a clone may follow it
    // What keeps the step from working. It only leads to advice: it may have been fixed since.
    error_kind fault = error_kind::other;
};

inline constexpr const char* accept_loss_command = "replctl cluster resume --accept-data-loss";

[[nodiscard]] standby_step decide_next_step(const standby_facts& facts);

[[nodiscard]] bool clones_after_failed_rewind(rejoin_policy allowed, bool half_rewound,
                                              error_kind cause);

struct advice_facts {
    std::string node{};  // names
    std::string primary{};
    bool offers_last_resort = false;  // the cause is unknown, and an operator asks for the options
    bool has_room = true;             // for a second copy of the data
    std::string delta_restore{};      // a clone command that works in place
    bool commits_need_it = false;     // a clone is refused without --force
};

// Completes the description of the cause of a held step. Precondition: it is held.
[[nodiscard]] std::string describe_hold(const standby_step& step, const advice_facts& facts);
// The command in that advice, without "replctl". Empty: it names no repair.
[[nodiscard]] std::string advised_repair(const standby_step& step, const advice_facts& facts);
// Whole sentences. Empty: no repair is known to be needed.
[[nodiscard]] std::string advise_repair(const standby_step& step, const advice_facts& facts);

}  // namespace repld
