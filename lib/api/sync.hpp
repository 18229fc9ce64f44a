// `node sync`, and the configuration files that it and a join take from another node.
#pragma once

#include <map>
#include <set>

#include "api/doctor.hpp"

namespace repld::api {

// A configuration file with what it includes from its own directory and below. Between daemons the
// texts are in base64, since they may be in any encoding.
struct file_tree {
    std::string directory{};
    std::string text{};
    std::map<std::string, std::string> included{};  // by relative path
    std::set<std::string> directories{};            // of include_dir directives
    bool is_private = false;                        // other users cannot read all of it

    void fields(auto& field) { API_FIELDS(directory, text, included, directories, is_private); }
};

// Contains secrets, so only data nodes get it.
struct config_files {
    std::string data_directory{};
    file_tree settings{};  // postgresql.conf
    file_tree hba{};
    file_tree ident{};

    void fields(auto& field) { API_FIELDS(data_directory, settings, hba, ident); }
};

struct config_files_request : no_fields {
    static constexpr command_spec command{.name = "node files", .callers = caller::member};
    using response = config_files;
};

struct logins_response {
    probe_results probes{};
    std::string address{};  // of the client, as that server sees it; empty: unknown

    void fields(auto& field) {
        API_FIELDS(probes);
        API_FIELDS_IF_SET(address);
    }
};

// The receiver logs in to the server of that node, for SQL and for replication.
struct logins_request {
    static constexpr command_spec command{.name = "node logins", .callers = caller::member};
    using response = logins_response;

    node_id to = 0;
    void fields(auto& field) { API_FIELDS(to); }
};

struct sync_change {
    enum class action { add, remove, change, skip };
    std::string kind;  // parameter, pg_hba.conf, pg_ident.conf
    std::string name;
    action what = action::change;
    std::string node_value{};  // these two: of a parameter
    std::string source_value{};
    std::string problem{};  // why it is skipped, or not in effect
    std::string hint{};
    bool needs_restart = false;

    void fields(auto& field) {
        API_FIELDS(kind, name, node_value, source_value, problem, hint, needs_restart);
        field("action", what);
    }
};

constexpr auto wire_names(sync_change::action) {
    return std::array{"add", "remove", "change", "skip"};
}

struct sync_response {
    std::string node;
    std::string source{};
    std::vector<sync_change> changes{};
    std::string removals{};  // identifies the rules to be removed; empty: none
    bool dry_run = false;

    void fields(auto& field) { API_FIELDS(node, source, changes, removals, dry_run); }
};

struct sync_request {
    static constexpr command_spec command{.name = "node sync", .needs = condition::admitted};
    using response = sync_response;

    std::string from{};
    std::string removals{};  // of the dry run that the operator has confirmed
    bool dry_run = false;

    void fields(auto& field) { API_FIELDS_IF_SET(from, removals, dry_run); }
};

}  // namespace repld::api
