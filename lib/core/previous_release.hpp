// What this release writes only because the previous one reads it. Nothing here is read back, so
// the next release replaces the whole file. Code that allows for what the previous release does
// not send has the comment "[previous release]".
#pragma once

#include <array>
#include <set>
#include <string_view>

#include "core/types.hpp"

namespace repld::previous_release {

inline constexpr std::string_view name = "0.6";

// The cluster settings that it knows. See check_setting_known().
inline constexpr auto settings = std::to_array<std::string_view>({"clock_drift_max",
                                                                  "degrade_delay",
                                                                  "demote_margin",
                                                                  "failover",
                                                                  "failover_limit",
                                                                  "file_edits",
                                                                  "gap_acknowledged",
                                                                  "heartbeat_interval",
                                                                  "history",
                                                                  "history_retention",
                                                                  "hold_commits",
                                                                  "lease_duration",
                                                                  "lost_rows",
                                                                  "lost_rows_max_size",
                                                                  "lost_rows_retention",
                                                                  "lost_rows_timeout",
                                                                  "max_lag",
                                                                  "on_crash",
                                                                  "primary_wait",
                                                                  "recovery_limit",
                                                                  "rejoin",
                                                                  "slot_exclude",
                                                                  "slot_failover",
                                                                  "slot_hold",
                                                                  "slot_retention",
                                                                  "strict",
                                                                  "survive",
                                                                  "synchronous"});

// Without these it refuses a member of a cluster that has been upgraded or has a drained node.
void join_fields(auto& field) {
    bool yes = true;
    field("knows_upgrades", yes);
    field("knows_placement", yes);
}

void hello_fields(auto& field) {
    join_fields(field);
    bool yes = true;
    field("asks_for_status", yes);
}

// Unless every member is listed, it skips timeline numbers, and no stopped server abstains.
void write_state_fields(const auto& write, const auto& members) {
    std::set<node_id> all;
    for (const auto& each : members) all.insert(each.id);
    write("consecutive", all);
}

}  // namespace repld::previous_release
