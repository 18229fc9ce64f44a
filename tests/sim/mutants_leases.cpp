// Mutants of R1 to R12: ballots, values, leases.
#include <algorithm>

#include "mutants_rows.hpp"

namespace repld::sim {

namespace {

using r = rule;
using w = weakness;

// In synchronous mode only nodes in S stand for election.
void lease_asynchronous(schedule& s) {
    s.settings.synchronous = 0;
    s.settings.strict = false;
}

// A guard looks at the clocks itself, and would hide the daemon's belief.
void lease_without_guard(schedule& s) {
    s.guard = false;
}

// The gap that a missing drift allowance leaves is a share of the lease.
void drifts_most(schedule& s) {
    using namespace std::chrono_literals;
    s.settings.clock_drift_max_ppm = 180000;
    s.settings.heartbeat_interval = std::min<duration>(
        s.settings.heartbeat_interval,
        (s.settings.usable(s.settings.lease_duration) - s.settings.demote_margin()) / 2 / 10ms *
            10ms);
    for (std::size_t i = 0; i < s.hosts.size(); ++i)
        s.hosts[i].rate_ppm = i == 0 ? -180000 : 180000;
}

}  // namespace

std::vector<mutant> ballot_mutants() {
    return {
        {"promise_not_durable",
         "R1: on disk before the message that relies on it",
         {r::durable_before_answer},
         {},
         {"disk", "restarts"},
         the_register,
         4000},
        {"equal_ballot_any_attempt",
         "R2: an equal ballot of another attempt is refused",
         {r::equal_ballot_other_attempt},
         {},
         {"copies", "roll_back"},
         any_safety,
         10000,
         true,
         nullptr,
         {r::identity, r::generation}},
        {"ballot_alone_orders",
         "R3: values are ordered by (ballot, version)",
         {r::version_order},
         {},
         {"old_values"},
         the_register,
         4000},
        {"old_rounds",
         "R4: within a ballot rounds only go up",
         {r::rounds_only_go_up},
         {},
         {"old_values"},
         the_register,
         4000,
         false,
         nullptr,
         {r::version_order}},
        {"heartbeat_no_promise",
         "R4: a heartbeat raises the promise",
         {r::heartbeat_raises_promise},
         {},
         {"old_heartbeats", "network"},
         the_register,
         4000,
         false,
         nullptr,
         {r::generation}},
        {"newest_not_adopted",
         "R5: a candidate adopts the newest accepted value",
         {r::adopt_newest},
         {},
         {"general", "membership"},
         any_safety,
         4000},
    };
}

std::vector<mutant> grant_mutants() {
    return {
        {"lease_change_at_once",
         "R8: the smaller of its own figure and the one granted counts",
         {r::granted_figure_counts},
         {},
         {"settings"},
         two_primaries,
         4000},
        {"larger_figure_dropped",
         "R6: a larger figure is kept until its grants have run out",
         {r::larger_figure_kept},
         {},
         {"shrunk_lease"},
         two_primaries,
         4000},
        {"no_lease_check",
         "R7: a lease lets no other ballot through",
         {r::lease_blocks_others},
         {},
         {"network", "general"},
         two_primaries,
         2000},
        {"no_lease_check_in_prepare",
         "R7: nor does a prepare pass it",
         {r::lease_in_prepare},
         {},
         {"duel"},
         two_primaries,
         8000},
    };
}

std::vector<mutant> lease_mutants() {
    return {
        {"token_ignored",
         "R7: only the guard's token makes a candidate the holder",
         {r::token},
         {},
         {"copies"},
         any_safety,
         6000,
         true,
         nullptr,
         {r::identity}},
        {"token_in_a_copy",
         "R7, R24: a copied machine has no token and no vote",
         {r::identity},
         {w::token_survives_copy},
         {"copies"},
         any_safety,
         2000},
        {"lease_from_answer",
         "R8: the lease counts from the sending of a round",
         {r::lease_from_sending},
         {},
         {"late_answers"},
         two_primaries,
         14000},
        {"no_wait_after_start",
         "R9: a voter waits after its start",
         {r::wait_after_start},
         {},
         {"forgetful_voter"},
         two_primaries,
         4000},
        {"token_ignored_after_start",
         "R9: after a start, only the token of the last holder lets it through",
         {r::token_after_start},
         {},
         {"restarts_together"},
         two_primaries,
         6000,
         false,
         nullptr,
         {r::identity, r::generation}},
        {"ballot_not_closed",
         "R10: a ballot that was released is closed for ever",
         {r::closed_ballots},
         {},
         {"late_rounds"},
         the_register,
         4000,
         false,
         nullptr,
         {r::generation}},
        {"release_without_ballot",
         "R10: a release names its ballot",
         {r::release_names_ballot},
         {},
         {"second_reign"},
         two_primaries,
         4000,
         false,
         lease_asynchronous,
         {r::generation}},
        {"no_fence_on_news",
         "R11: news of a higher leader fences",
         {r::fence_on_higher_leader},
         {},
         {"frozen_machine"},
         any_safety,
         4000,
         false,
         lease_without_guard,
         {r::clock_jump}},
        {"clock_jump_trusted",
         "R12: a jump of the clock voids the lease",
         {r::clock_jump},
         {},
         {"frozen_machine"},
         any_safety,
         4000,
         false,
         lease_without_guard},
    };
}

std::vector<mutant> closing_mutants() {
    return {
        {"no_drift_factor",
         "R8: times (1-d)/(1+d)",
         {r::drift_factor},
         {},
         {"network", "clocks"},
         two_primaries,
         4000,
         false,
         drifts_most},
        {"drift_one_way",
         "R8: (1-d) alone is not enough",
         {r::drift_both_ways},
         {},
         {"network", "clocks"},
         two_primaries,
         6000,
         false,
         drifts_most},
        {"nonvoter_counts_itself",
         "R8: the leader counts itself only if it votes",
         {r::nonvoter_does_not_count},
         {},
         {"leader_without_vote"},
         two_primaries,
         4000},
        {"consent_same_ballot",
         "R10: after consent only a new ballot leads again",
         {r::new_ballot_after_consent},
         {},
         {"handover", "switchover"},
         any_safety,
         4000},
        {"fixed_limits",
         "R53: time limits follow measured speed",
         {r::limits_follow_pace},
         {},
         {"slow_failover"},
         {checker::availability}},
        {"grant_waits_for_value",
         "R6: a grant does not wait for the write of a new value",
         {r::grants_while_writing},
         {},
         {"slow_changes"},
         {checker::availability}},
        {"no_second_prepare",
         "R11: a leader that sees a higher promise prepares again",
         {r::prepare_again},
         {},
         {"network", "general"},
         not_healed,
         3000},
    };
}

}  // namespace repld::sim
