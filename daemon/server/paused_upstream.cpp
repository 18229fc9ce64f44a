#include "server/paused_upstream.hpp"

#include <algorithm>
#include <utility>

#include "async/disk_worker.hpp"
#include "node/limits.hpp"
#include "platform/boottime.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/rewind/replayed_wal.hpp"
#include "server/inspect/reach.hpp"
#include "server/paused_wal.hpp"
#include "server/unreplayed_wal.hpp"

namespace repld {
namespace {

// Synchronous commits on the restarted primary may be waiting for this standby.
constexpr duration match_interval = std::chrono::milliseconds(500);
constexpr duration match_limit = std::chrono::seconds(5);

}  // namespace

void paused_upstream::add_jobs(scheduler& jobs, std::function<void()> observe) {
    observe_ = std::move(observe);
    jobs.add({.name = "paused primary's WAL",
              .runs_in = all_but(situation::join | situation::upgrade),
              .interval = [this] { return is_due() ? match_interval : job::never; },
              .trigger = [this] { return is_due() && platform::boot_now() >= not_before_; },
              .runs_at_start = false,
              .run = [this] { return compare(); }});
}

bool paused_upstream::follows_paused_primary() const {
    const cluster_service& cluster = context_.cluster;
    return cluster.is_member() && is_paused_by_operator(*cluster.state()) &&
           cluster.state()->leader != cluster.id();
}

bool paused_upstream::concerns(const postgres::observation& seen) const {
    return follows_paused_primary() && seen.core.state == server_state::standby;
}

bool paused_upstream::streams_from_primary(const postgres::observation& seen) const {
    return seen.core.streaming && seen.core.upstream == context_.cluster.state()->leader;
}

// Also after a match: a standby that cascades, or delays its replay, connects at some later time.
bool paused_upstream::is_due() const {
    if (last_.core.state == server_state::stopped) return follows_paused_primary() && !is_detached_;
    return concerns(last_) && (matched_ != last_.postmaster || !streams_from_primary(last_));
}

void paused_upstream::describe(postgres::observation& seen) {
    const bool is_first_stream =
        seen.core.streaming && std::exchange(streamed_, seen.postmaster) != seen.postmaster;
    if (!follows_paused_primary() || seen.postmaster != 0) {
        primary_instance_.clear();
        primary_has_stopped_ = is_detached_ = false;
    }
    if (primary_has_stopped_) seen.core.paused_primary = wal_match::awaited;
    const bool may_testify = follows_paused_primary() && seen.core.strayed == 0;
    if (!may_testify) last_record_.reset();
    if (!may_testify || (seen.postmaster != 0 && seen.postmaster != streamed_))
        replayed_.reset();
    else if (seen.core.state == server_state::standby)
        replayed_ = wal_position{seen.timeline, seen.replay};
    seen.last_record = last_record_;
    if (!concerns(seen)) {
        // A standby that does not answer for a moment is judged by its walreceiver afterwards.
        if (seen.core.state == server_state::unknown) return;
        const bool streams = context_.cluster.is_member() && streams_from_primary(seen);
        matched_ = streams ? seen.postmaster : 0;
        walreceiver_ = streams ? seen.walreceiver : 0;
        why_not_.clear();
        return;
    }
    const bool streams = streams_from_primary(seen);
    // This daemon has started, and found it streaming.
    if (streams && is_first_stream) matched_ = seen.postmaster;
    if (walreceiver_ != 0 && (!streams || seen.walreceiver != walreceiver_)) matched_ = 0;
    const bool matches = matched_ == seen.postmaster;
    walreceiver_ = matches && streams ? seen.walreceiver : 0;
    seen.core.paused_primary = matches ? wal_match::found : wal_match::awaited;
    if (!matches && !seen.core.streaming && seen.core.reason.empty()) seen.core.reason = why_not_;
}

task<result<void>> paused_upstream::find_match(postgres::observation seen) {
    if (!seen.core.position || seen.wal_segment_size == 0)
        co_return error{errc::refused, "the end of this server's WAL is not known yet"};
    const timeline_id timeline = seen.core.position->timeline;
    const lsn end = co_await last_complete_record(server_, seen, timeline);
    const cluster_state* const state = context_.cluster.state();
    if (state == nullptr) co_return error{errc::refused, "this node is not a member"};
    postgres::replayed_wal own{
        {timeline, end}, living_branch(*state), seen.wal_segment_size, seen.system_identifier};
    const boot_time deadline = platform::boot_now() + match_limit +
                               context_.cluster.core().speeds().for_login(state->leader);
    const auto same = co_await postgres::has_replayed_same_wal(
        server_, context_.host.conninfo.upstream(state->leader), std::move(own), deadline);
    if (!same) co_return same.error();
    if (!*same) co_return error{errc::refused, "the primary lacks this server's last WAL record"};
    co_return result<void>();
}

// Only replayed WAL counts. Recovery does not continue into another history, even if that has
// reached pg_wal.
task<void> paused_upstream::read_replayed(wal_position replayed, duration limit) {
    if (last_record_ && last_record_->end == replayed.end) co_return;
    auto find =
        async::job(postgres::last_record_up_to, server_.settings().data_directory, replayed);
    const auto record = co_await server_.read_disk(std::move(find), limit);
    if (record && record->end == replayed.end) last_record_ = *record;
}

// Only once, because an operator may exchange the data afterwards. The minimum recovery point
// covers what the server has replayed since the last observation.
task<void> paused_upstream::read_stopped() {
    auto replayed = std::exchange(replayed_, std::nullopt);
    if (!replayed) co_return;
    const auto control = co_await postgres::read_control_data(
        server_.settings().bin_directory, server_.settings().data_directory, match_limit);
    if (control && control->min_recovery_end_timeline == replayed->timeline)
        replayed->end = std::max(replayed->end, control->min_recovery_end);
    co_await read_replayed(*replayed, match_limit);
    observe_();
}

// Not earlier than necessary, because an operator may be working in the data directory.
task<void> paused_upstream::detach_stopped() {
    if (!primary_has_stopped_) {
        const auto primary = co_await identify_server(
            context_.host.conninfo.upstream(context_.cluster.state()->leader));
        // A daemon that has never seen the stream cannot tell which server that came from.
        if (primary && primary_instance_.empty() && streamed_ != 0)
            primary_instance_ = primary->instance;
        primary_has_stopped_ = !primary || primary->instance != primary_instance_;
        if (primary_has_stopped_) observe_();
    } else if (last_.core.paused_primary == wal_match::awaited) {
        const change_server detach{.what = change_server::kind::detach};
        const auto done = co_await context_.cluster.request(detach, match_limit);
        is_detached_ = done.has_value();
    }
    not_before_ = platform::boot_now() + match_interval;
}

task<void> paused_upstream::compare() {
    if (!is_due()) co_return;
    if (last_.core.state == server_state::stopped) {
        co_await read_stopped();
        if (is_due() && last_.core.state == server_state::stopped) co_await detach_stopped();
        co_return;
    }
    const postgres::observation seen = last_;
    if (replayed_ && !seen.core.streaming) co_await read_replayed(*replayed_, look_limit);
    const auto match = co_await find_match(seen);
    not_before_ = platform::boot_now() + match_interval;
    if (!is_due() || last_.postmaster != seen.postmaster) co_return;
    why_not_ = match ? "" : match.error().message;
    const pid_t matched = match ? seen.postmaster : 0;
    if (std::exchange(matched_, matched) != matched) observe_();
}

}  // namespace repld
