// Creating a cluster, and changing its members and voters.
#pragma once

#include <map>

#include "api/command.hpp"
#include "core/member_role.hpp"
#include "core/types.hpp"

namespace repld::api {

struct create_response {
    std::string cluster;
    std::string system_identifier;
    std::vector<std::string> steps{};
    std::vector<std::string> pg_hba{};
    bool dry_run = false;
    bool already_done = false;  // with "if_needed"; then there is only `text`
    std::string text{};

    void fields(auto& field) {
        API_FIELDS(cluster, system_identifier);
        API_FIELDS_IF_SET(already_done);
        if (already_done) return field("text", text);
        API_FIELDS(steps, pg_hba);
        API_FIELDS_IF_SET(dry_run);
    }
};

struct create_request {
    static constexpr command_spec command{.name = "cluster create", .needs = condition::none};
    using response = create_response;

    std::optional<std::string> name{};
    std::map<std::string, std::string> settings{};
    bool adopt_marked = false;
    bool accept_data_loss = false;    // even if another server of that cluster has more WAL
    std::vector<std::string> lost{};  // repmgr nodes that are known to be down
    bool restored = false;            // the data comes from a backup of another cluster
    bool if_needed = false;
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS(settings, dry_run);
        API_FIELDS_IF_SET(name, adopt_marked, accept_data_loss, lost, restored, if_needed);
    }
};

struct leave_response {
    std::string node;
    node_id id = 0;
    bool dry_run = false;
    std::string text{};
    std::vector<std::string> steps{};
    bool already_done = false;

    void fields(auto& field) {
        API_FIELDS(node, text);
        API_FIELDS_IF_SET(already_done);
        if (already_done) return;
        API_FIELDS(id, dry_run, steps);
    }
};

// `node leave` and the `unregister` commands.
struct leave_request {
    static constexpr command_spec command{
        .name = "node leave", .callers = caller::cluster, .needs = condition::led};
    using response = leave_response;

    std::string node{};                       // empty: the node where it was typed
    member_role role = member_role::unknown;  // which the node must have; unknown: any
    bool force = false;
    bool if_needed = false;
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS(role, force, dry_run);
        API_FIELDS_IF_SET(node, if_needed);
    }
};

struct voter_response {
    std::string node;
    std::string votes;
    std::string voters;
    bool dry_run = false;
    std::string text{};

    void fields(auto& field) { API_FIELDS(node, votes, voters, dry_run, text); }
};

struct voter_request {
    static constexpr command_spec command{.name = "node voter",
                                          .callers = caller::cluster,
                                          .needs = condition::led,
                                          .runs_on = place::leader};
    using response = voter_response;

    std::string node{};
    std::string votes{};  // as typed: "on", "off" or "auto"
    bool dry_run = false;

    void fields(auto& field) { API_FIELDS(node, votes, dry_run); }
};

struct adopt_response {
    std::string node;
    bool dry_run = false;
    bool adopted = false;  // false: the machine already was that node
    std::vector<std::string> consequences{};
    std::string text{};

    void fields(auto& field) { API_FIELDS(node, dry_run, adopted, consequences, text); }
};

struct adopt_request {
    static constexpr command_spec command{.name = "node adopt"};
    using response = adopt_response;

    bool dry_run = false;

    void fields(auto& field) { API_FIELDS(dry_run); }
};

struct register_response {
    std::string node;
    node_id id = 0;
    member_role role = member_role::unknown;
    std::string text{};
    bool registered = true;

    void fields(auto& field) { API_FIELDS(node, id, role, text, registered); }
};

struct register_options {
    bool force = false;  // apply the location and the priority in repld.yaml
    bool dry_run = false;

    void fields(auto& field) { API_FIELDS_IF_SET(force, dry_run); }
};

struct register_primary_request : register_options {
    static constexpr command_spec command{.name = "primary register", .needs = condition::none};
    using response = register_response;
};

struct register_standby_request : register_options {
    static constexpr command_spec command{.name = "standby register", .needs = condition::none};
    using response = register_response;
};

// The version of the cluster state that contains a change.
struct committed {
    version_number version = 0;

    void fields(auto& field) { API_FIELDS(version); }
};

}  // namespace repld::api
