// The arithmetic of synchronous mode (R20, R21): plain functions over S, q and PostgreSQL's rule.
//
// A commit is held by the primary and k' of S'. It is found again by every election that asks q of
// S as long as q + k' >= |S u S'|: of the |S u S'| nodes, 1 + k' hold it (the primary is one of S),
// and q of them cannot all be among the others.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/cluster_state.hpp"
#include "core/quorum.hpp"
#include "core/server.hpp"

namespace repld {

// (T, k): the set that the steps of R21 lead to. `members` contains the primary.
struct sync_target {
    node_set members;
    unsigned needed = 0;
    bool asks_all = false;  // q stays at |S| (R34)
    bool operator==(const sync_target&) const = default;
};

// R20 as a formula. A hold acknowledges nothing, so it covers every set.
[[nodiscard]] bool covers(const synchronous_set& set, const commit_rule& rule, node_id primary);

// R34: an operator's pause is in effect and `strict` is off. Elections then need all of S, so the
// primary may stop waiting for its standbys without a majority.
[[nodiscard]] bool may_continue_alone(const cluster_state& state);
// The number of standbys that commits wait for, according to the register.
[[nodiscard]] unsigned required_standbys(const cluster_state& state);

// The outcome of asking S: won with q, lost when q can no longer be reached.
[[nodiscard]] tally count_sync(const synchronous_set& set,
                               const std::function<ballot_answer(node_id)>& answer);

// PostgreSQL's rule for a register value, independent of the rule before: S without the primary,
// and at least |S| - q of them; `at_least` more than that where fewer would be a loss.
[[nodiscard]] commit_rule matching_rule(const synchronous_set& set, node_id primary,
                                        unsigned at_least = 0);

// The next step from (register, rule in effect) to the target.
struct sync_step {
    enum class kind { done, change_register, change_rule, wait_for_flush };
    kind what = kind::done;
    synchronous_set set;  // change_register, and the one after wait_for_flush
    commit_rule rule;     // change_rule
};
[[nodiscard]] sync_step next_step(const synchronous_set& set, const commit_rule& in_effect,
                                  const sync_target& target, node_id primary);

// R38: the set that elects the target of a switchover. A standby outside S enters it by step 1 of
// R21, which needs no change to PostgreSQL's list. Nothing if that standby must stay outside.
[[nodiscard]] std::optional<synchronous_set> with_successor(synchronous_set set,
                                                            const member& successor);

// One data node beside the primary, as the leader sees it.
struct standby_choice {
    node_id id = 0;
    int priority = 100;
    bool streaming = false;  // sync_verdict::confirms
    bool gone = false;       // sync_verdict::left_out
    bool cascades = false;   // it is to stream from another standby (R27)
    bool remote = false;     // R45: `survive = location`, and it is not in the primary's location
    bool lags = false;       // it streams more than max_lag behind
    bool caught_up = false;
};

// The standbys that should be synchronous now, for `synchronous = wanted` (> 0). Members of the
// present set stay until they are gone. There are at most 2 * wanted standbys, so that S survives
// as many failures as commits wait for standbys. With `strict` commits always wait for `wanted`
// standbys, even if there are fewer. Otherwise they wait for those that are left, in the end for
// none. A standby with another standby as its upstream is a member only while the others are too
// few (R27). If any standby is `remote`, every commit needs a remote one while that is possible
// (R45).
[[nodiscard]] sync_target choose_target(node_id primary, unsigned wanted, bool strict,
                                        const std::vector<standby_choice>& others,
                                        const std::optional<synchronous_set>& present);

// The nodes that an election or a commit needs: "n1", "both n1 and n2", "any 1 of n2, n3".
[[nodiscard]] std::string describe(const synchronous_set& set, const cluster_state& state);
[[nodiscard]] std::string describe(const commit_rule& rule, const cluster_state& state);

}  // namespace repld
