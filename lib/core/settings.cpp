#include "core/settings.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>
#include <functional>
#include <optional>

#include "core/edit_distance.hpp"
#include "core/rules.hpp"
#include "core/strings.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

constexpr std::uint32_t million = 1'000'000;

error bad_value(std::string_view key, std::string_view value, std::string_view expected) {
    return {errc::configuration,
            fmt::format("invalid value for setting \"{}\": \"{}\"", key, value),
            fmt::format("Expected {}.", expected)};
}

std::string format_percent(std::uint32_t ppm) {
    std::string text = std::to_string(ppm / 10000);
    if (const std::uint32_t rest = ppm % 10000; rest != 0) {
        std::string digits = std::to_string(rest + 10000).substr(1);
        while (digits.back() == '0') digits.pop_back();
        text += "." + digits;
    }
    return text + "%";
}

std::optional<std::uint32_t> parse_percent(std::string_view text) {
    if (text.size() < 2 || text.back() != '%') return std::nullopt;
    text.remove_suffix(1);
    const auto dot = text.find('.');
    const std::string_view whole_text = text.substr(0, dot);
    std::uint32_t whole = 0;
    auto [end, ec] =
        std::from_chars(whole_text.data(), whole_text.data() + whole_text.size(), whole);
    if (ec != std::errc{} || end != whole_text.data() + whole_text.size() || whole > 100)
        return std::nullopt;
    std::uint32_t ppm = whole * 10000;
    if (dot != std::string_view::npos) {
        const std::string_view digits = text.substr(dot + 1);
        if (digits.empty() || digits.size() > 4) return std::nullopt;
        std::uint32_t scale = 1000;
        for (const char c : digits) {
            if (c < '0' || c > '9') return std::nullopt;
            ppm += static_cast<std::uint32_t>(c - '0') * scale;
            scale /= 10;
        }
    }
    return ppm;
}

// One key, with its text and its reader. `read` changes the settings or returns the expected form.
struct key_entry {
    const char* key;
    const char* meaning;
    std::function<std::string(const cluster_settings&)> show;
    std::function<std::optional<std::string>(cluster_settings&, std::string_view)> read;
};

template <class Member>
auto duration_key(Member member) {
    return [member](cluster_settings& s, std::string_view text) -> std::optional<std::string> {
        const auto value = parse_duration(text);
        if (!value) return "a duration with a unit, such as 6s or 200ms";
        s.*member = *value;
        return std::nullopt;
    };
}

template <class Member>
auto size_key(Member member) {
    return [member](cluster_settings& s, std::string_view text) -> std::optional<std::string> {
        const auto value = parse_size(text);
        if (!value) return "a size with a unit, such as 16MB or 10GB";
        s.*member = *value;
        return std::nullopt;
    };
}

template <class Member>
auto bool_key(Member member) {
    return [member](cluster_settings& s, std::string_view text) -> std::optional<std::string> {
        const auto value = parse_bool(text);
        if (!value) return "on or off";
        s.*member = *value;
        return std::nullopt;
    };
}

std::optional<std::string> read_limit(cluster_settings& s, std::string_view text) {
    const char* expected = "a count and a window such as 5/10m, or off";
    if (text == "off") {
        s.failover_limit.count = 0;
        return std::nullopt;
    }
    const auto slash = text.find('/');
    if (slash == std::string_view::npos) return expected;
    unsigned count = 0;
    const auto [end, ec] = std::from_chars(text.data(), text.data() + slash, count);
    const auto window = parse_duration(text.substr(slash + 1));
    if (ec != std::errc{} || end != text.data() + slash || count == 0 || !window ||
        *window <= duration::zero())
        return expected;
    s.failover_limit = {count, *window};
    return std::nullopt;
}

// A margin is a share of the lease; a duration is turned into the share it is at present.
std::optional<std::string> read_margin(cluster_settings& s, std::string_view text) {
    if (const auto ppm = parse_percent(text)) {
        s.demote_margin_ppm = *ppm;
        return std::nullopt;
    }
    const auto margin = parse_duration(text);
    // Zero if the lease is shorter than a millisecond. The key of the lease reports that.
    const auto millionth = s.lease_duration.count() / million;
    if (!margin || millionth == 0 || *margin > s.lease_duration)
        return "a share of the lease such as 20%, or a duration within it";
    s.demote_margin_ppm = static_cast<std::uint32_t>(margin->count() / millionth);
    return std::nullopt;
}

