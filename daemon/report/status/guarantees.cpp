#include "report/status/guarantees.hpp"

#include <algorithm>

#include <spdlog/fmt/fmt.h>

#include "core/restored.hpp"
#include "core/units.hpp"
#include "policy/verdicts.hpp"
#include "postgres/server/control/rule.hpp"
#include "server/inspect/server_checks.hpp"
#include "server/inspect/server_facts.hpp"

namespace repld {

namespace {

// How bad it is that this standby does not confirm commits.
severity_level judge_absence(const cluster_snapshot& now, const node_status& primary,
                             const member& m) {
    if (m.drained || m.leaving) return severity_level::notice;
    const node_status* const status = now.status(m.id);
    if (status != nullptr && status->awaits_delay()) return severity_level::notice;
    const bool is_candidate =
        m.priority > 0 && (status == nullptr || status->replay_delay_seconds == 0);
    if (m.no_sync) return is_candidate ? severity_level::critical : severity_level::notice;
    const auto planned = std::ranges::find(primary.planned, m.id, &planned_absence::node);
    const bool is_planned = planned != primary.planned.end();
    const bool stalled = std::ranges::any_of(primary.ready.lag, [&m](const standby_lag& each) {
        return each.id == m.id && each.stalled;
    });
    const bool catches_up = status != nullptr && status->streaming && !stalled;
    if (!is_planned && !catches_up) return severity_level::critical;
    if (is_planned && !is_candidate) return severity_level::notice;
    // The finding about a standby that is away as planned says that it is missed.
    const bool has_own_finding = is_planned && (status == nullptr || !status->streaming) &&
                                 planned->cause != planned_cause::switchover;
    return has_own_finding ? severity_level::notice : severity_level::problem;
}

// Nothing: there is no standby, as before the first join.
std::optional<severity_level> judge_shortfall(const cluster_snapshot& now,
                                              const node_status& primary, unsigned confirming) {
    const cluster_state& state = now.state;
    if (!state.has_standby()) return std::nullopt;
    // A standby with synchronous=off matters only if no other one could end the shortfall.
    for (const bool excluded : {false, true}) {
        std::optional<severity_level> worst;
        for (const member& m : state.members) {
            if (m.role != node_role::data || m.id == primary.id || m.no_sync != excluded) continue;
            const bool confirms = confirming > 0 && state.sync->members.contains(m.id);
            if (!confirms) worst = std::max(worst, std::optional(judge_absence(now, primary, m)));
        }
        if (worst) return worst;
    }
    return severity_level::critical;  // the settings ask for more standbys than there are
}

std::string describe_way_to_standby(const cluster_state& state) {
    const auto excluded = std::ranges::find_if(state.members, [&](const member& m) {
        return m.role == node_role::data && m.id != state.leader && m.no_sync;
    });
    if (excluded == state.members.end()) return "Start or join a standby";
    return fmt::format(
        R"(Run "replctl node set {} synchronous=on", or start or join another standby)",
        excluded->name);
}

const activity streamed_restore{cause_id::archive, "keep streamed WAL restorable", "", true};

// pg_receivewal fetches only the history files of timelines that it streams, and recovery stops at
// the first number without one. It is the only physical client that never reports replay.
result<void> judge_gaps(const cluster_state& state, const server_observation& seen,
                        const std::vector<postgres::sender_facts>& senders) {
    const auto receiver = std::find_if(senders.begin(), senders.end(), [](const auto& s) {
        return s.state == "streaming" && !s.logical && !s.replay.valid() &&
               s.application_name != "pg_basebackup" && s.application_name != postgres::copy_name;
    });
    if (receiver == senders.end() || !seen.position) return {};
    timeline_id after = seen.position->timeline;
    auto before = seen.ancestors.rbegin();
    for (; before != seen.ancestors.rend() && before->timeline + 1 == after; ++before) --after;
    if (before == seen.ancestors.rend() || after <= state.settings.gap_acknowledged) return {};
    return error{
        errc::refused,
        fmt::format("timeline {} follows timeline {}, so base backups from before timeline {} will "
                    "restore incompletely, without an error, from the WAL that \"{}\" streams",
                    after, before->timeline, after, receiver->application_name),
        "",
        fmt::format("Take a new base backup, then run \"replctl cluster settings gap_acknowledged "
                    "{}\". To restore an older one, set recovery_target_timeline to the number of "
                    "the newest timeline, currently {}.",
                    after, seen.position->timeline)};
}

}  // namespace

std::optional<diagnostic> judge_synchronous(const cluster_snapshot& now, const node_status& primary,
                                            const server_observation& seen) {
    const cluster_state& state = now.state;
    const unsigned wanted = state.settings.synchronous;
    const unsigned confirming = confirming_standbys(state, seen);
    if (confirming >= wanted || seen.state != server_state::primary) return std::nullopt;
    const bool own_list = state.sync && state.sync->keeps_owners_list;
    if (!own_list && state.settings.strict && !why_commits_wait(state, seen).empty())
        return std::nullopt;
    const auto severity = judge_shortfall(now, primary, confirming);
    if (!severity && !own_list) return std::nullopt;
    diagnostic found{.check = cause_id::synchronous,
                     .severity = severity.value_or(severity_level::notice)};
    if (own_list) {
        found.text =
            "the server's own synchronous_standby_names is still in force; no standby counts as a "
            "holder of its commits, so automatic failover is disabled";
        found.hint =
            "Join the standbys that it lists. repld replaces it once its own rule protects the "
            "same commits.";
        return found;
    }
    found.text = confirming == 0
                     ? "no synchronous standby is available; acknowledged commits may exist only "
                       "on the primary, so automatic failover is disabled"
                     : fmt::format("commits are confirmed by only {} of the {} required standbys",
                                   confirming, wanted);
    if (found.severity == severity_level::problem)
        found.hint =
            "A standby becomes synchronous when it has caught up; \"replctl cluster watch\" shows "
            "its lag.";
    if (found.severity == severity_level::critical)
        found.hint = fmt::format(
            "{}; synchronous replication then resumes automatically. To {}, "
            "run \"replctl cluster settings synchronous {}\".",
            describe_way_to_standby(state),
            confirming == 0 ? "accept that a failover can lose commits" : "require fewer",
            confirming);
    return found;
}

void check_history(health_monitor& health, const cluster_state& state, node_id self,
                   const server_observation& seen,
                   const std::vector<postgres::sender_facts>& senders) {
    health.report(streamed_restore, judge_gaps(state, seen, senders));
    std::vector<diagnostic> found;
    if (const auto why = why_foreign(state, self, seen))
        found.push_back(
            {*why,
             "Stop that server and put the right data directory back. To keep this one, as after "
             "pg_upgrade, see \"Start over from one node\" in docs/recover.md.",
             cause_id::data});
    health.set("identifier", std::move(found));
}

// repld's own session overrides these parameters, so the values come from the files.
std::string configuration_question() {
    return R"(WITH entry AS MATERIALIZED (SELECT * FROM pg_catalog.pg_show_all_file_settings())
SELECT json_build_object(
  'files', (SELECT json_agg(DISTINCT sourcefile) FROM entry),
  'local_commits', (SELECT CASE WHEN lower(setting) IN ('off', 'false', 'no', '0', 'local')
      THEN sourcefile || ':' || sourceline END
    FROM entry WHERE lower(name) = 'synchronous_commit' ORDER BY seqno DESC LIMIT 1),
  'read_only', (SELECT CASE WHEN setting::boolean THEN sourcefile || ':' || sourceline END
    FROM entry WHERE lower(name) = 'default_transaction_read_only' AND applied LIMIT 1),
  'errors', )" +
           postgres::config_errors_sql() + "," + file_errors_sql() + ")::text";
}

std::vector<diagnostic> judge_configuration(const nlohmann::json& facts,
                                            const std::vector<postgres::config_error>& disabled,
                                            const cluster_state& state) {
    std::vector<diagnostic> found;
    const auto file_errors =
        api::decode<api::config_file_errors>(facts).value_or(api::config_file_errors());
    for (const diagnostic& wrong : check_config_files(file_errors))
        found.push_back({wrong.text, wrong.hint, cause_id::files});
    const auto errors = postgres::read_config_errors(member_of(facts, "errors"));
    const auto blocks = [](const postgres::config_error& e) { return e.blocks_reload; };
    if (!found.empty() && std::any_of(errors.begin(), errors.end(), blocks))
        found.front().hint =
            "Fix the file, then run \"replctl node service --action reload\" on that node. Until "
            "then PostgreSQL ignores every reload and cannot restart; if repld needs a reload "
            "first, it will try to comment the line out.";
    if (!disabled.empty())
        found.push_back(
            {fmt::format("repld has commented out invalid configuration to reload PostgreSQL: {}",
                         describe(disabled)),
             fmt::format("Fix or delete the lines that begin with \"{}\", and review "
                         "any that repld has added at the top of the file.",
                         postgres::disabled_mark),
             cause_id::files});
    const std::string place = text_in(facts, "local_commits");
    if (state.settings.synchronous > 0 && state.has_standby() && !place.empty())
        found.push_back({fmt::format("synchronous_commit is off or local ({}), so commits on this "
                                     "server do not wait for a synchronous standby",
                                     place),
                         "Set synchronous_commit = on and reload PostgreSQL.",
                         cause_id::durability});
    return found;
}

// Without the age of the query, which would make a new problem of each check.
std::vector<diagnostic> judge_replay(const nlohmann::json& session, const replay_stall& stall) {
    constexpr duration patience = std::chrono::minutes(1);
    diagnostic found{
        .check = cause_id::replay,
        .severity = stall.may_be_elected ? severity_level::critical : severity_level::problem};
    if (!session.is_object()) {
        if (stall.lasted < patience) return {};
        found.text = "WAL replay has not advanced for over a minute, although WAL is waiting";
        found.hint = "Check the startup process and the disks on that node.";
        return {found};
    }
    const std::string pid = member_of(session, "pid").dump();
    const std::string address = text_in(session, "address");
    found.text =
        fmt::format("WAL replay is blocked by a query (pid {}, application \"{}\", client {})", pid,
                    text_in(session, "application"), address.empty() ? "local" : address);
    found.hint = fmt::format(
        "Wait for the query, or run \"SELECT pg_terminate_backend({})\" on that "
        "node. max_standby_streaming_delay limits how long replay waits.",
        pid);
    // With -1, which is no duration, only the WAL that piles up is limited.
    const auto limit = parse_duration(text_in(session, "limit"));
    const bool overruns = stall.exceeds_retention || (limit && stall.lasted > *limit + patience);
    if (!stall.may_be_elected && !overruns) found.severity = severity_level::notice;
    return {found};
}

std::vector<diagnostic> judge_disks(const std::vector<server_disk>& disks,
                                    std::uint64_t segment_bytes, std::size_t unarchived) {
    constexpr std::uint64_t megabyte = 1024ULL * 1024;
    // PostgreSQL removes a segment that it could not complete, so that much may be free again.
    const std::uint64_t wal_room = segment_bytes != 0 ? segment_bytes : 16 * megabyte;
    std::vector<diagnostic> found;
    for (const server_disk& disk : disks) {
        if (disk.free >= (disk.has_wal ? wal_room : megabyte)) continue;
        found.push_back({fmt::format("the disk of {} is full", disk.holds),
                         fmt::format("Free up space or enlarge the file system on that node; see "
                                     "\"df -h {}\". Never delete files in pg_wal.",
                                     disk.directory.string()),
                         cause_id::disk});
        if (!disk.has_wal || unarchived <= 2) continue;
        found.back().text += ", with WAL that archive_command has not archived";
        found.back().hint += " Fix archive_command, or it will fill up again.";
    }
    return found;
}

}  // namespace repld
