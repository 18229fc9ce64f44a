// `standby switchover`.
#pragma once

#include "api/checks.hpp"
#include "api/codec.hpp"

namespace repld::api {

struct switchover_response {
    std::string to;
    std::string text{};
    bool already_done = false;  // with "if_needed"; then it has none of the remaining members

    std::string from{};
    std::vector<finding> checks{};
    bool dry_run = false;
    std::optional<refusal> refused{};
    // The id of a switchover that has run, or the description of a scheduled one.
    std::optional<json> operation{};
    std::optional<std::chrono::seconds> at{};  // since 1970, if it is scheduled
    std::optional<std::chrono::milliseconds> interrupted{};
    bool commits_blocked = false;  // they still are, so `interrupted` is a minimum
    std::optional<std::vector<std::string>> steps{};

    void fields(auto& field) {
        API_FIELDS(to, text);
        API_FIELDS_IF_SET(already_done);
        if (already_done) return;
        API_FIELDS(from, checks, dry_run);
        API_FIELDS_IF_SET(refused, operation, steps, commits_blocked);
        field.if_set("at_seconds", at);
        field.if_set("interrupted_ms", interrupted);
    }
};

struct switchover_request {
    static constexpr command_spec command{.name = "standby switchover",
                                          .callers = caller::cluster,
                                          .needs = condition::led,
                                          .runs_on = place::leader,
                                          .limit = std::chrono::hours(24)};
    using response = switchover_response;

    std::string to{};  // empty: the node where it was typed
    bool force = false;
    bool if_needed = false;
    bool dry_run = false;
    // Schedules it, for a time since 1970 or after a delay.
    std::optional<std::chrono::seconds> at{};
    std::optional<std::chrono::seconds> in{};
    // For the shutdown of the old primary. Nothing or zero: as long as it makes progress.
    std::optional<std::chrono::seconds> stop_limit{};
    std::optional<std::chrono::seconds> wait{};
    bool wait_follows_progress = false;  // `wait` counts from the last progress (R42)

    // Set by daemons: the operator, and the id of the scheduled switchover that is due.
    std::string by{};
    nonce planned = 0;
    bool automatic = false;  // it stands in for a failover, so no difference blocks it

    [[nodiscard]] bool is_scheduled() const { return at || in; }
    void fields(auto& field) {
        API_FIELDS(force, dry_run);
        API_FIELDS_IF_SET(to, if_needed, wait_follows_progress, by, planned, automatic);
        field.if_set("at_seconds", at);
        field.if_set("in_seconds", in);
        field.if_set("stop_seconds", stop_limit);
        field.if_set("wait_seconds", wait);
    }
};

}  // namespace repld::api
