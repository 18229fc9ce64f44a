// Turns a proposed action into one that its command would accept now. See README.md.
#pragma once

#include <optional>
#include <string>

#include "api/diagnostic.hpp"
#include "core/next_step.hpp"
#include "policy/snapshot.hpp"

namespace repld {

// Adds the options that the command needs, or says what has to happen first. Returns the sentences
// for a hint. `about`: the node whose finding it is. Pure.
[[nodiscard]] std::string check_action(api::action& proposed, const cluster_snapshot& now,
                                       const std::string& about = {});

// Checks the action of a diagnostic or an obstacle, once, and adds its sentences to the hint.
template <class Finding>
void add_advice(Finding& found, const cluster_snapshot& now, const std::string& about = {}) {
    if (!found.action || !found.action->purpose) return;
    const std::string sentences = check_action(*found.action, now, about);
    found.hint += (found.hint.empty() ? "" : " ") + sentences;
}

// The sentences alone, for a reply.
[[nodiscard]] std::string advise(const cluster_service& cluster, const peer_service& peers,
                                 api::action proposed);

// What advise_repair() needs to know of the cluster.
[[nodiscard]] advice_facts repair_facts(const cluster_snapshot& now, node_id id);

}  // namespace repld
