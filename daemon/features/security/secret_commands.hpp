// `cluster token`, `cluster password` and `cluster key`.
#pragma once

#include <functional>
#include <memory>

#include "api/secrets.hpp"
#include "features/security/secret_changes.hpp"
#include "node/commands/table.hpp"

namespace repld {

struct secret_context : node_services {
    host_proofs& proofs;
    secrets_writer& secrets;
    std::function<void()> on_new_password;
    // Called when this node has retired a key.
    std::function<void()> on_new_key;
    // Held by the leader for the whole of a rotation.
    std::shared_ptr<std::weak_ptr<void>> rotation = std::make_shared<std::weak_ptr<void>>();

    [[nodiscard]] bool is_rotating() const { return !rotation->expired(); }
};

// The functions below run on the leader.

// Waits until no other rotation is in progress. The next one waits until the result is destroyed.
task<result<std::shared_ptr<void>>> begin_rotation(const secret_context& c);

// Makes `hex` the only key of `nodes`; empty: a generated key.
task<result<void>> change_key(const secret_context& c, std::vector<node_id> nodes, std::string hex);

struct password_change {
    std::vector<node_id> nodes{};
    std::string password{};                 // empty: a generated one
    bool provisional = false;               // as in api::secret_entry
    bool resumes = false;                   // the generated one of an interrupted change will do
    std::vector<std::string> disconnect{};  // as in api::rotation_step_request
};
// Returns the nodes that have not switched to it. They do when their own is rejected.
task<result<std::vector<node_id>>> change_password(const secret_context& c, password_change change);

void add_secret_commands(command_table& table, const secret_context& context);

}  // namespace repld