std::optional<std::string> read_slot_patterns(cluster_settings& s, std::string_view text) {
    constexpr std::size_t length_max = 1000;
    std::string list(text);
    std::erase(list, ' ');
    if (list.size() > length_max ||
        list.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_*,") != std::string::npos)
        return "slot names separated by commas, such as audit,test_* (1000 characters at most)";
    s.slot_exclude = std::move(list);
    return std::nullopt;
}

std::string on_off(bool value) {
    return value ? "on" : "off";
}

using S = const cluster_settings&;
using R = std::optional<std::string>;

std::vector<key_entry> failover_keys() {
    return {
        {"lease_duration", "how long the primary may accept writes without reaching a majority",
         [](S s) { return format_duration(s.lease_duration); },
         duration_key(&cluster_settings::lease_duration)},
        {"heartbeat_interval", "how often the lease is renewed (at most a third of lease_duration)",
         [](S s) { return format_duration(s.heartbeat_interval); },
         duration_key(&cluster_settings::heartbeat_interval)},
        {"clock_drift_max", "maximum clock drift of any host",
         [](S s) { return format_percent(s.clock_drift_max_ppm); },
         [](cluster_settings& s, std::string_view t) -> R {
             const auto ppm = parse_percent(t);
             if (!ppm || *ppm > 200000) return "a percentage of at most 20%";
             s.clock_drift_max_ppm = *ppm;
             return std::nullopt;
         }},
        {"demote_margin", "part of the lease reserved for stopping PostgreSQL before it expires",
         [](S s) { return format_percent(s.demote_margin_ppm); }, read_margin},
        {"failover",
         "automatic, or manual: fence a failed primary, but leave promotion to an operator",
         [](S s) {
             return std::string(s.failover == failover_mode::automatic ? "automatic" : "manual");
         },
         [](cluster_settings& s, std::string_view t) -> R {
             if (t == "automatic")
                 s.failover = failover_mode::automatic;
             else if (t == "manual")
                 s.failover = failover_mode::manual;
             else
                 return "automatic or manual";
             return std::nullopt;
         }},
        {"failover_limit", "maximum number of automatic failovers per time window",
         [](S s) {
             return s.failover_limit.count == 0 ? std::string("off")
                                                : std::to_string(s.failover_limit.count) + "/" +
                                                      format_duration(s.failover_limit.window);
         },
         read_limit},
        {"on_crash", "action when only the postmaster crashes: promote a standby, or restart it",
         [](S s) {
             return std::string(s.on_crash == crash_policy::promote ? "promote" : "restart");
         },
         [](cluster_settings& s, std::string_view t) -> R {
             if (t == "promote")
                 s.on_crash = crash_policy::promote;
             else if (t == "restart")
                 s.on_crash = crash_policy::restart;
             else
                 return "promote or restart";
             return std::nullopt;
         }},
        {"recovery_limit",
         "how long crash recovery of the primary may take before a faster standby is promoted, "
         "and how long a stalled disk or an unchangeable synchronous_standby_names may block its "
         "commits (at least 30s); off: no limit",
         [](S s) {
             return s.recovery_limit == duration::zero() ? std::string("off")
                                                         : format_duration(s.recovery_limit);
         },
         [](cluster_settings& s, std::string_view t) -> R {
             const auto value = t == "off" ? duration::zero() : parse_duration(t);
             if (!value || (t != "off" && *value <= duration::zero()))
                 return "a duration such as 1min, or off";
             s.recovery_limit = *value;
             return std::nullopt;
         }},
        {"max_lag", "a standby further behind is not promoted automatically",
         [](S s) { return format_size(s.max_lag_bytes); },
         size_key(&cluster_settings::max_lag_bytes)},
        {"primary_wait",
         "after a cold start or a shutdown, how long a standby that lacks WAL waits for the "
         "primary; also how long a primary that is restarted in place may stay stopped",
         [](S s) { return format_duration(s.primary_wait); },
         duration_key(&cluster_settings::primary_wait)},
    };
}

std::vector<key_entry> replication_keys() {
    return {
        {"synchronous", "standbys that must confirm a commit; 0: asynchronous",
         [](S s) { return std::to_string(s.synchronous); },
         [](cluster_settings& s, std::string_view t) -> R {
             unsigned value = 0;
             const auto [end, ec] = std::from_chars(t.data(), t.data() + t.size(), value);
             if (ec != std::errc{} || end != t.data() + t.size() || value > 100)
                 return "a number of standbys, 0 to 100";
             s.synchronous = value;
             return std::nullopt;
         }},
        {"strict", "block commits rather than continue with fewer synchronous standbys",
         [](S s) { return on_off(s.strict); }, bool_key(&cluster_settings::strict)},
        {"degrade_delay", "how long commits wait before continuing with fewer synchronous standbys",
         [](S s) { return format_duration(s.degrade_delay); },
         duration_key(&cluster_settings::degrade_delay)},
        {"survive",
         "the failure that votes and synchronous standbys are placed for: host or location",
         [](S s) { return std::string(s.survive == failure_domain::host ? "host" : "location"); },
         [](cluster_settings& s, std::string_view t) -> R {
             if (t != "host" && t != "location") return "host or location";
             s.survive = t == "host" ? failure_domain::host : failure_domain::location;
             return std::nullopt;
         }},
        {"hold_commits", "block commits after two heartbeats without a majority",
         [](S s) { return on_off(s.hold_commits); }, bool_key(&cluster_settings::hold_commits)},
        {"rejoin", "most drastic automatic way to rejoin a node: follow, rewind or clone",
         [](S s) {
             switch (s.rejoin) {
                 case rejoin_policy::follow: return std::string("follow");
                 case rejoin_policy::rewind: return std::string("rewind");
                 case rejoin_policy::clone: return std::string("clone");
             }
             return std::string();
         },
         [](cluster_settings& s, std::string_view t) -> R {
             if (t == "follow")
                 s.rejoin = rejoin_policy::follow;
             else if (t == "rewind")
                 s.rejoin = rejoin_policy::rewind;
             else if (t == "clone")
                 s.rejoin = rejoin_policy::clone;
             else
                 return "follow, rewind or clone";
             return std::nullopt;
         }},
        {"slot_retention",
         "WAL retained for a disconnected standby; beyond that it must be re-cloned",
         [](S s) { return format_size(s.slot_retention_bytes); },
         size_key(&cluster_settings::slot_retention_bytes)},
        {"slot_failover",
         "keep the primary's replication slots on the standbys (on in new clusters)",
         [](S s) { return on_off(s.slot_failover); }, bool_key(&cluster_settings::slot_failover)},
        {"slot_hold",
         "lock out logical consumers that may be ahead after a failover (on in new clusters)",
         [](S s) { return on_off(s.slot_hold); }, bool_key(&cluster_settings::slot_hold)},
        {"slot_exclude",
         "slots that are not kept on the standbys, separated by commas; * is a wildcard",
         [](S s) { return s.slot_exclude; }, read_slot_patterns},
        {"file_edits", "edit files in pg_wal and pg_replslot where PostgreSQL has no interface",
         [](S s) { return on_off(s.file_edits); }, bool_key(&cluster_settings::file_edits)},
        {"gap_acknowledged",
         "no warning about gaps in the WAL before this timeline; set it after a new base backup",
         [](S s) { return std::to_string(s.gap_acknowledged); },
         [](cluster_settings& s, std::string_view t) -> R {
             const auto [end, ec] =
                 std::from_chars(t.data(), t.data() + t.size(), s.gap_acknowledged);
             if (ec != std::errc{} || end != t.data() + t.size()) return "a timeline number";
             return std::nullopt;
         }},
        {"history", "record replication lag in monitoring_history",
         [](S s) { return on_off(s.history); }, bool_key(&cluster_settings::history)},
        {"history_retention", "how long rows are kept in monitoring_history",
         [](S s) { return format_duration(s.history_retention); },
         duration_key(&cluster_settings::history_retention)},
    };
}

std::vector<key_entry> lost_rows_keys() {
    return {
        {"lost_rows", "save the rows that a rewind or re-clone discards, for cluster lost",
         [](S s) { return on_off(s.lost_rows); }, bool_key(&cluster_settings::lost_rows)},
        {"lost_rows_timeout", "how long saving them may delay a rejoin",
         [](S s) { return format_duration(s.lost_rows_timeout); },
         duration_key(&cluster_settings::lost_rows_timeout)},
        {"lost_rows_max_size", "the most that is saved of one incident",
         [](S s) { return format_size(s.lost_rows_max_bytes); },
         size_key(&cluster_settings::lost_rows_max_bytes)},
        {"lost_rows_retention", "how long saved rows are kept",
         [](S s) { return format_duration(s.lost_rows_retention); },
         duration_key(&cluster_settings::lost_rows_retention)},
    };
}

const std::vector<key_entry>& keys() {
    static const std::vector<key_entry> table = [] {
        auto all = failover_keys();
        for (auto& entry : lost_rows_keys()) all.push_back(std::move(entry));
        for (auto& entry : replication_keys()) all.push_back(std::move(entry));
        return all;
    }();
    return table;
}

}  // namespace

