// The checks before a switchover (R38): pure, from the reports of the daemons. All of them are made
// and reported, each with its finding. The core has conditions of its own.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/cluster_state.hpp"
#include "core/time.hpp"
#include "policy/switchover_basis.hpp"
#include "server/inspect/server_checks.hpp"

namespace repld {

struct switchover_view : switchover_basis {
    // Since the target's daemon last said that it starts its server, or was last heard before its
    // link broke; nothing: neither was seen.
    std::optional<duration> to_started_for{};
    // Why the old primary could not stream from it afterwards; empty: it could.
    std::string to_refuses{};
    std::string wrong_address{};  // the target's leads to another server; empty: it does not
    // Why the wait for the target's replay was given up; empty: it was not.
    std::string replay_obstacle{};
    // In the files of the old primary, which is stopped and started again.
    std::vector<diagnostic> file_errors{};
    std::map<node_id, diagnostic> wrong_programs{};  // postgres.bin_directory of the two nodes
    std::vector<finding> differences{};              // between the configurations of the two nodes
    std::map<node_id, api::server_facts> facts;      // of the data nodes
};

// Whether the target may be able to take over in a moment. After the start of the primary's daemon,
// and after an election, the links, the lease and the standbys come back one after the other; and
// so does a standby whose server is being started. `leading_for`: by the present daemon of the
// primary.
[[nodiscard]] bool may_come_back(const switchover_view& view, duration leading_for);
// The target has a backlog that waiting would reduce.
[[nodiscard]] bool should_catch_up(const api::server_facts& facts);
[[nodiscard]] std::vector<finding> check_switchover(const switchover_view& view);

}  // namespace repld
