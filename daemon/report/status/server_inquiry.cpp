#include "report/status/server_inquiry.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "core/units.hpp"
#include "features/subscriptions/subscription_keeper.hpp"
#include "platform/boottime.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/server/observe/replay_conflicts.hpp"
#include "postgres/server/server_log.hpp"
#include "postgres/server/session/reload_errors.hpp"
#include "report/status/guarantees.hpp"
#include "schema/event_reader.hpp"
#include "server/inspect/programs.hpp"
#include "server/inspect/server_facts.hpp"

namespace repld {

namespace {

using namespace std::chrono_literals;

constexpr duration inquiry_interval = 10s;
constexpr duration inquiry_limit = 5s;
// Observations of the server share this connection. If they wait too long, the lead ends.
constexpr duration shared_link_limit = 1s;
// The new primary writes the event a moment after the promotion, and a standby replays it later.
constexpr unsigned timeline_attempts_max = 6;

// Reads functions and no table, because a table may be locked.
constexpr const char* inquiry_question = R"(
SELECT pg_catalog.json_build_object(
  'started', (pg_catalog.pg_postmaster_start_time() AT TIME ZONE 'UTC')::text || '+00:00',
  'pending', (SELECT pg_catalog.json_object_agg(s.name, pg_catalog.json_build_object(
      'old_value', pg_catalog.current_setting(s.name),
      'new_value', (SELECT f.setting FROM pg_catalog.pg_file_settings f WHERE f.name = s.name
                    ORDER BY f.seqno DESC LIMIT 1)))
    FROM pg_catalog.pg_settings s WHERE s.pending_restart AND (s.setting <> s.boot_val OR
      s.name IN (SELECT pg_catalog.lower(f.name) FROM pg_catalog.pg_file_settings f))))::text)";

// The problems that every observation shows.
std::vector<diagnostic> judge_observation(const postgres::observation& seen,
                                          const cluster_service& cluster) {
    const cluster_state* const state = cluster.state();
    // The primary of a paused cluster has a target during a manual restore.
    if (state == nullptr || (state->paused && cluster.leads())) return {};
    if (seen.has_recovery_target)
        return {{.text = "this standby has a recovery target, so its replay stops there",
                 .check = cause_id::recovery_target,
                 .action = api::propose("node service --action restart", "To remove it")}};
    return {};
}

}  // namespace

timeline_id promoted_timeline(const schema::event_row& row) {
    const std::string number = text_in(json::parse(row.evidence, nullptr, false), "timeline");
    timeline_id timeline = 0;
    std::from_chars(number.data(), number.data() + number.size(), timeline);
    return row.event == "promoted" ? timeline : 0;
}

server_inquiry::server_inquiry(const node_services& services, subscription_keeper& subscriptions)
    : cluster_(services.cluster),
      events_(services.events),
      host_(services.host),
      server_(services.server),
      subscriptions_(subscriptions) {
    if (server_ != nullptr)
        events_.health.add_source([this] { return judge_observation(server_->last(), cluster_); });
}

void server_inquiry::add_jobs(scheduler& jobs) {
    const auto has_started = [this] {
        return host_.config.http && postmaster() != 0 && postmaster() != last_.postmaster;
    };
    jobs.add({.name = "HTTP facts",
              .runs_in = all_but(situation::election),
              .interval = [this] { return host_.config.http ? inquiry_interval : job::never; },
              .trigger = has_started,
              .never_late = true,
              .run = [this] { return inquire_for_http(); }});
    jobs.add({.name = "disks",
              .runs_in = situation::any,
              .interval = every(inquiry_interval),
              .never_late = true,
              .run = [this] { return check_disks(); }});
    jobs.add({.name = "server health",
              .runs_in = situation::non_member,
              .interval = every(inquiry_interval),
              .never_late = true,
              .run = [this] { return check_server(); }});
}

task<void> server_inquiry::inquire_for_http() {
    if (!host_.config.http) {
        last_ = {};
        co_return;
    }
    co_await inquire();
    co_await learn_timelines();
}

