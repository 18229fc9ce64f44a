// One rolling restart on the primary's host, as steps for operations/runner.hpp.
#pragma once

#include "operations/journal_file.hpp"
#include "operations/progress_reporter.hpp"
#include "operations/runner.hpp"
#include "operations/switchover/switchover.hpp"
#include "policy/restart_plan.hpp"

namespace repld {

class rolling_restart {
public:
    // `status`: from the lock, which the caller holds for the lifetime of this object.
    rolling_restart(const switchover_context& context, active_operation& status,
                    restart_journal journal, net::progress_sink progress);

    // `interrupted`: the journal is that of a daemon that has died. The error names the nodes that
    // were not restarted.
    task<result<void>> run(bool interrupted);

    // For the runner.
    [[nodiscard]] static const step_table<rolling_restart>& steps();
    task<result<void>> record(operation::phase at);
    task<result<void>> withdraw(operation::phase at) { return record(at); }
    [[nodiscard]] static operation::facts facts() { return {}; }

private:
    using step = task<result<void>>;

    step restart_standbys();
    step restart_primary();
    step restart_remaining_standbys();
    step start_primary();
    step end_pause();

    step restart_each(std::vector<node_id>& standbys);
    step restart_standby(node_id id);
    step switch_over();
    step wait_until_following();
    step restart_in_place();
    step wait_for_standbys(node_id catching_up);
    [[nodiscard]] result<void> check_may_continue() const;
    [[nodiscard]] bool has_pause() const;
    [[nodiscard]] node_set streaming_standbys() const;
    [[nodiscard]] error describe_failure(const operation_result& ended) const;
    // `stopped`: the standby that is about to be restarted.
    void report(const std::string& text, node_id stopped = 0);
    step save();

    const switchover_context& node_;
    active_operation& status_;
    restart_journal journal_;
    const journal_file<restart_journal> file_;
    progress_reporter progress_;
    node_set expected_;  // the standbys that have to stream before the next node is stopped
};

// At the start of the daemon: continues a rolling restart that the previous one did not finish.
task<void> resume_rolling_restart(switchover_context context);

}  // namespace repld
