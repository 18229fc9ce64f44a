// The causes of findings: of `cluster show`, `doctor`, `node check`, and of the checks before an
// operation. Users know them as "checks". To add one, add an enumerator and its row in cause.cpp.
#pragma once

#include <array>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

namespace repld::api {

enum class severity_level {
    ok,
    notice,   // the operator intends it
    warning,  // it works, but the operator should know
    unknown,  // it could not be checked; from here on, the exit code is 25
    problem,
    critical  // writes, data or the next failover are at risk
};
constexpr auto wire_names(severity_level) {
    return std::array{"ok", "notice", "warning", "unknown", "problem", "critical"};
}

enum class cause_id {
    none,
    unrecognized,  // a name that only another release knows
    archive,
    archive_contents,
    archive_gate,
    archive_ready,
    archiver,
    archiving,
    asynchronous,
    attributes,
    authentication,
    backups,
    binary,
    certificate,
    client_network,
    clock_jumps,
    clock_rate,
    clone,
    cluster,
    cluster_key,
    commits,
    comparison,
    configuration,
    confirmed_wal,
    connections,
    daemon,
    data,
    data_directory_config,
    differences,
    disk,
    disk_of_pg_wal,
    disk_of_the_data_directory,
    disk_of_the_state_directory,
    disks_of_tablespaces,
    downstream,
    drain,
    durability,
    election,
    exposure,
    extensions,
    failover,
    files,
    fitness,
    follow,
    guard,
    health,
    held_settings,
    host,
    hosts,
    http,
    latency,
    layout,
    lease,
    limits,
    links,
    logical_slots,
    lost_commits,
    lost_rows,
    measure,
    metadata,
    missing_slots,
    new_roles,
    new_server,
    next_start,
    nodes,
    operation,
    other_managers,
    pause,
    peer_ports,
    pg_upgrade,
    physical_slots,
    pooler,
    poolers,
    postgresql_versions,
    prepared_transactions,
    primary,
    priority,
    programs,
    promotion,
    quorum,
    recovery_target,
    redundancy,
    rejoin,
    replay,
    repld_versions,
    replication_connections,
    replication_lag,
    reservation,
    rewind,
    role,
    room,
    schema,
    secrets,
    server,
    server_log,
    server_task,
    service_commands,
    sessions_there,
    settings,
    slots,
    standby,
    standbys,
    start,
    state_directory,
    stop,
    streaming,
    subscription_lag,
    subscriptions,
    survive,
    synchronous,
    takeover,
    target,
    transactions,
    units,
    upgrade,
    upgrade_logical_slots,
    upgrade_prepared_transactions,
    upstream,
    version,
    voters,
    wal_writes,
    whatif
};

// A finding that explains others. daemon/policy/root_causes.cpp defines each.
enum class root_cause {
    intended_peer_absence,
    intended_peer_host_down,
    intended_peer_replay,
    drained,
    intended_absence,
    peer_not_serving,
    peer_host_down,
    peer_unavailable,
    peer_not_streaming,
    host_down,
    cannot_write,
    running_operation,
    no_primary,
    link_down,
    login_fails,
    same_login_fix,
    server_task_fails,
    replay_stalls,
    recovery_target,
    server_down,
    full_disk_stops_work,
    full_disk,
    archive_fails,
    operation_prevents_comparison,
    any_on_node,
    no_synchronous_standby,
    replay_stalls_anywhere,
    any_on_peer,
    no_majority,
    voter_down,
    local_login
};

// The planned work that can excuse a finding. None does on a node that needs a repair.
enum class excuse {
    own_absence,       // of the node that the finding is about
    upstream_absence,  // of its peer
    switchover,
    replay_delay,
    // Only in `node check`, whose check "health" has judged the node's absence.
    out_of_service,
    no_contact  // the same, provided that the cluster has a primary
};

template <class Enum>
class enum_set {
public:
    constexpr enum_set() = default;
    constexpr enum_set(std::initializer_list<Enum> values) {
        for (const Enum value : values) bits_ |= bit(value);
    }
    [[nodiscard]] constexpr bool contains(Enum value) const { return (bits_ & bit(value)) != 0; }

private:
    static constexpr std::uint64_t bit(Enum value) {
        return std::uint64_t{1} << static_cast<unsigned>(value);
    }
    std::uint64_t bits_ = 0;
};

struct cause_traits {
    cause_id id = cause_id::none;
    std::string_view name{};  // published: in JSON, CSV, metrics and node.accept_warnings
    severity_level severity = severity_level::critical;  // unless a finding states another
    enum_set<root_cause> root_causes{};
    enum_set<excuse> excuses{};

    [[nodiscard]] bool follows_from(root_cause root) const { return root_causes.contains(root); }
    [[nodiscard]] bool is_excused_by(excuse work) const { return excuses.contains(work); }
};

// In the order of the enumerators.
[[nodiscard]] std::span<const cause_traits> all_causes();
[[nodiscard]] const cause_traits& traits_of(cause_id id);

// A cause as findings carry it. A name from another release is kept, and passed on unchanged.
class reported_cause {
public:
    reported_cause() = default;
    reported_cause(cause_id id) : id_(id) {}  // NOLINT(*-explicit-*)
    [[nodiscard]] static reported_cause named(std::string name);

    [[nodiscard]] cause_id id() const { return id_; }
    [[nodiscard]] const cause_traits& traits() const { return traits_of(id_); }
    [[nodiscard]] std::string name() const;
    [[nodiscard]] bool empty() const { return id_ == cause_id::none; }
    bool operator==(const reported_cause&) const = default;

private:
    cause_id id_ = cause_id::none;
    std::string unrecognized_name_{};
};

}  // namespace repld::api

namespace repld {
using api::cause_id;
using api::reported_cause;
using api::severity_level;
}  // namespace repld
