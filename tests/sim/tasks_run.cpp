// Freeze, fence, start, restart, promote, follow.
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr duration answer_limit = seconds(2);
constexpr duration follow_limit = seconds(10);
constexpr duration receiver_patience = milliseconds(20);
constexpr int nothing_follows = -1;
// How long before the deadline of a fence the fast stop is given up.
constexpr duration immediate_needs = milliseconds(8);

}  // namespace

void world::go_on(host& h, const freeze_server& t) {
    const running_task& task = h.daemon.task;
    if (t.drains && task.stage == 0 && h.pg.receiver != nothing && now_ - task.since < drain_limit)
        return next_stage(h, 0, milliseconds(2));
    freeze(h, nothing_follows);
}

bool world::fails_to_detach(host& h) {
    if (h.pg.upstream == 0 || now_ >= h.pg.disk_full_until) return false;
    server_task_done done{h.daemon.task.number, false, "no space left on device", std::nullopt};
    done.failure = error{errc::io, done.text, {}, {}, error_kind::disk_full};
    end_task(h);
    feed(h, done);
    return true;
}

// R14, R15. `then`: the stage that follows; otherwise it is the whole task.
void world::freeze(host& h, int then) {
    server_model& pg = h.pg;
    running_task& task = h.daemon.task;
    const bool late = now_ - task.since > answer_limit + task.allowance;
    if (task.stage == 10) {
        if (pg.is != condition::stopped && pg.is != condition::absent)
            return finish_task(h, false, "PostgreSQL was started meanwhile");
        if (has_quirk(h, quirk::volume_missing)) return finish_task(h, true, "");
        if (fails_to_detach(h)) return;
        pg.upstream = 0;
        if (pg.is == condition::absent) return finish_task(h, true, "");
        return finish_task(h, true, "",
                           h.daemon.has_left_wal ? wal_.position(pg.place) : position_of(h));
    }
    if (pg.is == condition::stopped || pg.is == condition::absent)
        return next_stage(h, 10, milliseconds(3) + fsyncs(h, pg.upstream != 0 ? 2 : 0));
    if (pg.is != condition::standby)
        return finish_task(h, false, "the server is not a running standby");
    if (late) return time_out(h, "PostgreSQL did not answer in time");
    if (awaits_disk(h)) return;
    if (hung(h)) return next_stage(h, task.stage, milliseconds(50));
    switch (task.stage) {
        case 0:
            if (fails_to_detach(h)) return;
            send_statement(h, {.what = statement::kind::set_upstream});
            return next_stage(h, 1, receiver_patience);
        case 1:
            if (pg.upstream != 0) return next_stage(h, 1, milliseconds(5));
            return next_stage(h, pg.receiver != nothing ? 2 : 3,
                              h.chance.between(microseconds(200), milliseconds(8)));
        case 2:  // SIGTERM has done it
            end_receiver(h);
            ++pg.connect_serial;
            return next_stage(h, 3, microseconds(500));
        default: break;
    }
    if (pg.upstream != 0 || pg.receiver != nothing) return next_stage(h, 0, milliseconds(1));
    const auto position = position_of(h);
    if (!position) return next_stage(h, 3, milliseconds(20));
    if (then != nothing_follows) return next_stage(h, then, microseconds(100));
    finish_task(h, true, "", position);
}

void world::go_on(host& h, const fence_server& t) {
    server_model& pg = h.pg;
    running_task& task = h.daemon.task;
    const bool gone = pg.is == condition::stopped || pg.is == condition::absent;
    switch (task.stage) {
        case 0: {
            pg.standby_signal = true;
            if (gone) return next_stage(h, 9, milliseconds(1));
            if (weak(weakness::fence_leaves_backends) && pg.writes()) {
                pg.survivor_until = now_ + h.chance.between(milliseconds(50), milliseconds(1500));
                return next_stage(h, 2, milliseconds(1));
            }
            const bool can_stop = pg.is == condition::primary || pg.is == condition::standby;
            if (can_stop && !hung(h) && t.deadline - clock(h) > milliseconds(20)) {
                begin_fast_stop(h);
                return next_stage(h, 1, milliseconds(5));
            }
            return next_stage(h, 2, h.chance.between(milliseconds(2), milliseconds(6)));
        }
        case 1: {
            if (gone) return next_stage(h, 9, milliseconds(1));
            const duration left = t.deadline - clock(h);
            if (left <= immediate_needs) return next_stage(h, 2, milliseconds(1));
            return next_stage(h, 1, std::min<duration>(milliseconds(5), left - immediate_needs));
        }
        case 2:
            pg.standby_signal = true;
            kill_server(h);
            return next_stage(h, 9, h.chance.between(milliseconds(1), milliseconds(4)));
        default: break;
    }
    // Written again: a promotion under way may have removed it.
    pg.standby_signal = true;
    if (!gone) return next_stage(h, 2, milliseconds(1));
    if (task.stage == 9 && h.fsync.at(now_) > duration::zero())
        return next_stage(h, 10, fsyncs(h, 2));
    h.daemon.has_left_wal = (pg.was_primary || h.daemon.leads) && pg.is == condition::stopped;
    finish_task(h, true, "",
                h.daemon.has_left_wal ? std::optional(wal_.position(pg.place)) : std::nullopt);
}

