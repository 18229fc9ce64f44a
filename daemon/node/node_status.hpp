// The status that nodes send each other.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "api/archive.hpp"
#include "api/obstacle.hpp"
#include "core/member_role.hpp"
#include "core/readiness.hpp"
#include "core/result.hpp"
#include "core/types.hpp"

namespace repld {

// Makes one line of an error that may have several.
[[nodiscard]] diagnostic trouble_of(const error& e);

// Why a node may be out of service for a while without a fault; see status/planned_work.hpp.
enum class planned_cause { shutdown, restart, switchover };
constexpr auto wire_names(planned_cause) {
    return std::array{"shutdown", "restart", "switchover"};
}

struct planned_absence {
    node_id node = 0;
    planned_cause cause = planned_cause::shutdown;
    bool operator==(const planned_absence&) const = default;

    void fields(auto& field) { API_FIELDS(node, cause); }
};

// A switchover that has been requested and has not begun.
struct waiting_switchover {
    node_id to = 0;
    std::string by{};
    std::string until{};  // what it waits for; empty: its checks
    bool operator==(const waiting_switchover&) const = default;

    void fields(auto& field) {
        field.required("to", to);
        field("by", by);
        field("until", until);
    }
};

struct node_status {
    node_id id = 0;
    member_role role = member_role::unknown;
    std::string state;  // running, stopped, starting, rewinding, fenced, ...
    std::string reason;
    node_id upstream = 0;
    bool streaming = false;
    bool writable = false;
    timeline_id timeline = 0;
    lsn receive{};
    lsn replay{};
    double lag_seconds = 0.0;
    // Since the commit of the last transaction that was replayed.
    std::optional<double> replay_age_seconds;
    term_number term = 0;
    node_id leader = 0;
    int server_version = 0;
    int origin_limit = 0;  // origin_limit_name(), when its server last ran; 0: not known
    std::string program_version;
    std::string program_commit;
    // The problem of its guard; "off": switched off; empty: none, or a witness.
    std::string guard;
    // The history files up to this timeline's are in the archive, as far as it knows; 0: unknown.
    timeline_id archived_history = 0;
    std::optional<api::archive_status> archive;  // nothing: archiving is off
    std::optional<std::uint32_t> damage;         // damage_record::digest(); nothing: it keeps none
    std::vector<diagnostic> troubles;            // problems there that an operator has to solve
    std::vector<diagnostic> notices;
    // The fingerprint of the certificate that it shows; empty: none.
    std::string certificate;
    std::int64_t certificate_begin = 0;  // in seconds since 1970
    bool few_rounds = false;             // node_config::wants_few_rounds
    bool shutting_down = false;          // its host is, so commits need not wait for it (R21)
    std::string poolers;                 // pooler_policy()
    bool replay_paused = false;
    double replay_delay_seconds = 0;  // recovery_min_apply_delay
    bool replay_held = false;       // as configured: by that delay, or by a query within its limit
    std::string server_started_at;  // tells its server from the others; empty: not known
    std::string last_record;        // a wal_fingerprint, as in the observation; empty: none
    // Why it reads the archive without the gate; empty: it does not. Nothing: not observed yet.
    std::optional<std::string> unprotected;
    readiness ready;
    std::string configuration_stamp;  // changes with the configuration of its server
    std::string why_fitness_unknown;
    std::vector<std::string> pending_restart;  // the parameters that wait for one
    std::set<node_id> cannot_follow;           // the nodes whose servers refuse it as a standby
    std::string advice;                        // advise_repair()
    std::optional<api::action> repair;         // the command in that advice
    bool needs_repair = false;  // waiting will not bring its server back into service
    // verdicts.hpp. Nothing: it does not apply to this role.
    std::optional<api::obstacles> commits;
    std::optional<api::obstacles> takeover;
    // The next members are those of the leader.
    bool leads = false;
    bool has_quorum = false;
    std::size_t voters = 0;
    std::size_t reached = 0;
    std::int64_t lease_left_ms = 0;
    std::int64_t paused_ms = 0;  // how long the cluster has been paused
    std::vector<waiting_switchover> waiting;
    std::optional<node_id> rolling_restart;  // while one runs: the standby that it stops, or 0
    std::vector<planned_absence> planned;    // for daemons that started after the announcement
    // With a synchronous_standby_names that repld does not manage: the members that can confirm
    // commits, and how many of them the primary can do without.
    std::set<node_id> confirming;
    std::size_t confirming_spare = 0;
    // In synchronous mode: for whom synchronous_commit is below "on". Empty: for nobody.
    std::string weak_commits;
    bool continues_alone = false;         // in a pause, where the cluster state does not show it
    std::set<std::string> unlogged_rows;  // R58: the databases whose rows a restart must keep
    bool operator==(const node_status&) const = default;

