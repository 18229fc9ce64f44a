// The life of a modelled PostgreSQL: start, stop, crash, promotion.
#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

constexpr std::uint64_t checkpoint_record = 120;
constexpr std::uint64_t recovery_record = 80;

}  // namespace

// Postmaster and every backend are gone. Flushed WAL stays.
void world::kill_server(host& h) {
    server_model& pg = h.pg;
    if (pg.is == condition::absent || pg.is == condition::stopped) return;
    // The shutdown checkpoint has saved those rows, even if walsenders are still waiting.
    if (pg.is == condition::stopping && pg.stop_checkpoint_written && pg.unlogged_rows)
        pg.shut_down = true;
    pg.is = condition::stopped;
    server_stopped(h);
}

void world::server_stopped(host& h) {
    server_model& pg = h.pg;
    ++pg.serial;
    ++pg.connect_serial;
    pg.waiting.clear();
    pg.hung_until = {};
    std::erase_if(h.stalled, [](const entry& e) {
        return e.kind >= happening::client_writes && e.kind <= happening::orphan_ends;
    });
    close_streams(h);
    if (!h.on || !h.daemon.core) return;
    // pidfd: told before anything is looked at.
    ++h.daemon.changes;
    h.daemon.quick_until = now_ + milliseconds(160);
    look_soon(h, microseconds(200));
}

// As the machine, a person or a task does it; standby.signal decides its role.
void world::start_server(host& h) {
    server_model& pg = h.pg;
    // A backend that is left holds the shared memory: no second postmaster starts.
    if (!h.on || pg.is != condition::stopped || !may_start(h) || now_ < pg.survivor_until) return;
    if (has_quirk(h, quirk::volume_missing)) return;
    check_start(h);
    if (h.daemon.task.active) avoid_archive(h);
    pg.stuck = pg.stopped_by_hand = false;
    pg.is = condition::starting;
    pg.unlogged_rows = pg.unlogged_rows && pg.shut_down && !pg.standby_signal;
    pg.shut_down = false;
    pg.becomes_primary = !pg.standby_signal;
    ++pg.serial;
    const bool crashed = pg.was_primary && !pg.stop_checkpoint_written;
    const duration takes = crashed ? h.chance.between(milliseconds(60), milliseconds(300))
                                   : h.chance.between(milliseconds(30), milliseconds(120));
    // The daemon needs that long to tell a closed standby from one that is about to open.
    const duration closed = pg.overflowed && pg.standby_signal ? milliseconds(1000) : duration{};
    push(happening::server_up, now_ + takes + closed + h.arranged.slow_start + fsyncs(h, 4),
         h.index, 0, pg.serial);
    look_soon(h, milliseconds(1));
}

void world::server_up(host& h, const entry& e) {
    server_model& pg = h.pg;
    if (e.serial != pg.serial || pg.is != condition::starting) return;
    if (h.arranged.fails_to_start || has_quirk(h, quirk::cannot_start)) return kill_server(h);
    if (has_quirk(h, quirk::start_hangs))
        return push(happening::server_up, now_ + milliseconds(300), h.index, 0, pg.serial);
    if (!pg.becomes_primary) cut_at_damage(h);
    pg.damaged_at = {};
    if (pg.overflowed && !pg.becomes_primary && weak(weakness::closed_server_waits)) return;
    if (pg.needs_source) {
        // Not consistent without WAL of its source: nobody is let in until it has streamed.
        host* source = nullptr;
        each_machine(pg.upstream, [&](host& up) {
            if (up.on && up.pg.is == condition::primary && !hung(up) && wal_linked(h, up) &&
                wal_.contains(up.pg.place, pg.place))
                source = &up;
        });
        if (source == nullptr) {
            pg.lacks_wal = true;
            push(happening::server_up, now_ + milliseconds(300), h.index, 0, pg.serial);
            return;
        }
        pg.needs_source = pg.lacks_wal = false;
    }
    pg.alters_until = {};
    pg.settings_version = 0;
    pg.checkpointer_seen = 0;
    pg.commits_wait = !pg.names.empty();
    pg.released = {};
    pg.waiting.clear();
    pg.claims = 0;
    pg.replay_paused_until = {};
    if (pg.becomes_primary) {
        pg.is = condition::primary;
        pg.position_known = true;
        pg.comes_back = true;
        becomes_writable(h);
    } else {
        pg.is = condition::standby;
        // A former primary replays all it has before it lets anybody in; a standby lets them in as
        // soon as it is consistent, and acknowledged WAL may lie unread (R15).
        pg.position_known = pg.was_primary;
        pg.replayed = pg.place.end;
        if (!pg.was_primary) {
            const std::uint64_t unread =
                std::min<std::uint64_t>(h.chance.below(60000), pg.place.end.value / 2);
            pg.replayed = lsn{pg.place.end.value - unread};
            push(happening::replay_done,
                 now_ + h.chance.between(milliseconds(20), milliseconds(700)), h.index, 0,
                 pg.serial);
        }
        pg.was_primary = false;
        read_archive(h);
        if (pg.upstream != 0) connect_later(h, milliseconds(5));
    }
    pg.stop_checkpoint_written = false;
    look_soon(h, milliseconds(1));
}

