// Joining a cluster: the operator's command, and the requests of the new host to the leader.
#pragma once

#include "api/diagnostic.hpp"
#include "api/rejoin.hpp"
#include "api/sync.hpp"
#include "core/cluster_state.hpp"
#include "core/previous_release.hpp"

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
        API_FIELDS(node, cluster);
        API_FIELDS_IF_SET(text, upstream, dry_run, steps, already_done);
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
        API_FIELDS(address);
        API_FIELDS_IF_SET(token, token_error);
        copy.fields(field);
        API_FIELDS(replace, dry_run);
        API_FIELDS_IF_SET(upstream, replace_member, if_needed);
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
        API_FIELDS(timeline);
        API_FIELDS_IF_SET(end);
        if (!end.empty()) field("restored", restored);
        API_FIELDS_IF_SET(by);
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
    std::optional<node_id> upstream{};     // if one was requested

    std::string key{};                        // empty in a dry run
    std::optional<std::string> key_name{};    // empty: the cluster has no key; nothing: not known
    std::vector<std::string> retired_keys{};  // their names
    std::vector<std::string> notices{};
    std::string certificate{};
    std::optional<std::string> role{};
    std::optional<std::string> password{};

    // Both are set if a standby is to be copied.
    std::optional<std::string> source{};
    std::optional<std::string> source_conninfo{};
    std::optional<std::map<std::string, std::string>> copied_settings{};
    std::optional<diagnostic> no_copy{};
    std::optional<config_files> files{};  // if they were asked for, and could be read

    void fields(auto& field) {
        API_FIELDS(history);
        API_FIELDS_IF_SET(data_identifier, upstream, key_name, certificate, role, password, source,
                          source_conninfo, copied_settings, no_copy, files, retired_keys, notices);
        field.required("cluster", cluster);
        field.required("system_identifier", system_identifier);
        field.required("leader", leader);
        field.required("leader_id", leader_id);
        field.required("leader_address", leader_address);
        field.required("conninfo", conninfo);
        field("member", is_member);
        field.required("key", key);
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
    bool wants_files = false;
    bool holds_slot = false;  // its server streams through its slot, after an interrupted join
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS(from, replace_member, dry_run);
        API_FIELDS_IF_SET(upstream, certificate, wants_files, holds_slot);
        previous_release::join_fields(field);
        field.required("member", joiner);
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
        API_FIELDS_IF_SET(replace_member);
        field.required("member", joiner);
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