    // The values of `state`, `guard` and `poolers` that other nodes act on.
    static constexpr const char* running = "running";
    static constexpr const char* starting = "starting";
    static constexpr const char* stopped = "stopped";
    static constexpr const char* fenced = "fenced";
    static constexpr const char* guard_off = "off";
    static constexpr const char* poolers_abort = "abort";
    // With the commit, for people.
    [[nodiscard]] std::string build() const {
        return program_version + " (commit " + program_commit + ")";
    }
    [[nodiscard]] bool is_running() const { return state == running; }
    // PostgreSQL starts no WAL receiver until it has replayed the WAL that it has.
    [[nodiscard]] bool awaits_delay() const {
        return replay_delay_seconds > 0 && replay_held && !streaming && is_running();
    }
    [[nodiscard]] bool is_witness() const { return role == member_role::witness; }
    [[nodiscard]] fitness fit() const { return ready.fit; }
    [[nodiscard]] bool is_unfit() const { return fit() == fitness::unfit; }
    [[nodiscard]] bool guard_disabled() const { return guard == guard_off; }
    [[nodiscard]] bool guard_failed() const { return !guard.empty() && !guard_disabled(); }

    void fields(auto& field) {
        field.required("id", id);
        field.required("role", role);
        field.required("state", state);
        field.required("reason", reason);
        field.required("upstream", upstream);
        field.required("streaming", streaming);
        field.required("writable", writable);
        field.required("timeline", timeline);
        field.required("receive", receive.value);
        field.required("replay", replay.value);
        field.required("lag_seconds", lag_seconds);
        field.required("term", term);
        field.required("leader", leader);
        field.required("server_version", server_version);
        field.required("program_version", program_version);
        field.required("leads", leads);
        field.required("has_quorum", has_quorum);
        field.required("voters", voters);
        field.required("reached", reached);
        field.required("lease_left_ms", lease_left_ms);
        field("replay_age_seconds", replay_age_seconds);
        field("troubles", troubles);
        field("guard", guard);
        field("archived_history", archived_history);
        field("paused_ms", paused_ms);
        field("certificate", certificate);
        field("certificate_begin", certificate_begin);
        field("few_rounds", few_rounds);
        field("poolers", poolers);
        field.if_set("program_commit", program_commit);
        field.if_set("confirming", confirming);
        field.if_set("confirming_spare", confirming_spare);
        field.if_set("weak_commits", weak_commits);
        field.if_set("shutting_down", shutting_down);
        field.if_set("waiting", waiting);
        field.if_set("replay_paused", replay_paused);
        field.if_set("origin_limit", origin_limit);
        field("readiness", ready);
        field.if_set("configuration_stamp", configuration_stamp);
        field.if_set("why_fitness_unknown", why_fitness_unknown);
        field.if_set("pending_restart", pending_restart);
        field.if_set("cannot_follow", cannot_follow);
        field.if_set("archive", archive);
        field.if_set("damage", damage);
        field.if_set("unprotected", unprotected);
        field.if_set("last_record", last_record);
        field("advice", advice);
        field.if_set("commit_obstacles", commits);
        field.if_set("takeover_obstacles", takeover);
        API_FIELDS_IF_SET(notices, replay_delay_seconds, replay_held, server_started_at, repair,
                          rolling_restart, planned, continues_alone, needs_repair, unlogged_rows);
    }
};

[[nodiscard]] nlohmann::json encode(const node_status& s);
// Nothing when a field is missing or of the wrong kind.
[[nodiscard]] std::optional<node_status> decode_status(const nlohmann::json& body);

// Bytes that the standby has not replayed yet; 0 where that is not known.
[[nodiscard]] std::uint64_t lag_of(const node_status& standby, const node_status* primary);

}  // namespace repld
