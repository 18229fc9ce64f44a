#include "postgres/server/control/rule.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>

#include "core/strings.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/server/observe/sql.hpp"

namespace repld::postgres {
namespace {

// PostgreSQL cuts application_name there, and replaces everything but printable ASCII with question
// marks.
constexpr std::size_t name_bytes_max = 63;
// Stands before the owner's value in a hold.
constexpr std::string_view kept_prefix = "_repld_kept ";
constexpr std::string_view any_prefix = "ANY ";

bool usable(std::string_view name) noexcept {
    if (name.empty() || name.size() > name_bytes_max || name == "*") return false;
    for (const auto taken : {hold_name, list_mark, catch_up_name, copy_name})
        if (same_name(name, taken)) return false;
    return std::all_of(name.begin(), name.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

std::string in_quotes(std::string_view name) {
    std::string out = "\"";
    for (const char c : name) {
        if (c == '"') out += c;
        out += c;
    }
    out += '"';
    return out;
}

// Removes `"name"` from the beginning of the text and unquotes it. False: there is none.
bool take_name(std::string_view& text, std::string& name) {
    if (!text.starts_with('"')) return false;
    name.clear();
    for (std::size_t i = 1; i < text.size(); ++i) {
        if (text[i] == '"' && !text.substr(i + 1).starts_with('"')) {
            text.remove_prefix(i + 1);
            return true;
        }
        if (text[i] == '"') ++i;
        name += text[i];
    }
    return false;
}

// The names in a list that rule_setting() or hold_setting() wrote: 'ANY 1 ("a","b")'. Empty: the
// list has another form.
std::vector<std::string> names_of_list(std::string_view setting) {
    if (!setting.starts_with(any_prefix)) return {};
    setting.remove_prefix(any_prefix.size());
    const auto digits = setting.find_first_not_of("0123456789");
    if (digits == 0 || digits == std::string_view::npos) return {};
    setting.remove_prefix(digits);
    if (!setting.starts_with(" (")) return {};
    setting.remove_prefix(1);
    std::vector<std::string> names;
    while (setting.starts_with(names.empty() ? '(' : ',')) {
        setting.remove_prefix(1);
        if (!take_name(setting, names.emplace_back())) return {};
    }
    return setting == ")" ? names : std::vector<std::string>{};
}

error cannot(std::string detail) {
    return error{errc::refused, "cannot build a value for synchronous_standby_names",
                 std::move(detail)};
}

}  // namespace

bool same_name(std::string_view left, std::string_view right) noexcept {
    return to_lower(left) == to_lower(right);
}

std::string under_name(const std::string& conninfo_text, std::string_view name) {
    auto parsed = conninfo::parse(conninfo_text);
    if (conninfo_text.empty() || !parsed) return conninfo_text;
    parsed->remove("fallback_application_name");
    parsed->set("application_name", name);
    return parsed->to_string();
}

std::string hold_setting(const std::optional<std::string>& kept) {
    std::string out = "ANY 1 (" + in_quotes(hold_name);
    if (kept) out += "," + in_quotes(std::string(kept_prefix) + *kept);
    return out + ")";
}

bool is_hold(std::string_view setting) {
    const auto names = names_of_list(setting);
    return !names.empty() && names.front() == hold_name;
}

std::optional<std::string> kept_by_hold(std::string_view setting) {
    const auto names = names_of_list(setting);
    if (names.size() != 2 || names[0] != hold_name || !names[1].starts_with(kept_prefix))
        return std::nullopt;
    return names[1].substr(kept_prefix.size());
}

bool is_own_rule(std::string_view setting) {
    const auto names = names_of_list(setting);
    return !names.empty() && (names.front() == hold_name || names.back() == list_mark);
}

bool is_unmarked_list(std::string_view setting) {
    return !names_of_list(setting).empty() && !is_own_rule(setting);
}

result<std::string> rule_setting(const commit_rule& rule, const member_names& names) {
    if (rule.hold) return hold_setting();
    if (rule.needed == 0) return std::string();
    std::string out = "ANY " + std::to_string(rule.needed) + " (";
    for (const node_id id : rule.standbys) {
        const auto found = names.find(id);
        if (found == names.end() || !usable(found->second))
            return cannot(fmt::format("The name of node {} is not a valid standby name.", id));
        for (const auto& [other, name] : names) {
            if (other != id && same_name(name, found->second))
                return cannot(
                    fmt::format("The names of nodes {} and {} differ only in case.", id, other));
        }
        out += in_quotes(found->second) + ",";
    }
    return out + in_quotes(list_mark) + ")";
}

commit_rule rule_of(std::string_view setting, const member_names& names) {
    if (setting.empty()) return {};
    if (is_hold(setting)) return {{}, 0, true};
    commit_rule foreign{{}, 0, false, true};
    const auto listed = names_of_list(setting);
    if (listed.empty()) return foreign;
    commit_rule rule;
    std::from_chars(setting.data() + any_prefix.size(), setting.data() + setting.size(),
                    rule.needed);
    for (const std::string& name : listed) {
        const auto member = std::find_if(names.begin(), names.end(), [&](const auto& entry) {
            return same_name(entry.second, name);
        });
        if (member != names.end())
            rule.standbys.insert(member->first);
        else if (name != list_mark)
            return foreign;
    }
    return rule;
}

std::vector<std::string> names_in(const commit_rule& rule, const member_names& names) {
    std::vector<std::string> out;
    if (rule.hold || rule.needed == 0) return out;
    for (const node_id id : rule.standbys) out.push_back(names.at(id));
    return out;
}

std::vector<standby_seen> members_seen(const std::vector<sender_facts>& senders,
                                       const member_names& names) {
    std::vector<standby_seen> out;
    for (const auto& [id, name] : names) {
        standby_seen member{id, lsn{}, 0};
        for (const auto& sender : senders) {
            if (!same_name(sender.application_name, name)) continue;
            ++member.connections;
            member.flushed = std::max(member.flushed, sender.flush);
            member.replayed = std::max(member.replayed, sender.replay);
        }
        if (member.connections > 0) out.push_back(member);
    }
    return out;
}

std::string rule_view_sql(pid_t probe) {
    // Uses only functions: a lock on pg_authid must not block the answer.
    return "WITH everybody AS MATERIALIZED (SELECT * FROM pg_stat_get_activity(NULL))"
           " SELECT pg_is_in_recovery() AS rec, current_setting('server_version_num') AS version,"
           " current_setting('synchronous_standby_names') AS setting,"
           " pg_conf_load_time() AS loaded, c.pid AS checkpointer, c.wait_event AS waits,"
           " (SELECT a.wait_event FROM everybody a WHERE a.pid = " +
           std::to_string(probe) +
           ") AS probe_waits,"
           " (SELECT count(*) FROM everybody a WHERE a.wait_event = 'SyncRep') AS waiting,"
           " (SELECT json_agg(json_build_object('pid', p.pid, 'name', a.application_name,"
           " 'state', p.state, 'priority', p.sync_priority)) FROM pg_stat_get_wal_senders() p"
           " JOIN everybody a ON a.pid = p.pid) AS senders"
           " FROM (SELECT 1) one LEFT JOIN everybody c ON c.backend_type = 'checkpointer'";
}

result<rule_view> read_rule_view(const row_set& rows) {
    auto senders = read_senders(rows, "senders");
    if (!senders) return std::move(senders).error();
    rule_view view;
    view.in_recovery = rows.flag(0, "rec");
    view.server_version = static_cast<int>(rows.number(0, "version").value_or(0));
    view.setting = rows.text(0, "setting");
    view.loaded = rows.text(0, "loaded");
    view.checkpointer = static_cast<pid_t>(rows.number(0, "checkpointer").value_or(0));
    view.checkpointer_wait = rows.text(0, "waits");
    view.probe_wait = rows.text(0, "probe_waits");
    view.commits_waiting = rows.number(0, "waiting").value_or(0);
    view.senders = std::move(*senders);
    return view;
}

std::vector<sender_facts> behind(const rule_view& view, const std::vector<std::string>& names) {
    std::vector<sender_facts> out;
    for (const auto& sender : view.senders) {
        const bool listed = std::any_of(names.begin(), names.end(), [&](const std::string& name) {
            return same_name(name, sender.application_name);
        });
        const bool streams = sender.state == "streaming" || sender.state == "catchup";
        const bool shows = sender.sync_priority > 0;
        if (listed ? (streams && !shows) : shows) out.push_back(sender);
    }
    return out;
}

std::string describe(const std::vector<sender_facts>& senders) {
    std::string out;
    for (const auto& sender : senders) {
        if (!out.empty()) out += ", ";
        out += fmt::format(R"(the walsender of "{}" (process {}))", sender.application_name,
                           sender.pid);
    }
    return out;
}

}  // namespace repld::postgres
