// `cluster dissolve`, and `import patroni --finish`: the ways out of a cluster and into one.
#pragma once

#include "api/command.hpp"

namespace repld::api {

struct steps_response {
    std::string node;
    bool dry_run = false;
    std::string text{};
    std::vector<std::string> steps{};
    std::vector<std::string> left{};  // what is not removed, or could not be

    void fields(auto& field) { API_FIELDS(node, dry_run, text, steps, left); }
};

struct dissolve_options {
    using response = steps_response;

    bool dry_run = false;
    bool force = false;

    void fields(auto& field) { API_FIELDS(dry_run, force); }
};

struct dissolve_request : dissolve_options {
    static constexpr command_spec command{.name = "cluster dissolve", .needs = condition::led};
};

// The leader's part.
struct dissolve_lead_request : dissolve_options {
    static constexpr command_spec command{
        .name = "dissolve lead", .callers = caller::member, .limit = std::chrono::minutes(30)};
};

// One member's part. Without `leave` it only checks, and waits for the pause if `paused` is set.
struct dissolve_node_request {
    static constexpr command_spec command{
        .name = "dissolve node", .callers = caller::member, .limit = std::chrono::seconds(55)};
    using response = steps_response;

    bool paused = false;
    bool leave = false;

    void fields(auto& field) { API_FIELDS(paused, leave); }
};

// From an operator: on every data node. From a member: on the receiver.
struct finish_import_request {
    static constexpr command_spec command{.name = "import finish", .callers = caller::cluster};
    using response = steps_response;

    bool dry_run = false;

    void fields(auto& field) { API_FIELDS(dry_run); }
};

}  // namespace repld::api
