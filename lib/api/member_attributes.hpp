// `node set`, `node drain` and `node undrain`.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "api/command.hpp"
#include "api/fields.hpp"

namespace repld::api {

// The member after the change.
struct member_response {
    std::string node{};
    std::string location{};
    int priority = 0;
    bool synchronous = true;
    bool reads = true;
    bool drained = false;
    bool changed = false;
    bool dry_run = false;
    std::string text{};

    void fields(auto& field) {
        API_FIELDS(node, location, priority, synchronous, reads, drained, changed, dry_run, text);
    }
};

struct node_set_request {
    static constexpr command_spec command{.name = "node set",
                                          .callers = caller::cluster,
                                          .needs = condition::led,
                                          .runs_on = place::leader,
                                          .limit = std::chrono::minutes(1)};
    using response = member_response;

    std::string node{};
    std::vector<std::string> assignments{};  // as typed: "priority=0"
    bool force = false;
    bool dry_run = false;

    void fields(auto& field) { API_FIELDS(node, assignments, force, dry_run); }
};

struct drain_request {
    // It may include a switchover.
    static constexpr command_spec command{.name = "node drain",
                                          .callers = caller::cluster,
                                          .needs = condition::led,
                                          .runs_on = place::leader,
                                          .limit = std::chrono::hours(24)};
    using response = member_response;

    std::string node{};
    bool force = false;
    bool dry_run = false;
    bool approved = false;  // by the former primary, before its switchover

    void fields(auto& field) {
        API_FIELDS(node, force, dry_run);
        API_FIELDS_IF_SET(approved);
    }
};

struct undrain_request {
    static constexpr command_spec command{.name = "node undrain",
                                          .callers = caller::cluster,
                                          .needs = condition::led,
                                          .runs_on = place::leader};
    using response = member_response;

    std::string node{};
    bool dry_run = false;

    void fields(auto& field) { API_FIELDS(node, dry_run); }
};

}  // namespace repld::api
