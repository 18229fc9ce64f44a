// `doctor`, `node check`, `cluster matrix` and `cluster crosscheck`, and the reports that the nodes
// send each other for them.
#pragma once

#include "api/diagnostic.hpp"
#include "api/secret_record.hpp"
#include "api/server_facts.hpp"
#include "core/readiness.hpp"
#include "core/types.hpp"

namespace repld::api {

// The name under which an enumerator travels.
template <class Enum>
[[nodiscard]] std::string name_of(Enum value) {
    return wire_names(value).at(static_cast<std::size_t>(value));
}

// --- connections --------------------------------------------------------------------------------

// The result of one attempt to connect.
struct probe_result {
    bool ok = false;
    std::string failure{};        // one line
    bool wrong_password = false;  // or there was none
    // The server is starting, stopping or out of connections, which says nothing about its
    // configuration. Not sent.
    bool transient = false;
    bool rejected_by_hba = false;
    bool refused_by_server = false;  // for any reason; so the server and the network work
    // Of the server that answered a query, as in node_status. Not sent.
    std::string started_at{};
    bool other_server = false;  // of this cluster has answered in place of the node's
    // As the server that answered a query sees it. With NAT or a second network, that is not the
    // advertised one. Not sent.
    std::string client_address{};

    void fields(auto& field) {
        API_FIELDS(failure);
        field.required("ok", ok);
        field.if_set("not_authenticated", wrong_password);
        field.if_set("not_let_in", rejected_by_hba);
        API_FIELDS_IF_SET(refused_by_server, other_server);
    }
};

// The keys of probe_results. A connection that a node never needs is absent.
namespace probe {
inline constexpr const char* link = "link";                // between the two daemons
inline constexpr const char* peer_port = "peer port";      // a new one, to the advertised address
inline constexpr const char* sql = "sql";                  // the remote role, metadata database
inline constexpr const char* replication = "replication";  // the same role, for streaming
}  // namespace probe
using probe_results = std::map<std::string, probe_result>;

struct node_connections {
    node_id to = 0;
    probe_results probes{};

    void fields(auto& field) {
        field.required("to", to);
        field.required("ways", probes);
    }
};

struct connections_response {
    std::vector<node_connections> connections;

    void fields(auto& field) { field.required("connections", connections); }
};

struct connections_request {
    static constexpr command_spec command{.name = "node connections", .callers = caller::cluster};
    using response = connections_response;

    std::optional<node_id> of{};  // another node, which the receiver asks in turn

    void fields(auto& field) { field.if_set("of", of); }
};

struct matrix_node {
    node_id id = 0;
    std::string name{};
    std::string role{};
    bool answered = true;
    std::optional<std::string> through{};  // the node that relayed its answer
    std::string failure{};

    void fields(auto& field) {
        API_FIELDS(id, name, role, through, failure);
        field("told", answered);
    }
};

enum class connection_state { ok, failed, unknown };
constexpr auto wire_names(connection_state) {
    return std::array{"ok", "failed", "unknown"};
}

struct matrix_cell {
    node_id from = 0;
    node_id to = 0;
    std::string from_name{};
    std::string to_name{};
    connection_state state = connection_state::unknown;
    probe_results probes{};

    void fields(auto& field) {
        API_FIELDS(from, to, from_name, to_name, state);
        field("ways", probes);
    }
};

struct matrix_response {
    std::string cluster;
    std::string source{};
    std::vector<matrix_node> nodes{};
    std::vector<matrix_cell> cells{};  // every pair, in the order of the members

