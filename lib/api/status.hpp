// `cluster show`, `daemon status` and `own status`. The JSON forms are documented output of
// replctl.
#pragma once

#include "api/codec.hpp"
#include "api/command.hpp"
#include "api/obstacle.hpp"
#include "core/member_role.hpp"

namespace repld {
struct cluster_state;
struct pause_note;
}  // namespace repld

namespace repld::api {

struct pause_report {
    std::string by{};
    std::string reason{};
    std::optional<double> since_seconds{};
    std::optional<double> for_seconds{};
    std::optional<double> left_seconds{};
    std::string text{};  // continues "the cluster is paused"

    void fields(auto& field) {
        API_FIELDS(by, reason, since_seconds, for_seconds, left_seconds, text);
    }
};
// `since`: how long it has lasted; zero: not known.
[[nodiscard]] pause_report describe_pause(const pause_note& pause, duration since);

// A switchover that is planned or in progress.
struct switchover_report {
    std::string id{};
    std::string kind = "switchover";
    std::string from{};
    std::string to{};
    std::string phase{};
    static constexpr const char* planned = "planned";  // the phase before its time has come
    // Only for a planned one.
    std::optional<std::string> by{};
    std::optional<std::int64_t> at_seconds{};

    void fields(auto& field) {
        API_FIELDS(id, kind, from, to, phase);
        API_FIELDS_IF_SET(by, at_seconds);
    }
};
[[nodiscard]] std::optional<switchover_report> describe_switchover(const cluster_state& state);
// For a node that may have left the cluster since.
[[nodiscard]] std::string name_or_id(const cluster_state& state, node_id id);

// A switchover that has been requested and has not begun.
struct waiting_report {
    std::string kind = "switchover";
    std::string from{};
    std::string to{};
    std::string by{};
    std::string waits_until{};

    void fields(auto& field) { API_FIELDS(kind, from, to, by, waits_until); }
};

// The part that `cluster show`, `cluster status` and `daemon status` share.
struct cluster_summary {
    std::optional<std::string> cluster{};
    std::optional<std::string> leader{};
    std::optional<term_number> term{};
    bool paused = false;
    std::optional<pause_report> pause{};
    std::optional<switchover_report> operation{};
    std::vector<waiting_report> waiting_operations{};

    void fields(auto& field) {
        API_FIELDS(cluster, leader, term, paused, operation, waiting_operations);
        API_FIELDS_IF_SET(pause);
    }
};

struct member_report {
    // Values of `state`. Others say what repld is doing to the server.
    static constexpr const char* running = "running";
    static constexpr const char* stopped = "stopped";
    static constexpr const char* failed = "failed";
    static constexpr const char* unreachable = "unreachable";

    node_id id = 0;
    std::string name{};
    member_role role = member_role::unknown;
    std::string state{};
    bool reachable = true;
    std::string reason{};
    std::optional<std::string> upstream{};
    std::optional<std::string> upstream_wished{};
    std::optional<bool> streaming{};
    std::optional<timeline_id> timeline{};
    lsn receive_lsn{};
    lsn replay_lsn{};
    std::optional<std::uint64_t> lag_bytes{};
    std::optional<double> lag_seconds{};
    std::string location{};
    std::optional<int> priority{};
    bool voter = true;
    std::optional<double> last_seen_seconds{};
    std::optional<std::string> conninfo{};
    std::string address{};
    // It was lost while it was the primary, and another node has taken over.
    bool former_primary = false;
    std::string repld_version{};
    int postgres_version = 0;  // server_version_num
    bool drained = false;
    bool no_sync = false;
    bool no_reads = false;
    std::string repld_commit{};
    // Nothing: unknown, or it does not apply to this role.
    std::optional<obstacles> commit_obstacles{};
    std::optional<obstacles> takeover_obstacles{};
    // Why it is out of service, or does not stream, as the operator intends; empty: it is not.
    std::string planned{};
    bool synchronous = false;                    // it confirms commits now
    std::vector<std::string> pending_restart{};  // the parameters that wait for one

    void fields(auto& field) {
        API_FIELDS_IF_SET(synchronous, pending_restart);
        API_FIELDS_IF_SET(former_primary, repld_version, postgres_version, drained, no_sync,
                          no_reads, repld_commit, commit_obstacles, takeover_obstacles, planned);
        API_FIELDS(id, name, role, state, reachable, reason, upstream, upstream_wished, streaming,
                   timeline, receive_lsn, replay_lsn, lag_bytes, lag_seconds, location, priority,
                   voter, last_seen_seconds, conninfo, address);
        field("age_seconds", last_seen_seconds);
    }
};

struct quorum_report {
    std::size_t voters = 0;
    std::size_t reached = 0;
    bool has_quorum = false;
    std::optional<std::string> holder{};
    std::optional<std::int64_t> lease_left_ms{};
    std::string state{};

