// Mutants of R56, R57, the commit rule in a pause (R34), and hung servers (R15, R42).
#include "mutants_rows.hpp"

namespace repld::sim {

std::vector<mutant> wait_mutants() {
    const auto row = [](std::string_view name, std::string_view without, rule off,
                        std::string_view mix, checker by = checker::availability) {
        return mutant{name, without, {off}, {}, {mix}, {by}, 300};
    };
    return {
        row("backlog_admitted", "R56: a standby is admitted only when it has nearly caught up",
            rule::admits_caught_up, "backlog"),
        row("steady_lag_excluded", "R56: a standby that keeps pace is admitted", rule::pace_admits,
            "steady_lag"),
        row("slow_standby_removed", "R56: load removes no synchronous standby",
            rule::slow_standby_stays, "slow_standby"),
        row("unable_awaited", "R56: a standby that cannot start is not waited for",
            rule::unable_not_awaited, "unable_standby"),
        row("failed_primary_awaited", "R56: a failed primary is not waited for",
            rule::failed_primary_not_awaited, "failed_primary"),
        row("alone_beside_standby", "R56: never alone while another standby can confirm",
            rule::replacement_awaited, "replacement"),
        row("alone_in_switchover", "R56: a switchover waits for the former primary",
            rule::switchover_awaits_primary, "switchover_copies"),
        row("pause_keeps_quorum", "R34: an operator's pause raises q to |S|", rule::pause_asks_all,
            "lonely_pause", checker::invariant_sync_set),
        row("pause_needs_majority", "R34: a paused primary continues alone without a majority",
            rule::paused_continues_alone, "lonely_pause"),
        row("owners_list_emptied", "R57: a server's own list stays in force",
            rule::owners_list_kept, "adoption"),
        row("stall_is_a_hang", "R42: a stalled disk gets all of recovery_limit",
            rule::stall_is_no_hang, "disk_stall"),
        row("hung_standby_stays", "R15: a hung standby is restarted under a healthy primary",
            rule::hung_standby_restarted, "hung_standby"),
        row("unlogged_emptied", "R58: the last primary is not started as a standby",
            rule::unlogged_kept, "unlogged_reboot", checker::p2_lost_write),
        row("unlogged_not_awaited", "R58: the others wait for a primary with unlogged rows",
            rule::unlogged_awaited, "unlogged_reboot", checker::p2_lost_write),
        row("replaced_primary_resumes",
            "R58: a primary resumes only if no other node has led since", rule::resumes_own_history,
            "unlogged_replaced", checker::p1_writers),
    };
}

}  // namespace repld::sim
