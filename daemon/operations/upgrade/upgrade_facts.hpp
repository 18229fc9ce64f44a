// Collects the facts for the checks before a major upgrade: of this host, and of the old server.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "node/services.hpp"
#include "operations/upgrade/upgrade_checks.hpp"

namespace repld {

// Precondition: this is a data node.
[[nodiscard]] task<api::upgrade_host_facts> collect_upgrade_facts(
    const node_services& node, api::upgrade_facts_request request);

// Verifies and logs a directory of programs that the request names. Call this before any program in
// it runs. Errors: refused, timed_out.
[[nodiscard]] task<result<void>> admit_named_programs(const node_services& node,
                                                      api::upgrade_target target);

// The names in shared_preload_libraries that PostgreSQL looks for in its own library directory.
[[nodiscard]] std::vector<std::string> libraries_in(std::string_view setting);

// Errors: those of its connections.
[[nodiscard]] task<result<old_server_facts>> query_old_server(const host_service& host);

}  // namespace repld