    void fields(auto& field) {
        API_FIELDS(voters, reached, has_quorum, holder, lease_left_ms, state);
    }
};

struct synchronous_report {
    unsigned wanted = 0;    // the setting
    unsigned required = 0;  // of `standbys`, as agreed now
    bool strict = false;
    std::vector<std::string> standbys{};
    bool own_list = false;  // the server's own synchronous_standby_names is still in force

    void fields(auto& field) {
        API_FIELDS(wanted, required, strict, standbys);
        API_FIELDS_IF_SET(own_list);
    }
};

struct cluster_report : cluster_summary {
    std::optional<quorum_report> quorum{};
    std::vector<member_report> nodes{};
    std::vector<diagnostic> warnings{};  // and notices
    std::vector<std::string> notes{};
    std::string source{};  // the node that answers
    std::uint64_t version = 0;
    std::optional<synchronous_report> synchronous{};  // nothing in asynchronous mode

    [[nodiscard]] bool has_problems() const;
    void fields(auto& field) {
        cluster_summary::fields(field);
        API_FIELDS(quorum, nodes, warnings, notes, source, version);
        API_FIELDS_IF_SET(synchronous);
    }
};

struct show_request : no_fields {
    static constexpr command_spec command{.name = "cluster show",
                                          .callers = caller::cluster | caller::reader,
                                          .needs = condition::none};
    using response = cluster_report;
};

// Checks an action that replctl wants to advise, and returns its sentence as the hint.
struct advice_request {
    static constexpr command_spec command{.name = "advice", .needs = condition::none};
    using response = advice_request;
    std::string hint{};
    std::optional<api::action> action{};

    void fields(auto& field) {
        API_FIELDS(hint);
        API_FIELDS_IF_SET(action);
    }
};

// The peer message, and the response to "own status". It holds a node_status (daemon/node).
struct status_message {
    json status{};

    void fields(auto& field) { API_FIELDS(status); }
};

struct own_status_request : no_fields {
    static constexpr command_spec command{.name = "own status", .callers = caller::member};
    using response = status_message;
};

struct lease_report {
    std::optional<std::string> holder{};
    std::int64_t left_ms = 0;

    void fields(auto& field) { API_FIELDS(holder, left_ms); }
};

struct postgres_report {
    std::string state{};
    std::optional<int> pid{};
    int version = 0;
    bool in_recovery = false;
    timeline_id timeline = 0;
    lsn wal_end{};
    std::optional<std::string> position{};
    std::string reason{};
    bool streaming = false;
    bool upstream_answers = false;

    void fields(auto& field) {
        API_FIELDS(state, pid, version, in_recovery, timeline, position, reason, streaming,
                   upstream_answers);
        field("lsn", wal_end);
    }
};

struct http_report {
    std::string listen{};
    std::string trouble{};

    void fields(auto& field) { API_FIELDS(listen, trouble); }
};

struct link_report {
    node_id id = 0;
    std::optional<std::string> name{};
    bool connected = false;
    std::string address{};
    std::string failure{};
    std::optional<double> age_seconds{};

    void fields(auto& field) { API_FIELDS(id, name, connected, address, failure, age_seconds); }
};

struct decision_report {
    double age_seconds = 0;
    std::string text{};

    void fields(auto& field) { API_FIELDS(age_seconds, text); }
};

struct daemon_report : cluster_summary {
    std::string node{};
    node_id id = 0;
    std::string role{};  // "data" or "witness"
    int pid = 0;
    std::string version{};
    double uptime_seconds = 0;
    std::string state{};
    std::string reason{};
    std::string promised{};
    lease_report lease{};
    std::string why_not_candidate{};
    std::uint64_t generation = 0;
    std::optional<postgres_report> postgres{};  // nothing on a witness
    json guard{};                               // null on a witness
    std::optional<http_report> http{};
    std::vector<link_report> peers{};
    std::vector<decision_report> decisions{};  // the newest first
    std::string disk{};

    void fields(auto& field) {
        cluster_summary::fields(field);
        API_FIELDS(node, id, role, pid, version, uptime_seconds, state, reason, promised, lease,
                   why_not_candidate, generation, http, peers, decisions, disk);
        API_FIELDS_IF_SET(postgres, guard);
    }
};

struct daemon_status_request : no_fields {
    // Immediate, because a second daemon asks it to find out whether this one is alive.
    static constexpr command_spec command{.name = "daemon status",
                                          .callers = caller::local | caller::reader,
                                          .needs = condition::none,
                                          .immediate = true};
    using response = daemon_report;
};

}  // namespace repld::api