void world::go_on(host& h, const start_standby& t) {
    server_model& pg = h.pg;
    running_task& task = h.daemon.task;
    if (task.stage == 0) {
        if (pg.is == condition::absent || has_quirk(h, quirk::volume_missing))
            return finish_task(h, false, "there is no data directory");
        const server_state seen = h.daemon.core->server().state;
        if (seen == server_state::starting || seen == server_state::standby) kill_server(h);
        pg.pinned = false;
        if (pg.skipped_at != never && !h.daemon.core->server().start_again.empty()) pg.close_gap();
        if (pg.is != condition::stopped) return next_stage(h, 2, milliseconds(1));
        if (pg.half_rewound || pg.needs_source) {
            if (t.upstream == 0)
                return finish_task(h, false, "it needs WAL of the leader, and no leader is known");
            if (pg.half_rewound) {
                task.what = rejoin_server{t.upstream, {}, {}, what_.settings.rejoin};
                return next_stage(h, 0, microseconds(100));
            }
        }
        pg.upstream = pg.needs_source ? t.upstream : 0;
        pg.under_own_name = true;
        pg.standby_signal = true;
        return next_stage(h, 1, h.chance.between(milliseconds(1), milliseconds(5)));
    }
    if (task.stage == 1) {
        start_server(h);
        return next_stage(h, 2, milliseconds(10));
    }
    if (pg.is == condition::standby) return finish_task(h, true, "");
    if (pg.is == condition::starting && now_ - task.since < start_limit)
        return next_stage(h, 2, milliseconds(10));
    if (pg.is == condition::starting) kill_server(h);
    finish_task(h, false, "the server did not come up as a standby");
}

void world::go_on(host& h, const restart_server& t) {
    server_model& pg = h.pg;
    running_task& task = h.daemon.task;
    switch (task.stage) {
        case 0:
            if (pg.is == condition::primary) return finish_task(h, true, "");
            kill_server(h);
            return next_stage(h, 1, h.chance.between(milliseconds(3), milliseconds(10)));
        case 1:
            if (keeps_unlogged(h)) pg.standby_signal = false;
            start_server(h);
            return next_stage(h, 2, milliseconds(10));
        default: break;
    }
    if (pg.is == condition::primary) return finish_task(h, true, "");
    if (pg.is == condition::starting && clock(h) < t.deadline)
        return next_stage(h, 2, milliseconds(5));
    finish_task(h, false,
                pg.is == condition::standby ? "it came up as a standby" : "it did not come up");
}

void world::go_on(host& h, const promote_server& t) {
    server_model& pg = h.pg;
    running_task& task = h.daemon.task;
    if (task.stage == 0) {
        if (pg.is != condition::standby)
            return finish_task(h, false, "the server is not a running standby");
        const bool hangs =
            h.arranged.archive_hangs || (direction_ == nullptr && what_.seed % 8 == 3);
        if (t.asks_archive && hangs && now_ < task.since + milliseconds(200))
            return next_stage(h, 0, milliseconds(200));
        const std::optional<bool> there = is_taken(h, t);
        if (t.asks_archive && t.timeline != 0 && !weak(weakness::archive_not_asked) &&
            (hangs || there.value_or(true))) {
            const server_task_done taken{
                task.number, false,         "the archive", {}, !hangs && there.has_value(),
                0,           t.timeline + 1};
            end_task(h);
            return feed(h, taken);
        }
        if (falls_short(h, t)) return;
        send_statement(h, {.what = statement::kind::promote, .timeline = t.timeline});
        return next_stage(h, 1, milliseconds(3));
    }
    if (pg.is == condition::primary) {
        const wal_branch& own = wal_.at(pg.place.branch);
        server_task_done done{task.number, true, "PostgreSQL took the next one",
                              wal_position{wal_.at(own.parent).number, own.fork}};
        if (t.timeline != 0 && !weak(weakness::postgres_picks_timelines))
            done.timeline = own.number;
        end_task(h);
        return feed(h, done);
    }
    const bool tried = pg.promotion_since >= task.since;
    if (pg.is == condition::standby && tried)
        return finish_task(h, false, "the server did not become writable");
    if ((pg.is != condition::standby && pg.is != condition::promoting) || clock(h) >= t.deadline)
        return finish_task(h, false, "the server died during its promotion, or it took too long");
    next_stage(h, 1, milliseconds(3));
}

void world::go_on(host& h, const follow_upstream& t) {
    server_model& pg = h.pg;
    running_task& task = h.daemon.task;
    if (pg.is != condition::standby)
        return finish_task(h, false, "the server is not a running standby");
    if (now_ - task.since > (hung(h) ? answer_limit : follow_limit + task.allowance))
        return time_out(h, "PostgreSQL did not answer in time");
    if (awaits_disk(h)) return;
    if (hung(h)) return next_stage(h, task.stage, milliseconds(50));
    if (task.stage == 0) {
        send_statement(h, {.what = statement::kind::set_upstream,
                           .upstream = t.upstream,
                           .under_own_name = !withholds_name(h)});
        return next_stage(h, 1, h.chance.between(milliseconds(20), milliseconds(35)));
    }
    finish_task(h, true, "");
}

}  // namespace repld::sim
