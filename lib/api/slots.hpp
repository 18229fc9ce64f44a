// `cluster slots`, and the requests with which the primary keeps its replication slots on the
// standbys.
#pragma once

#include <map>
#include <set>

#include "api/command.hpp"
#include "api/diagnostic.hpp"
#include "core/types.hpp"

namespace repld::api {

// A row of pg_replication_slots.
struct slot_info {
    std::string name;
    std::string database{};  // empty: a physical slot
    std::uint32_t database_oid = 0;
    std::string plugin{};
    lsn restart{};
    lsn confirmed{};
    std::uint32_t catalog_xmin = 0;  // 0: none
    bool active = false;
    bool two_phase = false;
    bool failover = false;
    bool synced = false;
    bool temporary = false;
    bool invalid = false;
    std::string consumer{};  // empty: no walsender uses the slot
    bool excluded = false;   // by slot_exclude

    [[nodiscard]] bool is_logical() const { return !database.empty(); }
    // How far its consumer has confirmed.
    [[nodiscard]] lsn position() const { return is_logical() ? confirmed : restart; }
    void fields(auto& field) {
        field.required("name", name);
        API_FIELDS_IF_SET(database, database_oid, plugin, restart, confirmed, catalog_xmin, active,
                          two_phase, failover, excluded);
    }
};

// Whether a standby could take a slot over.
enum class copy_state {
    unknown,
    ready,
    creating,
    waiting_for_consumer,
    waiting_for_feedback,
    syncing,
    restart_required,
    feedback_off,
    wal_level_too_low,
    no_free_slot,
    name_conflict,
    failed,
    excluded,
    disabled,
    invalidated,
    plugin_missing,
    over_retention,
    file_edits_off
};

constexpr auto wire_names(copy_state) {
    return std::array{"unknown",
                      "ready",
                      "creating",
                      "waiting_for_consumer",
                      "waiting_for_feedback",
                      "syncing",
                      "restart_required",
                      "feedback_off",
                      "wal_level_too_low",
                      "no_free_slot",
                      "name_conflict",
                      "failed",
                      "excluded",
                      "disabled",
                      "invalidated",
                      "plugin_missing",
                      "over_retention",
                      "file_edits_off"};
}
constexpr auto wire_fallback(copy_state) {
    return copy_state::unknown;
}

struct slot_copy {
    std::string node;
    copy_state state = copy_state::unknown;
    std::string detail{};  // empty if it is ready
    std::string hint{};
    std::optional<api::action> action{};

    void fields(auto& field) {
        API_FIELDS(node, state);
        API_FIELDS_IF_SET(detail, hint, action);
    }
};

struct slot_status {
    std::string name;
    std::string type{};  // slot_type
    std::string database{};
    std::string plugin{};
    bool active = false;
    bool invalid = false;
    std::string consumer{};
    std::uint64_t lag_bytes = 0;
    std::uint64_t retained_bytes = 0;
    std::vector<slot_copy> standbys{};

    void fields(auto& field) {
        API_FIELDS(name, type, database, plugin, active, invalid, consumer, lag_bytes,
                   retained_bytes, standbys);
    }
};

// A logical consumer may have read WAL that a failover discarded, or has lost its slot in it.
struct slot_risk {
    lsn fork{};
    bool held = false;  // the consumer is locked out
    // No placeholder has the slot's name yet. A session of repld's occupies the slot meanwhile.
    bool in_place = false;
    bool no_copy = false;   // a slot with the held name would be somebody else's
    bool lost = false;      // the failover has lost the slot
    bool failover = false;  // that property has to be restored at the release
    lsn starts{};           // where the slot starts, if its consumer may be before that
    bool operator==(const slot_risk&) const = default;

    void fields(auto& field) {
        API_FIELDS(fork, held);
        API_FIELDS_IF_SET(in_place, no_copy, lost, failover, starts);
    }
};
using slot_risks = std::map<std::string, slot_risk>;  // by slot, until they are acknowledged

struct slots_response {
    std::string primary;
    bool slot_failover = false;
    std::vector<slot_status> slots{};
    slot_risks at_risk{};

