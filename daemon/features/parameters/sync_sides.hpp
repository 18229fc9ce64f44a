// Reads the two configurations that `node sync` and `cluster hba` compare.
#pragma once

#include <memory>

#include "features/parameters/sync_plan.hpp"
#include "node/services.hpp"

namespace repld {

// Held by the command that may replace this node's files. Two at once would save each other's
// files as the originals.
class files_lock {
public:
    // Null: it is taken, or repld is working on the server.
    [[nodiscard]] std::shared_ptr<void> take(const node_services& node);
    [[nodiscard]] bool is_taken() const { return !holder_.expired(); }

private:
    std::weak_ptr<void> holder_;
};

struct own_side {
    sync_side side{};
    config_paths paths{};
};

// Precondition: this is a data node. Errors: those of a connection and its queries; io.
[[nodiscard]] task<result<own_side>> read_own_side(node_services node);
// Errors: refused (also if its pg_hba.conf is invalid), protocol.
[[nodiscard]] task<result<sync_side>> fetch_side(node_services node, node_id source);

}  // namespace repld
