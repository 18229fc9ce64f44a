// The checks of `node check`, modelled on repmgr's.
#include <spdlog/fmt/fmt.h>

#include <set>

#include "core/upstream.hpp"
#include "postgres/server/server.hpp"
#include "report/doctor/doctor_checks.hpp"
#include "server/inspect/server_checks.hpp"

namespace repld {

using api::check_level;
using api::node_check;

namespace {

struct threshold {
    double warning;
    double critical;

    [[nodiscard]] check_level level_of(double value) const {
        if (value >= critical) return check_level::critical;
        return value >= warning ? check_level::warning : check_level::ok;
    }
    [[nodiscard]] std::string perfdata(const char* label, long long value, const char* unit) const {
        return fmt::format("{}={}{};{};{}", label, value, unit, static_cast<long long>(warning),
                           static_cast<long long>(critical));
    }
};

node_check daemon_check(const node_check_view& v) {
    if (!v.state->paused) return {cause_id::daemon, check_level::ok, "repld is running"};
    return {cause_id::daemon, check_level::warning, "repld is running, but the cluster is paused"};
}

node_check quorum_check(const node_check_view& v) {
    if (v.state->find(v.own.id) == nullptr)
        return {cause_id::quorum, check_level::critical,
                "this node is no longer a member of the cluster"};
    if (v.leader == 0) return {cause_id::quorum, check_level::critical, "no node holds the lease"};
    return {cause_id::quorum, check_level::ok,
            fmt::format("the lease is held by {}", quoted_name(v.state, v.leader))};
}

// The problems of other nodes are mentioned, but only their own check raises the alarm.
node_check health_check(const node_check_view& v) {
    const member* self = v.state->find(v.own.id);
    std::vector<std::string> own;
    std::vector<std::string> notices;
    std::vector<std::string> others;
    node_check check{cause_id::health, check_level::ok, "no problems on this node"};
    for (const diagnostic& w : v.warnings) {
        const bool is_own = self != nullptr && w.node == self->name;
        if (is_own && w.severity == severity_level::notice) notices.push_back(w.text);
        if (!w.node || !w.is_problem()) continue;
        (is_own ? own : others).push_back(w.text);
        if (is_own)
            check.is =
                std::max(check.is, w.severity == severity_level::critical ? check_level::critical
                                                                          : check_level::warning);
    }
    if (!own.empty()) check.text = fmt::to_string(fmt::join(own, "; "));
    if (!notices.empty()) check.text += fmt::format("; as intended: {}", fmt::join(notices, "; "));
    if (!others.empty()) check.text += fmt::format("; elsewhere: {}", fmt::join(others, "; "));
    return check;
}

node_check role_check(const node_check_view& v) {
    if (!v.own.is_running())
        return {cause_id::role, check_level::critical,
                fmt::format("PostgreSQL is {}", v.own.state)};
    // The check "health" raises the alarm for these.
    const api::obstacles all =
        (v.own.leads ? v.own.commits : v.own.takeover).value_or(api::obstacles());
    std::string verdict;
    for (const api::obstacle& each : all)
        verdict += (verdict.empty() ? ", but " : "; ") + each.text;
    if (v.leads() && v.own.leads && v.own.writable)
        return {cause_id::role, check_level::ok, "node is the primary" + verdict};
    if (v.leads())
        return {cause_id::role, check_level::critical, "node holds the lease but is not writable"};
    if (v.facts.in_recovery || v.own.streaming)
        return {cause_id::role, check_level::ok, "node is a standby" + verdict};
    return {cause_id::role, check_level::critical,
            "node is not in recovery but does not hold the lease"};
}

node_check upstream_check(const node_check_view& v) {
    if (v.leads()) return {cause_id::upstream, check_level::ok, "not applicable to a primary"};
    if (!v.own.streaming) return {cause_id::upstream, check_level::critical, "not streaming"};
    const std::string upstream = quoted_name(v.state, v.own.upstream);
    if (v.leader != 0 && (v.own.upstream == v.leader || v.own.upstream == v.assigned_upstream))
        return {cause_id::upstream, check_level::ok, fmt::format("streaming from {}", upstream)};
    return {cause_id::upstream, check_level::critical,
            fmt::format("streaming from {}, which is not the primary", upstream)};
}

node_check lag_check(const node_check_view& v) {
    constexpr cause_id name = cause_id::replication_lag;
    if (v.leads()) return {name, check_level::ok, "not applicable to a primary", "lag=0s"};
    // The time of its last replayed transaction does not show how much it has missed since.
    if (!v.own.streaming)
        return {name, check_level::critical, "unknown, because the standby is not streaming"};
    const threshold limits{v.thresholds.lag_warning.value_or(300),
                           v.thresholds.lag_critical.value_or(600)};
    const auto lag = static_cast<long long>(v.own.lag_seconds);
    const double intended = v.own.replay_held ? v.own.lag_seconds : v.own.replay_delay_seconds;
    return {
        name, limits.level_of(v.own.lag_seconds - intended),
        fmt::format("{} seconds{}", lag, intended > 0 ? "; replay is held back as configured" : ""),
        limits.perfdata("lag", lag, "s")};
}

node_check archive_check(const node_check_view& v) {
    const threshold limits{v.thresholds.archive_ready_warning.value_or(16),
                           v.thresholds.archive_ready_critical.value_or(128)};
    const std::int64_t ready = v.facts.archive_ready;
    return {cause_id::archive_ready, limits.level_of(static_cast<double>(ready)),
            v.facts.archive_mode == "off" ? "archiving is off"
                                          : fmt::format("{} files waiting to be archived", ready),
            limits.perfdata("files", ready, "")};
}

bool is_excused(const node_check_view& v, const member& m) {
    return m.drained || v.excused.contains(m.id);
}

// Every other data node streams from the primary, except for cascaded standbys.
node_check downstream_check(const node_check_view& v) {
    std::vector<std::string> names;
    if (!v.leads()) {
        for (const member& m : v.state->members)
            if (wished_upstream(*v.state, m.id) == v.own.id) names.push_back(m.name);
        return {cause_id::downstream, check_level::ok,
                names.empty() ? "no cascaded standbys"
                              : fmt::format("upstream of {}", fmt::join(names, ", "))};
    }
    std::set<std::string> streaming;
    for (const api::walsender_facts& sender : v.facts.senders)
        if (sender.state == "streaming" || sender.state == "catchup") streaming.insert(sender.name);
    std::vector<std::string> away;
    for (const member& m : v.state->members)
        if (m.role == node_role::data && m.id != v.own.id && !streaming.contains(m.name) &&
            wished_upstream(*v.state, m.id) == 0)
            (is_excused(v, m) ? away : names).push_back(m.name);
    if (names.empty() && !away.empty())
        return {cause_id::downstream, check_level::ok,
                fmt::format("not streaming, as intended: {}", fmt::join(away, ", "))};
    if (names.empty()) return {cause_id::downstream, check_level::ok, "all standbys are streaming"};
    return {cause_id::downstream, check_level::critical,
            fmt::format("not streaming: {}", fmt::join(names, ", "))};
}

node_check slots_check(const slot_findings& found) {
    if (!found.lost.empty())
        return {cause_id::slots, check_level::critical,
                fmt::format("required WAL has been removed for: {}", fmt::join(found.lost, ", "))};
    std::vector<std::string> idle;
    for (const auto* list : {&found.idle, &found.idle_logical})
        for (const api::slot_facts& slot : *list) idle.push_back(slot.name);
    // Only a warning, because a job may be calling pg_sync_replication_slots().
    if (idle.empty() && !found.stranded.empty())
        return {cause_id::slots, check_level::warning,
                fmt::format("no worker synchronizes: {}", fmt::join(found.stranded, ", "))};
    if (idle.empty()) return {cause_id::slots, check_level::ok, "no unexpected inactive slots"};
    return {cause_id::slots, check_level::critical,
            fmt::format("inactive: {}", fmt::join(idle, ", "))};
}

node_check missing_slots_check(const slot_findings& found) {
    if (found.missing.empty())
        return {cause_id::missing_slots, check_level::ok, "every other data node has a slot"};
    return {cause_id::missing_slots, check_level::critical,
            fmt::format("missing: {}", fmt::join(found.missing, ", "))};
}

node_check data_directory_check(const api::server_facts& facts) {
    constexpr cause_id name = cause_id::data_directory_config;
    if (!facts.serves_configured_directory)
        return {name, check_level::unknown, "could not check the data directory"};
    if (*facts.serves_configured_directory)
        return {name, check_level::ok,
                fmt::format(R"(PostgreSQL uses "{}")", facts.data_directory)};
    return {name, check_level::critical,
            fmt::format(
                R"(PostgreSQL uses "{}", which differs from postgres.data_directory in repld.yaml)",
                facts.data_directory)};
}

std::vector<node_check> all_checks(const node_check_view& view) {
    std::vector<node_check> all{daemon_check(view), quorum_check(view), health_check(view)};
    if (!view.has_server) return all;
    all.insert(all.end(), {role_check(view), upstream_check(view), lag_check(view)});
    if (!view.facts.answered()) {
        for (cause_id name : {cause_id::archive_ready, cause_id::downstream, cause_id::slots,
                              cause_id::missing_slots, cause_id::data_directory_config})
            all.push_back({name, check_level::unknown, "could not query PostgreSQL"});
        return all;
    }
    const server_role role = view.leads() ? server_role::primary : server_role::standby;
    slot_findings slots = check_slots(*view.state, view.own.id, role, view.facts);
    for (const member& m : view.state->members)
        if (is_excused(view, m))
            std::erase_if(slots.idle, [&m](const auto& slot) {
                return slot.name == postgres::slot_name(m.id);
            });
    all.insert(all.end(), {archive_check(view), downstream_check(view), slots_check(slots),
                           missing_slots_check(slots), data_directory_check(view.facts)});
    return all;
}

}  // namespace

std::vector<node_check> check_node(const node_check_view& view) {
    std::vector<node_check> all = all_checks(view);
    const auto excuse = view.excused.find(view.own.id);
    if (excuse == view.excused.end()) return all;
    const auto lacks_primary = [](const diagnostic& w) {
        return w.is_problem() && (w.check == cause_id::primary || w.check == cause_id::voters);
    };
    const bool has_primary = std::ranges::none_of(view.warnings, lacks_primary);
    for (node_check& check : all) {
        const api::cause_traits& cause = check.check.traits();
        const bool is_implied = check.is == check_level::unknown ||
                                cause.is_excused_by(api::excuse::out_of_service) ||
                                (has_primary && cause.is_excused_by(api::excuse::no_contact));
        if (check.is == check_level::ok || !is_implied) continue;
        check.is = check_level::ok;
        check.text += fmt::format(" ({})", excuse->second);
    }
    return all;
}

}  // namespace repld
