// Runs the major upgrades of this host, one at a time under the operation lock, and recovers the
// one that an earlier daemon did not finish.
#pragma once

#include <optional>
#include <string>

#include "node/scheduler.hpp"
#include "operations/upgrade/upgrade_operation.hpp"

namespace repld {

class major_upgrade {
public:
    explicit major_upgrade(const upgrade_context& context) : node_(context) {}

    // Call this before the core starts. If there is a journal, or it cannot be read, nothing else
    // touches the server until its job has recovered the upgrade.
    task<void> find_unfinished();
    void add_jobs(scheduler& jobs);

    // `journal`: with `to`, `programs` and `named_programs`. Errors: refused (another operation is
    // in the way), those of upgrade_operation::run().
    task<result<upgrade_summary>> run(upgrade_journal journal, upgrade_options options,
                                      std::string by);

    // R32: it is starting this very server, and has verified that it may.
    [[nodiscard]] bool starts(const std::string& system_identifier) const;
    // Why files of an earlier attempt are still there; empty: none are.
    [[nodiscard]] std::string leftovers() const { return leftovers_ ? leftovers_->reason : ""; }

private:
    task<result<void>> load_journal();
    void report_unreadable_journal();
    task<void> recover();
    void conclude();

    const upgrade_context& node_;
    operation_guard lock_;  // still held after a failure that needs an operator
    std::optional<upgrade_operation> running_;
    std::optional<error> load_failure_;
    std::optional<upgrade_operation::leftover_files> leftovers_;
};

}  // namespace repld
