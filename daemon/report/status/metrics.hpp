// The knowledge of a node in the text format of Prometheus. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/failover.hpp"
#include "api/slots.hpp"
#include "api/status.hpp"
#include "api/whatif.hpp"
#include "core/node_view.hpp"
#include "postgres/server/server_types.hpp"
#include "report/status/http_answers.hpp"

namespace repld {

struct metrics_facts {
    std::string program_version;
    duration uptime{};
    unsigned clock_jumps = 0;  // since the start
    health_facts own{};
    node_view view{};
    lsn received{};
    lsn replayed{};
    std::optional<double> lag_seconds;
    std::optional<bool> guard_works;  // nothing on a witness
    std::size_t troubles = 0;         // problems on this host that a person has to solve
    // Times of this host's certificate or of its authority's, whichever ends first, in seconds of
    // the wall clock: the begin of doctor's warnings, and the end. Nothing: it has none.
    struct certificate_times {
        std::int64_t renewal = 0;
        std::int64_t end = 0;
    };
    std::optional<certificate_times> certificate;
    std::size_t waiting_commits = 0;  // of a primary: for standbys
    bool replay_paused = false;
    bool replay_held = false;  // as in node_status
    bool pending_restart = false;
    // Files that wait to be archived; nothing: none is, or not known.
    std::optional<std::size_t> unarchived;
    bool archive_fails = false;
    std::vector<postgres::slot_facts> slots;
    std::vector<api::slot_status> foreign_slots;  // only on the primary
    lsn wal_end{};  // of a standby: replayed, since it keeps the rest with or without slots
    std::optional<api::obstacles> commits;  // as in node_status
    std::optional<api::obstacles> takeover;
    // The number of transactions that the last rewind or clone of this server threw away, and its
    // time by the wall clock.
    std::optional<std::pair<std::uint64_t, duration>> gave_up;
    bool gave_up_unacknowledged = false;  // no client was told that any of them had committed
    // For the leader, three numbers of standbys: wanted by the setting, needed for a commit now,
    // able to confirm one.
    struct synchronous_counts {
        std::size_t wanted = 0;
        std::size_t required = 0;
        std::size_t present = 0;
        bool degraded = false;  // too few, and the operator does not intend that
    };
    std::optional<synchronous_counts> synchronous;
    // For the leader: WAL that only this member has, because the cluster went on without it, in
    // bytes, by the member's name.
    std::map<std::string, std::uint64_t> left_behind;
    // By the name of the member that had them, until an operator acknowledges the loss.
    std::map<std::string, std::uint64_t> lost_transactions;
    std::optional<api::failover_summary> failover;  // the last one
    double failover_time = 0;                       // in seconds since 1970
    std::vector<api::whatif_row> whatif;
    // Nothing where the node is in no cluster.
    std::optional<api::cluster_report> shown{};
};

// How many bytes of WAL up to that position the cluster went on without. 0 in synchronous mode: no
// client was told that they are committed.
[[nodiscard]] std::uint64_t wal_left_behind(const cluster_state& state, const wal_position& last);

// The text format, version 0.0.4. Unknown values are left out, not given as 0.
[[nodiscard]] std::string metrics_text(const metrics_facts& facts);

inline constexpr const char* metrics_content_type = "text/plain; version=0.0.4; charset=utf-8";

}  // namespace repld
