// The checks and the order of a rolling restart, and its journal. The command, its dry run and the
// advice to restart all plan here. Pure.
#pragma once

#include <sys/types.h>

#include <map>
#include <string>
#include <vector>

#include "api/checks.hpp"
#include "api/parameters.hpp"
#include "api/server_facts.hpp"
#include "core/cluster_state.hpp"
#include "core/result.hpp"

namespace repld {

struct restart_node {
    std::string unavailable{};  // why it cannot be restarted; empty: it can, and the rest is known
    node_id upstream = 0;       // that it streams from
    api::server_facts facts{};
    api::next_start next{};
};

struct restart_view {
    const cluster_state* state = nullptr;
    node_id primary = 0;
    std::map<node_id, restart_node> nodes{};  // the data nodes that are in service
    bool pending_only = false;
    bool allow_degraded = false;
    std::vector<node_id> successors{};  // for a planned handover, the best first
};

// What is left to do, in this order. Stored as "restart.json" in the state directory.
struct restart_journal {
    std::vector<node_id> before{};  // standbys
    pid_t postmaster = 0;           // of the primary, if that is to be restarted
    node_id successor = 0;          // 0: the primary is restarted in place
    std::vector<node_id> after{};   // standbys that had to wait for the primary's lower limits

    node_set delayed{};  // recovery_min_apply_delay: they neither catch up nor stream at once
    bool force = false;
    std::string by{};
    nonce pause = 0;  // the number of its pause (R34)
    bool allow_degraded = false;
    bool operator==(const restart_journal&) const = default;

    void fields(auto& field) {
        field.required("before", before);
        field.required("postmaster", postmaster);
        field.required("successor", successor);
        field.required("after", after);
        API_FIELDS(delayed, force, by, pause);
        API_FIELDS_IF_SET(allow_degraded);
    }
};

[[nodiscard]] std::string encode(const restart_journal& journal);
// Error: corrupt.
[[nodiscard]] result<restart_journal> decode_restart_journal(const std::string& text);

struct restart_plan {
    std::vector<api::finding> findings{};
    restart_journal work{};  // without the primary's part
    bool restarts_primary = false;
    std::vector<std::string> lowered{};  // limits that the primary lowers, so it cannot switch over
    std::vector<node_id> candidates{};   // for the switchover, the best first
};

// Precondition: view.nodes has the primary.
[[nodiscard]] restart_plan plan_restart(const restart_view& view);

// The value for `unavailable`, which the caller has set if the node did not answer.
[[nodiscard]] std::string why_not_restartable(const member& standby, const restart_node& node);

}  // namespace repld