std::optional<bool> parse_bool(std::string_view typed) {
    const std::string text = to_lower(typed);
    if (text == "on" || text == "true" || text == "yes") return true;
    if (text == "off" || text == "false" || text == "no") return false;
    return std::nullopt;
}

duration cluster_settings::usable(duration figure) const {
    // Split so that a lease of days times a million does not overflow.
    const auto kept = static_cast<std::int64_t>(million - clock_drift_max_ppm);
    const auto whole = static_cast<std::int64_t>(
        in_force(rule::drift_both_ways) ? million + clock_drift_max_ppm : million);
    const auto count = figure.count();
    return duration(count / whole * kept + count % whole * kept / whole);
}

duration cluster_settings::demote_margin() const {
    return duration(lease_duration.count() / million * demote_margin_ppm);
}

// With a large margin, a fresh lease has less than a quarter to spare. Half of what it has is at
// least one heartbeat interval.
duration cluster_settings::time_to_renew() const {
    return std::min<duration>(lease_duration / 4, (usable(lease_duration) - demote_margin()) / 2);
}

cluster_settings new_cluster_settings() {
    cluster_settings settings;
    settings.synchronous = 1;
    settings.degrade_delay = std::chrono::seconds(5);
    settings.slot_failover = true;
    settings.slot_hold = true;
    return settings;
}

