#include "operations/upgrade/upgrade_checks.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/units.hpp"
#include "core/upgrade.hpp"
#include "node/limits.hpp"

namespace repld {

namespace {

using check_verdict = api::finding::verdict;

constexpr int version_first = 13;
constexpr int version_last = 19;
// From this version on pg_upgrade migrates logical slots, and starts the new server to do so.
constexpr int slots_migrated_from = 17;

class upgrade_checker {
public:
    explicit upgrade_checker(const upgrade_view& view) : v_(view), state_(*view.state) {}

    std::vector<api::finding> before_rehearsals() {
        cluster();
        if (v_.old)
            old_server(*v_.old);
        else
            add(cause_id::primary, check_verdict::refused,
                fmt::format("could not query PostgreSQL: {} {}", v_.old.error().message,
                            v_.old.error().detail));
        for (const member& m : state_.members)
            if (v_.hosts.contains(m.id)) host(m, v_.hosts.at(m.id));
        return std::move(found_);
    }

    std::vector<api::finding> rehearsals(const host_answers& answers) {
        for (const member& m : state_.members)
            if (m.role == node_role::data)
                rehearsal(m, answers.contains(m.id) ? answers.at(m.id) : api::upgrade_host_facts());
        return std::move(found_);
    }

private:
    void add(cause_id check, check_verdict is, std::string text, std::string hint = {}) {
        found_.push_back({check, is, std::move(text), std::move(hint)});
    }
    // "text: a, b", unless there are no names.
    void add_if_any(const std::vector<std::string>& names, cause_id check, check_verdict is,
                    std::string_view text, std::string hint = {}) {
        if (names.empty()) return;
        add(check, is, fmt::format("{}: {}", text, fmt::join(names, ", ")), std::move(hint));
    }

    void cluster() {
        if (state_.paused)
            add(cause_id::pause, check_verdict::refused, "the cluster is paused",
                R"(Run "replctl cluster resume" first.)");
        if (state_.switchover || state_.planned)
            add(cause_id::operation, check_verdict::refused,
                "a switchover is in progress or scheduled",
                R"(Wait for it to finish, or run "replctl cluster abort".)");
        add(cause_id::primary, v_.writable ? check_verdict::good : check_verdict::refused,
            fmt::format("{} is {}", quoted_name(&state_, v_.primary),
                        v_.writable ? "writable" : "not writable"));
        const std::size_t voters = state_.voters.size();
        add(cause_id::quorum,
            2 * v_.voters_reached > voters ? check_verdict::good : check_verdict::refused,
            fmt::format("{} of {} voters are reachable", v_.voters_reached, voters));
        if (state_.settings.synchronous > 0 && state_.settings.strict)
            add(cause_id::synchronous, check_verdict::blocked,
                "strict mode blocks all commits until a standby has been upgraded",
                R"(Run "replctl cluster settings strict off" first, or use --force.)");
        else if (state_.settings.synchronous > 0 && state_.has_standby())
            add(cause_id::synchronous, check_verdict::warning,
                "commits are asynchronous until a standby has been upgraded");
    }

