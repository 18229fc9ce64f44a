// `cluster token`, `cluster password` and `cluster key`.
#pragma once

#include <functional>

#include "features/security/secret_changes.hpp"
#include "node/commands/table.hpp"

namespace repld {

struct secret_context {
    cluster_service& cluster;
    peer_service& peers;
    event_service& events;
    host_service& host;
    host_proofs& proofs;
    secrets_writer& secrets;
    std::function<void()> on_new_password;
};

void add_secret_commands(command_table& table, const secret_context& context);

}  // namespace repld