void world::becomes_writable(host& h) {
    server_model& pg = h.pg;
    pg.was_primary = true;
    open_unlogged(h);
    pg.reads_archive = false;  // until it streams again
    pg.writable_since = now_;
    pg.stop_checkpoint_written = false;
    pg.replayed = pg.place.end;
    tell(h.name, "PostgreSQL accepts writes on " + place_text(pg.place));
    push(happening::client_writes, now_ + h.client.between(microseconds(200), what_.write_interval),
         h.index, 0, pg.serial);
    push(happening::archives, now_ + milliseconds(10), h.index, 0, pg.serial);
}

bool world::holds_lease(const host& h) const {
    if (!h.daemon.core || !h.daemon.leads || now_ < h.daemon.paused_until) return false;
    const auto end = h.daemon.core->lease_end();
    return end && *end > clock(h);
}

// R32: asked before every start that is not the daemon's own.
void world::boot_server(host& h) {
    if (h.pg.is != condition::stopped || !may_start(h) || start_is_refused(h)) return;
    if (!weak(weakness::no_boot_rule) && !holds_lease(h)) h.pg.standby_signal = true;
    tell(h.name, h.pg.standby_signal ? "PostgreSQL is started, as a standby"
                                     : "PostgreSQL is started, as the primary it was");
    start_server(h);
}

void world::begin_promotion(host& h, timeline_id number, bool by_hand) {
    server_model& pg = h.pg;
    if (pg.is != condition::standby || hung(h)) return;
    if (pg.stuck) return kill_server(h);
    pg.is = condition::promoting;
    pg.promotes_to = number;
    pg.promoted_by_hand = by_hand;
    pg.promotion_since = now_;
    end_receiver(h);
    ++pg.connect_serial;
    duration takes = h.chance.between(milliseconds(25), milliseconds(120)) + fsyncs(h, 25);
    if (pg.slow_promotion > duration::zero()) takes += pg.slow_promotion;
    pg.slow_promotion = {};
    push(happening::promotion_done, now_ + takes, h.index, 0, pg.serial);
}

void world::promotion_done(host& h, const entry& e) {
    server_model& pg = h.pg;
    if (e.serial != pg.serial || pg.is != condition::promoting) return;
    if (now_ < pg.disk_full_until) {
        push(happening::promotion_done, now_ + milliseconds(50), h.index, 0, pg.serial);
        return;
    }
    if (pg.failing_promotion) {
        pg.failing_promotion = false;
        pg.is = condition::standby;
        if (pg.upstream != 0) connect_later(h, milliseconds(20));
        // Replay may have come to its end meanwhile.
        if (!pg.position_known)
            push(happening::replay_done, now_ + milliseconds(20), h.index, 0, pg.serial);
        return;
    }
    if (pg.replayed < pg.damaged_at) cut_at_damage(h);
    pg.damaged_at = {};
    const bool own_choice = pg.promotes_to == 0 || weak(weakness::postgres_picks_timelines);
    timeline_id number = own_choice ? wal_.at(pg.place.branch).number + 1 : pg.promotes_to;
    const bool asks =
        archive_is_up() && (!own_choice || (h.drill != nullptr && h.drill->amount != 0));
    while (asks && archive_.has(number) && !weak(weakness::archive_not_asked)) ++number;
    if (!pg.promoted_by_hand) check_number(h, number);
    if (!pg.promoted_by_hand) excuse_unnoticed();
    if (pg.promoted_by_hand && h.drill == nullptr) pg.strayed = number;
    pg.close_gap();
    const branch_id fresh = wal_.fork(pg.place, number, h.index);
    wal_.at(fresh).by_person = pg.promoted_by_hand;
    pg.place = {fresh, lsn{pg.place.end.value + recovery_record}};
    pg.is = condition::primary;
    pg.standby_signal = false;
    pg.claims = 0;
    pg.position_known = true;
    ++result_.promotions;
    pg.comes_back = false;
    // A cascaded standby that is beyond the fork is refused when it asks for the new timeline.
    const std::vector<std::uint32_t> senders = pg.senders;
    for (const std::uint32_t s : senders)
        if (!wal_.contains(pg.place, hosts_[streams_[s].down].pg.place)) close_stream(s);
    begins_to_archive(h);
    becomes_writable(h);
    check_promotion(h);
    if (!pg.promoted_by_hand) elected_at_ = never;
    look_soon(h, milliseconds(1));
}

