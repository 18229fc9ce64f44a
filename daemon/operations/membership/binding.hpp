// Whether a member's entry requires channel binding, which all who connect to its server obey.
//
// A postgres.conninfo with sslmode or the like is published as it is. Otherwise the requirement is
// decided here, and once an entry has it, only such a choice removes it.
#pragma once

#include <string>
#include <vector>

#include "node/services.hpp"

namespace repld {

class host_proofs;

// The first member: as repld.yaml says, unless its server has no TLS.
[[nodiscard]] task<std::string> conninfo_of_founder(const node_services& ctx,
                                                    std::vector<std::string>& notices);

// A new member whose server runs: required if both its repld.yaml and the leader's entry say so, or
// if one of them does and it works.
[[nodiscard]] task<std::string> conninfo_of_joiner(const node_services& ctx,
                                                   const host_proofs& proofs,
                                                   std::string leader_conninfo);

// A member with that entry: required as soon as repld.yaml says so and it works.
[[nodiscard]] task<std::string> conninfo_of_member(const node_services& ctx,
                                                   const host_proofs& proofs, std::string entry);

// If the primary has no TLS, takes back that of `replctl setup` on this host. It would activate the
// primary's hostssl rules here, or not survive the copy of the primary's settings.
// Precondition: the server is stopped.
task<void> follow_cluster_tls(const node_services& ctx, std::string primary_conninfo,
                              std::vector<std::string>& notices);

}  // namespace repld
