// The checks of the cluster and of each host. To add one, write a function and list it in
// `cluster_checks` or `host_checks` at the end.
#include "report/doctor/doctor_checks.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>

#include "core/quorum.hpp"
#include "core/server.hpp"
#include "core/units.hpp"
#include "features/poolers/own_entries.hpp"
#include "features/security/certificates.hpp"
#include "policy/root_causes.hpp"
#include "server/inspect/reach.hpp"
#include "server/inspect/server_disks.hpp"
#include "version/version.hpp"

namespace repld {

namespace {

constexpr std::uint64_t state_bytes_least = 16ULL * 1024 * 1024;
// Samples that are less far apart count only if their round trips are much shorter still.
constexpr duration rate_span_least = std::chrono::milliseconds(500);

// --- the cluster --------------------------------------------------------------------------------

// A missing primary and a lost majority are among the warnings of `cluster show`.
void check_leader(const doctor_view& view, finding_sink& out) {
    if (view.leader == 0) return;
    out.ok(cause_id::primary,
           fmt::format("{} holds the lease", api::name_or_id(*view.state, view.leader)));
}

void check_voters(const doctor_view& view, finding_sink& out) {
    const cluster_state& state = *view.state;
    const auto all = std::ssize(state.voters);
    const auto answering = std::count_if(state.voters.begin(), state.voters.end(),
                                         [&](node_id id) { return view.reports.contains(id); });
    const auto data_nodes =
        std::count_if(state.members.begin(), state.members.end(),
                      [](const member& m) { return m.role == node_role::data; });
    if (2 * answering <= all) return;
    if (all < 3)
        out.warning(
            cause_id::voters,
            fmt::format(
                "with fewer than 3 voters the cluster cannot survive the loss of a host; it has {}",
                all),
            data_nodes < 2 ? R"(Add a standby with "replctl node join ADDRESS".)"
            : wanted_voters(state).size() >= 3
                ? "New members get their votes once they are reachable and up to date."
                : R"(Add a witness with "replctl witness join ADDRESS".)");
    else if (2 * (answering - 1) > all)
        out.ok(cause_id::voters, fmt::format("{} of {} voters are reachable", answering, all));
}

// With a synchronous_standby_names of its own, the primary protects commits without repld.
void check_synchronous_mode(const doctor_view& view, finding_sink& out) {
    const auto primary = view.reports.find(view.leader);
    if (view.state->settings.synchronous > 0 || primary == view.reports.end()) return;
    const auto& config = primary->second.configuration;
    if (!config || config->synchronous_standby_names != "") return;
    out.add({.text = "replication is asynchronous, so a failover can lose acknowledged commits",
             .check = cause_id::asynchronous,
             .severity = severity_level::warning,
             .action = api::propose("cluster settings synchronous 1", "To prevent that")});
}

void check_repld_versions(const doctor_view& view, finding_sink& out) {
    constexpr cause_id check = cause_id::repld_versions;
    for (const diagnostic& w : view.warnings)
        if (w.check == check) return;
    out.ok(check, version_line);
}

void check_server_versions(const doctor_view& view, finding_sink& out) {
    constexpr cause_id check = cause_id::postgresql_versions;
    std::set<int> majors;
    std::set<std::string> minors;
    for (const auto& [id, report] : view.reports) {
        if (!report.server.answered()) continue;
        majors.insert(report.server.server_version / 10000);
        minors.insert(fmt::format("{}.{}", report.server.server_version / 10000,
                                  report.server.server_version % 10000));
    }
    const std::string text = fmt::to_string(fmt::join(minors, ", "));
    if (majors.size() > 1)
        out.report(check, fmt::format("different major versions: {}", fmt::join(majors, ", ")),
                   "Install the primary's major version on the standby. \"replctl cluster "
                   "explain\" shows its next step.");
    else if (minors.size() > 1)
        out.warning(check, text, "Install the latest minor release on all hosts, standbys first.");
    else
        out.ok(check, text);
}

// --- each host ----------------------------------------------------------------------------------

// The report does not name the other node that a problem concerns, but `cluster show` does.
const member* upstream_of(const examined_node& n, const diagnostic& problem) {
    for (const diagnostic& w : n.view.warnings)
        if (w.node == n.node.name && w.check == problem.check) return n.state().find(w.peer);
    return n.state().find(n.view.leader);
}

void check_host_problems(const examined_node& n, finding_sink& out) {
    if (!n.report.problems) return;
    bool configuration_ok = true;
    for (const diagnostic& p : *n.report.problems) {
        // check_certificates() and check_disks() report these two.
        if (n.report.credentials.has_expired() && p.check == cause_id::certificate) continue;
        if (!n.report.state_writable && p.check == cause_id::state_directory) continue;
        const member* peer = p.check == cause_id::daemon ? &n.node : upstream_of(n, p);
        diagnostic found = p;
        if (found.check.empty()) found.check = cause_id::configuration;
        (peer != nullptr ? out.concerning(*peer) : out).add(std::move(found));
        if (p.check.empty()) configuration_ok = false;
    }
    if (configuration_ok)
        out.ok(cause_id::configuration, "repld.yaml, the cluster key and the addresses are valid");
}

void check_connections(const examined_node& n, finding_sink& out) {
    constexpr std::pair<const char*, cause_id> kinds[] = {
        {api::probe::link, cause_id::links},
        {api::probe::peer_port, cause_id::peer_ports},
        {api::probe::replication, cause_id::replication_connections},
        {api::probe::sql, cause_id::connections}};
    for (const auto& [probe, check] : kinds) {
        std::size_t working = 0;
        bool failed = false;
        for (const api::node_connections& row : n.report.connections) {
            if (!row.probes.contains(probe)) continue;
            const api::probe_result& outcome = row.probes.at(probe);
            if (outcome.ok) {
                ++working;
                continue;
            }
            failed = true;
            const member* to = n.state().find(row.to);
            if (to == nullptr) continue;
            const bool daemons = probe == std::string_view(api::probe::link) ||
                                 probe == std::string_view(api::probe::peer_port);
            out.concerning(*to).report(
                check, fmt::format("to {}: {}", to->name, outcome.failure),
                daemons
                    ? fmt::format("Check peer.listen on {} and the firewall for {}. If the port is "
                                  "open, check that both hosts have the same cluster key.",
                                  to->name, to->address)
                    : login_hint(n.node, *to, outcome));
        }
        if (!failed && working > 0) out.ok(check, fmt::format("{} tested, all succeeded", working));
    }
}

void check_guard(const examined_node& n, finding_sink& out) {
    if (n.report.guard == node_status::guard_off)
        out.warning(cause_id::guard,
                    "the guard is disabled, so nothing fences PostgreSQL if repld hangs",
                    "Set guard.enabled to on in repld.yaml and restart repld.");
    else if (!n.report.guard.empty())
        out.report(cause_id::guard, n.report.guard,
                   "Run \"systemctl status repld-guard\" on that host. A node without a guard "
                   "cannot be promoted.");
    else if (n.report.guard_normal_priority)
        out.warning(cause_id::guard,
                    "the guard lacks real-time priority, so it may fence late on a busy host",
                    "Run it from repld-guard.service, or start it with \"ulimit -r 1\". A "
                    "container needs the SYS_NICE capability and an engine that runs as root.");
    else
        out.ok(cause_id::guard, "attached");
}

void check_clock_jumps(const examined_node& n, finding_sink& out) {
    if (n.report.clock_jumps == 0)
        return out.ok(cause_id::clock_jumps, "none detected since repld started");
    out.report(
        cause_id::clock_jumps, fmt::format("{} detected since repld started", n.report.clock_jumps),
        "Configure NTP to slew the clock instead of stepping it, and do not suspend this machine.");
}

// R8 allows each clock to drift by clock_drift_max, so two clocks may differ by twice that.
void check_clock_rate(const examined_node& n, finding_sink& out) {
    if (n.view.unmeasured_clocks.contains(n.node.id))
        return out.warning(cause_id::clock_rate, "not checked: the node did not answer in time",
                           "Run \"replctl doctor\" again.");
    if (!n.view.clocks.contains(n.node.id)) return;
    const auto [slowest, fastest] = n.view.clocks.at(n.node.id);
    const double drift = static_cast<double>(n.state().settings.clock_drift_max_ppm) / 1e6;
    const double most = (1 + drift) / (1 - drift);
    const std::string text =
        fmt::format("differs from this host's by {:+.2f}% (margin of error {:.2f}%)",
                    ((slowest + fastest) / 2 - 1) * 100, (fastest - slowest) / 2 * 100);
    if (slowest <= most && fastest >= 1 / most) return out.ok(cause_id::clock_rate, text);
    out.report(
        cause_id::clock_rate, text,
        "Fix the clock source. With more drift than clock_drift_max, two leases can overlap.");
}

// R53. A primary whose daemon restarts needs about eight round trips and four writes before its
// lease ends (R31). Commits are held if an answer takes a heartbeat (R28).
void check_latency(const examined_node& n, finding_sink& out) {
    if (!n.report.write_ms) return;
    const cluster_settings& s = n.state().settings;
    const auto budget_of = [](const cluster_settings& c) {
        return c.usable(c.lease_duration) - c.demote_margin() - c.heartbeat_interval;
    };
    const auto matters = [&](node_id id) {
        const member* m = n.state().find(id);
        return m != nullptr && (m->electable() || n.state().is_voter(id));
    };
    long_link longest;
    for (const long_link& link : n.report.links)
        if (matters(link.to) && link.round_trip_ms > longest.round_trip_ms) longest = link;
    const duration trip = replay_time_of(longest.round_trip_ms);
    const duration write = replay_time_of(*n.report.write_ms);
    std::vector<std::string> figures;
    if (write > duration::zero())
        figures.push_back(fmt::format(
            "the last write to the state directory (two fsyncs) took {} ms", *n.report.write_ms));
    if (longest.to != 0)
        figures.push_back(fmt::format("the round trip to {} is {} ms",
                                      quoted_name(&n.state(), longest.to), longest.round_trip_ms));
    if (figures.empty()) return out.ok(cause_id::latency, "no slow disk or long link");
    const std::string text = fmt::format("{}", fmt::join(figures, ", and "));
    const duration needed = 8 * trip + 4 * write;
    if (!matters(n.node.id) || (needed <= budget_of(s) && 2 * trip <= s.heartbeat_interval))
        return out.ok(cause_id::latency, text);
    using namespace std::chrono_literals;
    cluster_settings enough = s;
    enough.heartbeat_interval =
        std::max<duration>(s.heartbeat_interval, std::chrono::ceil<std::chrono::seconds>(2 * trip));
    enough.lease_duration = std::max(s.lease_duration, 3 * enough.heartbeat_interval);
    while (budget_of(enough) < needed && enough.lease_duration <= 1min) enough.lease_duration += 1s;
    std::string hint = "If that persists, use a faster disk or link.";
    if (enough.lease_duration <= 1min)
        hint += fmt::format(
            " Or set lease_duration to {} and heartbeat_interval to {} with \"replctl cluster "
            "settings\"; a failover after a lost host then waits for the longer lease.",
            format_duration(enough.lease_duration), format_duration(enough.heartbeat_interval));
    out.report(cause_id::latency,
               text + "; a restart of repld or a further delay could cost the primary its lease",
               hint);
}

void check_disks(const examined_node& n, finding_sink& out) {
    if (!n.report.host)
        out.add(severity_level::unknown, cause_id::host, "could not check disks and systemd units",
                "A disk may be hung. Run \"journalctl -u repld\" and \"dmesg\" on that host.");
    if (!n.report.state_writable)
        out.report(cause_id::state_directory,
                   "the state directory is not writable, so this node cannot vote",
                   "Check the free space and permissions of paths.state.");
    if (!n.report.host) return;
    const auto check_free = [&out](cause_id check, std::optional<std::uint64_t> bytes,
                                   std::uint64_t least, severity_level below) {
        if (!bytes) return;
        if (*bytes >= least) return out.ok(check, describe_free_space(*bytes));
        out.add(below, check, describe_free_space(*bytes),
                "Free up space or enlarge the file system.");
    };
    const api::free_space& free = n.report.host->free;
    check_free(cause_id::disk_of_the_state_directory, free.state, state_bytes_least,
               severity_level::critical);
    check_free(cause_id::disk_of_the_data_directory, free.data, server_disk_bytes_least,
               severity_level::warning);
    check_free(cause_id::disk_of_pg_wal, free.wal, server_disk_bytes_least,
               severity_level::warning);
}

void list_access_findings(const examined_node& n, finding_sink& out) {
    for (const diagnostic& found : n.report.access) out.add(found);
}

void check_units(const examined_node& n, finding_sink& out) {
    if (!n.report.host) return;
    const api::unit_facts& units = n.report.host->units;
    if (!units.systemd) return out.ok(cause_id::units, "this host does not use systemd");
    if (!units.repld)
        out.warning(
            cause_id::units, "no systemd unit starts repld at boot",
            "Install the repld package or its unit files, then run \"replctl setup\" as root.");
    if (units.server.empty())
        out.ok(cause_id::units, "no systemd unit starts this PostgreSQL");
    else if (units.start_check)
        out.ok(cause_id::units,
               fmt::format("{} checks with repld before it starts PostgreSQL", units.server));
    else
        out.report(cause_id::units,
                   fmt::format("{} starts PostgreSQL without asking repld", units.server),
                   "Run \"replctl setup\" as root to install the drop-in. Without it, a former "
                   "primary starts writable after a power failure.");
    if (units.stop_hook_removed && units.start_check)
        out.warning(
            cause_id::units, fmt::format("{} stops PostgreSQL without a switchover", units.server),
            fmt::format("Run \"systemctl cat {}\". If 10-repld-stop.conf is missing or masked, "
                        "restore it with \"replctl setup\". If a later drop-in resets ExecStop=, "
                        "copy the prepare-stop line into it, before the other stop commands.",
                        units.server));
}

void check_other_managers(const examined_node& n, finding_sink& out) {
    if (!n.report.host || n.report.host->managers.empty()) return;
    out.report(cause_id::other_managers,
               fmt::format("{} is running on this host and may also promote or start PostgreSQL",
                           fmt::join(n.report.host->managers, ", ")),
               "Stop and disable it with \"systemctl disable --now UNIT\".");
}

void check_repmgr_leftovers(const examined_node& n, finding_sink& out) {
    const std::optional<api::config_facts>& config = n.report.configuration;
    std::vector<std::string> slots;
    for (const api::slot_facts& slot : n.report.server.slots)
        if (slot.name.starts_with("repmgr_slot_") && !slot.active) slots.push_back(slot.name);
    std::vector<std::string> left;
    if (config && !config->repmgr_roles.empty())
        left.push_back(
            fmt::format("a superuser login role ({})", fmt::join(config->repmgr_roles, ", ")));
    if (!slots.empty())
        left.push_back(fmt::format("inactive slots that retain WAL ({})", fmt::join(slots, ", ")));
    if (config && config->repmgr_preloaded)
        left.emplace_back("its library in shared_preload_libraries");
    if (!left.empty())
        out.warning(cause_id::other_managers,
                    fmt::format("left over from repmgr: {}", fmt::join(left, "; ")),
                    R"(Follow the cleanup steps that "replctl import repmgr" prints.)");
}

void check_tablespace_disks(const examined_node& n, finding_sink& out) {
    constexpr cause_id check = cause_id::disks_of_tablespaces;
    if (!n.report.tablespaces) return;
    if (const auto& failure = n.report.tablespaces->failure)
        out.add(severity_level::unknown, check, *failure,
                "A disk may be hung. Run \"dmesg\" on that host.");
    for (const auto& [location, bytes] : n.report.tablespaces->free) {
        const std::string text = fmt::format("{}: {}", location, describe_free_space(bytes));
        if (bytes >= server_disk_bytes_least)
            out.ok(check, text);
        else
            out.warning(check, text, "Free up space or enlarge the file system.");
    }
}

void check_service_commands(const examined_node& n, finding_sink& out) {
    constexpr cause_id check = cause_id::service_commands;
    if (!n.report.service_commands) return;
    if (n.report.service_commands->empty())
        out.ok(check, "none configured; repld uses pg_ctl and signals");
    for (const api::service_command_facts& one : *n.report.service_commands) {
        const std::string text = fmt::format("{}: {}", one.action, one.finding);
        if (one.ok)
            out.ok(check, text);
        else
            out.report(check, text,
                       fmt::format("Check postgres.service.{} in repld.yaml: {}", one.action,
                                   one.command));
    }
}

void check_programs(const examined_node& n, finding_sink& out) {
    if (!n.report.host || !n.report.host->missing_programs) return;
    const auto is_reported = [](const diagnostic& p) { return p.check == cause_id::programs; };
    if (n.report.problems && std::ranges::any_of(*n.report.problems, is_reported)) return;
    const std::vector<std::string>& missing = *n.report.host->missing_programs;
    if (missing.empty())
        return out.ok(cause_id::programs, "all required PostgreSQL programs are installed");
    out.report(cause_id::programs, fmt::format("missing: {}", fmt::join(missing, ", ")),
               "Install them, or set postgres.bin_directory in repld.yaml.");
}

// A console that does not answer is reported by the health monitor.
void check_pooler_settings(const examined_node& n, finding_sink& out) {
    // route_command rewrites an entry only once its node follows a writable primary.
    const bool is_rerouting = std::ranges::any_of(n.view.warnings, [&n](const diagnostic& w) {
        return w.check == cause_id::primary || w.check == cause_id::lease ||
               (w.check == cause_id::streaming && w.node == n.node.name);
    });
    for (api::pooler_facts pooler : n.report.server.poolers) {
        if (is_rerouting)
            std::erase_if(pooler.own_entries, [](const auto& entry) { return entry.may_follow; });
        const std::vector<pinned_entry> pinned = find_pinned_entries(n.state(), n.node, pooler);
        for (const pinned_entry& each : pinned) out.report(cause_id::pooler, each.text, each.hint);
        if (!pooler.missing_limits.empty())
            out.warning(cause_id::pooler,
                        fmt::format("{} does not set {}: it keeps its connections to a silent host "
                                    "for hours",
                                    pooler.name, pooler.missing_limits),
                        "In pgbouncer.ini set tcp_keepalive = 1, tcp_keepidle = 5, "
                        "tcp_keepintvl = 1 and tcp_keepcnt = 10.");
        // Linux itself gives up on a silent host after that time.
        const std::chrono::milliseconds user_timeout(pooler.tcp_user_timeout_ms);
        const bool cuts_sessions =
            user_timeout.count() > 0 && user_timeout < std::chrono::minutes(15);
        if (cuts_sessions)
            out.warning(cause_id::pooler,
                        fmt::format("{} has tcp_user_timeout = {}, which also disconnects a slow "
                                    "reader and a COPY that waits for a lock",
                                    pooler.name, pooler.tcp_user_timeout_ms),
                        "Remove it from pgbouncer.ini and reload PgBouncer. With route_command, "
                        "repld closes the connections to a lost primary.");
        if (pooler.may_have_siblings)
            out.warning(cause_id::pooler,
                        fmt::format("{} has so_reuseport, and repld neither pauses nor reroutes "
                                    "other processes on its port",
                                    pooler.name),
                        "Give each process its own Unix socket, and list those under poolers in "
                        "repld.yaml.");
        if (!pooler.failure && pinned.empty() && pooler.missing_limits.empty() && !cuts_sessions &&
            !pooler.may_have_siblings)
            out.ok(cause_id::pooler,
                   fmt::format("{} is responding and has TCP keepalives set", pooler.name));
    }
}

// --- certificates -------------------------------------------------------------------------------

std::string describe_time_left(std::int64_t seconds) {
    constexpr std::int64_t hour = 3600;
    constexpr std::int64_t day = 24 * hour;
    if (seconds >= 2 * day) return fmt::format("{} days", seconds / day);
    if (seconds >= 2 * hour) return fmt::format("{} hours", seconds / hour);
    return fmt::format("{} minutes", seconds / 60);
}

void check_expiry(const api::credential_facts& own, finding_sink& out) {
    const std::string renew = fmt::format(
        "Renew {} or its CA certificate; repld reloads it automatically. An expired certificate is "
        "accepted only by members that already know it.",
        own.file);
    if (own.has_expired())
        return out.report(cause_id::certificate, fmt::format("expired on {}", own.expires), renew);
    const std::string text =
        fmt::format("expires in {}, on {}", describe_time_left(own.seconds_left), own.expires);
    if (static_cast<double>(own.seconds_left) >
        renewal_notice(static_cast<double>(own.lifetime_seconds)))
        return out.ok(cause_id::certificate, text);
    out.warning(cause_id::certificate, text, renew);
}

// Says nothing in a cluster that uses only the cluster key.
void check_certificates(const doctor_view& view, std::vector<diagnostic>& found) {
    const auto certified =
        std::count_if(view.reports.begin(), view.reports.end(),
                      [](const auto& each) { return each.second.credentials.has_certificate(); });
    if (certified == 0) return;
    bool key_needed = false;
    std::vector<std::string> key_holders;
    for (const member& m : view.state->members) {
        if (!view.reports.contains(m.id)) {
            key_needed = true;  // for all we know
            continue;
        }
        const api::credential_facts& own = view.reports.at(m.id).credentials;
        if (own.has_key) key_holders.push_back(m.name);
        std::vector<std::string> linked_by_key;
        for (const node_id id : own.linked_by_key)
            if (const member* peer = view.state->find(id)) linked_by_key.push_back(peer->name);
        if (!own.has_certificate() || own.has_expired() || !linked_by_key.empty())
            key_needed = true;
        finding_sink out(found, &m);
        if (own.has_certificate())
            check_expiry(own, out);
        else
            out.warning(
                cause_id::certificate,
                "none is configured, so this node authenticates with the cluster key",
                "Set peer.ca_file, peer.cert_file and peer.private_key_file in its repld.yaml.");
        if (!linked_by_key.empty() && certified == std::ssize(view.reports))
            out.warning(cause_id::certificate,
                        fmt::format("connections to {} were authenticated with the cluster key",
                                    fmt::join(linked_by_key, ", ")),
                        "The log on either node names the rejected certificate. Fix it, then "
                        "restart repld on one of the two.");
    }
    if (key_needed || key_holders.empty()) return;
    finding_sink(found, nullptr)
        .ok(cause_id::cluster_key,
            fmt::format("not needed any more but still accepted by {}; remove the key file there",
                        fmt::join(key_holders, ", ")));
}

// R60. The primary's record decides what a removal rotates.
void check_secret_origins(const doctor_view& view, finding_sink& out) {
    const auto primary = view.reports.find(view.leader);
    if (primary == view.reports.end()) return;
    const auto check = [&out](std::optional<api::secret_origin> origin, const char* secret,
                              const char* command) {
        if (origin == api::secret_origin::supplied)
            out.ok(cause_id::secrets,
                   fmt::format("the {} is your own; replace it when you remove a member", secret));
        if (origin == api::secret_origin::unknown)
            out.warning(
                cause_id::secrets,
                fmt::format("a removed member keeps a valid {}: repld does not know its origin",
                            secret),
                fmt::format("Run \"replctl {}\" once. Every removal then rotates it.", command));
    };
    const api::credential_facts& own = primary->second.credentials;
    check(own.key_origin, "cluster key", "cluster key");
    check(own.password_origin, "replication password", "cluster password --generate");
}

// --- the lists of checks, in the order of their findings ----------------------------------------

constexpr std::array cluster_checks{check_leader,           check_voters,
                                    check_synchronous_mode, check_repld_versions,
                                    check_server_versions,  check_secret_origins};

struct host_check {
    void (*run)(const examined_node&, finding_sink&);
    bool data_nodes_only = false;
};
constexpr host_check host_checks[] = {
    {check_host_problems},
    {check_connections},
    {check_guard, true},
    {check_clock_jumps},
    {check_clock_rate},
    {check_latency},
    {check_disks},
    {check_units},
    {list_access_findings},
    {check_other_managers},
    {check_repmgr_leftovers},
    {check_tablespace_disks, true},
    {check_service_commands, true},
    {check_programs, true},
    {check_pooler_settings, true},
    {examine_server, true},
};

void examine_node(const doctor_view& view, const member& m, finding_sink out) {
    if (!view.reports.contains(m.id)) {
        for (const diagnostic& w : view.warnings)
            if (w.node == m.name && w.check == cause_id::daemon) return;
        const auto why = view.failures.find(m.id);
        return out.report(
            cause_id::daemon,
            fmt::format("repld did not respond: {}",
                        why != view.failures.end() ? why->second : "no report"),
            fmt::format(
                R"(Nothing else could be checked on that host. Run "systemctl status {}" there.)",
                m.role == node_role::witness ? "repld-witness" : "repld"));
    }
    out.ok(cause_id::daemon, "responding");
    const examined_node n{view, m, view.reports.at(m.id)};
    for (const host_check& check : host_checks)
        if (m.role == node_role::data || !check.data_nodes_only) check.run(n, out);
}

// Adds the warnings of `cluster show` that no check has reported under the same name.
void add_remaining_warnings(const doctor_view& view, std::vector<diagnostic>& found) {
    for (const diagnostic& w : view.warnings) {
        diagnostic added = w;
        if (added.check.empty()) added.check = cause_id::cluster;
        const bool reported = std::ranges::any_of(found, [&](const diagnostic& f) {
            return f.node == w.node && f.check == added.check && f.severity != severity_level::ok;
        });
        if (!reported) found.push_back(std::move(added));
    }
}

}  // namespace

void finding_sink::add(diagnostic found) {
    if (node_ != nullptr) found.node = node_->name;
    found.peer = peer_;
    all_.push_back(std::move(found));
}

std::optional<clock_rate> rate_between(const clock_sample& first, const clock_sample& second) {
    const auto least = static_cast<double>((second.sent - first.received).count());
    const auto most = static_cast<double>((second.received - first.sent).count());
    const auto theirs = static_cast<double>((second.theirs - first.theirs).count());
    const double needed =
        std::min(static_cast<double>(rate_span_least.count()), 10 * (most - least));
    if (least <= needed || theirs <= 0) return std::nullopt;
    return clock_rate{theirs / most, theirs / least};
}

std::vector<diagnostic> run_doctor_checks(const doctor_view& view) {
    std::vector<diagnostic> found;
    finding_sink about_cluster(found, nullptr);
    for (const auto check : cluster_checks) check(view, about_cluster);
    for (const member& m : view.state->members) examine_node(view, m, finding_sink(found, &m));
    check_certificates(view, found);
    found.insert(found.end(), view.differences.begin(), view.differences.end());
    add_remaining_warnings(view, found);
    // The comparison that has just run supersedes a standby's background verdict.
    for (const diagnostic& fresh : view.differences)
        std::erase_if(found, [&fresh](const diagnostic& f) {
            return fresh.check == cause_id::differences && f.check == cause_id::fitness &&
                   f.node == fresh.node;
        });
    keep_root_causes(found);
    return found;
}

std::vector<api::doctor_finding> present_findings(const doctor_view& view,
                                                  std::vector<diagnostic> found) {
    std::vector<api::doctor_finding> all;
    for (diagnostic& each : found) {
        api::doctor_finding shown{std::move(each)};
        if (const member* m = view.state->find(shown.node.value_or(""))) shown.node_id = m->id;
        // Any node may accept a warning about the whole cluster.
        const auto accepts = [&shown](const auto& report) {
            return shown.node_id.value_or(report.first) == report.first &&
                   std::ranges::count(report.second.accepted_warnings, shown.check.name()) > 0;
        };
        shown.accepted =
            shown.severity == severity_level::warning && std::ranges::any_of(view.reports, accepts);
        if (shown.accepted) shown.severity = severity_level::notice;
        all.push_back(std::move(shown));
    }
    return all;
}

}  // namespace repld
