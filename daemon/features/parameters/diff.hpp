// `cluster diff`, and its results in the forms that other commands need. Works on any member.
#pragma once

#include <string>
#include <vector>

#include "api/checks.hpp"
#include "api/doctor.hpp"
#include "api/parameters.hpp"
#include "api/promotion_concern.hpp"
#include "node/services.hpp"

namespace repld {

class command_table;

void add_diff_commands(command_table& table, const node_services& node);

// For `doctor`. Nodes that are down are left out: it reports them anyway.
[[nodiscard]] task<std::vector<diagnostic>> difference_findings(node_services node);
// For a switchover to that standby; on the primary. `restarted`: as if both had been restarted.
[[nodiscard]] task<std::vector<api::finding>> difference_checks(node_services node, node_id to,
                                                                bool restarted);
// For a restart of the primary alone: the standbys that are unfit beside what its files say. The
// background verdict counts for one that cannot be compared now.
[[nodiscard]] task<node_set> find_unfit_standbys(node_services node);
// For the end of `node join`: what the promotion of this node would break, one sentence each.
[[nodiscard]] task<std::vector<std::string>> own_differences(node_services node);
// For `cluster whatif`.
[[nodiscard]] task<std::vector<promotion_concern>> difference_concerns(node_services node,
                                                                       duration limit);

// Why a node has not carried out a request of this feature, as a clause.
[[nodiscard]] std::string why_unavailable(const api::reply_base& reply, const error& failure);
// The request comes from this host's operator or from a data node.
[[nodiscard]] bool may_see_secrets(const cluster_service& cluster, const request_context& call);

}  // namespace repld
