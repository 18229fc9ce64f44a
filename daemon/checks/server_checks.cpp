#include "checks/server_checks.hpp"

#include <algorithm>
#include <set>

#include "checks/server_facts.hpp"
#include "checks/setting_checks.hpp"
#include "core/upstream.hpp"
#include "postgres/rewind/rewind_slot.hpp"
#include "postgres/server/server.hpp"
#include "services/limits.hpp"
#include "status/told_values.hpp"

namespace repld {

using json = nlohmann::json;

namespace {

void append(std::string& list, const std::string& one) {
    list += (list.empty() ? "" : ", ") + one;
}

}  // namespace

std::optional<server_remark> why_no_rewind(const json& facts, const json& values) {
    if (!flag_in(facts, "wal_log_hints") && !flag_in(facts, "data_checksums"))
        return server_remark{
            "neither wal_log_hints nor data checksums are on: this server cannot be rewound",
            "Set wal_log_hints = on (a restart), or use pg_checksums."};
    for (const setting_finding& f : judge_settings(values, server_role::primary))
        if (f.setting == "full_page_writes") return server_remark{f.text, f.hint};
    return std::nullopt;
}

std::optional<server_remark> judge_folders(const json& facts) {
    const std::string data = text_in(facts, "data_directory");
    const auto paths = [&](const char* key) {
        std::string all;
        for (const json& name : member_of(facts, key))
            if (name.is_string())
                all += (all.empty() ? "" : " ") + (data + "/" + name.get<std::string>());
        return all;
    };
    if (const std::string closed = paths("closed_folders"); !closed.empty())
        return server_remark{
            "PostgreSQL's user may not read " + closed +
                ": this server cannot be rewound, and no other can be cloned or rewound from it",
            "Type \"chown --reference=" + data + " " + closed +
                "\" as root, or use a subfolder as the data directory."};
    if (const std::string exposed = paths("exposed_folders"); !exposed.empty())
        return server_remark{"a clone has set aside " + exposed +
                                 ", which pg_rewind would delete: this server is not rewound",
                             "Delete it if nobody needs it, or move it out of the data directory."};
    return std::nullopt;
}

std::optional<server_remark> why_no_copy(const json& facts) {
    const json& closed = member_of(facts, "closed_folders");
    // pg_rewind reads neither pg_wal nor the rest of a tablespace's location.
    const bool in_the_way = std::any_of(closed.begin(), closed.end(), [](const json& name) {
        return name.is_string() && name.get<std::string>().find('/') == std::string::npos;
    });
    return in_the_way ? judge_folders(facts) : std::nullopt;
}

std::vector<server_remark> judge_files(const json& facts) {
    std::vector<server_remark> found;
    const auto look = [&](const char* key, const char* where) {
        std::string errors;
        for (const json& one : member_of(facts, key))
            if (one.is_string()) append(errors, one.get<std::string>());
        if (!errors.empty())
            found.push_back({std::string("errors in ") + where + ": " + errors,
                             "With them PostgreSQL will not start again: correct them."});
    };
    look("file_errors", "the configuration");
    look("hba_errors", "pg_hba.conf");
    return found;
}

archiver_remark judge_archiver(const json& facts) {
    using state = archiver_remark::state;
    if (text_in(facts, "archive_mode") == "off") return {{"WAL is not archived", {}}, state::off};
    const double ready = number_in(facts, "archive_ready").value_or(0);
    const std::string backlog = whole(ready) + " segments wait to be archived";
    if (flag_in(facts, "archive_failing") && ready > 0)
        return {{"archiving fails (" + text_in(facts, "archive_failed_wal") + "); " + backlog,
                 "Mend archive_command: a planned stop waits for it, and the disk fills."},
                state::fails};
    if (ready > ready_segments_max)
        return {
            {backlog, "archive_command is slower than WAL is made: a planned stop waits for it."},
            state::slow};
    return {{backlog, {}}, state::keeps_up};
}

std::string lower_limits(const json& facts, const json& primary) {
    const json& own = member_of(facts, "limits");
    const json& theirs = member_of(primary, "limits");
    std::string lower;
    if (!own.is_object() || !theirs.is_object()) return lower;
    for (const char* key : standby_limits) {
        const double has = number_in(own, key).value_or(0);
        const double needs = number_in(theirs, key).value_or(0);
        if (has < needs) append(lower, std::string(key) + " " + whole(has) + " < " + whole(needs));
    }
    return lower;
}

slot_findings judge_slots(const cluster_state& state, node_id self, bool leads, const json& facts) {
    std::set<std::string> elsewhere;
    for (const member& m : state.members)
        if (wished_upstream(state, m.id) != 0) elsewhere.insert(postgres::slot_name(m.id));
    slot_findings found;
    std::set<std::string> present;
    for (const json& slot : member_of(facts, "slots")) {
        const std::string called = text_in(slot, "name");
        present.insert(called);
        if (text_in(slot, "status") == "lost") append(found.lost, called);
        if (flag_in(slot, "active") || elsewhere.contains(called)) continue;
        const idle_slot idle{called, number_in(slot, "kept").value_or(0)};
        if (leads)
            found.idle.push_back(idle);
        else if (text_in(slot, "type") == "logical") {
            if (!flag_in(slot, "synced")) found.idle_logical.push_back(idle);
        } else if (!called.starts_with("repld_"))
            found.idle.push_back(idle);
    }
    // repld makes these next, by itself.
    std::set<std::string> coming;
    for (const json& name : member_of(facts, "slots_coming"))
        if (name.is_string()) coming.insert(name.get<std::string>());
    for (const member& m : state.members)
        if (const std::string called = postgres::slot_name(m.id);
            m.role == node_role::data && m.id != self && !present.contains(called) &&
            !coming.contains(called))
            append(found.missing, called);
    // Older versions neither have this slot nor report it. If other slots take every place,
    // max_replication_slots is the problem, not this.
    const double places =
        number_in(member_of(facts, "limits"), "max_replication_slots").value_or(1e9);
    const bool room = static_cast<double>(member_of(facts, "slots").size()) < places;
    if (facts.contains("rewind_slot") && !facts["rewind_slot"].is_string() && room &&
        !coming.contains(postgres::rewind_slot))
        append(found.missing, std::string(postgres::rewind_slot));
    return found;
}

}  // namespace repld
