// The names that hooks.events can match. tests/tidy compares them with docs/reference.md.
#pragma once

#include <string_view>

namespace repld::config {

// Each is followed by a space.
inline constexpr std::string_view event_names =
    "archive_refused archived catch_up clock_jump cluster_cleanup cluster_created "
    "cluster_restart_stopped cluster_restarted commits_held "
    "commits_released confirmed_wal_lost could_not_follow elected election election_deferred "
    "era_ended "
    "failover_limit failover_loss failover_summary commits_resumed loss_acknowledged "
    "failovers_acknowledged fence fence_command fence_command_failed fence_failed follow_failed "
    "force_quorum guard_answers guard_attached guard_back guard_failed guard_fenced guard_lost "
    "guard_silent hook hook_failed key_changed login_refused login_works lost_rows namesake "
    "node_adopted "
    "node_join node_kept node_moved node_rejoin node_rejoin_started node_remove node_removed "
    "node_reachable node_unreachable parameter_changed hba_applied remote_command "
    "node_changed node_drained node_synced node_undrained node_reserved node_released "
    "node_unadmitted not_a_candidate not_archived password_changed paused "
    "pooler_clients_dropped pooler_not_paused "
    "pooler_not_resumed pooler_not_routed poolers_resumed prepare_again prepared_again promote "
    "promoted promotion_refused rejoin_failed rejoin_given_up released replay_paused "
    "replay_resumed restart restored resume_forced resumed salvage_failed salvaged server_start "
    "server_stop server_unknown settings_changed slot_advanced slot_dropped slot_failover "
    "slot_acknowledged slot_renewed "
    "standby_follow standby_promote start_failed state_not_written state_readmitted "
    "state_went_back state_written strayed switchover switchover_cancelled switchover_dropped "
    "switchover_planned switchover_undone synchronized_slots_changed synchronous "
    "synchronous_change synchronous_change_failed synchronous_degraded "
    "synchronous_names_changed synchronous_names_emptied synchronous_off synchronous_readmit "
    "synchronous_wait_cancelled timeline_skipped took_over upgrade_failed upgrade_undone upgraded "
    "subscription_raised subscription_restored unlogged_kept "
    "upstream_chosen vote_lent vote_returned voters wal_not_replayed ";

}  // namespace repld::config
