// `cluster show`, `daemon status` and `own status`. The JSON forms are documented output of
// replctl.
#pragma once

#include "api/codec.hpp"
#include "api/command.hpp"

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
        field("by", by);
        field("reason", reason);
        field("since_seconds", since_seconds);
        field("for_seconds", for_seconds);
        field("left_seconds", left_seconds);
        field("text", text);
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
    // Only for a planned one.
    std::optional<std::string> by{};
    std::optional<std::int64_t> at_seconds{};

    void fields(auto& field) {
        field("id", id);
        field("kind", kind);
        field("from", from);
        field("to", to);
        field("phase", phase);
        field.if_set("by", by);
        field.if_set("at_seconds", at_seconds);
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

    void fields(auto& field) {
        field("kind", kind);
        field("from", from);
        field("to", to);
        field("by", by);
        field("waits_until", waits_until);
    }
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
        field("cluster", cluster);
        field("leader", leader);
        field("term", term);
        field("paused", paused);
        field.if_set("pause", pause);
        field("operation", operation);
        field("waiting_operations", waiting_operations);
    }
};

enum class member_role { unknown, primary, standby, witness };
constexpr auto wire_names(member_role) {
    return std::array{"", "primary", "standby", "witness"};
}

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

    void fields(auto& field) {
        field("id", id);
        field("name", name);
        field("role", role);
        field("state", state);
        field("reachable", reachable);
        field("reason", reason);
        field("upstream", upstream);
        field("upstream_wished", upstream_wished);
        field("streaming", streaming);
        field("timeline", timeline);
        field("receive_lsn", receive_lsn);
        field("replay_lsn", replay_lsn);
        field("lag_bytes", lag_bytes);
        field("lag_seconds", lag_seconds);
        field("location", location);
        field("priority", priority);
        field("voter", voter);
        field("last_seen_seconds", last_seen_seconds);
        field("age_seconds", last_seen_seconds);
        field("conninfo", conninfo);
        field("address", address);
    }
};

struct cluster_warning {
    std::optional<std::string> node{};  // nothing: about the whole cluster
    std::string check{};  // its name in `doctor`; empty only for "not a member any more"
    std::string text{};
    std::string hint{};
    bool advisory = false;  // does not count for the exit code

    void fields(auto& field) {
        field.if_set("check", check);
        if (!check.empty()) field("node", node);
        field("text", text);
        field("hint", hint);
        field.if_set("advisory", advisory);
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
        field("voters", voters);
        field("reached", reached);
        field("has_quorum", has_quorum);
        field("holder", holder);
        field("lease_left_ms", lease_left_ms);
        field("state", state);
    }
};

struct cluster_report : cluster_summary {
    std::optional<quorum_report> quorum{};
    std::vector<member_report> nodes{};
    std::vector<cluster_warning> warnings{};
    std::vector<std::string> notes{};
    std::string source{};  // the node that answers
    std::uint64_t version = 0;

    [[nodiscard]] bool has_problems() const;
    void fields(auto& field) {
        cluster_summary::fields(field);
        field("quorum", quorum);
        field("nodes", nodes);
        field("warnings", warnings);
        field("notes", notes);
        field("source", source);
        field("version", version);
    }
};

struct show_request : no_fields {
    static constexpr command_spec command{.name = "cluster show",
                                          .callers = caller::cluster | caller::reader,
                                          .needs = condition::none};
    using response = cluster_report;
};

// The peer message, and the response to "own status". It holds a node_status (daemon/services).
struct status_message {
    json status{};

    void fields(auto& field) { field("status", status); }
};

struct own_status_request : no_fields {
    static constexpr command_spec command{.name = "own status", .callers = caller::member};
    using response = status_message;
};

struct lease_report {
    std::optional<std::string> holder{};
    std::int64_t left_ms = 0;

    void fields(auto& field) {
        field("holder", holder);
        field("left_ms", left_ms);
    }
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
        field("state", state);
        field("pid", pid);
        field("version", version);
        field("in_recovery", in_recovery);
        field("timeline", timeline);
        field("lsn", wal_end);
        field("position", position);
        field("reason", reason);
        field("streaming", streaming);
        field("upstream_answers", upstream_answers);
    }
};

struct http_report {
    std::string listen{};
    std::string trouble{};

    void fields(auto& field) {
        field("listen", listen);
        field("trouble", trouble);
    }
};

struct link_report {
    node_id id = 0;
    std::optional<std::string> name{};
    bool connected = false;
    std::string address{};
    std::string failure{};
    std::optional<double> age_seconds{};

    void fields(auto& field) {
        field("id", id);
        field("name", name);
        field("connected", connected);
        field("address", address);
        field("failure", failure);
        field("age_seconds", age_seconds);
    }
};

struct decision_report {
    double age_seconds = 0;
    std::string text{};

    void fields(auto& field) {
        field("age_seconds", age_seconds);
        field("text", text);
    }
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
        field("node", node);
        field("id", id);
        field("role", role);
        field("pid", pid);
        field("version", version);
        field("uptime_seconds", uptime_seconds);
        field("state", state);
        field("reason", reason);
        field("promised", promised);
        field("lease", lease);
        field("why_not_candidate", why_not_candidate);
        field("generation", generation);
        field.if_set("postgres", postgres);
        field.if_set("guard", guard);
        field("http", http);
        field("peers", peers);
        field("decisions", decisions);
        field("disk", disk);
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
