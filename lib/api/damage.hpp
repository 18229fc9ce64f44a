// The entries of the cluster's record of damage, and the requests that spread and acknowledge them.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "api/failover.hpp"

namespace repld::api {

enum class damage_kind {
    other,         // of a later release
    failover,      // what the new primary knew of a failover's loss
    tail,          // what a returning member found in its WAL beyond a fork
    archive_hole,  // a file that a restore needs is missing or wrong
    archive_left   // archived WAL that a promotion did not use
};
constexpr auto wire_names(damage_kind) {
    return std::array{"other", "failover", "tail", "archive_hole", "archive_left"};
}
constexpr auto wire_fallback(damage_kind) {
    return damage_kind::other;
}

struct failover_facts {
    node_id failed = 0;
    std::string name{};  // of that node, which may be removed later
    timeline_id successor = 0;
    failover_loss estimate = failover_loss::unknown;
    std::uint64_t bytes = 0;
    bool synchronous = false;  // the new primary has every commit that waited to the end
    bool bypassed = false;     // settings let some commits skip that wait
    bool operator==(const failover_facts&) const = default;

    void fields(auto& field) {
        API_FIELDS(failed, name, successor, estimate);
        API_FIELDS_IF_SET(bytes, synchronous, bypassed);
    }
};

// Whether a commit returned to its client before a standby had confirmed it.
enum class early_return { unknown, none, seen };
constexpr auto wire_names(early_return) {
    return std::array{"unknown", "none", "seen"};
}

struct tail_facts {
    node_id node = 0;
    std::string name{};
    std::string incident{};          // the ID of its report, if it has one
    std::uint64_t transactions = 0;  // without repld's own, as far as they could be told apart
    bool counted = false;            // the whole tail was read and understood
    bool synchronous = false;        // the cluster left that WAL by synchronous failovers
    bool held = false;               // commits were seen waiting until the server stopped
    early_return returned = early_return::unknown;
    std::chrono::seconds time{};  // since 1970; for display
    bool operator==(const tail_facts&) const = default;

    void fields(auto& field) {
        API_FIELDS(node, name, incident, transactions, returned, time);
        API_FIELDS_IF_SET(counted, synchronous, held);
    }
};

struct damage_entry {
    damage_kind kind = damage_kind::other;
    std::string subject{};     // identifies it within its kind
    timeline_id timeline = 0;  // of the WAL that is missing or was abandoned
    // For the archive's kinds.
    std::string text{};
    std::string hint{};
    std::optional<failover_facts> failover{};
    std::optional<tail_facts> tail{};
    // The record sets the rest.
    bool repaired = false;
    std::uint64_t revision = 0;      // counts the changes of the members above
    std::uint64_t acknowledged = 0;  // the last revision that an operator has acknowledged
    bool operator==(const damage_entry&) const = default;

    [[nodiscard]] bool is_acknowledged() const { return acknowledged >= revision; }
    void fields(auto& field) {
        field.required("kind", kind);
        API_FIELDS(subject, timeline, revision);
        API_FIELDS_IF_SET(text, hint, failover, tail, repaired, acknowledged);
    }
};

struct damage_entries {
    std::vector<damage_entry> entries{};

    void fields(auto& field) { API_FIELDS(entries); }
};

// Both sides merge the other's entries into their own.
struct damage_exchange_request {
    static constexpr command_spec command{
        .name = "damage exchange", .callers = caller::member, .limit = std::chrono::seconds(3)};
    using response = damage_entries;

    // A damage_entries. A request is decoded strictly, but a later release may have more kinds.
    json record{};

    void fields(auto& field) { API_FIELDS(record); }
};

// Whether clients were told of the transactions in a report of lost rows.
struct incident_verdict {
    std::string incident{};
    failover_loss loss = failover_loss::unknown;
    bool acknowledged = false;  // by an operator

    void fields(auto& field) { API_FIELDS(incident, loss, acknowledged); }
};

struct acknowledge_loss_response {
    std::vector<std::string> acknowledged{};  // a clause for each loss

    void fields(auto& field) { API_FIELDS(acknowledged); }
};

struct acknowledge_loss_request {
    static constexpr command_spec command{.name = "cluster lost acknowledge"};
    using response = acknowledge_loss_response;

    std::string incident{};  // empty: everything

    void fields(auto& field) { API_FIELDS_IF_SET(incident); }
};

}  // namespace repld::api
