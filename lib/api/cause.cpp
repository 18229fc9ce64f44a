#include "api/cause.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace repld::api {
namespace {

// Keeps these enumerators from the other files of the unity build.
namespace cause_table {

using enum excuse;
using enum root_cause;
using enum severity_level;

// The cause, its name, its severity, its root causes, and the planned work that can excuse it.
constexpr cause_traits rows[] = {
    {cause_id::none, "", critical},
    {cause_id::unrecognized, "", critical},
    {cause_id::archive, "archive", critical},
    {cause_id::archive_contents, "archive contents", critical},
    {cause_id::archive_gate, "archive gate", warning},
    {cause_id::archive_ready, "archive-ready", critical},
    {cause_id::archiver, "archiver", critical},
    {cause_id::archiving, "archiving", critical, {archive_fails}},
    {cause_id::asynchronous, "asynchronous", warning},
    {cause_id::attributes, "attributes", critical},
    {cause_id::authentication, "authentication", notice},
    {cause_id::backups, "backups", critical},
    {cause_id::binary, "binary", critical},
    {cause_id::certificate, "certificate", critical},
    {cause_id::client_network, "client network", critical},
    {cause_id::clock_jumps, "clock jumps", warning},
    {cause_id::clock_rate, "clock rate", critical},
    {cause_id::clone, "clone", warning},
    {cause_id::cluster, "cluster", critical},
    {cause_id::cluster_key, "cluster key", critical},
    {cause_id::commits,
     "commits",
     critical,
     {no_synchronous_standby, replay_stalls_anywhere, no_majority}},
    {cause_id::comparison, "comparison", warning, {operation_prevents_comparison, any_on_node}},
    {cause_id::configuration, "configuration", critical},
    {cause_id::confirmed_wal, "confirmed WAL", critical},
    {cause_id::connections,
     "connections",
     critical,
     {intended_peer_absence, peer_unavailable, running_operation, same_login_fix},
     {upstream_absence}},
    {cause_id::daemon, "daemon", critical, {no_majority}, {own_absence}},
    {cause_id::data, "data", critical},
    {cause_id::data_directory_config, "data-directory-config", critical},
    {cause_id::differences, "differences", critical, {operation_prevents_comparison}},
    {cause_id::disk, "disk", critical},
    {cause_id::disk_of_pg_wal, "disk of pg_wal", critical, {full_disk}},
    {cause_id::disk_of_the_data_directory, "disk of the data directory", critical, {full_disk}},
    {cause_id::disk_of_the_state_directory, "disk of the state directory", critical},
    {cause_id::disks_of_tablespaces, "disks of tablespaces", critical},
    {cause_id::downstream, "downstream", critical},
    {cause_id::drain, "drain", warning},
    {cause_id::durability, "durability", critical},
    {cause_id::election, "election", critical},
    {cause_id::exposure, "exposure", warning},
    {cause_id::extensions, "extensions", critical},
    {cause_id::failover, "failover", critical},
    {cause_id::files, "files", critical},
    {cause_id::fitness, "fitness", critical},
    {cause_id::follow, "follow", critical},
    {cause_id::guard, "guard", critical},
    {cause_id::health, "health", critical},
    {cause_id::held_settings, "held settings", critical},
    {cause_id::host, "host", critical},
    {cause_id::hosts, "hosts", critical},
    {cause_id::http, "http", critical},
    {cause_id::latency, "latency", warning},
    {cause_id::layout, "layout", critical},
    {cause_id::lease,
     "lease",
     critical,
     {host_down, running_operation, no_primary, no_majority},
     {own_absence}},
    {cause_id::limits, "limits", critical},
    {cause_id::links, "links", critical, {intended_peer_host_down, peer_host_down}},
    {cause_id::logical_slots, "logical slots", critical, {local_login}},
    {cause_id::lost_commits, "lost commits", critical},
    {cause_id::lost_rows, "lost rows", warning},
    {cause_id::measure, "measure", critical},
    {cause_id::metadata,
     "metadata",
     critical,
     {cannot_write, running_operation, full_disk_stops_work, local_login}},
    {cause_id::missing_slots, "missing-slots", critical},
    {cause_id::new_roles, "new roles", critical},
    {cause_id::new_server, "new_server", critical},
    {cause_id::next_start, "next start", critical},
    {cause_id::nodes, "nodes", critical},
    {cause_id::operation, "operation", critical},
    {cause_id::other_managers, "other managers", critical},
    {cause_id::pause, "pause", critical},
    {cause_id::peer_ports,
     "peer ports",
     critical,
     {intended_peer_host_down, peer_host_down, link_down}},
    {cause_id::pg_upgrade, "pg_upgrade", critical},
    {cause_id::physical_slots, "physical_slots", critical},
    {cause_id::pooler, "pooler", critical},
    {cause_id::poolers, "poolers", critical},
    {cause_id::postgresql_versions, "PostgreSQL versions", critical, {running_operation}},
    {cause_id::prepared_transactions, "prepared transactions", critical},
    {cause_id::primary, "primary", critical, {no_majority}, {switchover}},
    {cause_id::priority, "priority", critical},
    {cause_id::programs, "programs", critical},
    {cause_id::promotion, "promotion", critical},
    {cause_id::quorum, "quorum", critical, {}, {no_contact}},
    {cause_id::recovery_target, "recovery target", critical},
    {cause_id::redundancy,
     "redundancy",
     warning,
     {running_operation, no_synchronous_standby, any_on_peer, no_majority}},
    {cause_id::rejoin, "rejoin", critical, {full_disk_stops_work}},
    {cause_id::replay, "replay", critical, {recovery_target}, {replay_delay}},
    {cause_id::repld_versions, "repld versions", warning},
    {cause_id::replication_connections,
     "replication connections",
     critical,
     {intended_peer_absence, peer_unavailable, running_operation, same_login_fix}},
    {cause_id::replication_lag, "replication-lag", critical, {}, {out_of_service}},
    {cause_id::reservation, "reservation", notice},
    {cause_id::rewind, "rewind", critical},
    {cause_id::role, "role", critical, {}, {out_of_service}},
    {cause_id::room, "room", critical},
    {cause_id::schema, "schema", critical},
    {cause_id::secrets, "secrets", warning},
    {cause_id::server,
     "server",
     critical,
     {drained, intended_absence, running_operation, server_task_fails, local_login}},
    {cause_id::server_log, "server log", critical},
    {cause_id::server_task, "server task", critical},
    {cause_id::service_commands, "service commands", critical},
    {cause_id::sessions_there, "sessions there", critical},
    {cause_id::settings, "settings", critical, {local_login}},
    {cause_id::slots,
     "slots",
     critical,
     {intended_peer_absence, intended_peer_replay, peer_not_serving, local_login}},
    {cause_id::standby, "standby", critical},
    {cause_id::standbys, "standbys", critical},
    {cause_id::start, "start", critical, {full_disk_stops_work}},
    {cause_id::state_directory, "state directory", critical},
    {cause_id::stop, "stop", critical},
    {cause_id::streaming,
     "streaming",
     critical,
     {drained, peer_unavailable, running_operation, login_fails, server_task_fails, replay_stalls,
      server_down},
     {own_absence, upstream_absence}},
    {cause_id::subscription_lag, "subscription lag", warning},
    {cause_id::subscriptions, "subscriptions", critical},
    {cause_id::survive, "survive", critical},
    {cause_id::synchronous, "synchronous", critical, {running_operation}},
    {cause_id::takeover, "takeover", critical},
    {cause_id::target, "target", critical},
    {cause_id::transactions, "transactions", critical},
    {cause_id::units, "units", critical},
    {cause_id::upgrade, "upgrade", critical},
    {cause_id::upgrade_logical_slots, "logical_slots", critical},
    {cause_id::upgrade_prepared_transactions, "prepared_transactions", critical},
    {cause_id::upstream,
     "upstream",
     critical,
     {peer_unavailable, peer_not_streaming, running_operation, no_primary, login_fails},
     {out_of_service}},
    {cause_id::version, "version", critical},
    {cause_id::voters, "voters", critical, {voter_down}},
    {cause_id::wal_writes, "WAL writes", critical},
    {cause_id::whatif, "whatif", warning},
};

constexpr bool has_each_cause_in_order() {
    for (std::size_t i = 0; i < std::size(rows); ++i)
        if (rows[i].id != static_cast<cause_id>(i)) return false;
    return rows[std::size(rows) - 1].id == cause_id::whatif;
}
static_assert(has_each_cause_in_order());

}  // namespace cause_table
}  // namespace

std::span<const cause_traits> all_causes() {
    return cause_table::rows;
}

const cause_traits& traits_of(cause_id id) {
    return all_causes()[static_cast<std::size_t>(id)];
}

reported_cause reported_cause::named(std::string name) {
    const auto all = all_causes();
    const auto known = std::ranges::find(all, std::string_view(name), &cause_traits::name);
    if (known != all.end()) return known->id;
    reported_cause other(cause_id::unrecognized);
    other.unrecognized_name_ = std::move(name);
    return other;
}

std::string reported_cause::name() const {
    return id_ == cause_id::unrecognized ? unrecognized_name_ : std::string(traits().name);
}

}  // namespace repld::api