    void old_server(const old_server_facts& old) {
        const std::string step = fmt::format("from PostgreSQL {} to {}", old.version, v_.to);
        if (old.version >= v_.to || v_.to < version_first)
            add(cause_id::version, check_verdict::refused, step,
                "The new version must be later than the current one.");
        else if (v_.to > version_last)
            add(cause_id::version, check_verdict::blocked, step,
                fmt::format("This release of repld supports PostgreSQL {} to {}. Upgrade repld, or "
                            "use --force.",
                            version_first, version_last));
        else
            add(cause_id::version, check_verdict::good, step);
        add_if_any(old.unsynchronized_tables, cause_id::subscriptions, check_verdict::refused,
                   "subscriptions have not finished their initial copy",
                   "Wait until srsubstate in pg_subscription_rel is 'r' for these tables.");
        if (old.unsynchronized_tables.empty())
            add_if_any(old.subscriptions, cause_id::subscriptions, check_verdict::good,
                       "subscriptions keep their tables and positions, and resume if enabled");
        if (old.prepared_transactions > 0)
            add(cause_id::upgrade_prepared_transactions, check_verdict::refused,
                "pg_upgrade does not allow prepared transactions",
                "Finish those in pg_prepared_xacts with COMMIT PREPARED or ROLLBACK PREPARED.");
        const bool migrated = old.version >= slots_migrated_from;
        add_if_any(old.logical_slots, cause_id::upgrade_logical_slots,
                   migrated ? check_verdict::refused : check_verdict::blocked,
                   "logical replication slots will be lost",
                   fmt::format("Drop them and re-initialize the subscribers afterwards{}.",
                               migrated ? "" : ", or use --force"));
        add_if_any(old.physical_slots, cause_id::physical_slots, check_verdict::warning,
                   "physical replication slots will be lost", "Recreate them after the upgrade.");
        if (old.archives && old.unarchived_segments > ready_segments_max)
            add(cause_id::archive, check_verdict::blocked,
                fmt::format(
                    "{} WAL segments are not archived yet, and writes would be blocked while "
                    "the shutdown waits for them",
                    old.unarchived_segments),
                "Let archive_command catch up, or use --force.");
        if (old.archives)
            add(cause_id::archive, check_verdict::warning,
                "existing backups cannot be recovered past the upgrade",
                "Take a new backup right after the upgrade; with pgBackRest, run "
                "\"stanza-upgrade\" first.");
    }

    void host(const member& m, const result<api::upgrade_host_facts>& answer) {
        const std::string name = quoted_name(&state_, m.id);
        if (!answer)
            return add(
                cause_id::hosts, check_verdict::refused,
                fmt::format("{} is not responding: {}", name, answer.error().message),
                "repld must be running on every member, in a version that supports this command.");
        if (m.role != node_role::data) return;
        programs(name, *answer);
        layout(name, *answer);
        extensions(name, *answer, m.id == v_.primary);
        settings(name, *answer);
        // The primary's files are linked; a standby may have two copies for a while.
        const auto& free = answer->free_bytes;
        if (m.id != v_.primary && v_.old && free && *free < v_.old->bytes)
            add(cause_id::room, check_verdict::blocked,
                fmt::format("{} has {} free, but a clone needs {}", name, format_size(*free),
                            format_size(v_.old->bytes)),
                "Free some disk space, or use --force and clone it manually later.");
    }

    void programs(const std::string& name, const api::upgrade_host_facts& facts) {
        if (!facts.no_programs.empty())
            return add(cause_id::programs, check_verdict::refused,
                       fmt::format("{}: {}", name, facts.no_programs), facts.no_programs_hint);
        add(cause_id::programs, check_verdict::good,
            fmt::format(R"({} has the PostgreSQL {} binaries in "{}")", name, v_.to,
                        facts.programs));
    }

    void layout(const std::string& name, const api::upgrade_host_facts& facts) {
        if (const std::string problem = facts.layout_problem.value_or(""); !problem.empty())
            add(cause_id::layout, check_verdict::refused, fmt::format("{}: {}", name, problem),
                facts.layout_hint.empty()
                    ? R"(Upgrade manually; see "Major version, by hand" in docs/upgrade.md.)"
                    : facts.layout_hint);
        else if (!facts.new_data.empty())
            add(cause_id::layout, check_verdict::good,
                fmt::format(R"({} will have its data in "{}")", name, facts.new_data));
    }