    void fields(auto& field) {
        API_FIELDS(cluster, source, nodes);
        field("connections", cells);
    }
};

struct matrix_request : no_fields {
    static constexpr command_spec command{.name = "cluster matrix", .needs = condition::admitted};
    using response = matrix_response;
};

// The same, but a node that does not answer is asked through the others.
struct crosscheck_request : no_fields {
    static constexpr command_spec command{.name = "cluster crosscheck",
                                          .needs = condition::admitted};
    using response = matrix_response;
};

// --- a node's report for `doctor` ---------------------------------------------------------------

struct unit_facts {
    bool systemd = false;
    std::string server{};      // the unit that starts this data directory; empty: none
    bool start_check = false;  // it asks repld first
    bool names_data = false;   // its files name the data directory
    bool repld = false;        // the units of repld exist
    bool guard = false;
    bool stop_hook_removed = false;  // its drop-in is missing, masked or overridden

    void fields(auto& field) {
        API_FIELDS(systemd, server, start_check, names_data, repld, guard);
        API_FIELDS_IF_SET(stop_hook_removed);
    }
};

struct free_space {
    std::optional<std::uint64_t> state{};
    std::optional<std::uint64_t> data{};
    std::optional<std::uint64_t> wal{};

    void fields(auto& field) { API_FIELDS_IF_SET(state, data, wal); }
};

struct host_facts {
    free_space free{};
    unit_facts units{};
    std::vector<std::string> managers{};  // other failover managers that are running
    // Only on a data node.
    std::optional<std::vector<std::string>> missing_programs{};
    std::optional<bool> mount_point{};

    void fields(auto& field) {
        API_FIELDS(free, units, managers);
        API_FIELDS_IF_SET(missing_programs, mount_point);
    }
};

// Tablespaces that are on disks of their own.
struct tablespace_facts {
    std::optional<std::string> failure{};
    std::map<std::string, std::uint64_t> free{};  // by location

    void fields(auto& field) {
        API_FIELDS_IF_SET(failure);
        if (!failure) field("free", free);
    }
};

// Whether a command under postgres.service could be run.
struct service_command_facts {
    std::string action;
    std::string command{};
    bool ok = false;
    std::string finding{};

    void fields(auto& field) { API_FIELDS(action, command, ok, finding); }
};

struct credential_facts {
    bool has_key = false;
    std::vector<node_id> linked_by_key{};  // peers whose link was made without certificates
    // The certificate of the chain that expires first. The rest is valid only if there is one.
    std::string expires{};
    std::string file{};
    std::int64_t seconds_left = 0;
    std::int64_t lifetime_seconds = 0;
    // Nothing: the node has no such secret, or does not tell.
    std::optional<secret_origin> key_origin{};
    std::optional<secret_origin> password_origin{};

    [[nodiscard]] bool has_certificate() const { return !expires.empty(); }
    [[nodiscard]] bool has_expired() const { return has_certificate() && seconds_left <= 0; }
    void fields(auto& field) {
        API_FIELDS(has_key, linked_by_key);
        API_FIELDS_IF_SET(key_origin, password_origin);
        field.if_set("ends", expires);
        if (!has_certificate()) return;
        API_FIELDS(file, lifetime_seconds);
        field("ends_in_seconds", seconds_left);
    }
};

struct node_report {
    std::string program_version;
    std::string guard{};  // its problem, or "off"; empty: it works, or this is a witness
    unsigned clock_jumps = 0;
    bool state_writable = true;
    std::optional<std::vector<diagnostic>> problems{};
    credential_facts credentials{};
    std::vector<node_connections> connections{};
    std::optional<host_facts> host{};  // nothing: its disk did not answer
    std::optional<std::vector<service_command_facts>> service_commands{};
    // Only on a data node.
    std::optional<tablespace_facts> tablespaces{};
    server_facts server{};
    std::optional<config_facts> configuration{};
    // Only on the primary, if it can lose rows: the tables whose rows would not be saved, and why.
    std::optional<std::vector<std::string>> unsaved_tables{};
    std::string unsaved_unchecked{};  // the databases that this list does not cover, and why
    std::optional<std::uint64_t> write_ms{};  // both as in readiness
    std::vector<long_link> links{};
    bool guard_normal_priority = false;
    std::vector<std::string> accepted_warnings{};  // node.accept_warnings
    std::vector<diagnostic> access{};              // who can reach it, and how it is authenticated

