// Names of the switches of core/rules.hpp.
#include <array>
#include <cstddef>

#include "schedule.hpp"

namespace repld::sim {

namespace {

struct rule_name {
    rule is{};
    const char* name = "";
};

constexpr auto register_rules = std::to_array<rule_name>({
    {rule::durable_before_answer, "durable_before_answer"},
    {rule::equal_ballot_other_attempt, "equal_ballot_other_attempt"},
    {rule::version_order, "version_order"},
    {rule::heartbeat_raises_promise, "heartbeat_raises_promise"},
    {rule::rounds_only_go_up, "rounds_only_go_up"},
    {rule::adopt_newest, "adopt_newest"},
    {rule::larger_figure_kept, "larger_figure_kept"},
    {rule::lease_blocks_others, "lease_blocks_others"},
    {rule::token, "token"},
    {rule::lease_from_sending, "lease_from_sending"},
    {rule::drift_factor, "drift_factor"},
    {rule::drift_both_ways, "drift_both_ways"},
    {rule::nonvoter_does_not_count, "nonvoter_does_not_count"},
    {rule::new_voters_answer_first, "new_voters_answer_first"},
    {rule::wait_after_start, "wait_after_start"},
    {rule::token_after_start, "token_after_start"},
    {rule::closed_ballots, "closed_ballots"},
    {rule::release_names_ballot, "release_names_ballot"},
    {rule::fence_on_higher_leader, "fence_on_higher_leader"},
    {rule::prepare_again, "prepare_again"},
    {rule::clock_jump, "clock_jump"},
    {rule::not_writable, "not_writable"},
    {rule::frozen, "frozen"},
    {rule::position_known, "position_known"},
    {rule::not_behind, "not_behind"},
    {rule::checked_again, "checked_again"},
    {rule::no_thaw, "no_thaw"},
    {rule::prevote, "prevote"},
    {rule::joint_voters, "joint_voters"},
    {rule::odd_voters, "odd_voters"},
    {rule::identity, "identity"},
    {rule::generation, "generation"},
    {rule::generation_keeps_growing, "generation_keeps_growing"},
    {rule::readmitted_takes_value, "readmitted_takes_value"},
    {rule::demote_before_end, "demote_before_end"},
    {rule::granted_figure_counts, "granted_figure_counts"},
    {rule::lease_in_prepare, "lease_in_prepare"},
});

constexpr auto server_rules = std::to_array<rule_name>({
    {rule::sync_quorum, "sync_quorum"},
    {rule::candidate_in_s, "candidate_in_s"},
    {rule::rule_before_promotion, "rule_before_promotion"},
    {rule::elected_keeps_set, "elected_keeps_set"},
    {rule::register_first, "register_first"},
    {rule::rule_in_between, "rule_in_between"},
    {rule::flushed_before_shrinking, "flushed_before_shrinking"},
    {rule::slack_never_grows, "slack_never_grows"},
    {rule::candidate_measures_itself, "candidate_measures_itself"},
    {rule::all_of_s_refuse, "all_of_s_refuse"},
    {rule::catches_up, "catches_up"},
    {rule::salvages, "salvages"},
    {rule::loss_as_others_heard, "loss_as_others_heard"},
    {rule::void_in_s, "void_in_s"},
    {rule::unsure_asks_everybody, "unsure_asks_everybody"},
    {rule::new_ballot_after_consent, "new_ballot_after_consent"},
    {rule::timelines_from_register, "timelines_from_register"},
    {rule::strayed_is_cloned, "strayed_is_cloned"},
    {rule::mark_counts, "mark_counts"},
    {rule::paused_elects_nobody, "paused_elects_nobody"},
    {rule::pause_confirmed, "pause_confirmed"},
    {rule::guard_armed_first, "guard_armed_first"},
    {rule::upstream_settled, "upstream_settled"},
    {rule::synchronous_streams_directly, "synchronous_streams_directly"},
    {rule::delayed_stands_back, "delayed_stands_back"},
    {rule::answered_before_start, "answered_before_start"},
    {rule::old_data_rest, "old_data_rest"},
    {rule::waits_for_primary, "waits_for_primary"},
    {rule::eras, "eras"},
    {rule::old_era_data_kept, "old_era_data_kept"},
    {rule::voters_by_location, "voters_by_location"},
    {rule::standbys_by_location, "standbys_by_location"},
    {rule::drained_stands_back, "drained_stands_back"},
    {rule::votes_without_server, "votes_without_server"},
    {rule::holder_needs_position, "holder_needs_position"},
    {rule::origin_proven, "origin_proven"},
    {rule::shown_not_assigned, "shown_not_assigned"},
    {rule::foreign_data_refused, "foreign_data_refused"},
    {rule::rule_never_weaker, "rule_never_weaker"},
    {rule::rule_verified, "rule_verified"},
    {rule::holds_before_stop, "holds_before_stop"},
    {rule::salvages_when_answered, "salvages_when_answered"},
    {rule::waits_after_shutdown, "waits_after_shutdown"},
    {rule::votes_lent, "votes_lent"},
    {rule::reconnect_checked, "reconnect_checked"},
    {rule::primary_start_checked, "primary_start_checked"},
    {rule::dissolve_agreed, "dissolve_agreed"},
    {rule::join_remembered, "join_remembered"},
    {rule::archive_must_answer, "archive_must_answer"},
    {rule::foreign_reserved, "foreign_reserved"},
    {rule::tainted_archive_unread, "tainted_archive_unread"},
    {rule::gap_voids_data, "gap_voids_data"},
    {rule::repairs_bounded, "repairs_bounded"},
    {rule::limits_follow_pace, "limits_follow_pace"},
    {rule::grants_while_writing, "grants_while_writing"},
    {rule::delay_spans_failover, "delay_spans_failover"},
    {rule::guard_shuts_down, "guard_shuts_down"},
    {rule::held_wal_kept, "held_wal_kept"},
    {rule::confirmed_wal_required, "confirmed_wal_required"},
    {rule::replays_before_promotion, "replays_before_promotion"},
    {rule::shrunk_wal_remembered, "shrunk_wal_remembered"},
    {rule::loss_stops_repair, "loss_stops_repair"},
    {rule::unused_fork_void, "unused_fork_void"},
    {rule::stopped_wal_read, "stopped_wal_read"},
    {rule::admits_caught_up, "admits_caught_up"},
    {rule::pace_admits, "pace_admits"},
    {rule::unable_not_awaited, "unable_not_awaited"},
    {rule::failed_primary_not_awaited, "failed_primary_not_awaited"},
    {rule::replacement_awaited, "replacement_awaited"},
    {rule::switchover_awaits_primary, "switchover_awaits_primary"},
    {rule::slow_standby_stays, "slow_standby_stays"},
    {rule::pause_asks_all, "pause_asks_all"},
    {rule::paused_continues_alone, "paused_continues_alone"},
    {rule::owners_list_kept, "owners_list_kept"},
    {rule::stall_is_no_hang, "stall_is_no_hang"},
    {rule::hung_standby_restarted, "hung_standby_restarted"},
    {rule::learns_committed_only, "learns_committed_only"},
    {rule::unlogged_kept, "unlogged_kept"},
    {rule::unlogged_awaited, "unlogged_awaited"},
    {rule::resumes_own_history, "resumes_own_history"},
});

constexpr rule_name row(std::size_t i) {
    return i < register_rules.size() ? register_rules.at(i)
                                     : server_rules.at(i - register_rules.size());
}

constexpr bool rules_in_order() {
    for (std::size_t i = 0; i < static_cast<std::size_t>(rule::count_); ++i)
        if (static_cast<std::size_t>(row(i).is) != i) return false;
    return true;
}
static_assert(rules_in_order(), "one row per rule, in the order of its enum");

}  // namespace

std::string name_of(rule r) {
    return row(static_cast<std::size_t>(r)).name;
}

}  // namespace repld::sim
