// `doctor`: the conditions for a server as a primary, as a standby, and on the way from one to the
// other.
#include <algorithm>
#include <cmath>
#include <set>

#include "checks/server_checks.hpp"
#include "checks/server_facts.hpp"
#include "checks/setting_checks.hpp"
#include "doctor/doctor_checks.hpp"
#include "services/limits.hpp"
#include "status/told_values.hpp"

namespace repld {

using json = nlohmann::json;
using verdict = doctor_finding::verdict;

namespace {

std::string joined(const json& texts) {
    std::string all;
    if (texts.is_array())
        for (const json& text : texts)
            if (text.is_string()) all += (all.empty() ? "" : ", ") + text.get<std::string>();
    return all;
}

double limit_of(const json& facts, const char* key) {
    return facts.is_object() && facts.contains("limits")
               ? number_in(facts["limits"], key).value_or(0)
               : 0;
}

class server_checkup {
public:
    server_checkup(const doctor_view& view, const member& m, const doctor_told& told)
        : v_(view),
          state_(*view.state),
          me_(m),
          told_(told),
          facts_(told.server),
          more_(told.more) {}

    std::vector<doctor_finding> all() {
        if (!facts_.is_object() || !facts_.contains("limits")) {
            const std::string why = text_in(facts_, "failure");
            add("server", verdict::problem,
                "PostgreSQL could not be asked" + (why.empty() ? std::string() : ": " + why),
                text_in(facts_, "hint").empty() ? "See \"replctl node status\" on that host."
                                                : text_in(facts_, "hint"));
            return std::move(found_);
        }
        add("server", verdict::ok,
            flag_in(facts_, "in_recovery") ? "answers as a standby" : "answers as a primary");
        rewind();
        archive();
        slots();
        logical_slots();
        limits();
        room_for_standbys();
        if (!more_.is_object() || !more_.contains("wal_level")) {
            add("settings", verdict::unknown, "the configuration could not be checked");
            return std::move(found_);
        }
        role();
        settings();
        held_settings();
        files();
        asynchronous_commits();
        tablespaces();
        return std::move(found_);
    }

private:
    void add(std::string check, verdict is, std::string text, std::string hint = {}) {
        found_.push_back({me_.id, std::move(check), is, std::move(text), std::move(hint)});
    }
    [[nodiscard]] bool leads() const { return v_.leader == me_.id; }

    void rewind() {
        const auto folders = judge_folders(facts_);
        if (folders) add("rewind", verdict::problem, folders->text, folders->hint);
        const auto why = why_no_rewind(facts_, settings_after_start());
        if (!why && folders) return;
        if (!why) return add("rewind", verdict::ok, "this server can be rewound");
        if (!why_no_rewind(facts_, {})) return;  // a setting, of which settings() tells
        const bool wanted = state_.settings.rejoin == rejoin_policy::rewind;
        add("rewind", wanted ? verdict::problem : verdict::warning, why->text,
            why->hint + (wanted ? " Or \"replctl cluster settings rejoin clone\"." : ""));
    }

    void archive() {
        const archiver_remark found = judge_archiver(facts_);
        using state = archiver_remark::state;
        add("archive",
            found.is == state::fails  ? verdict::problem
            : found.is == state::slow ? verdict::warning
                                      : verdict::ok,
            found.text, found.hint);
    }

    void slots() {
        const slot_findings found = judge_slots(state_, me_.id, leads(), facts_);
        if (!found.lost.empty())
            add("slots", verdict::problem, "have lost their WAL: " + found.lost,
                "The standbys that used them must be cloned again.");
        if (!found.missing.empty())
            add("slots", verdict::problem, "missing: " + found.missing,
                "repld makes them; \"replctl daemon status\" says why it could not.");
        std::string idle;
        for (const idle_slot& slot : found.idle)
            idle += (idle.empty() ? "" : ", ") + slot.name + " (" +
                    whole(slot.kept_bytes / 1024 / 1024) + " MB)";
        if (!idle.empty() && leads())
            add("slots", verdict::warning, "keep WAL and are not used: " + idle,
                "Bring their consumers back, or drop those that are not repld's.");
        else if (!idle.empty())
            add("slots", verdict::warning,
                "of other tools keep WAL on this standby and are not used: " + idle,
                "They follow the primary's slot of the same name while that is in use. Where "
                "nobody needs one: SELECT pg_drop_replication_slot('NAME').");
        if (found.lost.empty() && found.missing.empty() && idle.empty())
            add("slots", verdict::ok, "every other data node has its slot");
    }

