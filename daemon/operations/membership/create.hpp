// `cluster create`: adopts the PostgreSQL that runs here as the primary of a new cluster, without a
// restart. Everything before the first write of the register can be repeated.
#pragma once

#include <string>

#include "api/membership.hpp"
#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class host_proofs;
class join_state;
class secrets_writer;

struct create_context : node_services {
    const host_proofs& proofs;
    secrets_writer& secrets;
    join_state& joining;
};

void add_create_command(command_table& table, const create_context& ctx);

// Whether a cluster of this name may be created here, as far as that depends on the node and its
// guard. Errors: refused, usage.
[[nodiscard]] task<result<void>> may_create_cluster(const node_services& ctx, std::string name);

task<api::reply<api::create_response>> found_cluster(const create_context& ctx,
                                                     api::create_request request);

}  // namespace repld
