// The core's remedy for a cluster without a primary: gathers its input and puts it into words.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "commands/answers.hpp"
#include "core/event.hpp"
#include "core/remedy.hpp"

namespace repld {

class local_node;

struct survey {
    std::map<node_id, json> explanations;  // of the other nodes that answer
    node_reports reports;                  // of those and this node
};

// Asks all linked members at once.
task<survey> survey_members(local_node& here);

// The command to run on `found.at`; empty if there is none.
[[nodiscard]] std::string command_of(const remedy& found, const node_reports& reports);
// What to do, and what it costs.
[[nodiscard]] std::vector<std::string> describe(const remedy& found, const node_reports& reports);
[[nodiscard]] std::vector<std::string> describe_loss(const remedy& found);
// Why `order` cannot get `needed.at` elected. Nothing while a node's trouble may still pass.
[[nodiscard]] std::optional<error> why_promotion_fails(const remedy& needed,
                                                       const node_reports& reports,
                                                       const stand_for_election& order);
// Null if nothing needs to be done.
[[nodiscard]] json encode(const remedy& found, const node_reports& reports);

}  // namespace repld