    // Whether every other data node has a copy of it that a promotion leaves alive.
    [[nodiscard]] bool is_copied(const std::string& slot) const {
        return std::all_of(state_.members.begin(), state_.members.end(), [&](const member& m) {
            if (m.role != node_role::data || m.id == me_.id) return true;
            const auto told = v_.told.find(m.id);
            return told != v_.told.end() && has_synced_slot(told->second.server, slot);
        });
    }

    // Logical slots are of use after a failover only where a copy of them is on the next primary.
    void logical_slots() {
        std::string lost;
        std::string left_over;
        std::string kept;
        for (const json& slot : facts_.value("slots", json::array())) {
            // On a primary `synced` says that the slot came here as a copy, before the promotion.
            const bool is_copy = flag_in(slot, "synced") && !leads();
            if (text_in(slot, "type") != "logical" || is_copy) continue;
            const std::string called = text_in(slot, "name");
            // Made when this server was the primary: elsewhere PostgreSQL refuses `failover`.
            const bool is_left_over =
                !leads() && flag_in(slot, "failover") && !flag_in(slot, "active");
            std::string& list = is_left_over ? left_over : is_copied(called) ? kept : lost;
            list += (list.empty() ? "" : ", ") + called;
        }
        if (!lost.empty())
            add("logical slots", verdict::warning, "do not survive a failover: " + lost,
                "Their consumers must start anew afterwards. PostgreSQL 17 and later keeps slots "
                "with failover = true where sync_replication_slots and hot_standby_feedback are "
                "on.");
        if (!left_over.empty())
            add("logical slots", verdict::warning,
                "are left from the time as primary: they keep WAL, and copies of the present "
                "primary's slots out: " +
                    left_over,
                "repld drops them when their consumers read from the primary. Where there is no "
                "consumer any more: SELECT pg_drop_replication_slot('NAME').");
        if (!kept.empty() && lost.empty())
            add("logical slots", verdict::ok, "every other data node has a copy: " + kept);
    }

    // A server with less than the primary does not start as its standby (fault D14).
    void limits() {
        const auto primary = v_.told.find(v_.leader);
        if (leads() || primary == v_.told.end()) return;
        const std::string less = lower_limits(facts_, primary->second.server);
        add("limits", less.empty() ? verdict::ok : verdict::problem,
            less.empty() ? "no setting is below the primary's" : "below the primary's: " + less,
            less.empty() ? "" : "Raise them here: this server would not start as a standby.");
    }

    void room_for_standbys() {
        const auto others = std::count_if(
            state_.members.begin(), state_.members.end(),
            [&](const member& m) { return m.role == node_role::data && m.id != me_.id; });
        const double senders = limit_of(facts_, "max_wal_senders");
        const double places = limit_of(facts_, "max_replication_slots");
        const double needed = static_cast<double>(others);
        // A clone and its WAL take two walsenders besides,
        const bool enough = senders >= needed && places >= needed;
        // and the WAL for a rewind one more slot.
        const bool roomy = senders >= needed + 2 && places >= needed + 1;
        add("standbys",
            !enough  ? verdict::problem
            : !roomy ? verdict::warning
                     : verdict::ok,
            "as a primary it has " + whole(senders) + " walsenders and " + whole(places) +
                " slots for " + std::to_string(others) + " standbys",
            enough && roomy ? "" : "Raise max_wal_senders and max_replication_slots.");
    }

    void role() {
        const auto found = more_.find("role");
        if (found == more_.end() || !found->is_object())
            return add("role", verdict::problem, "the remote role is not there",
                       "See postgres.conninfo; \"replctl cluster create --dry-run\" shows the "
                       "statements that make it.");
        const json& role = *found;
        const std::string missing = joined(role.value("not_granted", json::array()));
        std::string wrong;
        const auto note = [&wrong](const std::string& text) {
            wrong += (wrong.empty() ? "" : ", ") + text;
        };
        if (!flag_in(role, "login")) note("may not log in");
        if (!flag_in(role, "replication") && !flag_in(role, "superuser"))
            note("has no REPLICATION");
        if (!flag_in(role, "monitors")) note("is no member of pg_monitor");
        if (flag_in(role, "expired")) note("its password has expired");
        const bool rewinds = state_.settings.rejoin != rejoin_policy::follow;
        if (!missing.empty() && rewinds) note("may not execute " + missing + " (for pg_rewind)");
        if (!wrong.empty())
            add("role", verdict::problem, "the remote role " + wrong,
                "ALTER ROLE or GRANT on the primary, the functions in the metadata database.");
        else if (const std::string more = flag_in(role, "superuser")
                                              ? std::string("SUPERUSER")
                                              : joined(role.value("more", json::array()));
                 !more.empty())
            add("role", verdict::warning, "the remote role has more than it needs: " + more,
                "It needs LOGIN, REPLICATION, pg_monitor and four functions only.");
        else
            add("role", verdict::ok, "the remote role has all rights that it needs, and no others");
    }

