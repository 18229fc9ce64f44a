#include "features/lost_rows/commit_watch.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>

#include "async/delay.hpp"
#include "core/sync_set.hpp"
#include "platform/files.hpp"

namespace repld::lost {
namespace {

constexpr const char* commit_mark_name = "commit-mark.json";
constexpr std::size_t commit_mark_bytes_max = std::size_t{1} << 20U;
constexpr duration mark_limit = std::chrono::seconds(2);
constexpr duration mark_interval = std::chrono::seconds(10);
constexpr duration stalled_mark_interval = std::chrono::milliseconds(250);
// Transaction IDs are compared without their epoch.
constexpr duration mark_lifetime = std::chrono::hours(1);
constexpr duration shutdown_signal_time = std::chrono::milliseconds(50);

// The collector's file, "stderr", or nothing if the message about a cancelled wait is suppressed,
// translated or sent elsewhere.
constexpr const char* log_destination_sql =
    "SELECT CASE WHEN current_setting('log_min_messages') ~ '(error|log|fatal|panic)' OR "
    "current_setting('lc_messages') !~ '^(C|POSIX|en)([._].*)?$' THEN '' "
    "WHEN pg_current_logfile() IS NOT NULL THEN pg_current_logfile() "
    "WHEN current_setting('log_destination') ~* 'stderr' THEN 'stderr' ELSE '' END";

}  // namespace

void commit_watch::add_jobs(scheduler& jobs) {
    jobs.add({.name = "commit mark",
              .runs_in = situation::any,
              .interval =
                  [this] {
                      return !commits_wait() ? job::never
                             : stalled_      ? stalled_mark_interval
                                             : mark_interval;
                  },
              .trigger = [this] { return follow_server(); },
              .prepare = [this] { return load(); },
              .run = [this] { return renew(); }});
}

bool commit_watch::commits_wait() const {
    const postgres::observation& seen = node_.server->last();
    const cluster_state* const state = node_.cluster.state();
    if (state == nullptr || seen.core.state != server_state::primary) return false;
    // Somebody may empty the list to release the commits of a primary that is cut off.
    return !seen.synchronous_standby_names.empty() ||
           (required_standbys(*state) > 0 && !state->paused);
}

bool commit_watch::is_stalled() const {
    return node_.server->last().core.longest_commit_wait >= stalled_mark_interval ||
           platform::boot_now() >= confirmed_at_ + node_.cluster.interval() * 3 / 2;
}

bool commit_watch::follow_server() {
    const postgres::observation& seen = node_.server->last();
    lsn confirmed{};
    for (const standby_seen& standby : seen.core.standbys)
        confirmed = std::max(confirmed, standby.flushed);
    if (std::exchange(confirmed_, confirmed) != confirmed || confirmed >= seen.wal_end)
        confirmed_at_ = platform::boot_now();
    const timeline_id timeline = commits_wait() ? seen.timeline : 0;
    const bool begins = std::exchange(watched_, timeline) != timeline;
    const bool stalls = timeline != 0 && is_stalled();
    // An observation without a session shows no commits.
    if (seen.core.state == server_state::primary && !seen.core.without_session)
        held_ = stalls && stalled_ && !seen.sync_waits.empty() ? timeline : 0;
    const bool hold_changes = seen.core.state == server_state::primary ? mark_.held : held_ != 0;
    return (!std::exchange(stalled_, stalls) && stalls) || begins || hold_changes;
}

task<void> commit_watch::load() {
    const auto text = co_await worker_.run(
        async::job(platform::read_file, node_.host.config.paths.state / commit_mark_name,
                   commit_mark_bytes_max),
        5 * mark_limit);
    const auto stored = api::decode<commit_mark>(json::parse(text.value_or(""), nullptr, false));
    if (stored && stored->version == mark_.version) mark_ = *stored;
    loaded_ = true;
}

task<commit_mark> commit_watch::mark_of(timeline_id timeline) {
    if (!loaded_) co_await load();
    const cluster_state* const state = node_.cluster.state();
    const bool applies = state != nullptr && mark_.timeline == timeline &&
                         mark_.system_identifier == state->data_identifier();
    co_return applies ? mark_ : commit_mark{};
}

// An older mark stays true, so a failure to write this one costs only precision.
task<void> commit_watch::store(commit_mark mark) {
    if (mark == mark_) co_return;
    mark_ = std::move(mark);
    std::function<result<void>()> write = [file = node_.host.config.paths.state / commit_mark_name,
                                           text = api::encode(mark_).dump()] {
        return platform::write_file_durably(file, text, S_IRUSR | S_IWUSR);
    };
    static_cast<void>(co_await worker_.run(std::move(write), mark_limit));
}

task<log_place> commit_watch::find_log() {
    postgres::local_server& server = node_.server->instance();
    const auto destination = co_await server.query_value(log_destination_sql, mark_limit);
    if (!destination) co_return mark_.timeline == watched_ ? mark_.log : log_place{};
    if (destination->empty()) co_return log_place{};
    const bool collected = *destination != "stderr";
    const std::filesystem::path file =
        collected
            ? server.settings().data_directory / *destination
            : std::filesystem::path(fmt::format("/proc/{}/fd/2", node_.server->last().postmaster));
    const auto place =
        co_await worker_.run(async::job(find_log_place, file, collected, mark_.log), mark_limit);
    co_return place.value_or(mark_.timeline == watched_ ? mark_.log : log_place{});
}

task<void> commit_watch::renew() {
    commit_mark last = mark_;
    if (node_.server->last().core.state == server_state::primary)
        last.held = false;
    else if (const timeline_id held = std::exchange(held_, 0); held != 0)
        last.held = held == mark_.timeline;
    co_await store(std::move(last));
    if (!commits_wait()) co_return;
    commit_mark mark{.system_identifier = node_.cluster.state()->data_identifier(),
                     .timeline = node_.server->last().timeline};
    mark.log = co_await find_log();
    if (!stalled_ && mark.timeline == mark_.timeline && mark.log == mark_.log &&
        platform::boot_now() < marked_at_ + mark_lifetime && marked_at_ != boot_time{})
        co_return;
    postgres::local_server& server = node_.server->instance();
    const auto snapshot = co_await server.query_value("SELECT pg_current_snapshot()", mark_limit);
    if (!snapshot) co_return;
    // A shutdown also ends the waits, but tells no client of success.
    co_await async::delay(shutdown_signal_time);
    const auto recovers = co_await server.query_value("SELECT pg_is_in_recovery()", mark_limit);
    if (!recovers || *recovers != "f") co_return;
    mark.snapshot = *snapshot;
    marked_at_ = platform::boot_now();
    co_await store(std::move(mark));
}

}  // namespace repld::lost
