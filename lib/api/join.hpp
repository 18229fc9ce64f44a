// Joining a cluster: the operator's command, and the requests of the new host to the leader.
#pragma once

#include "api/rejoin.hpp"
#include "core/cluster_state.hpp"

namespace repld::api {

struct join_response {
    std::string node;
    std::string cluster;
    std::string text{};
    // Present after a join; the inner value is empty on a witness.
    std::optional<std::optional<std::string>> upstream{};
    std::optional<bool> dry_run{};
    std::optional<std::vector<std::string>> steps{};
    bool already_done = false;

    void fields(auto& field) {
        field("node", node);
        field("cluster", cluster);
        field.if_set("text", text);
        field.if_set("upstream", upstream);
        field.if_set("dry_run", dry_run);
        field.if_set("steps", steps);
        field.if_set("already_done", already_done);
    }
};

struct join_options {
    using response = join_response;

    std::string address{};  // of any member
    std::optional<std::string> token{};
    std::string token_error{};  // with `if_needed`: why replctl could not read the token
    copy_options copy{};
    std::string upstream{};
    bool replace = false;
    bool replace_member = false;
    bool if_needed = false;
    bool dry_run = false;

    void fields(auto& field) {
        field("address", address);
        field.if_set("token", token);
        field.if_set("token_error", token_error);
        copy.fields(field);
        field.if_set("upstream", upstream);
        field("replace", replace);
        field.if_set("replace_member", replace_member);
        field.if_set("if_needed", if_needed);
        field("dry_run", dry_run);
    }
};

struct node_join_request : join_options {
    static constexpr command_spec command{.name = "node join", .needs = condition::none};
};

struct witness_join_request : join_options {
    static constexpr command_spec command{.name = "witness join", .needs = condition::none};
};

// One timeline in the primary's history.
struct history_entry {
    timeline_id timeline = 0;
    std::string end{};      // an LSN; empty for the current timeline
    bool restored = false;  // a restore ended it
    std::string by{};       // the ballot that began it, if the cluster state knows

    void fields(auto& field) {
        field("timeline", timeline);
        field.if_set("end", end);
        if (!end.empty()) field("restored", restored);
        field.if_set("by", by);
    }
};

struct copy_obstacle {
    std::string text;
    std::string hint;

    void fields(auto& field) {
        field("text", text);
        field("hint", hint);
    }
};

// What a host needs in order to join.
struct admission {
    std::string cluster;
    std::uint64_t system_identifier = 0;
    // After a major upgrade, the data has another system identifier than the cluster.
    std::optional<std::uint64_t> data_identifier{};
    std::string leader{};
    node_id leader_id = 0;
    std::string leader_address{};
    std::string conninfo{};
    bool is_member = true;                 // the leader already lists this installation
    std::vector<history_entry> history{};  // the current timeline first
    std::optional<node_id> upstream{};     // if one was requested; an older leader omits it

    std::string key{};                      // empty in a dry run
    std::optional<std::string> key_name{};  // empty: the cluster has no key; nothing: not known
    std::string certificate{};
    std::optional<std::string> role{};
    std::optional<std::string> password{};

    // Both are set if a standby is to be copied.
    std::optional<std::string> source{};
    std::optional<std::string> source_conninfo{};
    std::optional<std::map<std::string, std::string>> copied_settings{};
    std::optional<copy_obstacle> no_copy{};

    void fields(auto& field) {
        field.required("cluster", cluster);
        field.required("system_identifier", system_identifier);
        field.if_set("data_identifier", data_identifier);
        field.required("leader", leader);
        field.required("leader_id", leader_id);
        field.required("leader_address", leader_address);
        field.required("conninfo", conninfo);
        field("member", is_member);
        field("history", history);
        field.if_set("upstream", upstream);
        field.required("key", key);
        field.if_set("key_name", key_name);
        field.if_set("certificate", certificate);
        field.if_set("role", role);
        field.if_set("password", password);
        field.if_set("source", source);
        field.if_set("source_conninfo", source_conninfo);
        field.if_set("copied_settings", copied_settings);
        field.if_set("no_copy", no_copy);
    }
};

inline constexpr unsigned join_callers = caller::member | caller::reader | caller::joining;

struct join_begin_request {
    static constexpr command_spec command{
        .name = "join.begin", .callers = join_callers | caller::dry_run, .runs_on = place::leader};
    using response = admission;

    member joiner{};
    std::string from{};
    std::optional<std::string> upstream{};
    std::string certificate{};
    bool replace_member = false;
    bool knows_upgrades = false;
    bool dry_run = false;

    void fields(auto& field) {
        field.required("member", joiner);
        field("from", from);
        field.if_set("upstream", upstream);
        field.if_set("certificate", certificate);
        field("replace_member", replace_member);
        field("knows_upgrades", knows_upgrades);
        field("dry_run", dry_run);
    }
};

// Adds the member, or updates its entry.
struct join_finish_request {
    static constexpr command_spec command{
        .name = "join.finish", .callers = join_callers, .runs_on = place::leader};
    using response = committed;

    member joiner{};
    std::optional<bool> replace_member{};

    void fields(auto& field) {
        field.required("member", joiner);
        field.if_set("replace_member", replace_member);
    }
};

// The leader need not keep WAL for this host any more.
struct join_cancel_request {
    static constexpr command_spec command{
        .name = "join.cancel", .callers = join_callers, .runs_on = place::leader};
    using response = no_fields;

    member joiner{};

    void fields(auto& field) { field.required("member", joiner); }
};

}  // namespace repld::api