pid_t server_inquiry::postmaster() const {
    if (!server_) return 0;
    const postgres::observation& seen = server_->last();
    return seen.parameters ? seen.postmaster : 0;
}

server_inquiry::findings server_inquiry::last() const {
    const bool same = server_ && server_->last().postmaster == last_.postmaster;
    return same ? last_ : findings{};
}

task<std::optional<double>> server_inquiry::database_size(duration patience) {
    if (!server_) co_return std::nullopt;
    // It changes with a major upgrade.
    const auto& directory = host_.config.postgres->data_directory;
    if (!sizes_ || sizes_->directory() != directory) sizes_.emplace(directory);
    co_return co_await sizes_->tell(patience);
}

task<void> server_inquiry::inquire() {
    findings found{postmaster()};
    if (found.postmaster == 0) {
        last_ = std::move(found);
        co_return;
    }
    const auto answered =
        co_await server_->instance().query_value(inquiry_question, shared_link_limit);
    const json facts = answered ? json::parse(*answered, nullptr, false) : json();
    if (facts.is_object()) {
        found.started = text_in(facts, "started");
        found.pending_restart = member_of(facts, "pending");
    }
    const archiving_facts archiving = co_await server_->survey_archiving();
    found.unarchived = archiving.waiting;
    found.archive_fails = !archiving.stuck_on.empty();
    last_ = std::move(found);
}

task<void> server_inquiry::check_health() {
    if (server_) co_await check_disks();
    if (server_ && server_->doing().empty() && !host_.upgrading()) co_await check_server();
}

task<void> server_inquiry::check_server() {
    co_await check_configuration();
    co_await server_->survey_archiving();
    co_await check_replay();
    co_await subscriptions_.check();
    std::vector<diagnostic> programs;
    if (const auto wrong = co_await check_server_control(*server_))
        programs.push_back({wrong->text, wrong->hint, cause_id::programs});
    events_.health.set("programs", std::move(programs));
}

task<void> server_inquiry::check_disks() {
    if (!disk_worker_) disk_worker_.emplace(duration::zero());
    const auto disks = co_await ask_for_server_disks(
        *disk_worker_, host_.config.postgres->data_directory, shared_link_limit);
    if (!disks) co_return;
    // Only now, because the name of the log file is read from the data directory.
    static const activity log_access{
        cause_id::server_log, "access PostgreSQL's log",
        "Repair the file system of the log directory on that node. Until then, every server "
        "process that logs a message may block."};
    postgres::local_server& server = server_->instance();
    const auto log = co_await server.log_reading().run(
        async::job(postgres::log_end, server.settings()), shared_link_limit);
    events_.health.report(log_access, log);
    const std::uint64_t segment_bytes = server_->last().wal_segment_size;
    std::size_t unarchived = 0;
    // The archiver's own finding ends when the full disk stops PostgreSQL.
    if (!judge_disks(*disks, segment_bytes).empty()) {
        const auto files = co_await disk_worker_->run(
            async::job(postgres::waiting_for_archiver, host_.config.postgres->data_directory),
            shared_link_limit);
        if (files) unarchived = files->size();
    }
    events_.health.set("disks", judge_disks(*disks, segment_bytes, unarchived));
}

