// What a standby does to keep copies of the primary's slots, and how ready each copy is (R47).
// Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "api/slots.hpp"
#include "postgres/datadir/slot_files.hpp"

namespace repld {

using api::copy_state;
using api::slot_info;
using postgres::staged_wal_slot;
using slot_names = std::set<std::string>;

inline constexpr int standby_decoding_version = 160000;
inline constexpr int slot_sync_version = 170000;

// The replication slots of one server, and the parameters that concern them.
struct server_slots {
    std::vector<slot_info> slots{};
    int version = 0;  // 150004
    bool in_recovery = false;
    lsn wal_end{};  // flushed on a primary, replayed on a standby
    std::uint64_t wal_segment_size = 0;
    std::size_t max_slots = 0;
    bool logical_wal = false;
    bool feedback = false;       // hot_standby_feedback
    bool sync_worker = false;    // sync_replication_slots
    std::string synchronized{};  // synchronized_standby_slots
    // The bytes in pg_logical/mappings, by the LSN of their catalog rewrite.
    std::map<std::string, std::uint64_t> mappings{};
};

// Which slots on this server repld may move and drop. It outlives the daemon.
struct slot_record {
    static constexpr int current_version = 1;

    int version = current_version;
    slot_names copies{};    // created by repld, or followed by it since this node was the primary
    slot_names left{};      // on this server while it was the primary
    slot_names expected{};  // the primary's slots, while this node is a standby
    slot_names lost{};      // in the failover to this node
    slot_names dropped{};   // on a primary, until every data node has dropped its copy
    bool sets_parameters = false;
    api::slot_risks at_risk{};  // a standby has those of its primary
    slot_names made_here{};     // by a user, while this node was a standby
    slot_names logical{};       // the primary's logical slots, without the excluded ones
    bool operator==(const slot_record&) const = default;

    [[nodiscard]] bool owns(const std::string& name) const {
        return copies.contains(name) || left.contains(name);
    }
    void fields(auto& field) {
        field.required("version", version);
        API_FIELDS(copies, left, expected, lost, dropped, sets_parameters);
        API_FIELDS_IF_SET(at_risk, made_here, logical);
    }
};

// What this daemon has established about the logical copies in the running server.
struct copy_evidence {
    slot_names readable{};  // decoding from restart_lsn has succeeded
    slot_names guarded{};   // no catalog row that it needs was removed, and none can be
    std::map<std::string, lsn> staged{};  // restart_lsn in the files that the next start loads
    slot_names missing_plugins{};
};

struct copy_inputs {
    const api::sync_slots_request& primary;
    const server_slots& local;
    const slot_record& record;
    const copy_evidence& evidence;
    bool enabled = false;    // slot_failover
    bool streaming = false;  // so its WAL is a prefix of the primary's
    bool cascaded = false;
    lsn fork{};  // where the primary's timeline begins
    std::size_t data_nodes = 0;
    std::uint64_t retention_bytes = 0;
    std::uint64_t free_bytes = UINT64_MAX;  // in pg_wal
    bool file_edits = true;
};

struct slot_action {
    enum class kind { drop, create_physical, create_seed, copy, advance };
    enum class cause { routine, not_on_primary, over_retention, replaced_by_sync };

    kind what = kind::drop;
    std::string slot{};
    std::string database{};  // to run it in; empty: any
    std::string source{};    // copy
    std::string plugin{};    // copy
    lsn to{};                // advance
    cause why = cause::routine;
};

struct copy_plan {
    std::vector<slot_action> actions{};
    std::map<std::string, copy_state> states{};
    slot_record record{};  // must be durable before the actions
    slot_names guarded{};
    slot_names current{};     // logical slots that are as far as they can be
    slot_names overtaken{};   // copies that a consumer keeps behind their originals
    slot_names from_files{};  // slots that only a restart can load
    slot_names orphans{};     // kept although nothing advances them
    slot_names newly_lost{};  // which the primary cannot report, because it never heard of them
    slot_names synced{};      // which only PostgreSQL can drop
    // Synchronized slots that the sync worker has to advance or drop, with their positions.
    std::map<std::string, lsn> awaiting_worker{};
    bool wants_sync_worker = false;
    bool manages_sync_worker = false;  // also while it cannot run, so that it is started again
    bool wants_snapshot = false;
};

[[nodiscard]] copy_plan plan_copies(const copy_inputs& in);

// False if the consumer of `slot` has yet to pass a catalog rewrite whose mapping files this server
// lacks. A standby without a logical slot removes them at each restartpoint.
[[nodiscard]] bool has_mappings(const api::sync_slots_request& primary, const server_slots& local,
                                const slot_info& slot, const slot_info& copy);

// PostgreSQL's copy of a slot that the primary has dropped. It can linger for 30 s.
[[nodiscard]] bool is_obsolete_synced_copy(const slot_info& copy,
                                           const api::sync_slots_request& report);

// A slot of this server from which `wanted` can be copied without skipping a change, the seed if
// possible; null: none.
[[nodiscard]] const slot_info* find_source(const server_slots& local, const slot_record& record,
                                           const slot_info& wanted);

[[nodiscard]] const slot_info* find_slot(const std::vector<slot_info>& slots,
                                         std::string_view name);
[[nodiscard]] inline bool is_repld_slot(std::string_view name) {
    return name.starts_with("repld_");
}
[[nodiscard]] slot_names expected_slots(const api::sync_slots_request& report);
// A private logical slot in the database of `slot`, from which copies are made.
[[nodiscard]] std::string seed_name(const slot_info& slot);
// A seed, or the slot that keeps the WAL for staged copies.
[[nodiscard]] bool is_helper_slot(std::string_view name);
// Where a slot's position is kept while its consumer is locked out.
[[nodiscard]] std::string held_name(const std::string& slot);
// `patterns`: the setting slot_exclude.
[[nodiscard]] bool is_excluded(std::string_view patterns, const std::string& name);
// Transaction IDs wrap around. False if either is 0.
[[nodiscard]] bool xid_at_most(std::uint32_t xid, std::uint32_t limit);
[[nodiscard]] inline std::uint64_t bytes_between(lsn from, lsn to) {
    return from.valid() && to > from ? to.value - from.value : 0;
}

}  // namespace repld
