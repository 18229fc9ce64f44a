// `node ok-to-stop`. The JSON form is documented output of replctl.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "api/codec.hpp"
#include "api/command.hpp"

namespace repld::api {

enum class stop_reason {
    other,  // also a cause that only a later release knows
    // Writes would stop.
    no_majority,
    commits_block,
    no_successor,
    unlogged_tables,
    paused,
    // It is another member's turn.
    away,
    catching_up,
    reserved,
    // No prediction is possible.
    no_primary,
    operation,
    unreachable  // the node in question
};
constexpr auto wire_names(stop_reason) {
    return std::array{"other",           "no_majority", "commits_block", "no_successor",
                      "unlogged_tables", "paused",      "away",          "catching_up",
                      "reserved",        "no_primary",  "operation",     "unreachable"};
}

// A reason why a host may not go down now.
struct stop_obstacle {
    stop_reason cause = stop_reason::other;
    std::optional<std::string> node{};  // the other member that it concerns
    std::string text{};                 // a clause, without figures that keep changing
    std::string hint{};

    bool operator==(const stop_obstacle&) const = default;
    void fields(auto& field) { API_FIELDS(cause, node, text, hint); }
};

struct ok_to_stop_response {
    std::string node{};
    bool ok = false;
    std::optional<std::int64_t> reserved_seconds{};  // nothing: this request has reserved nothing
    std::optional<std::string> successor{};          // if the node is the primary
    bool dry_run = false;
    std::vector<stop_obstacle> reasons{};
    std::string reason{};  // their texts
    std::string text{};

    void fields(auto& field) {
        API_FIELDS(node, ok, reserved_seconds, successor, dry_run, reasons, reason, text);
    }
};

struct ok_to_stop_request {
    static constexpr command_spec command{.name = "node ok-to-stop",
                                          .callers = caller::cluster,
                                          .needs = condition::admitted,
                                          .limit = std::chrono::seconds(25)};
    using response = ok_to_stop_response;

    std::string node{};  // empty: the receiver
    std::chrono::seconds reserve = std::chrono::minutes(15);
    bool release = false;
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS(node, release, dry_run);
        field("for_seconds", reserve);
    }
};

// What one member tells another that wants to go down.
struct reservation_response {
    std::optional<std::string> held_by{};  // the operator; nothing: it has no reservation
    std::int64_t seconds_left = 0;
    bool claims = false;  // it is about to take one

    void fields(auto& field) { API_FIELDS(held_by, seconds_left, claims); }
};

struct reservation_request : no_fields {
    static constexpr command_spec command{
        .name = "node reservation", .callers = caller::member, .needs = condition::none};
    using response = reservation_response;
};

}  // namespace repld::api
