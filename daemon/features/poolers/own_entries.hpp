// Entries of a PgBouncer that point at one member. They take precedence over the route that repld
// writes, and stay behind when the primary changes.
#pragma once

#include <string>
#include <vector>

#include "api/server_facts.hpp"
#include "core/cluster_state.hpp"
#include "node/host.hpp"

namespace repld {

// `ini_file`: as PgBouncer reports it. Empty if the console does not answer.
[[nodiscard]] task<std::vector<api::pooler_entry>> read_own_entries(host_service& host,
                                                                    config::pooler_section how,
                                                                    std::string ini_file);

struct pinned_entry {
    node_id to = 0;
    std::string text;
    std::string hint;
};

// `at`: the node that has reported the pooler. Pure.
[[nodiscard]] std::vector<pinned_entry> find_pinned_entries(const cluster_state& state,
                                                            const member& at,
                                                            const api::pooler_facts& pooler);

}  // namespace repld
