// The half of server_host that polls the server and assembles the observation. publish() is the
// only place that stores one, and it gives the same to the core.
#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "async/delay.hpp"
#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "node/limits.hpp"
#include "platform/boottime.hpp"
#include "postgres/rewind/rewind.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/control/start_gate.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "server/server_host.hpp"

namespace repld {

namespace {

constexpr int observations_max = 3;
// The failover waits for it. Two cached files take a fraction of a millisecond.
constexpr duration describe_exit_limit = std::chrono::milliseconds(20);
constexpr duration between_requested_polls = std::chrono::milliseconds(2);
constexpr duration shutdown_position_limit = std::chrono::milliseconds(500);
constexpr duration origin_check_limit = std::chrono::seconds(10);

// A client cancelled the wait for a synchronous standby. PostgreSQL reported success, and promise
// P2 does not cover that commit.
note cancelled(const postgres::sync_wait& wait) {
    note n;
    n.level = severity::error;
    n.name = "synchronous_wait_cancelled";
    n.text = fmt::format(
        "a commit of user \"{}\" in database \"{}\" was cancelled while it waited for synchronous "
        "standbys: the client received success with a warning, but a failover can lose this commit",
        wait.user, wait.database);
    n.evidence = {{"pid", std::to_string(wait.pid)}, {"application", wait.application}};
    return n;
}

// Before anything has arrived, the received position is the start of a segment.
bool replays_stream(const postgres::observation& before, const postgres::observation& now) {
    if (!now.core.streaming || now.by_files || now.wal_segment_size == 0) return false;
    return (now.replay == now.receive && now.replay.value % now.wal_segment_size != 0) ||
           (!before.by_files && before.walreceiver == now.walreceiver &&
            before.replay < now.replay);
}

// This node leads, its commits wait without a time limit, and a data node that it is in contact
// with could end that by connecting.
bool awaits_standby(const server_host_context& context, const server_observation& seen) {
    const cluster_state* const state = context.cluster.state();
    if (state == nullptr || !context.cluster.leads() || state->paused || !state->settings.strict ||
        seen.standbys.size() >= state->settings.synchronous)
        return false;
    return std::ranges::any_of(state->members, [&](const member& m) {
        return m.may_be_synchronous() && m.id != context.cluster.id() && context.is_linked(m.id) &&
               std::ranges::count(seen.standbys, m.id, &standby_seen::id) == 0;
    });
}

}  // namespace

// R49: that server receives and writes nothing, and is stopped before any other task.
bool server_host::reads_lost_rows(const postgres::observation& seen) {
    return seen.core.state == server_state::starting && seen.core.borrowed && seen.postmaster == 0;
}

postgres::member_names server_host::member_names() const {
    postgres::member_names names;
    if (const cluster_state* const state = context_.cluster.state())
        for (const member& m : state->members)
            if (m.role == node_role::data) names[m.id] = m.name;
    return names;
}

void server_host::observe_soon() {
    quick_until_ = std::max(quick_until_, platform::boot_now() + std::chrono::milliseconds(500));
    // The files that it changes call for looks as well.
    if (tasks_.looks_itself()) return;
    called_ = true;
    wake_.cancel();
}

void server_host::postmaster_died() {
    if (stopped_) return;
    tasks_.note_death();
    if (context_.operation_owns_server() || !preparing_promotion_.expired()) return;
    // Only the leader's clients wait. Another server may have been stopped in order, to be started
    // again soon.
    if (was_standby_ || !context_.cluster.leads()) {
        quick_until_ = platform::boot_now() + std::chrono::seconds(1);
        return static_cast<void>(wake_.cancel());
    }
    async::spawn(executor_, report_exit());
}

// The core hears of it before the next observation: clients of the primary wait from now on.
task<void> server_host::report_exit() {
    const std::uint64_t before = tasks_.changes();
    std::string reason = co_await server_.describe_exit(describe_exit_limit);
    const bool keeps_unlogged = co_await unlogged_.has_rows();
    if (stopped_) co_return;
    if (before != tasks_.changes()) co_return observe_soon();
    postgres::observation seen = last_;
    seen.postmaster = 0;
    seen.core = {};
    seen.core.state = server_state::orphaned;
    seen.core.reason = std::move(reason);
    seen.core.keeps_unlogged = keeps_unlogged;
    seen.core.start_deferred = !server_.gate().obstacle().empty();
    publish(std::move(seen));
    observe_soon();
}

task<postgres::observation> server_host::look() {
    // A look is void if a task began or ended, or the postmaster died, before it was over. Then it
    // is repeated.
    postgres::observation seen;
    bool fresh = false;
    for (int tries = 0; tries < observations_max && !fresh; ++tries) {
        const std::uint64_t before = tasks_.changes();
        server_.know_members(member_names());
        seen = co_await server_.observe(look_limit);
        co_await server_.maintain(seen, look_limit);
        archive_gate_.describe(seen);
        co_await server_.gate().update(seen.postmaster);
        if (seen.core.state == server_state::stopped && !context_.cluster.leads() &&
            !tasks_.changes_server()) {
            const auto checkpoint = co_await shutdown_position();
            if (checkpoint) seen.core.position = checkpoint;
        }
        if (seen.core.state == server_state::stopped || seen.core.state == server_state::orphaned)
            seen.core.keeps_unlogged = co_await unlogged_.has_rows();
        else
            unlogged_.see_running(seen.postmaster);
        // R58: the leader would start it as it is, but in a pause its data may have been exchanged.
        // Only the standbys know what it wrote after the last observation.
        if (seen.core.keeps_unlogged && context_.cluster.leads()) {
            const auto end = co_await shutdown_position();
            const std::optional<last_written>& written = context_.cluster.durable().written;
            if (end &&
                (end->timeline != context_.last_timeline() || (written && written->end > *end) ||
                 context_.reached_by_others(end->timeline) > end->end))
                seen.core.keeps_unlogged = false;
        }
        for (const auto& wait : seen.cancelled_waits) context_.events.record(cancelled(wait));
        seen.core.upstream = context_.whose_server(seen.primary_conninfo);
        co_await gaps_.describe(seen);
        fresh = before == tasks_.changes();
    }
    derive_facts(seen);
    const bool operation_owns_server = context_.operation_owns_server();
    // The preparation of a promotion may restart the server, which is no crash.
    const bool is_lent =
        operation_owns_server || !preparing_promotion_.expired() || !saving_.expired();
    seen.core.borrowed |= is_lent;
    if (!fresh) co_return seen;
    if (seen.core.wants_upstream) missing_.learn_soon();
    if (seen.core.state == server_state::standby || seen.core.state == server_state::primary)
        missing_.forget();
    seen.core.lacks = missing_.up_to();
    paused_upstream_.describe(seen);
    // The pause may end without a match.
    if (seen.core.paused_primary == wal_match::awaited) origin_.forget();
    const bool at_rest = !tasks_.changes_server() && !is_lent;
    if (left_wal_.look(seen.core, at_rest)) async::spawn(executor_, search_left_wal());
    seen.core.operation_runs = context_.operations.current() != nullptr;
    if (seen.core.state == server_state::standby && !tasks_.changes_server()) was_standby_ = true;
    if (seen.core.state == server_state::primary) was_standby_ = false;
    seen.core.shut_down_by_person = was_standby_ && seen.shut_down && !tasks_.changes_server();
    if (context_.cluster.leads() && seen.timeline != 0) wrote_on_ = seen.timeline;
    if (seen.by_files && login().text.empty()) login_.soon();
    copies_.release_wal(seen.core.streaming);
    // A host that is yet to join may have no data directory.
    if (!operation_owns_server && context_.cluster.is_member())
        if (const auto notice = unknown_.look(seen.core, platform::boot_now()))
            context_.events.record(*notice);
    if (reads_lost_rows(seen) && !is_lent) {
        seen.core.state = server_state::stopped;
        seen.core.borrowed = false;
        seen.reads_lost_rows = true;
    }
    publish(std::move(seen));
    co_return last_;
}

void server_host::derive_facts(postgres::observation& seen) {
    // A base backup made by hand has the slot and the name of the server that it was taken from.
    if (seen.core.upstream != 0 && !streams_as_itself(seen)) seen.core.upstream = UINT32_MAX;
    // A clone may have replaced the data that lacked the WAL.
    if (seen.postmaster != last_.postmaster) wal_gone_at_ = 0;
    seen.core.wal_gone = wal_gone_at_ != 0 && wal_gone_at_ == seen.core.upstream &&
                         seen.core.state == server_state::standby && !seen.core.streaming;
    seen.core.may_have_restored = seen.has_restore_command() && seen.replay > seen.receive;
    seen.core.without_session = seen.by_files;
    seen.core.cannot_rewind = !postgres::settings_allow_rewind(seen);
    // repld's open session may outlast the cause that keeps new ones out.
    if (seen.core.fault == error_kind::other && !seen.by_files &&
        seen.postmaster == login_.tried_on())
        seen.core.fault = login().cause;
    // Foreign WAL that ends with a segment switch can be followed by the primary's.
    seen.core.replays_stream = replays_stream(last_, seen) && origin_.has_checked(seen);
    const std::string obstacle = server_.gate().obstacle();
    seen.core.start_deferred = !obstacle.empty();
    if (seen.core.start_deferred && seen.core.state == server_state::stopped)
        seen.core.reason = obstacle;
}

// The features' facts may depend on last(), so they are added after it is stored. Nothing else runs
// in between.
void server_host::publish(postgres::observation seen) {
    last_ = std::move(seen);
    if (stopped_) return;
    context_.add_feature_facts(last_.core);
    context_.feed(server_seen{last_.core});
}

task<std::optional<wal_position>> server_host::shutdown_position() {
    const auto end = co_await server_.read_disk(
        async::job(postgres::find_shutdown_end, server_.settings().data_directory),
        shutdown_position_limit);
    co_return end ? std::optional(*end) : std::nullopt;
}

task<void> server_host::search_left_wal() {
    co_await left_wal_.search();
    observe_soon();
}

task<void> server_host::check_origin() {
    const auto same = co_await origin_.check(last_, origin_check_limit);
    if (!same) observe_soon();
}

task<void> server_host::check_stream_name() {
    const std::uint64_t before = tasks_.changes();
    const change_server again{.what = change_server::kind::reconnect,
                              .upstream = last_.core.upstream};
    const bool misnamed = co_await gaps_.is_misnamed(last_);
    if (misnamed && before == tasks_.changes() && !stopped_) {
        const auto done = co_await change(again);
        if (!done) co_await async::delay(std::chrono::seconds(1));
    }
    checks_stream_name_ = false;
}

bool server_host::streams_as_itself(const postgres::observation& seen) {
    // A task or a join may point it elsewhere for a while.
    if (tasks_.is_busy() || context_.operation_owns_server()) return true;
    const auto wanted = known_.parse(context_.host.conninfo.upstream(seen.core.upstream));
    const auto has = known_.parse(seen.primary_conninfo);
    constexpr const char* name = "application_name";
    return !wanted || !has || !wanted->get(name) ||
           ((has->get(name) == wanted->get(name) || has->get(name) == postgres::catch_up_name) &&
            has->get("channel_binding") == wanted->get("channel_binding") &&
            seen.primary_slot_name == postgres::slot_name(context_.cluster.id()));
}

login_probe::moment server_host::login_moment() const {
    const server_state state = last_.core.state;
    const bool runs = state == server_state::primary || state == server_state::standby;
    return {runs && !tasks_.changes_server() && !context_.operation_owns_server(), last_.by_files,
            tasks_.changes(), last_.closed, last_.postmaster};
}

duration server_host::poll_interval() {
    const cluster_service& cluster = context_.cluster;
    polling_facts now;
    now.leads = cluster.leads();
    now.follows = last_.core.streaming && cluster.view().follows && cluster.state() != nullptr &&
                  !cluster.state()->switchover;
    now.sees_files = server_.sees_files();
    now.received = last_.wal_end;
    return pace_.next(now, cluster.interval());
}

task<void> server_host::watch_loop() {
    async::spawn(executor_, server_.learn_versions());
    const std::function<bool()> has_task = [this] { return tasks_.is_busy(); };
    while (!stopped_) {
        called_ = false;
        const auto seen = co_await look();
        const bool answers = !seen.by_files && (seen.core.state == server_state::primary ||
                                                seen.core.state == server_state::standby);
        if (answers) co_await sessions_.end_lingering();
        if (seen.core.state == server_state::standby)
            co_await rejoin_.marks().server_is_up(has_task);
        if (seen.core.commits_wait) co_await sessions_.terminate_duplicate_walsenders(seen);
        if (seen.core.commits_wait && awaits_standby(context_, seen.core))
            co_await sessions_.free_walsenders(seen, member_names());
        if (answers && seen.core.state == server_state::primary && !seen.primary_conninfo.empty() &&
            context_.cluster.leads() && !context_.cluster.state()->paused && !tasks_.is_busy())
            co_await sessions_.forget_upstream();
        if (!tasks_.is_busy() && origin_.is_due(seen)) async::spawn(executor_, check_origin());
        if (!tasks_.is_busy() && gaps_.concerns(last_) && !std::exchange(checks_stream_name_, true))
            async::spawn(executor_, check_stream_name());
        const bool changes = platform::boot_now() < quick_until_ ||
                             last_.core.state == server_state::starting ||
                             (last_.core.state == server_state::orphaned && !last_.core.borrowed);
        const bool quick = changes && !tasks_.looks_itself();
        const duration pause = quick ? std::chrono::milliseconds(40) : poll_interval();
        if (called_ && !tasks_.looks_itself()) {
            wake_.expires_after(between_requested_polls);
            co_await wake_.async_wait(as_result);
            continue;
        }
        co_await context_.host.beat.within(wake_, pause);
    }
}

}  // namespace repld
