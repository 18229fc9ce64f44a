// `cluster hba`, and each node's part of it.
#pragma once

#include "api/sync.hpp"

namespace repld::api {

struct hba_node {
    std::string node{};
    std::vector<sync_change> changes{};
    std::vector<std::string> kept{};  // clauses: how it still differs from the source, on purpose
    std::string problem{};            // why it does not have the rules
    std::string plan{};               // identifies the files that it would get

    void fields(auto& field) { API_FIELDS(node, changes, kept, problem, plan); }
};

struct hba_response {
    std::string source;
    std::vector<hba_node> nodes{};  // the other data nodes
    std::string plan{};             // identifies all their plans
    bool dry_run = false;
    bool changed = false;

    void fields(auto& field) { API_FIELDS(source, nodes, plan, dry_run, changed); }
};

struct hba_request {
    // Never forwarded, so that each node sees which member wants the change.
    static constexpr command_spec command{.name = "cluster hba", .needs = condition::admitted};
    using response = hba_response;

    std::string plan{};  // of the dry run that the operator has seen; required without `dry_run`
    bool dry_run = false;

    void fields(auto& field) { API_FIELDS_IF_SET(plan, dry_run); }
};

// It carries no files: the receiver fetches them from the sender, and chooses their paths itself.
struct hba_step_request {
    static constexpr command_spec command{
        .name = "node hba", .callers = caller::member, .limit = std::chrono::seconds(90)};
    using response = hba_node;
    // What is applied but not committed is undone when the sender goes away.
    enum class step { check, apply, commit, undo };

    step what = step::check;
    std::string plan{};  // for `apply`: that of `check`
    std::string by{};

    void fields(auto& field) {
        API_FIELDS(plan, by);
        field("step", what);
    }
};

constexpr auto wire_names(hba_step_request::step) {
    return std::array{"check", "apply", "commit", "undo"};
}

}  // namespace repld::api
