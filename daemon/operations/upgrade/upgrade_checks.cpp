#include "operations/upgrade/upgrade_checks.hpp"

#include "checks/server_facts.hpp"
#include "core/units.hpp"
#include "core/upgrade.hpp"

namespace repld {

namespace {

using judgement = finding::verdict;

constexpr int version_first = 13;
constexpr int version_last = 19;
// From this version on pg_upgrade carries logical slots over, and starts the new server for it.
constexpr int slots_carried_from = 17;

std::string listed(const nlohmann::json& names) {
    std::string text;
    for (const auto& name : names)
        if (name.is_string()) text += (text.empty() ? "" : ", ") + name.get<std::string>();
    return text;
}

class upgrade_checkup {
public:
    explicit upgrade_checkup(const upgrade_view& view) : v_(view), state_(*view.state) {}

    std::vector<finding> all() {
        cluster();
        if (!v_.old_silent.empty())
            add("primary", judgement::refused,
                "its PostgreSQL could not be asked about itself: " + v_.old_silent);
        else
            old_server();
        for (const member& m : state_.members) host(m);
        return std::move(found_);
    }

    std::vector<finding> rehearsals() {
        for (const member& m : state_.members)
            if (m.role == node_role::data) rehearsal(m);
        return std::move(found_);
    }

private:
    void add(std::string check, judgement is, std::string text, std::string hint = {}) {
        found_.push_back({std::move(check), is, std::move(text), std::move(hint)});
    }

    void cluster() {
        if (state_.paused)
            add("pause", judgement::refused, "the cluster is paused",
                "Type \"replctl cluster resume\" first.");
        if (state_.switchover || state_.planned)
            add("operation", judgement::refused, "a switchover is under way, or planned",
                "Wait for its end, or type \"replctl cluster abort\".");
        add("primary", v_.writable ? judgement::good : judgement::refused,
            quoted_name(&state_, v_.primary) + (v_.writable ? " is writable" : " is not writable"));
        const std::size_t voters = state_.voters.size();
        add("quorum", 2 * v_.voters_reached > voters ? judgement::good : judgement::refused,
            std::to_string(v_.voters_reached) + " of " + std::to_string(voters) + " voters answer");
        if (state_.settings.synchronous > 0)
            add("synchronous", state_.settings.strict ? judgement::blocked : judgement::warning,
                "commits wait for standbys, and none can follow before it is cloned" +
                    std::string(state_.settings.strict
                                    ? ": nothing is written until then"
                                    : "; they go on without after degrade_delay"),
                state_.settings.strict
                    ? "Type \"replctl cluster settings strict off\" first, or use --force."
                    : "");
    }

    void old_server() {
        const int from = static_cast<int>(number_in(v_.old, "version").value_or(0));
        const std::string step =
            "from PostgreSQL " + std::to_string(from) + " to " + std::to_string(v_.to);
        if (from >= v_.to || v_.to < version_first)
            add("version", judgement::refused, step, "The new version has to be a later one.");
        else if (v_.to > version_last)
            add("version", judgement::blocked, step,
                "This release of repld supports PostgreSQL " + std::to_string(version_first) +
                    " to " + std::to_string(version_last) + ". Upgrade repld, or use --force.");
        else
            add("version", judgement::good, step);
        subscriptions();
        if (number_in(v_.old, "prepared").value_or(0) > 0)
            add("prepared_transactions", judgement::refused,
                "there are prepared transactions, which pg_upgrade refuses",
                "End them: COMMIT PREPARED or ROLLBACK PREPARED; see pg_prepared_xacts.");
        if (const std::string slots = listed(member_of(v_.old, "logical_slots")); !slots.empty())
            add("logical_slots",
                from >= slots_carried_from ? judgement::refused : judgement::blocked,
                "logical replication slots are lost: " + slots,
                std::string("Drop them, and let the subscribers start anew afterwards") +
                    (from >= slots_carried_from ? "." : "; or use --force."));
        if (const std::string slots = listed(member_of(v_.old, "physical_slots")); !slots.empty())
            add("physical_slots", judgement::warning,
                "physical replication slots are lost: " + slots,
                "Make them again after the upgrade.");
        if (flag_in(v_.old, "archives"))
            add("archive", judgement::warning, "backups of the old version cannot be continued",
                "Make a new one right after the upgrade; with pgBackRest after "
                "\"stanza-upgrade\".");
    }

    void subscriptions() {
        if (const std::string names = listed(member_of(v_.old, "unsynchronized")); !names.empty())
            add("subscriptions", judgement::refused,
                "subscriptions have not finished their initial copy: " + names,
                "Wait until srsubstate in pg_subscription_rel is 'r' for these tables.");
        else if (const std::string all = listed(member_of(v_.old, "subscriptions")); !all.empty())
            add("subscriptions", judgement::good,
                "subscriptions keep their tables and positions, and resume if enabled: " + all);
    }