std::vector<setting_row> list_settings(const cluster_settings& settings) {
    const cluster_settings defaults;
    const cluster_settings initial = new_cluster_settings();
    std::vector<setting_row> rows;
    for (const auto& entry : keys())
        rows.push_back({entry.key, entry.show(settings), entry.show(defaults), entry.meaning,
                        entry.show(initial)});
    return rows;
}

result<cluster_settings> with_setting(cluster_settings settings, std::string_view key,
                                      std::string_view value) {
    for (const auto& entry : keys()) {
        if (key != entry.key) continue;
        if (auto expected = entry.read(settings, value)) return bad_value(key, value, *expected);
        return settings;
    }
    const auto nearest = std::min_element(keys().begin(), keys().end(), [&](auto& a, auto& b) {
        return edit_distance(key, a.key) < edit_distance(key, b.key);
    });
    const bool is_close = edit_distance(key, nearest->key) <= key.size() / 3 ||
                          std::string_view(nearest->key).starts_with(key);
    return error{errc::configuration, fmt::format("unknown setting \"{}\"", key), "",
                 fmt::format("{}Run \"replctl cluster settings\" to list all settings. For a "
                             "PostgreSQL parameter, use \"replctl cluster parameter\".",
                             is_close ? fmt::format("Did you mean \"{}\"? ", nearest->key) : "")};
}

result<void> check_relations(const cluster_settings& s) {
    const auto refuse = [](std::string text, std::string detail) -> result<void> {
        return error{errc::configuration, std::move(text), std::move(detail)};
    };
    if (s.lease_duration < std::chrono::milliseconds(500) || s.lease_duration > longest_lease)
        return refuse("\"lease_duration\" must be between 500ms and 1min",
                      fmt::format("It is {}.", format_duration(s.lease_duration)));
    if (s.heartbeat_interval < std::chrono::milliseconds(20))
        return refuse("\"heartbeat_interval\" must be at least 20ms",
                      fmt::format("It is {}.", format_duration(s.heartbeat_interval)));
    if (s.heartbeat_interval > s.lease_duration / 3)
        return refuse("\"heartbeat_interval\" must be at most a third of \"lease_duration\"",
                      fmt::format("They are {} and {}.", format_duration(s.heartbeat_interval),
                                  format_duration(s.lease_duration)));
    if (s.slot_retention_bytes < (64ULL << 20U))
        return refuse(
            "\"slot_retention\" must be at least 64MB",
            fmt::format("With {}, a standby would lose its replication slot during a restart.",
                        format_size(s.slot_retention_bytes)));
    if (s.lost_rows_timeout <= duration::zero() || s.lost_rows_timeout > std::chrono::hours(1))
        return refuse("\"lost_rows_timeout\" must be positive and at most 1h",
                      "To save no rows, set \"lost_rows\" to off.");
    if (s.lost_rows_retention <= duration::zero())
        return refuse("\"lost_rows_retention\" must be positive",
                      "To save no rows, set \"lost_rows\" to off.");
    if (s.demote_margin() < std::chrono::milliseconds(100))
        return refuse("\"demote_margin\" must be at least 100ms",
                      fmt::format("It is {} of {}.", format_percent(s.demote_margin_ppm),
                                  format_duration(s.lease_duration)));
    // Two rounds must fit between the sending of one round and the stop, or one late answer
    // demotes.
    if (s.usable(s.lease_duration) - s.demote_margin() < 2 * s.heartbeat_interval)
        return refuse(
            "\"lease_duration\" leaves no room for two heartbeats before the demote margin",
            fmt::format("lease_duration is {}, demote_margin is {}, and heartbeat_interval is {}.",
                        format_duration(s.lease_duration), format_duration(s.demote_margin()),
                        format_duration(s.heartbeat_interval)));
    return {};
}

}  // namespace repld