    void extensions(const std::string& name, const api::upgrade_host_facts& facts, bool primary) {
        add_if_any(facts.missing_extensions, cause_id::extensions, check_verdict::refused,
                   fmt::format("{} lacks extensions for the new version", name),
                   fmt::format("Install their packages for PostgreSQL {}.", v_.to));
        add_if_any(facts.missing_libraries, cause_id::extensions, check_verdict::blocked,
                   fmt::format("{} lacks preloaded libraries for the new version", name),
                   fmt::format("Install their packages for PostgreSQL {}, or remove them from "
                               "shared_preload_libraries.",
                               v_.to));
        if (primary)
            add_if_any(facts.older_extensions, cause_id::extensions, check_verdict::warning,
                       "the new version has newer releases of these extensions",
                       "After the upgrade, run ALTER EXTENSION ... UPDATE in each database that "
                       "has them.");
    }

    void settings(const std::string& name, const api::upgrade_host_facts& facts) {
        if (!facts.wrong_settings.empty())
            add(cause_id::settings, check_verdict::refused,
                fmt::format("{} has settings that the new version rejects: {}", name,
                            facts.wrong_settings));
        add_if_any(facts.unknown_settings, cause_id::settings, check_verdict::warning,
                   fmt::format("{} has settings that the new version does not recognize and that "
                               "will be commented out",
                               name));
        add_if_any(facts.owner_settings, cause_id::settings, check_verdict::refused,
                   fmt::format("{} has settings that the new version does not recognize, in files "
                               "that repld does not modify",
                               name),
                   "Remove or comment out these lines.");
    }

    void rehearsal(const member& m, const result<api::upgrade_host_facts>& answer) {
        const std::string name = quoted_name(&state_, m.id);
        if (!answer)
            return add(cause_id::new_server, check_verdict::blocked,
                       fmt::format("could not test whether PostgreSQL {} starts on {}: {}", v_.to,
                                   name, answer.error().message),
                       "Fix that, or use --force to upgrade without the test.");
        if (!answer->start_failure.empty())
            return add(cause_id::new_server, check_verdict::refused,
                       fmt::format("PostgreSQL {} does not start with the configuration of {}: {}",
                                   v_.to, name, answer->start_failure),
                       "Change the files so that both versions accept them. Paths outside the data "
                       "directory must be absolute.");
        add(cause_id::new_server, check_verdict::good,
            fmt::format("PostgreSQL {} starts with the configuration of {}", v_.to, name));
        add_if_any(answer->left_behind, cause_id::files, check_verdict::warning,
                   fmt::format("large or unreadable files in the data directory of {} are not "
                               "copied to the new one",
                               name),
                   R"(Move what you need before "replctl cluster upgrade --drop-old".)");
        if (!answer->schema_failure.empty())
            add(cause_id::schema, check_verdict::blocked,
                fmt::format("pg_upgrade would fail: {}", answer->schema_failure),
                fmt::format(
                    "Change or drop that object or setting: PostgreSQL {} does not accept it.",
                    v_.to));
        else if (!answer->schema_untested.empty())
            add(cause_id::schema, check_verdict::warning,
                fmt::format("the schema was not fully tested: {}", answer->schema_untested));
        else if (m.id == v_.primary)
            add(cause_id::schema, check_verdict::good,
                fmt::format("PostgreSQL {} accepts all roles, settings and schemas", v_.to));
    }

    const upgrade_view& v_;
    const cluster_state& state_;
    std::vector<api::finding> found_;
};

}  // namespace

std::vector<api::finding> check_major_upgrade(const upgrade_view& view) {
    return upgrade_checker(view).before_rehearsals();
}

std::vector<api::finding> check_rehearsals(const upgrade_view& view,
                                           const host_answers& rehearsals) {
    return upgrade_checker(view).rehearsals(rehearsals);
}

node_id choose_trial_host(const upgrade_view& view) {
    if (!view.old) return 0;
    std::uint64_t most = room_for_trial(view.old->bytes);
    node_id chosen = 0;
    for (const auto& [id, facts] : view.hosts) {
        if (id == view.primary || !facts || facts->programs.empty()) continue;
        if (facts->free_bytes.value_or(0) < most) continue;
        most = facts->free_bytes.value_or(0);
        chosen = id;
    }
    return chosen;
}

}  // namespace repld
