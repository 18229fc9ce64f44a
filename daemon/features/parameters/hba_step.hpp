// One node's part of `cluster hba`.
#pragma once

#include <memory>

#include "api/hba.hpp"
#include "features/parameters/sync_sides.hpp"

namespace repld {

using hba_step_reply = api::reply<api::hba_node>;

// On the source, whose files are already on disk: checks them, and for `apply` reloads, which
// cannot be undone. The caller holds the files_lock.
// Errors: needs_person (a login fails after the reload); with any other, nothing has changed.
[[nodiscard]] task<hba_step_reply> run_hba_source_step(node_services node,
                                                       api::hba_step_request request);

// On the other data nodes.
class hba_receiver : public std::enable_shared_from_this<hba_receiver> {
public:
    hba_receiver(const node_services& node, std::shared_ptr<files_lock> lock)
        : node_(node), lock_(std::move(lock)) {}

    // Errors: unreachable (the server is not available); failed_undone and needs_person (from
    // `apply` and `undo`); with any other, nothing has changed.
    task<hba_step_reply> answer(api::hba_step_request request, const request_context& call);

private:
    struct pending_change;

    task<hba_step_reply> check_or_apply(api::hba_step_request request, node_id source);
    task<hba_step_reply> undo_pending();
    static task<void> await_commit(std::shared_ptr<hba_receiver> self,
                                   std::weak_ptr<pending_change> change, node_id source);

    node_services node_;
    std::shared_ptr<files_lock> lock_;
    std::shared_ptr<pending_change> pending_;  // applied, and neither committed nor undone
};

}  // namespace repld
