// This node's answers in the form of Patroni's HTTP interface, for tools that were made for
// Patroni. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "api/status.hpp"
#include "core/cluster_state.hpp"
#include "core/time.hpp"
#include "postgres/server/server_types.hpp"
#include "report/status/http_answers.hpp"

namespace repld {

// The version of the interface that has these fields. Tools choose the fields to read by it.
inline constexpr const char* patroni_version = "4.0.0";

struct patroni_facts {
    health_facts own{};
    bool joins = false;  // its server is being copied
    std::uint64_t system_identifier = 0;
    // When a majority of the voters had been heard of last, by the wall clock; nothing: not since
    // this daemon was started.
    std::optional<duration> majority_heard{};
    // The rest is for a server that is up.
    lsn received{};  // of a primary: written
    lsn replayed{};
    std::optional<duration> replayed_at{};  // wall clock: commit of the last replayed transaction
    bool replay_paused = false;
    bool restores_wal = false;  // it has a restore_command
    std::string started{};      // "2026-07-01 12:00:00.123456+00:00"; empty: not known
    // Changed settings that wait for a restart: {"work_mem": {"old_value", "new_value"}}.
    nlohmann::json pending_restart{};
    std::vector<postgres::sender_facts> senders{};
};

// GET /patroni
[[nodiscard]] nlohmann::json patroni_document(const patroni_facts& facts);

// GET /config. Tools compare a hash of it: it changes with the settings of the cluster alone, and
// is the same at every node.
[[nodiscard]] nlohmann::json config_document(const cluster_settings& settings);

// When each timeline began, as "2026-07-01T12:00:00.123456+00:00".
using timeline_times = std::map<timeline_id, std::string>;

// GET /history: [timeline, where it was left, why, when, the new primary] of each that was left.
[[nodiscard]] nlohmann::json history_document(const cluster_state& state,
                                              const timeline_times& begun);

// GET /cluster. `shown` is the output of `cluster show --format json`; added are "scope", "members"
// and "scheduled_switchover".
[[nodiscard]] nlohmann::json cluster_document(const api::cluster_report& report,
                                              const cluster_state& state);

}  // namespace repld
