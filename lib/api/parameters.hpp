// `cluster diff` and `cluster parameter`, and what the nodes tell each other for them.
#pragma once

#include <map>
#include <set>

#include "api/command.hpp"
#include "api/diagnostic.hpp"
#include "core/fitness.hpp"

namespace repld::api {

// One PostgreSQL parameter on one node. Values are canonical: "1024kB" and "1MB" are both "1MB".
struct parameter_state {
    std::string name;
    std::string value{};                   // what the next start would use
    std::optional<std::string> running{};  // if that is not in force yet
    bool needs_restart = false;            // for `value` to replace `running`; else a reload
    std::string default_value{};
    std::string type{};   // pg_settings.vartype; empty: the server does not know the parameter
    std::string file{};   // where it is set; empty: nowhere
    int line = 0;         // 0 with a file: on the command line, which that file records
    bool raised = false;  // `value` is repld's override of a limit that was below the primary's

    [[nodiscard]] const std::string& in_force() const { return running ? *running : value; }
    void fields(auto& field) {
        API_FIELDS(name, value, default_value, type);
        API_FIELDS_IF_SET(running, needs_restart, file, line, raised);
    }
};

// A line of pg_hba.conf.
struct hba_rule {
    std::string type;
    std::vector<std::string> databases{};
    std::vector<std::string> users{};
    std::string address{};  // in CIDR notation, a host name or a keyword; empty for "local"
    std::string method{};
    std::vector<std::string> options{};

    bool operator==(const hba_rule&) const = default;
    void fields(auto& field) { API_FIELDS(type, databases, users, address, method, options); }
};

// The public facts of ssl_cert_file.
struct server_certificate {
    std::string issuer{};
    // Every issuer along the chain, with its key identifier if known. Empty: self-signed.
    std::map<std::string, std::string> authorities{};
    std::set<std::string> names{};
    std::string host{};  // of the node's conninfo
    bool covers_host = false;
    bool in_date = true;

    void fields(auto& field) { API_FIELDS(issuer, authorities, names, host, covers_host, in_date); }
};

// Values of repld.yaml, by their dotted keys.
using host_settings = std::map<std::string, std::string>;

// What a node would run with as primary. Contains secrets, so only data nodes get it.
struct node_configuration {
    std::vector<parameter_state> parameters{};  // those that are set somewhere, or pending
    std::vector<hba_rule> hba{};
    std::set<std::string> ident{};  // "MAP SYSTEM-USER DATABASE-USER"
    // Versions of installed software, by "extension NAME", "library NAME", "collation PROVIDER" or
    // "locale NAME".
    std::map<std::string, std::string> software{};
    std::optional<std::set<std::string>> software_in_use{};  // only on request
    std::set<std::string> with_unlogged_tables{};            // databases; only of a primary
    std::string version{};
    // Its name, host names, addresses and data directory.
    std::set<std::string> own_names{};
    std::set<std::string> accepted{};  // postgres.accept_differences
    std::string hba_error{};           // the first line that keeps pg_hba.conf from loading
    std::string settings_error{};      // "FILE:LINE" that PostgreSQL cannot parse
    bool refuses_standbys = false;     // no other data node could stream from it
    std::string missing_archiver{};    // a program that archive_command needs
    std::optional<server_certificate> certificate{};  // nothing: ssl is off, or unknown
    std::optional<host_settings> host{};              // [previous release] Optional.

    void fields(auto& field) {
        API_FIELDS(parameters, hba, ident, software, version, own_names, accepted);
        API_FIELDS_IF_SET(software_in_use, with_unlogged_tables, hba_error, settings_error,
                          refuses_standbys, missing_archiver, certificate, host);
    }
};

struct configuration_request {
    static constexpr command_spec command{.name = "node configuration", .callers = caller::member};
    using response = node_configuration;

    bool scan_databases = false;  // for `software_in_use`
    void fields(auto& field) { API_FIELDS_IF_SET(scan_databases); }
};

// Between the primary and one standby.
struct difference {
    // Of promoting the standby.
    enum class impact {
        harmless,
        warning,  // behavior would change
        problem,  // something would stop working
        blocking  // the standby is unfit
    };
    std::string node;
    std::string
        kind;  // parameter, pg_hba.conf, pg_ident.conf, replication, software, unlogged, version
    std::string name;
    std::string primary_value{};
    std::string node_value{};
    impact is = impact::harmless;
    std::string consequence{};  // a clause without secrets; empty if harmless
    std::string hint{};
    bool accepted = false;
    bool needs_restart = false;  // the files agree, so a restart ends it
    std::optional<api::action> action{};

