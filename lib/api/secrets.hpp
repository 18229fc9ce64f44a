// `cluster token`, `cluster password` and `cluster key`, and what the daemons exchange for them.
#pragma once

#include "api/command.hpp"
#include "api/secret_record.hpp"

namespace repld::api {

struct token_response {
    std::string token{};
    std::string address{};
    std::int64_t expires_seconds = 0;

    void fields(auto& field) { API_FIELDS(token, address, expires_seconds); }
};

struct token_request {
    static constexpr command_spec command{.name = "cluster token", .needs = condition::none};
    using response = token_response;

    std::int64_t expires_seconds = 3600;

    void fields(auto& field) { API_FIELDS(expires_seconds); }
};

struct rotation_response {
    std::string role{};  // only for a password
    bool dry_run = false;
    std::vector<std::string> steps{};
    std::string text{};

    void fields(auto& field) {
        API_FIELDS(dry_run, steps, text);
        API_FIELDS_IF_SET(role);
    }
};

struct password_request {
    static constexpr command_spec command{.name = "cluster password",
                                          .callers = caller::cluster,
                                          .runs_on = place::leader,
                                          .limit = std::chrono::seconds(32)};
    using response = rotation_response;

    bool dry_run = false;
    std::string password{};  // empty: generate one

    void fields(auto& field) {
        API_FIELDS(dry_run);
        API_FIELDS_IF_SET(password);
    }
};

struct key_request {
    static constexpr command_spec command{.name = "cluster key",
                                          .callers = caller::cluster,
                                          .runs_on = place::leader,
                                          .limit = std::chrono::seconds(32)};
    using response = rotation_response;

    bool dry_run = false;

    void fields(auto& field) { API_FIELDS(dry_run); }
};

enum class rotation_step { accept_key, use_key, accept_only, offer_password, use_password };
constexpr auto wire_names(rotation_step) {
    return std::array{"accept key", "use key", "accept only", "offer password", "use password"};
}

// From the leader to each node.
struct rotation_step_request {
    static constexpr command_spec command{.name = "node secrets", .callers = caller::member};
    using response = no_fields;

    rotation_step step{};
    std::string key{};
    std::string role{};
    std::string password{};
    std::optional<secret_record> record{};  // stored before the step
    // With use_password: the role's sessions from these numeric addresses are terminated.
    std::vector<std::string> disconnect{};

    void fields(auto& field) {
        API_FIELDS_IF_SET(key, role, password, record, disconnect);
        field.required("do", step);
    }
};

struct secret_record_response {
    secret_record record{};
    // The names of the cluster keys that the node accepts. Nothing: it does not tell.
    std::optional<std::vector<std::string>> keys{};

    void fields(auto& field) { API_FIELDS(record, keys); }
};

// From the leader to each node, which adds the record to its own.
struct secret_record_request {
    static constexpr command_spec command{.name = "node secret record", .callers = caller::member};
    using response = secret_record_response;

    secret_record record{};

    void fields(auto& field) { API_FIELDS(record); }
};

struct join_state_response {
    bool joining = false;

    void fields(auto& field) { API_FIELDS(joining); }
};

// From the leader to a host that it has admitted.
struct join_state_request : no_fields {
    static constexpr command_spec command{
        .name = "join.state", .callers = caller::reader, .needs = condition::none};
    using response = join_state_response;
};

struct current_password {
    std::string role{};
    std::string password{};

    void fields(auto& field) { API_FIELDS(role, password); }
};

// From a node that has missed a change, to the leader.
struct current_password_request : no_fields {
    static constexpr command_spec command{.name = "cluster secrets", .callers = caller::member};
    using response = current_password;
};

}  // namespace repld::api
