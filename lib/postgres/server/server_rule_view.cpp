#include "postgres/server/server_rule_view.hpp"

#include <algorithm>

#include "postgres/server/server_rule.hpp"
#include "postgres/server/server_sql.hpp"

namespace repld::postgres {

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
        out += "the walsender of \"" + sender.application_name + "\" (process " +
               std::to_string(sender.pid) + ")";
    }
    return out;
}

}  // namespace repld::postgres