    void rehearsal(const member& m) {
        const std::string name = "\"" + m.name + "\"";
        const std::string version = "PostgreSQL " + std::to_string(v_.to);
        const auto answer = v_.told.find(m.id);
        if (answer == v_.told.end() || !flag_in(answer->second, "rehearsed")) {
            const auto why = v_.silent.find(m.id);
            const bool outdated = why == v_.silent.end();
            return add("new_server", outdated ? judgement::warning : judgement::blocked,
                       "could not test whether " + version + " starts on " + name + ": " +
                           (outdated ? "its repld is of an earlier release" : why->second),
                       outdated ? "" : "Fix that, or use --force to upgrade without the test.");
        }
        const nlohmann::json& facts = answer->second;
        if (const std::string why = text_in(facts, "start_failure"); !why.empty())
            return add("new_server", judgement::refused,
                       version + " does not start with the files of " + name + ": " + why,
                       "Change the files so that both versions accept them. Paths that lead out of "
                       "the data directory must be absolute.");
        add("new_server", judgement::good, version + " starts with the files of " + name);
        if (const std::string names = listed(member_of(facts, "left_behind")); !names.empty())
            add("files", judgement::warning,
                "large or unreadable files in the data directory of " + name +
                    " are not copied to the new one: " + names,
                "Move what you need before \"replctl cluster upgrade --drop-old\".");
        if (const std::string failure = text_in(facts, "schema_failure"); !failure.empty())
            add("schema", judgement::blocked, "pg_upgrade would fail: " + failure,
                "Change or drop that object or setting: " + version + " does not accept it.");
        else if (const std::string why = text_in(facts, "schema_untested"); !why.empty())
            add("schema", judgement::warning, "the schema was not fully tested: " + why);
        else if (m.id == v_.primary)
            add("schema", judgement::good, version + " accepts all roles, settings and schemas");
    }

    void host(const member& m) {
        const std::string name = "\"" + m.name + "\"";
        if (const auto why = v_.silent.find(m.id); why != v_.silent.end())
            return add("hosts", judgement::refused, name + " does not answer: " + why->second,
                       "Every daemon has to run, in a version that knows this command.");
        const auto told = v_.told.find(m.id);
        if (told == v_.told.end() || m.role != node_role::data) return;
        const nlohmann::json& facts = told->second;
        if (const std::string why = text_in(facts, "no_programs"); !why.empty())
            add("programs", judgement::refused, name + ": " + why, text_in(facts, "hint"));
        else
            add("programs", judgement::good,
                name + " has those of PostgreSQL " + std::to_string(v_.to) + " in \"" +
                    text_in(facts, "programs") + "\"");
        layout(name, facts);
        if (const std::string names = listed(member_of(facts, "missing_extensions"));
            !names.empty())
            add("extensions", judgement::refused,
                name + " lacks extensions for the new version: " + names,
                "Install their packages for PostgreSQL " + std::to_string(v_.to) + ".");
        if (const std::string names = listed(member_of(facts, "missing_libraries")); !names.empty())
            add("extensions", judgement::blocked,
                name +
                    " lacks libraries for the new version that its PostgreSQL loads at its "
                    "start: " +
                    names,
                "Install their packages for PostgreSQL " + std::to_string(v_.to) +
                    ", or take them out of shared_preload_libraries.");
        if (const std::string names = listed(member_of(facts, "older_extensions"));
            m.id == v_.primary && !names.empty())
            add("extensions", judgement::warning,
                "extensions stay as they are, and the new version brings later ones: " + names,
                "Afterwards type ALTER EXTENSION ... UPDATE in the databases that have them.");
        if (const std::string why = text_in(facts, "wrong_settings"); !why.empty())
            add("settings", judgement::refused,
                name + " has settings that the new version refuses: " + why);
        if (const std::string names = listed(member_of(facts, "unknown_settings")); !names.empty())
            add("settings", judgement::warning,
                name + " has settings that the new version does not know, and that are left out: " +
                    names);
        if (const std::string places = listed(member_of(facts, "owner_settings")); !places.empty())
            add("settings", judgement::refused,
                name +
                    " has settings that the new version does not know, in files that repld does "
                    "not change: " +
                    places,
                "Take these lines out, or make comments of them.");
        room(m, name, facts);
    }

    void layout(const std::string& name, const nlohmann::json& facts) {
        const std::string why = text_in(facts, "layout");
        std::string hint = text_in(facts, "layout_hint");
        if (hint.empty())
            hint = "Upgrade by hand: see \"Major version, by hand\" in docs/upgrade.md.";
        if (!why.empty())
            add("layout", judgement::refused, name + ": " + why, std::move(hint));
        else if (const std::string data = text_in(facts, "new_data"); !data.empty())
            add("layout", judgement::good, name + " will have its data in \"" + data + "\"");
    }

    // The primary's files are linked; a standby has both copies for a while.
    void room(const member& m, const std::string& name, const nlohmann::json& facts) {
        const auto needed = number_in(v_.old, "bytes");
        const auto free = number_in(facts, "free_bytes");
        if (m.id == v_.primary || !needed || !free || *free >= *needed) return;
        add("room", judgement::blocked,
            name + " has " + format_size(static_cast<std::uint64_t>(*free)) +
                " free, and its clone takes " + format_size(static_cast<std::uint64_t>(*needed)),
            "Make room, or use --force and clone it by hand later.");
    }

    const upgrade_view& v_;
    const cluster_state& state_;
    std::vector<finding> found_;
};

}  // namespace

std::vector<finding> check_major_upgrade(const upgrade_view& view) {
    return upgrade_checkup(view).all();
}

std::vector<finding> check_rehearsal(const upgrade_view& view) {
    return upgrade_checkup(view).rehearsals();
}

node_id choose_trial_host(const upgrade_view& view) {
    const auto bytes = number_in(view.old, "bytes");
    if (!bytes) return 0;
    auto most = static_cast<double>(room_for_trial(static_cast<std::uint64_t>(*bytes)));
    node_id chosen = 0;
    for (const auto& [id, facts] : view.told) {
        const double free = number_in(facts, "free_bytes").value_or(0);
        if (id == view.primary || text_in(facts, "programs").empty() || free < most) continue;
        most = free;
        chosen = id;
    }
    return chosen;
}

}  // namespace repld