// Clients are gone at once; a primary waits until its walsenders have sent everything, the
// checkpoint of the shutdown too.
void world::begin_fast_stop(host& h) {
    server_model& pg = h.pg;
    if (hung(h)) return;
    if (pg.is != condition::primary && pg.is != condition::standby) return;
    const bool was_primary = pg.is == condition::primary;
    pg.is = condition::stopping;
    pg.waiting.clear();
    end_receiver(h);
    ++pg.connect_serial;
    pg.stop_checkpoint_written = false;
    pg.stop_checkpoint = {};
    const duration takes = was_primary ? h.chance.between(milliseconds(15), milliseconds(60))
                                       : h.chance.between(milliseconds(10), milliseconds(30));
    push(happening::stop_goes_on, now_ + takes, h.index, was_primary ? 1 : 0, pg.serial);
}

void world::stop_goes_on(host& h, const entry& e) {
    server_model& pg = h.pg;
    if (e.serial != pg.serial || pg.is != condition::stopping) return;
    const auto again = [&] {
        push(happening::stop_goes_on, now_ + milliseconds(5), h.index, e.slot, pg.serial);
    };
    if (pg.slow_stop || now_ < pg.disk_full_until) return again();
    if (e.slot == 1 && !pg.stop_checkpoint_written) {
        pg.stop_checkpoint = pg.place.end;
        pg.place.end.value += checkpoint_record;
        pg.stop_checkpoint_written = true;
        pump_all(h);
        return again();
    }
    for (const std::uint32_t s : pg.senders)
        if (streams_[s].live && streams_[s].flushed < pg.place.end) return again();
    pg.is = condition::stopped;
    pg.shut_down = pg.stop_checkpoint_written;
    if (pg.shut_down) pg.shutdown_end = pg.place;
    server_stopped(h);
}

// A backend is killed: PostgreSQL starts again by itself, in the role of standby.signal.
void world::crash_backend(host& h) {
    server_model& pg = h.pg;
    if (pg.is != condition::primary && pg.is != condition::standby) return;
    close_streams(h);
    pg.waiting.clear();
    pg.is = condition::starting;
    pg.becomes_primary = !pg.standby_signal;
    ++pg.serial;
    ++pg.connect_serial;
    push(happening::server_up, now_ + h.chance.between(milliseconds(40), milliseconds(200)),
         h.index, 0, pg.serial);
}

// SIGKILL of the postmaster. A busy backend outlives it and can still commit.
void world::crash_postmaster(host& h, duration survivor) {
    server_model& pg = h.pg;
    if (!pg.runs()) return;
    const bool writes = pg.is == condition::primary;
    if (!writes || survivor <= duration::zero()) return kill_server(h);
    pg.is = condition::orphaned;
    ++pg.serial;
    ++pg.connect_serial;
    close_streams(h);
    push(happening::client_writes, now_ + h.client.between(microseconds(200), what_.write_interval),
         h.index, 0, pg.serial);
    push(happening::orphan_ends, now_ + h.chance.between(milliseconds(1), survivor), h.index, 0,
         pg.serial);
    ++h.daemon.changes;
    look_soon(h, microseconds(200));
}

}  // namespace repld::sim
