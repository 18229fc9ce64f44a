// The commit rule and its coming into effect (R21), fetching WAL (R16), and the tasks of a
// switchover.
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

// After this a walsender that does not show the new setting is ended; it comes back with it.
constexpr duration walsender_patience = milliseconds(150);

constexpr names_setting probe{.names = 0, .needed = 0, .hold = true};

}  // namespace

bool world::settings_in_effect(const host& h, std::uint32_t version) const {
    if (h.pg.checkpointer_seen < version) return false;
    return std::all_of(h.pg.senders.begin(), h.pg.senders.end(), [&](std::uint32_t i) {
        return !streams_[i].live || streams_[i].settings_seen >= version;
    });
}

// Stages: 0 decide, 1 send the probe, 2 wait for it, 3 send the rule, 4 wait for it.
void world::go_on(host& h, const set_commit_rule& t) {
    server_model& pg = h.pg;
    running_task& task = h.daemon.task;
    const names_setting wanted = t.rule.owners ? pg.owners_list : setting_of(t.rule);
    if (pg.is != condition::primary && pg.is != condition::standby)
        return finish_task(h, false, "the server does not run");
    if (clock(h) >= t.deadline) return time_out(h, "the setting did not come into effect in time");
    if (awaits_disk(h)) return;
    h.daemon.quick_until = std::max(h.daemon.quick_until, now_ + milliseconds(1000));
    if (hung(h)) return next_stage(h, task.stage, milliseconds(20));
    const auto send = [&](const names_setting& names, int then) {
        send_statement(h, {.what = statement::kind::set_names, .names = names});
        task.mark = lsn{static_cast<std::uint64_t>(now_.count())};
        next_stage(h, then, milliseconds(3));
    };
    const auto in_effect = [&](const names_setting& names) {
        return pg.names == names && settings_in_effect(h, pg.settings_version);
    };
    const auto wait = [&] {
        // Ended walsenders reconnect with the postmaster's settings.
        if (now_ - duration(static_cast<duration::rep>(task.mark.value)) > walsender_patience) {
            const std::vector<std::uint32_t> senders = pg.senders;
            for (const std::uint32_t s : senders)
                if (streams_[s].settings_seen < pg.settings_version) close_stream(s);
        }
        next_stage(h, task.stage, milliseconds(4));
    };
    if (weak(weakness::reload_taken_for_effect)) {
        if (task.stage == 0) return send(wanted, 5);
        return finish_task(h, true, "", wal_.position(pg.place));
    }
    switch (task.stage) {
        case 0: {
            // '' to names, or another k' with the same names, cannot be seen to take effect: by way
            // of names that can.
            const bool same_names = pg.names.names == wanted.names && pg.names.hold == wanted.hold;
            const bool through = !wanted.empty() && !wanted.hold &&
                                 (pg.names.empty() || (same_names && !(pg.names == wanted)));
            return through ? send(probe, 2) : send(wanted, 4);
        }
        case 2: return in_effect(probe) ? send(wanted, 4) : wait();
        default: break;
    }
    if (!in_effect(wanted)) return wait();
    finish_task(h, true, "", wal_.position(pg.place));
}

void world::go_on(host& h, const catch_up& t) {
    server_model& pg = h.pg;
    running_task& task = h.daemon.task;
    if (pg.is != condition::standby)
        return finish_task(h, false, "the server is not a running standby");
    if (hung(h)) return next_stage(h, task.stage, milliseconds(20));
    if (awaits_disk(h)) return;
    if (pg.receiver != nothing && streams_[pg.receiver].under_way &&
        streams_[pg.receiver].unreachable_since == never)
        task.advanced_at = now_;
    const boot_time deadline = std::min(t.latest, t.deadline + (task.advanced_at - task.since));
    const auto position = position_of(h);
    const bool there = position && !(*position < t.target);
    switch (task.stage) {
        case 0:
            send_statement(h, {.what = statement::kind::set_upstream,
                               .upstream = t.source,
                               .under_own_name = false});
            return next_stage(h, 1, milliseconds(5));
        case 1:
            if (!there && clock(h) < deadline) return next_stage(h, 1, milliseconds(5));
            send_statement(h, {.what = statement::kind::set_upstream});
            return next_stage(h, 2, milliseconds(20));
        case 2:
            if (pg.upstream != 0) return next_stage(h, 2, milliseconds(5));
            end_receiver(h);
            ++pg.connect_serial;
            return next_stage(h, 3, milliseconds(2));
        default: break;
    }
    finish_task(h, there, there ? "" : "the source did not give the missing WAL in time", position);
}

void world::go_on(host& h, const checkpoint_server& t) {
    running_task& task = h.daemon.task;
    if (h.pg.is != condition::primary || clock(h) >= t.deadline)
        return finish_task(h, false, "the server did not write a checkpoint in time");
    if (hung(h)) return next_stage(h, 0, milliseconds(20));
    if (task.stage == 0)
        return next_stage(h, 1,
                          h.chance.between(milliseconds(5), milliseconds(60)) + fsyncs(h, 10));
    finish_task(h, true, "");
}

void world::go_on(host& h, const stop_server& t) {
    server_model& pg = h.pg;
    running_task& task = h.daemon.task;
    if (task.stage == 0) {
        if (pg.is != condition::primary)
            return finish_task(h, false, "the server is not a running primary");
        begin_fast_stop(h);
        return next_stage(h, 1, milliseconds(5));
    }
    if (pg.is == condition::stopped) {
        if (!pg.stop_checkpoint_written) {
            server_task_done died{task.number, false, "the server died", {}};
            died.failure = error{.message = died.text, .kind = error_kind::unclean_stop};
            end_task(h);
            return feed(h, died);
        }
        return finish_task(h, true, "",
                           wal_position{wal_.at(pg.place.branch).number, pg.stop_checkpoint});
    }
    if (clock(h) >= t.deadline)
        return finish_task(h, false, "a walsender waits for a standby that does not answer");
    if (pg.is == condition::primary) begin_fast_stop(h);
    next_stage(h, 1, milliseconds(5));
}

void world::go_on(host& h, const seal_server&) {
    if (h.daemon.task.stage == 0)
        return next_stage(h, 1, h.chance.between(milliseconds(1), milliseconds(4)) + fsyncs(h, 2));
    h.pg.standby_signal = true;
    const bool stopped = h.pg.is == condition::stopped || h.pg.is == condition::absent;
    finish_task(h, stopped, stopped ? "" : "the server runs");
}

}  // namespace repld::sim
