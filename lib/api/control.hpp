// Manual control of the local PostgreSQL server.
#pragma once

#include "api/command.hpp"
#include "core/types.hpp"

namespace repld::api {

struct service_command {
    std::string action;
    std::string command;

    void fields(auto& field) { API_FIELDS(action, command); }
};

struct service_response {
    std::vector<service_command> actions{};  // only for a list, which has nothing else
    std::string node{};
    std::string action{};
    bool dry_run = false;
    std::vector<std::string> steps{};  // only in a dry run
    std::string text{};

    void fields(auto& field) {
        API_FIELDS_IF_SET(actions);
        if (!actions.empty()) return;
        API_FIELDS(node, action, dry_run);
        if (dry_run) field("steps", steps);
        API_FIELDS(text);
    }
};

struct service_request {
    static constexpr command_spec command{.name = "node service"};
    using response = service_response;

    bool list = false;
    std::string action{};  // as typed
    bool checkpoint = false;
    bool failover = false;
    bool force = false;
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS_IF_SET(list);
        if (list) return;
        API_FIELDS(action, checkpoint, failover, force, dry_run);
    }
};

struct replay_response {
    std::string node;
    bool dry_run = false;
    bool paused = false;
    std::int64_t delay_ms = 0;
    std::optional<std::int64_t> bytes_behind{};
    lsn receive{};
    lsn replay{};
    std::string text{};
    std::vector<std::string> steps{};

    void fields(auto& field) {
        API_FIELDS(node, dry_run, paused, delay_ms, bytes_behind, text);
        API_FIELDS_IF_SET(steps);
        field("receive_lsn", receive);
        field("replay_lsn", replay);
    }
};

struct replay_request {
    static constexpr command_spec command{.name = "standby replay"};
    using response = replay_response;

    std::string action = "status";  // as typed; or "pause", "resume"
    bool dry_run = false;

    [[nodiscard]] bool changes() const { return action != "status"; }
    void fields(auto& field) {
        API_FIELDS(action);
        if (changes()) field("dry_run", dry_run);
    }
};

struct start_check_response {
    bool member = false;    // the server belongs to a cluster
    bool as_it_is = false;  // false: it may only start as a standby
    std::string reason{};
    std::optional<std::chrono::milliseconds> lease_left{};
    bool stays_down = false;  // R58: it may not start at all

    void fields(auto& field) {
        API_FIELDS(reason);
        field.required("member", member);
        field.required("as_it_is", as_it_is);
        field.if_set("lease_left_ms", lease_left);
        API_FIELDS_IF_SET(stays_down);
    }
};

// R32: asked before PostgreSQL is started, which waits for the answer.
struct start_check_request {
    static constexpr command_spec command{
        .name = "node start-check", .needs = condition::none, .immediate = true};
    using response = start_check_response;

    std::string data_directory;
    std::string system_identifier;
    bool has_standby_signal = false;

    void fields(auto& field) {
        field.required("data_directory", data_directory);
        field.required("system_identifier", system_identifier);
        API_FIELDS_IF_SET(has_standby_signal);
    }
};

}  // namespace repld::api