    [[nodiscard]] bool counts_as(impact least) const { return !accepted && is >= least; }
    void fields(auto& field) {
        API_FIELDS(node, kind, name, primary_value, node_value, consequence, hint, accepted);
        API_FIELDS_IF_SET(needs_restart, action);
        field("impact", is);
    }
};

constexpr auto wire_names(difference::impact) {
    return std::array{"harmless", "warning", "problem", "blocking"};
}
constexpr auto wire_fallback(difference::impact) {
    return difference::impact::problem;
}

struct diff_response {
    std::string primary;
    std::vector<std::string> compared{};
    std::map<std::string, std::string> not_compared{};  // the reason, by standby
    std::vector<difference> differences{};
    std::map<std::string, std::vector<std::string>> pending_restart{};  // parameters, by node
    std::map<std::string, fitness> verdicts{};                          // by standby
    // By node: the entries of its accept_differences that can match nothing.
    std::map<std::string, std::vector<std::string>> unmatched_entries{};

    void fields(auto& field) {
        API_FIELDS(primary, compared, not_compared, differences, pending_restart);
        field("fitness", verdicts);
        API_FIELDS_IF_SET(unmatched_entries);
    }
};

struct diff_request {
    static constexpr command_spec command{
        .name = "cluster diff", .callers = caller::cluster, .needs = condition::led};
    using response = diff_response;

    std::chrono::milliseconds limit = std::chrono::seconds(10);
    void fields(auto& field) { field("limit_ms", limit); }
};

struct node_parameter {
    std::string node;
    std::optional<parameter_state> state{};
    std::optional<std::string> previous{};  // the value before a change
    std::string problem{};                  // why there is no state, or it is not the requested one

    void fields(auto& field) {
        API_FIELDS(node);
        API_FIELDS_IF_SET(state, previous, problem);
    }
};

struct parameter_response {
    std::string name;
    std::vector<node_parameter> nodes{};
    bool dry_run = false;

    void fields(auto& field) { API_FIELDS(name, nodes, dry_run); }
};

struct parameter_request {
    // Never forwarded, so that each node sees which member wants the change.
    static constexpr command_spec command{.name = "cluster parameter"};
    using response = parameter_response;

    std::string name;
    std::optional<std::string> value{};
    bool reset = false;
    bool skip_unavailable = false;
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS(name);
        API_FIELDS_IF_SET(value, reset, skip_unavailable, dry_run);
    }
};

struct parameter_setting {
    std::string name;
    std::optional<std::string> value{};  // nothing: reset or read

    void fields(auto& field) {
        API_FIELDS(name);
        API_FIELDS_IF_SET(value);
    }
};

struct parameters_response {
    std::vector<parameter_response> parameters{};
    bool dry_run = false;

    void fields(auto& field) { API_FIELDS(parameters, dry_run); }
};

// `cluster parameter` with several parameters.
struct parameters_request {
    static constexpr command_spec command{.name = "cluster parameters"};
    using response = parameters_response;

    std::vector<parameter_setting> settings{};
    bool reset = false;
    bool skip_unavailable = false;
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS(settings);
        API_FIELDS_IF_SET(reset, skip_unavailable, dry_run);
    }
};

struct parameter_step_response {
    parameter_state state{};
    std::optional<std::string> entry{};  // check: the present one in postgresql.auto.conf
    std::string problem{};               // verify: why the requested value is not in effect
    std::vector<std::string> overriding_roles{};  // ALTER ROLE or ALTER DATABASE ... SET

    void fields(auto& field) {
        API_FIELDS(state);
        API_FIELDS_IF_SET(entry, problem, overriding_roles);
    }
};

// One node's part of `cluster parameter`.
struct parameter_step_request {
    static constexpr command_spec command{.name = "node parameter",
                                          .callers = caller::member,
                                          .needs = condition::admitted,
                                          .limit = std::chrono::seconds(30)};
    using response = parameter_step_response;
    enum class step { read, check, apply, verify };

    step what = step::read;
    std::string name{};
    std::optional<std::string> value{};  // nothing: reset
    std::string by{};
    // All parameters of the command, if it has several. The trial start and the reload are done
    // once, with the last one.
    std::vector<parameter_setting> together{};

    [[nodiscard]] bool is_last() const { return together.empty() || together.back().name == name; }
    void fields(auto& field) {
        API_FIELDS(name, by);
        API_FIELDS_IF_SET(value, together);
        field("step", what);
    }
};

constexpr auto wire_names(parameter_step_request::step) {
    return std::array{"read", "check", "apply", "verify"};
}

struct pending_parameter {
    std::string name;
    std::string running{};
    std::string next{};

    void fields(auto& field) { API_FIELDS(name, running, next); }
};

struct next_start {
    std::vector<pending_parameter> pending{};  // secrets are hidden
    std::vector<std::string> obstacles{};      // clauses: why the server would not start

    void fields(auto& field) { API_FIELDS(pending, obstacles); }
};

struct next_start_request : no_fields {
    static constexpr command_spec command{
        .name = "node next-start", .callers = caller::member, .limit = std::chrono::seconds(30)};
    using response = next_start;
};

}  // namespace repld::api
