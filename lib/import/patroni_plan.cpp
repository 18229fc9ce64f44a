#include "import/patroni_plan.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <climits>
#include <set>
#include <utility>

#include "core/settings.hpp"
#include "import/commit_mode.hpp"

namespace repld::import {
namespace {

std::optional<error> why_unsupported(const patroni_cluster& cluster) {
    const auto refusal = [](std::string detail, std::string hint) {
        return error{errc::refused, "cannot import this Patroni cluster", std::move(detail),
                     std::move(hint)};
    };
    for (const char* key : {"host", "port", "restore_command"})
        if (!cluster.dynamic.text(fmt::format("standby_cluster.{}", key)).empty())
            return refusal("It is a standby cluster, and repld would promote its leader.",
                           "Promote it with Patroni first, or keep it under Patroni.");
    for (const patroni_member& m : cluster.members) {
        if (m.conf.text("scope") != cluster.members.front().conf.text("scope"))
            return refusal(complaint(m.conf.entry("scope"), "differs from the scope of this host."),
                           "Pass only the files of one cluster.");
        if (!m.conf.names_in("citus").empty())
            return refusal(
                "It is part of a Citus cluster, and repld does not update the "
                "coordinator after a failover.",
                "Keep it under Patroni.");
        if (tags_of(m.conf).nostream)
            return refusal(fmt::format(R"("{}" has the tag nostream, but every member of repld )"
                                       "streams.",
                                       m.name),
                           "Remove the tag, or remove that node from the cluster.");
    }
    return std::nullopt;
}

std::string rejoin_of(const patroni_conf& conf) {
    if (conf.is_truthy("postgresql.remove_data_directory_on_diverged_timelines")) return "clone";
    if (!conf.is_truthy("postgresql.use_pg_rewind")) return "follow";
    return conf.is_truthy("postgresql.remove_data_directory_on_rewind_failure") ? "clone"
                                                                                : "rewind";
}

// A value that somebody chose is kept; a default of Patroni's is not, unless it protects data.
result<std::vector<chosen_setting>> patroni_settings(const patroni_cluster& cluster) {
    const patroni_conf& dynamic = cluster.dynamic;
    std::vector<chosen_setting> chosen;
    constexpr int longest_lease = 60;
    constexpr int default_ttl = 30;
    constexpr int default_lag = 1024 * 1024;
    for (const char* key : {"ttl", "synchronous_node_count"})
        if (dynamic.has(key) && !dynamic.number(key))
            return error{errc::configuration, "could not import Patroni's configuration",
                         complaint(dynamic.entry(key), "expected a number without a unit")};
    if (const auto ttl = dynamic.number("ttl").value_or(default_ttl); ttl > longest_lease)
        chosen.push_back({"lease_duration", "60s", fmt::format("the maximum; ttl is {}", ttl)});
    else if (ttl != default_ttl)
        chosen.push_back({"lease_duration", fmt::format("{}s", ttl), "from ttl"});
    if (const auto lag = dynamic.number("maximum_lag_on_failover").value_or(default_lag);
        lag > 0 && lag != default_lag)
        chosen.push_back({"max_lag", fmt::format("{}B", lag), "from maximum_lag_on_failover"});
    const std::string rejoin = rejoin_of(cluster.members.front().conf);
    if (rejoin == "clone")
        chosen.push_back({"rejoin", "clone", "Patroni re-created a diverged node"});
    else if (rejoin == "follow")
        chosen.push_back(
            {"rejoin", "follow", "use_pg_rewind is off, so nothing is discarded unasked"});
    return chosen;
}

// Outside synchronous_mode, Patroni passes the owner's list on to PostgreSQL.
void keep_patroni_commit_mode(move_plan& plan, const patroni_cluster& cluster) {
    const bool is_managed = cluster.dynamic.is_on("synchronous_mode");
    std::vector<std::string> standbys;
    for (const patroni_member& m : cluster.members)
        if (!m.is_primary && !(is_managed && tags_of(m.conf).nosync)) standbys.push_back(m.name);
    if (!is_managed) {
        const patroni_conf& own = cluster.members.front().conf;
        return keep_commit_mode(plan,
                                cluster.synchronous_standby_names.value_or(
                                    own.text("postgresql.parameters.synchronous_standby_names")),
                                standbys);
    }
    const bool strict = cluster.dynamic.is_on("synchronous_mode_strict");
    const auto count = static_cast<unsigned>(std::clamp<std::int64_t>(
        cluster.dynamic.number("synchronous_node_count").value_or(1), strict ? 1 : 0, INT_MAX));
    set_commit_mode(plan, count, strict, "from synchronous_mode");
    // Patroni may choose any of them until it is stopped.
    cover_new_names(plan, {std::min(count, static_cast<unsigned>(standbys.size())), true, standbys},
                    standbys);
}

result<void> check_patroni_settings(const std::vector<chosen_setting>& chosen) {
    cluster_settings all;
    for (const chosen_setting& each : chosen) {
        const auto changed = with_setting(all, each.key, each.value);
        if (!changed)
            return error{errc::configuration,
                         fmt::format("cannot set {} {}", each.key, each.reason),
                         changed.error().message};
        all = *changed;
    }
    return check_relations(all);
}

void add_patroni_warnings(const patroni_cluster& cluster, std::vector<std::string>& warnings) {
    const patroni_conf& own = cluster.members.front().conf;
    for (const patroni_member& m : cluster.members) {
        if (!m.has_own_file)
            warnings.push_back(fmt::format(
                R"(the local settings of "{}" are not known, so this host's paths and callbacks )"
                "are used; to import them, pass a copy of its patroni.yml as a further argument",
                m.name));
        if (rejoin_of(m.conf) != rejoin_of(own))
            warnings.push_back(fmt::format(
                R"(the settings of "{}" mean rejoin={}, but the whole cluster gets rejoin={})",
                m.name, rejoin_of(m.conf), rejoin_of(own)));
        for (const char* key :
             {"tags.nofailover", "tags.nosync", "tags.noloadbalance", "postgresql.use_pg_rewind",
              "postgresql.remove_data_directory_on_rewind_failure",
              "postgresql.remove_data_directory_on_diverged_timelines"})
            if (m.conf.is_truthy(key) && m.conf.has(key) && !m.conf.is_on(key))
                warnings.push_back(fmt::format(
                    R"({} of "{}" is '{}', which Patroni treats as true; so does the import)", key,
                    m.name, m.conf.text(key)));
        if (const std::string name = nearest_name(m.name, true); name != m.name)
            warnings.push_back(fmt::format(R"(node "{}" is renamed to "{}")", m.name, name));
    }
    const auto anywhere = [&cluster](const char* key) {
        return std::ranges::any_of(cluster.members,
                                   [key](const auto& m) { return m.conf.is_truthy(key); });
    };
    if (const char* key = "maximum_lag_on_failover";
        cluster.dynamic.has(key) && cluster.dynamic.number(key).value_or(0) <= 0)
        warnings.push_back(complaint(cluster.dynamic.entry(key),
                                     "not a positive number, so max_lag keeps its default"));
    if (anywhere("restapi.certfile"))
        warnings.emplace_back(
            "repld answers health checks without TLS; remove check-ssl from HAProxy in the same "
            "step");
    if (anywhere("postgresql.pre_promote"))
        warnings.emplace_back(
            "pre_promote becomes hooks.before_promotion, which allows the promotion after "
            "before_promotion_limit (2s); a command that fences belongs in postgres.fence_command");
    if (cluster.units.postgres.empty())
        warnings.emplace_back(
            "found no packaged systemd unit for this server, so repld will start it with pg_ctl, "
            "and a package upgrade will not restart it; see \"Other layouts\" in docs/install.md");
    if (cluster.members.size() == 2)
        warnings.emplace_back(
            "repld has no store to break a tie: two nodes need a witness on a third host for "
            "failover");
}

}  // namespace

std::pair<std::string, std::string> split_address(std::string text) {
    std::string port;
    if (const auto colon = text.rfind(':'); colon != std::string::npos && !text.ends_with(']')) {
        port = text.substr(colon + 1);
        text.resize(colon);
    }
    text = text.substr(0, text.find(','));
    std::erase_if(text, [](char c) { return c == '[' || c == ']'; });
    return {text, port};
}

bool is_wildcard(const std::string& host) {
    return host.empty() || host == "0.0.0.0" || host == "*" || host == "::";
}

patroni_tags tags_of(const patroni_conf& conf) {
    const patroni_conf tags = conf.section("tags");
    // The switch wins over a priority that contradicts it.
    const auto excluded = [&tags](const char* flag, const char* priority) {
        return tags.has(flag) ? tags.is_truthy(flag) : tags.number(priority).value_or(1) <= 0;
    };
    return {excluded("nofailover", "failover_priority"),
            tags.number("failover_priority").value_or(1),
            excluded("nosync", "sync_priority"),
            tags.is_truthy("noloadbalance"),
            tags.is_on("nostream"),
            tags.is_truthy("replicatefrom") ? tags.text("replicatefrom") : ""};
}

result<patroni_member> patroni_member_of(patroni_conf conf) {
    const auto missing = [&conf](const char* key) {
        return error{errc::configuration, "could not import Patroni's configuration",
                     fmt::format("{}: {} is not set.", conf.path().string(), key),
                     "If a PATRONI_ environment variable sets it, add it to a copy of the file."};
    };
    for (const char* key : {"name", "scope", "postgresql.data_dir"})
        if (conf.text(key).empty()) return missing(key);
    if (!conf.text("postgresql.data_dir").starts_with('/'))
        return error{
            errc::configuration, "could not import Patroni's configuration",
            fmt::format("{}: postgresql.data_dir is a relative path.", conf.path().string()),
            "Make it absolute in a copy of the file."};
    const std::string published = conf.text("postgresql.connect_address");
    auto [host, port] =
        split_address(published.empty() ? conf.text("postgresql.listen") : published);
    if (is_wildcard(host)) return missing("postgresql.connect_address");
    patroni_member member{conf.text("name"), std::move(host), port.empty() ? "5432" : port};
    member.conf = std::move(conf);
    return member;
}

result<move_plan> plan_patroni_move(patroni_cluster cluster, const config::conninfo_check& check,
                                    const std::filesystem::path& directory) {
    for (patroni_member& m : cluster.members) m.conf = m.conf.with_dynamic(cluster.dynamic);
    if (auto why = why_unsupported(cluster)) return std::move(*why);
    move_plan plan;
    plan.warnings = cluster.warnings;
    auto settings = patroni_settings(cluster);
    if (!settings) return settings.error();
    plan.settings = std::move(*settings);
    keep_patroni_commit_mode(plan, cluster);
    if (auto fits = check_patroni_settings(plan.settings); !fits) return fits.error();
    // By name, so that a second run gives the same IDs.
    std::set<std::string> names;
    for (const patroni_member& m : cluster.members)
        if (!names.insert(nearest_name(m.name, true)).second)
            return error{
                errc::configuration, "cannot import this Patroni cluster",
                fmt::format(R"(Two nodes would have the name "{}".)", nearest_name(m.name, true))};
    for (const patroni_member& m : cluster.members) {
        const auto rank = std::distance(names.begin(), names.find(nearest_name(m.name, true)));
        auto file = patroni_host_file(cluster, m, static_cast<int>(rank) + 1);
        if (!file) return file.error();
        plan.files.push_back(std::move(*file));
        if (auto valid = judge(plan.files.back(), check); !valid) return valid.error();
    }
    add_patroni_warnings(cluster, plan.warnings);
    plan.options = report_patroni_options(cluster);
    plan.directory = directory;
    plan.steps = make_patroni_steps(cluster, plan);
    return plan;
}

}  // namespace repld::import
