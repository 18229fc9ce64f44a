// Makes the primary's subscriptions wait for synchronous standbys, and undoes that. Event loop
// only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "features/subscriptions/apply_lag.hpp"
#include "features/subscriptions/subscription_plan.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

class subscription_keeper {
public:
    explicit subscription_keeper(const node_services& services) : node_(services) {}
    // Precondition for both: the node has a server.
    void add_jobs(scheduler& jobs);
    // Reads the catalogs, makes the changes that are due, and reports what is left.
    task<void> check();

    // As in node_status.
    [[nodiscard]] const std::string& weak_commits() const { return weak_commits_; }

private:
    [[nodiscard]] bool is_synchronous() const;
    [[nodiscard]] bool may_change() const;
    task<void> check_catalogs();
    task<void> watch_workers();
    void report_lag();

    node_services node_;
    std::vector<subscriber_database> databases_;  // at the last check
    std::map<std::uint32_t, apply_lag> workers_;  // by the OID of the subscription
    std::string weak_commits_;
    bool is_checking_ = false;
    bool was_synchronous_ = false;  // at the last check of the primary
    bool is_restored_ = false;      // asynchronous, and the primary has no record left
};

// For a primary that repld is taken off. Returns a line for each database that is left changed.
task<std::vector<std::string>> restore_subscriptions(const node_services& node);

}  // namespace repld
