// The checks of a PostgreSQL server: can it be a primary, be a standby, and change between the two?
// To add one, write a function and list it in `server_checks` or `config_checks` at the end.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>

#include "postgres/server/server.hpp"
#include "report/doctor/doctor_checks.hpp"
#include "server/inspect/server_checks.hpp"

namespace repld {

namespace {

void check_rewindable(const examined_node& n, finding_sink& out) {
    const auto directories = check_directories(n.report.server);
    if (directories) out.report(cause_id::rewind, directories->text, directories->hint);
    // check_harmful_settings() reports full_page_writes.
    const auto why = check_rewind(n.report.server, {});
    if (why && n.state().settings.rejoin == rejoin_policy::rewind)
        out.report(cause_id::rewind, why->text,
                   fmt::format("{} To re-clone instead of rewinding, run \"replctl cluster "
                               "settings rejoin clone\".",
                               why->hint));
    else if (why)
        out.warning(cause_id::rewind, why->text, why->hint);
    else if (!directories && !check_rewind(n.report.server, n.report.server.next_start))
        out.ok(cause_id::rewind, "this server can be rewound");
}

void check_archiving(const examined_node& n, finding_sink& out) {
    const archiver_remark found = check_archiver(n.report.server);
    if (found.is == archiver_remark::state::fails)
        out.report(cause_id::archive, found.text, found.hint);
    else if (found.is == archiver_remark::state::slow)
        out.warning(cause_id::archive, found.text, found.hint);
    else
        out.ok(cause_id::archive, found.text);
    if (const auto open = n.view.unprotected.find(n.node.id); open != n.view.unprotected.end())
        out.report(cause_id::archive_gate, open->second,
                   "Remove that cause; see \"The archive gate\" in docs/backup.md.");
    // A "no" is among the node's problems.
    const auto& path = n.report.server.archive_path;
    if (!path || path->answer == api::archive_verdict::no) return;
    if (path->hint.empty())
        out.ok(cause_id::archive_contents, path->text);
    else
        out.warning(cause_id::archive_contents, path->text, path->hint);
}

void check_replication_slots(const examined_node& n, finding_sink& out) {
    const server_role role = n.leads() ? server_role::primary : server_role::standby;
    const slot_findings found = check_slots(n.state(), n.node.id, role, n.report.server);
    if (!found.lost.empty())
        out.report(
            cause_id::slots,
            fmt::format("required WAL has been removed for: {}", fmt::join(found.lost, ", ")),
            "For a standby, \"replctl cluster explain\" shows the next step. Drop the slot of "
            "any other consumer, and resynchronize that consumer.");
    if (!found.missing.empty())
        out.report(cause_id::slots, fmt::format("missing: {}", fmt::join(found.missing, ", ")),
                   fmt::format("repld creates them automatically. Run \"replctl daemon status\" "
                               "on \"{}\" to see why it could not.",
                               n.node.name));
    std::vector<std::string> idle;
    idle.reserve(found.idle.size());
    for (const api::slot_facts& slot : found.idle) {
        std::string text =
            fmt::format("{} ({} MB)", slot.name, slot.retained_bytes.value_or(0) / 1024 / 1024);
        const auto owner =
            std::find_if(n.state().members.begin(), n.state().members.end(),
                         [&](const member& m) { return postgres::slot_name(m.id) == slot.name; });
        if (owner == n.state().members.end())
            idle.push_back(std::move(text));
        else if (!n.view.excused.contains(owner->id))
            out.concerning(*owner).warning(
                cause_id::slots,
                fmt::format("the slot of {} is inactive and retaining WAL: {}", owner->name, text),
                fmt::format(R"(Run "replctl node status" on "{}" to see why it is not streaming.)",
                            owner->name));
    }
    if (!idle.empty() && n.leads())
        out.warning(
            cause_id::slots,
            fmt::format("inactive slots are retaining WAL: {}", fmt::join(idle, ", ")),
            "Restart their consumers, or drop the slots: SELECT pg_drop_replication_slot('NAME').");
    else if (!idle.empty())
        out.warning(
            cause_id::slots,
            fmt::format("inactive slots of other tools are retaining WAL on this standby: {}",
                        fmt::join(idle, ", ")),
            "They advance with the primary's slot of the same name while that is active. To drop "
            "an unused one: SELECT pg_drop_replication_slot('NAME').");
    if (!found.stranded.empty())
        out.warning(cause_id::slots,
                    fmt::format("no worker synchronizes these slots, so they can retain WAL and "
                                "hold back VACUUM: {}",
                                fmt::join(found.stranded, ", ")),
                    "The worker needs hot_standby_feedback and a standby that streams from the "
                    "primary. If slot_failover is off, also run ALTER SYSTEM SET "
                    "sync_replication_slots = on there, and reload.");
    if (found.lost.empty() && found.missing.empty() && found.idle.empty() && found.stranded.empty())
        out.ok(cause_id::slots, "every other data node has a slot");
}

bool is_synced_everywhere(const examined_node& n, const std::string& slot) {
    return std::all_of(n.state().members.begin(), n.state().members.end(), [&](const member& m) {
        if (m.role != node_role::data || m.id == n.node.id) return true;
        const auto theirs = n.view.reports.find(m.id);
        return theirs != n.view.reports.end() && theirs->second.server.has_synced_slot(slot);
    });
}

// A logical slot survives a failover only if the next primary has a copy.
void check_logical_slots(const examined_node& n, finding_sink& out) {
    constexpr cause_id check = cause_id::logical_slots;
    // daemon/features/slots reports the copies that are not ready.
    if (n.state().settings.slot_failover) return;
    constexpr const char* enable = "Run \"replctl cluster settings slot_failover on\".";
    const auto is_foreign = [](const api::slot_facts& slot) {
        return !slot.is_logical() && !slot.name.starts_with("repld_") &&
               !slot.name.starts_with("repmgr_slot_") && !slot.name.starts_with("pg_basebackup_");
    };
    if (n.leads() && std::ranges::any_of(n.report.server.slots, is_foreign))
        out.warning(cause_id::slots,
                    "slot_failover is off, so repld does not keep slots on the standbys", enable);
    std::vector<std::string> at_risk;
    std::vector<std::string> left_over;
    std::vector<std::string> synced;
    for (const api::slot_facts& slot : n.report.server.slots) {
        // On a primary, `synced` only says that the slot was a copy before the promotion.
        if (!slot.is_logical() || (slot.is_synced() && !n.leads())) continue;
        // PostgreSQL refuses `failover` on a standby, so it was created on a primary.
        if (!n.leads() && slot.failover.value_or(false) && !slot.active)
            left_over.push_back(slot.name);
        else
            (is_synced_everywhere(n, slot.name) ? synced : at_risk).push_back(slot.name);
    }
    if (!at_risk.empty())
        out.warning(check,
                    fmt::format("would not survive a failover: {}", fmt::join(at_risk, ", ")),
                    fmt::format("Their consumers would have to resynchronize. {}", enable));
    if (!left_over.empty())
        out.warning(check,
                    fmt::format("slots left from this node's time as primary retain WAL and block "
                                "slot synchronization: {}",
                                fmt::join(left_over, ", ")),
                    "repld drops them once their consumers read from the primary. If a consumer is "
                    "gone for good: SELECT pg_drop_replication_slot('NAME').");
    if (!synced.empty() && at_risk.empty())
        out.ok(check, fmt::format("every other data node has a copy: {}", fmt::join(synced, ", ")));
}

// Before the minor versions of May 2025, advancing a logical slot can let VACUUM remove catalog
// rows that it needs. Until those of August 2025, a crash right after a checkpoint can cost it WAL.
void check_slot_advance(const examined_node& n, finding_sink& out) {
    constexpr std::array fixed_in{130022, 140019, 150014, 160010, 170006};
    const int version = n.report.server.server_version;
    const auto has_logical_slot = [](const auto& each) {
        return std::ranges::any_of(each.second.server.slots, &api::slot_facts::is_logical);
    };
    if (!n.state().settings.slot_failover || std::ranges::none_of(n.view.reports, has_logical_slot))
        return;
    for (const int fixed : fixed_in)
        if (fixed / 10000 == version / 10000 && version < fixed)
            out.warning(cause_id::logical_slots,
                        fmt::format("in PostgreSQL {}.{}, advancing the copy of a slot can lose "
                                    "catalog rows or WAL that its consumer needs",
                                    version / 10000, version % 10000),
                        fmt::format("Upgrade to {}.{} or later.", fixed / 10000, fixed % 10000));
}

void check_lost_rows(const examined_node& n, finding_sink& out) {
    if (!n.report.unsaved_tables) return;
    if (!n.report.unsaved_unchecked.empty())
        out.warning(cause_id::lost_rows,
                    fmt::format("not checked for tables whose lost rows could not be saved: {}",
                                n.report.unsaved_unchecked),
                    "Each run of \"replctl doctor\" begins with another database.");
    else if (n.report.unsaved_tables->empty())
        out.ok(cause_id::lost_rows, "the rows that a failover discards could be saved");
    if (n.report.unsaved_tables->empty()) return;
    out.report(cause_id::lost_rows,
               fmt::format("after a failover, lost rows could not be saved for: {}",
                           fmt::join(*n.report.unsaved_tables, "; ")),
               "Give such a table a primary key, or its index function a superuser as the owner. "
               "Synchronous mode loses no rows.");
}

void check_standby_limits(const examined_node& n, finding_sink& out) {
    if (n.leads() || !n.view.reports.contains(n.view.leader)) return;
    api::server_facts primary = n.view.reports.at(n.view.leader).server;
    const std::string lower = limits_below(n.report.server, primary);
    primary.origins = 1;
    if (const std::string later = limits_below(n.report.server, primary);
        lower.empty() && !later.empty())
        return out.add(severity_level::warning, cause_id::limits,
                       fmt::format("lower than on the primary: {}", later),
                       "Raise it on this node. It also limits replication origins, so replay can "
                       "stop once the cluster has subscriptions.");
    if (lower.empty()) return out.ok(cause_id::limits, "no limit is lower than on the primary");
    out.report(cause_id::limits, fmt::format("lower than on the primary: {}", lower),
               "Raise these parameters on this node; otherwise PostgreSQL can stop replaying WAL.");
}

void check_standby_capacity(const examined_node& n, finding_sink& out) {
    const auto standbys = std::count_if(
        n.state().members.begin(), n.state().members.end(),
        [&](const member& m) { return m.role == node_role::data && m.id != n.node.id; });
    const std::int64_t senders = n.report.server.limit("max_wal_senders");
    const std::int64_t slots = n.report.server.limit("max_replication_slots");
    const std::string text =
        fmt::format("as primary it would have {} walsenders and {} slots for {} standbys", senders,
                    slots, standbys);
    // A clone takes two more walsenders, and the WAL for a rewind one more slot.
    if (senders >= standbys + 2 && slots >= standbys + 1) return out.ok(cause_id::standbys, text);
    const bool enough = senders >= standbys && slots >= standbys;
    out.add(enough ? severity_level::warning : severity_level::critical, cause_id::standbys, text,
            "Raise max_wal_senders and max_replication_slots.");
}

// --- checks that need the configuration ---------------------------------------------------------

void check_remote_role(const examined_node& n, const api::config_facts& config, finding_sink& out) {
    if (!config.role)
        return out.report(cause_id::role, "the role named in postgres.conninfo does not exist",
                          "Check postgres.conninfo in repld.yaml. \"replctl cluster create "
                          "--dry-run\" prints the statements that create the role.");
    const api::role_facts& role = *config.role;
    std::vector<std::string> faults;
    if (!role.login) faults.emplace_back("lacks LOGIN");
    if (!role.replication && !role.superuser) faults.emplace_back("lacks REPLICATION");
    if (!role.monitors) faults.emplace_back("is not a member of pg_monitor");
    if (role.expired) faults.emplace_back("has an expired password");
    if (!role.missing_grants.empty() && n.state().settings.rejoin != rejoin_policy::follow)
        faults.push_back(fmt::format("lacks EXECUTE on {} (needed by pg_rewind)",
                                     fmt::join(role.missing_grants, ", ")));
    const std::string excess =
        role.superuser ? "SUPERUSER" : fmt::to_string(fmt::join(role.excess_privileges, ", "));
    if (!faults.empty())
        out.report(
            cause_id::role, fmt::format("repld's role {}", fmt::join(faults, ", ")),
            "Run ALTER ROLE or GRANT on the primary. Grant the functions in repld's database.");
    else if (!excess.empty())
        out.warning(cause_id::role,
                    fmt::format("repld's role has unnecessary privileges: {}", excess),
                    "Revoke them. It needs only LOGIN, REPLICATION, pg_monitor and EXECUTE on four "
                    "functions.");
    else
        out.ok(cause_id::role, "repld's role has exactly the required privileges");
}

void check_harmful_settings(const examined_node& n, const api::config_facts& config,
                            finding_sink& out) {
    const api::setting_values values = n.report.server.next_start;
    std::set<std::string> reported;
    for (const server_role role : {server_role::primary, server_role::standby})
        for (const setting_finding& f : check_settings(values, role))
            if (reported.insert(f.setting).second) out.report(cause_id::settings, f.text, f.hint);
    if (!config.pending_restart.empty())
        out.add(
            {.text = fmt::format("pending restart: {}", fmt::join(config.pending_restart, ", ")),
             .hint = "They take effect at the next restart, planned or not.",
             .check = cause_id::settings,
             .severity = severity_level::warning,
             .action = api::propose("cluster restart --pending", "To apply them")});
    else if (reported.empty())
        out.ok(cause_id::settings, "no parameter is pending a restart");
}

// See docs/footprint.md.
void list_held_settings(const examined_node&, const api::config_facts& config, finding_sink& out) {
    if (!config.held_settings) return;
    out.ok(cause_id::held_settings, config.held_settings->empty()
                                        ? "none is overridden by repld"
                                        : fmt::format("temporarily overridden by repld: {}",
                                                      fmt::join(*config.held_settings, ", ")));
}

void check_file_errors(const examined_node& n, const api::config_facts& config, finding_sink& out) {
    // The node lists these errors among its problems, but only checks while it is at rest.
    if (n.report.problems)
        for (const diagnostic& problem : *n.report.problems)
            if (problem.check == cause_id::files) return;
    const auto errors = check_config_files(config.file_errors);
    for (const diagnostic& e : errors) out.report(cause_id::files, e.text, e.hint);
    if (errors.empty()) out.ok(cause_id::files, "no errors in the configuration files");
}

// In synchronous mode the health monitor reports subscriptions.
void check_durability(const examined_node& n, const api::config_facts& config, finding_sink& out) {
    if (!n.leads()) return;
    const bool synchronous = n.state().settings.synchronous > 0 && n.state().has_standby();
    if (synchronous && !config.local_commits.empty())
        out.warning(cause_id::durability,
                    fmt::format("synchronous_commit is off or local for {}: a failover can lose "
                                "their acknowledged commits",
                                fmt::join(config.local_commits, ", ")),
                    "If that is not intended: ALTER ROLE or ALTER DATABASE ... RESET "
                    "synchronous_commit.");
    if (!synchronous && !config.subscriptions.empty())
        out.warning(cause_id::durability,
                    fmt::format("a failover can lose rows that the publisher will not send again, "
                                "in subscription {}",
                                fmt::join(config.subscriptions, ", ")),
                    "Run \"replctl cluster settings synchronous 1\".");
}

void check_tablespaces(const examined_node& n, const api::config_facts& config, finding_sink& out) {
    if (!n.leads() || config.tablespaces.empty()) return;
    out.report(
        cause_id::clone,
        fmt::format("the cluster uses tablespaces: {}", fmt::join(config.tablespaces, ", ")),
        "Create the same directories on a new standby, or clone it with --tablespace-mapping "
        "OLD=NEW.");
}

// --- the lists of checks, in the order of their findings ----------------------------------------

constexpr std::array server_checks{
    check_rewindable,   check_archiving, check_replication_slots, check_logical_slots,
    check_slot_advance, check_lost_rows, check_standby_limits,    check_standby_capacity};

constexpr std::array config_checks{check_remote_role, check_harmful_settings, list_held_settings,
                                   check_file_errors, check_durability,       check_tablespaces};

}  // namespace

void examine_server(const examined_node& n, finding_sink& out) {
    const api::server_facts& server = n.report.server;
    if (!server.answered())
        return out.report(cause_id::server,
                          server.failure
                              ? fmt::format("could not query PostgreSQL: {}", *server.failure)
                              : "could not query PostgreSQL",
                          server.hint);
    out.ok(cause_id::server, server.in_recovery ? "running as a standby" : "running as a primary");
    for (const auto check : server_checks) check(n, out);
    if (!n.report.configuration)
        return out.add(severity_level::unknown, cause_id::settings,
                       "could not check the configuration");
    for (const auto check : config_checks) check(n, *n.report.configuration, out);
}

}  // namespace repld