    void fields(auto& field) {
        API_FIELDS(program_version, guard, clock_jumps, state_writable, host);
        API_FIELDS_IF_SET(tablespaces, server, unsaved_tables, unsaved_unchecked, write_ms, links,
                          guard_normal_priority, accepted_warnings, access);
        field("troubles", problems);
        field("proofs", credentials);
        field("reached", connections);
        field("service", service_commands);
        if (!server.empty()) field("more", configuration);
    }
};

struct node_report_request : no_fields {
    static constexpr command_spec command{.name = "node doctor", .callers = caller::cluster};
    using response = node_report;
};

struct clock_response {
    std::chrono::nanoseconds boottime{};

    void fields(auto& field) { field.required("boottime_ns", boottime); }
};

struct clock_request : no_fields {
    static constexpr command_spec command{.name = "node clock", .callers = caller::cluster};
    using response = clock_response;
};

// --- `doctor` -----------------------------------------------------------------------------------

enum class doctor_verdict {
    ok,
    warning,  // it works, but the operator should know
    problem,  // something that repld promises will not work when it is needed
    unknown   // it could not be checked
};
constexpr auto wire_names(doctor_verdict) {
    return std::array{"ok", "warning", "problem", "unknown"};
}

// The form in which `doctor` reports a diagnostic.
struct doctor_finding : diagnostic {
    std::optional<repld::node_id> node_id{};
    bool accepted = false;  // a warning that is listed in node.accept_warnings

    [[nodiscard]] doctor_verdict verdict() const {
        if (severity <= severity_level::notice) return doctor_verdict::ok;
        if (severity >= severity_level::problem) return doctor_verdict::problem;
        return is_problem() ? doctor_verdict::unknown : doctor_verdict::warning;
    }
    void fields(auto& field) {
        API_FIELDS(node_id);
        API_FIELDS_IF_SET(accepted);
        field("node", node);
        field("check", check);
        field("finding", text);
        field("hint", hint);
        field.if_set("detail", detail);
        field.if_set("action", action);
        doctor_verdict written = verdict();
        field("verdict", written);
        field("severity", severity);
    }
};

struct doctor_response {
    std::string cluster;
    std::string source{};
    std::vector<doctor_finding> findings{};

    void fields(auto& field) { API_FIELDS(cluster, source, findings); }
};

struct doctor_request : no_fields {
    static constexpr command_spec command{.name = "doctor", .needs = condition::admitted};
    using response = doctor_response;
};

// --- `node check` -------------------------------------------------------------------------------

// The values are the exit codes of monitoring plugins.
enum class check_level { ok, warning, critical, unknown };
constexpr auto wire_names(check_level) {
    return std::array{"OK", "WARNING", "CRITICAL", "UNKNOWN"};
}

struct node_check {
    reported_cause check;  // its name is also an option of `node check`: "replication-lag"
    check_level is = check_level::unknown;
    std::string text{};
    std::string perfdata{};  // "lag=0s;300;600"

    void fields(auto& field) {
        API_FIELDS(check, text, perfdata);
        field("status", is);
    }
};

struct node_check_response {
    std::string node;
    std::vector<node_check> checks{};

    void fields(auto& field) { API_FIELDS(node, checks); }
};

struct node_check_request {
    static constexpr command_spec command{.name = "node check"};
    using response = node_check_response;

    // Thresholds; the defaults are repmgr's.
    std::optional<double> lag_warning{};
    std::optional<double> lag_critical{};
    std::optional<double> archive_ready_warning{};
    std::optional<double> archive_ready_critical{};

    void fields(auto& field) {
        API_FIELDS_IF_SET(lag_warning, lag_critical, archive_ready_warning, archive_ready_critical);
    }
};

}  // namespace repld::api