task<void> server_inquiry::check_replay() {
    // Replay waits briefly for queries all the time.
    constexpr double blocked_seconds = 5;
    const postgres::observation& seen = server_->last();
    // The age is unknown until a commit has been replayed since the start.
    const bool behind = postmaster() != 0 && seen.in_recovery && seen.replay < seen.wal_end;
    const bool stalled =
        behind && (seen.last_replay_age_seconds ? *seen.last_replay_age_seconds >= blocked_seconds
                                                : seen.replay == replayed_);
    const bool is_delayed =
        seen.parameters &&
        parse_duration(seen.parameters->apply_delay).value_or(duration::zero()) > duration::zero();
    const bool is_held = is_delayed ? seen.awaits_apply_delay : !seen.core.held_back.empty();
    const bool should_advance = stalled && seen.core.streaming && !seen.replay_paused && !is_held;
    if (!should_advance || seen.replay != replayed_) replay_advanced_ = platform::boot_now();
    replayed_ = seen.replay;
    if (!stalled) co_return events_.health.set("replay", {});
    const std::uint64_t backlog = seen.wal_end.value - seen.replay.value;
    std::string sql = fmt::format(
        "SELECT coalesce((SELECT pg_catalog.row_to_json(c)::text FROM (SELECT *, "
        "pg_catalog.current_setting('max_standby_streaming_delay') AS limit FROM ({}) s) c LIMIT "
        "1), '')",
        postgres::replay_conflicts_sql());
    const auto session =
        co_await server_->instance().query_value(std::move(sql), shared_link_limit);
    if (!session) co_return;
    const member* const self = cluster_.find(cluster_.id());
    if (self == nullptr) co_return;
    const duration lasted = platform::boot_now() - replay_advanced_;
    // A delayed standby has a backlog anyway, which a brief conflict does not make a problem.
    const bool piles_up = !is_delayed || lasted > std::chrono::minutes(1);
    const replay_stall stall{
        .lasted = lasted,
        .may_be_elected = self->priority > 0 && server_->last().core.held_back.empty(),
        .exceeds_retention = piles_up && backlog > cluster_.state()->settings.slot_retention_bytes};
    auto troubles = judge_replay(json::parse(*session, nullptr, false), stall);
    events_.health.set("replay", std::move(troubles));
}

task<void> server_inquiry::check_configuration() {
    // If these errors keep the server down, the failure to start it names them.
    if (postmaster() == 0 || !cluster_.is_member()) co_return events_.health.set("files", {});
    const auto answered =
        co_await server_->instance().query_value(configuration_question(), shared_link_limit);
    if (!answered) co_return;
    const json facts = json::parse(*answered, nullptr, false);
    read_only_at_ = text_in(facts, "read_only");
    // PostgreSQL does not list a file whose only line is disabled.
    std::set<std::string> files = faulty_files_;
    for (const json& file : member_of(facts, "files"))
        if (file.is_string()) files.insert(file.get<std::string>());
    using lines = std::vector<postgres::config_error>;
    std::function<result<lines>()> scan = [files] {
        return result<lines>(postgres::find_disabled_lines(files));
    };
    const auto disabled =
        co_await server_->instance().read_disk(std::move(scan), shared_link_limit);
    if (!disabled || cluster_.state() == nullptr) co_return;
    faulty_files_.clear();
    for (const auto& line : *disabled) faulty_files_.insert(line.file);
    for (const auto& line : postgres::read_config_errors(member_of(facts, "errors")))
        faulty_files_.insert(line.file);
    events_.health.set("files", judge_configuration(facts, *disabled, *cluster_.state()));
}

// Reads the table of events, which is the same on every server. Seldom, because it takes a session.
task<void> server_inquiry::learn_timelines() {
    const cluster_state* s = cluster_.state();
    if (s == nullptr || s->switchover || s->timelines.empty()) co_return;
    const timeline_id newest = s->last_timeline();
    if (s->timelines.back().parent == 0 || timelines_.contains(newest)) co_return;
    if (std::exchange(wanted_timeline_, newest) != newest) attempts_ = 0;
    if (attempts_ >= timeline_attempts_max) co_return;
    ++attempts_;
    auto opened = co_await postgres::connection::open(host_.conninfo.metadata(), inquiry_limit);
    if (!opened) co_return;
    schema::event_filter filter;
    filter.event = "promoted";
    filter.all = true;
    const auto rows = co_await schema::read_events(**opened, std::move(filter), inquiry_limit);
    if (!rows) co_return;
    timelines_.clear();
    for (const schema::event_row& e : *rows) {
        const timeline_id timeline = promoted_timeline(e);
        if (timeline == 0 || e.time.size() < 20) continue;
        // "2026-07-01 12:00:00.123456Z"; the newest comes first.
        std::string at = e.time.substr(0, e.time.size() - 1) + "+00:00";
        at[10] = 'T';
        timelines_.emplace(timeline, std::move(at));
    }
}

}  // namespace repld