    // An earlier daemon reports only the values that are in force now.
    [[nodiscard]] json settings_in_force() const {
        const auto word = [&](const char* key) { return flag_in(more_, key) ? "on" : "off"; };
        return {{"wal_level", text_in(more_, "wal_level")},
                {"hot_standby", word("hot_standby")},
                {"full_page_writes", word("full_page_writes")},
                {"fsync", word("fsync")}};
    }

    [[nodiscard]] json settings_after_start() const {
        if (facts_.contains("next_start")) return facts_["next_start"];
        return more_.is_object() && more_.contains("wal_level") ? settings_in_force() : json();
    }

    void settings() {
        const json values = settings_after_start();
        std::set<std::string> told;
        for (const server_role role : {server_role::primary, server_role::standby})
            for (const setting_finding& f : judge_settings(values, role))
                if (told.insert(f.setting).second)
                    add("settings", verdict::problem, f.text, f.hint);
        const std::string later = joined(more_.value("pending_restart", json::array()));
        if (!later.empty())
            add("settings", verdict::warning, "wait for a restart: " + later,
                "The next restart, planned or not, brings them.");
        else if (told.empty())
            add("settings", verdict::ok, "nothing waits for a restart");
    }

    // The settings that repld has changed for a while (docs/footprint.md).
    void held_settings() {
        if (!more_.contains("held_settings")) return;
        const std::string names = joined(more_["held_settings"]);
        add("held settings", verdict::ok,
            names.empty() ? "repld has changed none for a while"
                          : "changed by repld until it can give them back: " + names);
    }

    // In synchronous mode the health monitor reports subscriptions.
    void asynchronous_commits() {
        if (!leads()) return;
        const std::string exempt = joined(member_of(more_, "local_commits"));
        const std::string subscriptions = joined(member_of(more_, "subscriptions"));
        if (state_.settings.synchronous > 0 && !exempt.empty())
            add("durability", verdict::warning,
                "synchronous_commit is off or local for " + exempt +
                    ": a failover can lose their acknowledged commits",
                "If that is not intended: ALTER ROLE or ALTER DATABASE ... RESET "
                "synchronous_commit.");
        if (state_.settings.synchronous == 0 && !subscriptions.empty())
            add("durability", verdict::warning,
                "a failover can lose rows that the publisher will not send again, in "
                "subscription " +
                    subscriptions,
                "Run \"replctl cluster settings synchronous 1\" and ALTER SUBSCRIPTION ... SET "
                "(synchronous_commit = on).");
    }

    void files() {
        // A daemon of an earlier version does not report these errors itself.
        if (told_.troubles)
            for (const host_trouble& problem : *told_.troubles)
                if (problem.check == "files") return;
        const auto errors = judge_files(more_);
        for (const server_remark& e : errors) add("files", verdict::problem, e.text, e.hint);
        if (errors.empty()) add("files", verdict::ok, "no errors in the configuration files");
    }

    void tablespaces() {
        const std::string names = joined(more_.value("tablespaces", json::array()));
        if (leads() && !names.empty())
            add("clone", verdict::warning, "there are tablespaces: " + names,
                "A new standby needs the same folders, or --tablespace-mapping OLD=NEW.");
    }

    const doctor_view& v_;
    const cluster_state& state_;
    const member& me_;
    const doctor_told& told_;
    const json& facts_;
    const json& more_;
    std::vector<doctor_finding> found_;
};

}  // namespace

std::vector<doctor_finding> examine_server(const doctor_view& view, const member& m,
                                           const doctor_told& told) {
    return server_checkup(view, m, told).all();
}

}  // namespace repld