    void fields(auto& field) {
        API_FIELDS(primary, slot_failover, slots);
        API_FIELDS_IF_SET(at_risk);
    }
};

struct slots_request {
    static constexpr command_spec command{.name = "cluster slots",
                                          .callers = caller::cluster | caller::reader,
                                          .needs = condition::led,
                                          .runs_on = place::leader};
    using response = slots_response;

    bool cached = false;  // do not ask the standbys again

    void fields(auto& field) { API_FIELDS_IF_SET(cached); }
};

struct acknowledge_slots_response {
    std::set<std::string> acknowledged{};

    void fields(auto& field) { API_FIELDS(acknowledged); }
};

struct acknowledge_slots_request {
    static constexpr command_spec command{.name = "slots acknowledge",
                                          .callers = caller::cluster,
                                          .needs = condition::led,
                                          .runs_on = place::leader};
    using response = acknowledge_slots_response;

    std::set<std::string> slots{};

    void fields(auto& field) { API_FIELDS(slots); }
};

struct sync_slots_response {
    std::map<std::string, copy_state> copies{};
    std::string failure{};                // the reason for copy_state::failed
    std::set<std::string> wants_files{};  // slots that it can only load from their files
    bool wants_snapshot = false;          // it waits for a running-transactions record
    bool idle = false;                    // it needs no report while the primary has no slots
    std::int64_t clock_ms = 0;            // its monotonic clock
    std::set<std::string> not_dropped{};  // dropped slots of which it still has a copy
    std::set<std::string> lost{};         // logical slots that the primary has never heard of

    void fields(auto& field) {
        API_FIELDS_IF_SET(copies, failure, wants_files, wants_snapshot, idle, clock_ms, not_dropped,
                          lost);
    }
};

// The primary's slots, sent to each standby about once a second.
struct sync_slots_request {
    static constexpr command_spec command{.name = "slots sync", .callers = caller::member};
    using response = sync_slots_response;

    node_id primary = 0;
    wal_position wal_end{};
    std::vector<slot_info> slots{};
    std::set<std::string> lost{};     // in the failover to this primary
    std::set<std::string> dropped{};  // or invalidated, on this primary or an earlier one
    std::set<std::string> invalid{};  // those of `dropped` that still exist
    std::set<std::string> invalid_logical{};
    std::map<std::string, std::uint64_t> mappings{};  // as server_slots::mappings
    // The catalog_xmin of the physical slot that carries the receiver's feedback; 0: none.
    std::uint32_t held_xmin = 0;
    std::set<std::string> synchronized{};  // repld's part of synchronized_standby_slots
    // The receiver stays in that list at least until its own clock shows this; 0: no promise.
    std::int64_t synchronized_until_ms = 0;
    std::map<std::string, std::string> files{};  // base64, by path in the data directory
    bool urgent = false;                         // advance every copy now
    slot_risks at_risk{};

    void fields(auto& field) {
        field.required("primary", primary);
        field.required("slots", slots);
        API_FIELDS(wal_end);
        API_FIELDS_IF_SET(lost, dropped, invalid, mappings, held_xmin, synchronized,
                          synchronized_until_ms, files, urgent, at_risk, invalid_logical);
    }
};

// Before a switchover: the target restarts its server to load the copies.
struct load_slots_request : no_fields {
    static constexpr command_spec command{
        .name = "slots load", .callers = caller::member, .limit = std::chrono::seconds(75)};
    using response = no_fields;
};

struct final_slots_response {
    wal_position wal_end{};
    std::map<std::string, std::uint32_t> catalog_xmin{};  // by slot, from its state file

    void fields(auto& field) {
        field.required("wal_end", wal_end);
        API_FIELDS(catalog_xmin);
    }
};

// Before a promotion: how far the former primary got. Refused while its server may still write.
struct final_slots_request {
    static constexpr command_spec command{.name = "slots final", .callers = caller::member};
    using response = final_slots_response;

    std::set<std::string> slots{};  // whose catalog_xmin is wanted

    void fields(auto& field) { API_FIELDS(slots); }
};

}  // namespace repld::api
