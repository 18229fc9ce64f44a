// The target of a switchover that has not begun: its facts, and the wait for its replay.
#pragma once

#include <memory>
#include <string>

#include "asked_switchovers.hpp"
#include "commands/table.hpp"

namespace repld {

class node_parts;

// How often a switchover that waits reports to its caller.
inline constexpr duration switchover_report_interval = std::chrono::seconds(5);

// A limit of --wait. If the operator gave none, the default counts from the last progress (R42).
class wait_limit {
public:
    explicit wait_limit(const json& args);
    void note_progress();
    [[nodiscard]] boot_time at() const { return at_; }

private:
    duration length_;
    bool follows_progress_;
    boot_time at_;
};

// Null if that node has no server. If its server or its daemon does not answer, the failure.
task<json> facts_of_node(node_parts& here, node_id id);

// Reports to the caller, and to everybody who looks at the cluster.
void report_wait(node_parts& here, asked_switchover& asked, const net::progress_sink& progress,
                 const std::string& step, std::string until);

// Waits, while the primary serves, until the target has next to nothing left to replay. Returns
// why it has not caught up; empty: it has, or the checks that follow find the obstacle.
task<std::string> wait_for_replay(node_parts& here, std::shared_ptr<asked_switchover> asked,
                                  wait_limit limit, net::progress_sink progress);

}  // namespace repld
