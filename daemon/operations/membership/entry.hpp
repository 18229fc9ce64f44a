// A member's entry in the cluster state follows its repld.yaml: the member reports a change, the
// leader verifies it, and an operator can point to a new address.
#pragma once

#include <optional>
#include <string>

#include "node/services.hpp"

namespace repld {

class host_proofs;

// Reports a new address or connection string to the leader. Returns why that failed; empty: the
// entry is up to date.
[[nodiscard]] task<std::string> keep_own_entry(const node_services& ctx, const host_proofs& proofs);

// The leader's check of a changed entry: a wrong address would cut that node off.
[[nodiscard]] task<result<void>> check_moved_member(const node_services& ctx,
                                                    const host_proofs& proofs, member before,
                                                    member now);

// The member that answers at `address`, if this node has no link to it and lists it elsewhere.
[[nodiscard]] task<std::optional<member>> find_moved_member(const node_services& ctx,
                                                            const host_proofs& proofs,
                                                            std::string address);

// The member of this node's cluster that `address` stands for. Error: the daemon there belongs to
// another cluster, or it is unreachable and the address is no member's.
[[nodiscard]] task<result<node_id>> identify_member_at(const node_services& ctx,
                                                       const host_proofs& proofs,
                                                       std::string address);

}  // namespace repld
