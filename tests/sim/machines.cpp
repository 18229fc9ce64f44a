// Faults of whole machines, and the moment at which all faults end.
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

}  // namespace

void world::begin_machine(const fault& f) {
    if (f.kind == fault_kind::power_cut_all) {
        for (host& h : hosts_)
            machine_off(h, milliseconds(50) + h.chance.between({}, milliseconds(f.amount)));
        return;
    }
    host* h = machine_of(f.a);
    if (h == nullptr) return;
    switch (f.kind) {
        case fault_kind::pause_machine: return pause_machine(*h, end_of(f), true);
        case fault_kind::suspend_machine: return pause_machine(*h, end_of(f), false);
        case fault_kind::reboot: return machine_off(*h, milliseconds(f.amount));
        case fault_kind::shut_down: return shut_down(*h, milliseconds(f.amount));
        case fault_kind::copy_host: return copy_machine(*h);
        case fault_kind::wall_jump:
            h->clock.jump(milliseconds(f.amount));
            h->guard.jumped = true;
            if (h->guard.alive)
                push(happening::guard_jump, now_ + h->chance.between({}, milliseconds(100)),
                     h->index, 0, h->guard.serial);
            return;
        default: return;
    }
}

void world::pause_machine(host& h, duration until, bool clock_stands_still) {
    if (!h.on) return;
    if (clock_stands_still && now_ >= h.suspended_until) {
        h.clock.stop(now_);
        h.paused_until = std::max(h.paused_until, until);
    } else {
        h.suspended_until = std::max({h.suspended_until, h.paused_until, until});
        if (now_ < h.paused_until) h.paused_until = h.suspended_until;
    }
    push(happening::machine_resumes, until, h.index);
}

void world::machine_resumes(host& h) {
    if (!h.on || now_ < h.paused_until || now_ < h.suspended_until) return;
    const bool stood_still = h.paused_until > duration::zero();
    h.clock.resume(now_);
    h.paused_until = {};
    h.suspended_until = {};
    // Backends wake at the same instant as the daemon or guard that is to stop them.
    h.excused_until = std::max(h.excused_until, now_ + wake_up);
    if (stood_still) {
        h.clock_gap = true;
        h.guard.jumped = true;
        // The exception of P1: until a round was sent and answered, or one heartbeat has passed.
        const auto& value = h.disk.content.accepted;
        const duration heartbeat =
            value ? value->value.settings.heartbeat_interval : duration(milliseconds(300));
        h.excused_until = now_ + heartbeat + milliseconds(500);
        if (h.guard.alive)
            push(happening::guard_jump, now_ + h.chance.between({}, milliseconds(100)), h.index, 0,
                 h.guard.serial);
    }
    // The deadline timers of the daemon and of its guard stood still as well: set anew.
    h.daemon.tick_at = never;
    h.guard.alarm_at = never;
    release_stalled(h);
    if (h.daemon.core) {
        h.daemon.tick_at = now_ + h.chance.between(microseconds(10), milliseconds(20));
        push(happening::tick, h.daemon.tick_at, h.index, 0, ++h.daemon.tick_serial);
    }
    if (h.guard.alive) set_alarm(h);
    if (h.setup.data) pump_all(h);
}

void world::machine_off(host& h, duration back_after) {
    if (!h.on) return;
    break_streams_later(h);
    end_daemon(h, h.chance.per_thousand(300));
    end_guard(h);
    h.guard.file.reset();  // of another boot
    h.on = false;
    h.off_at = now_;
    h.returns_at = never;
    ++h.serial;
    h.clock.resume(now_);
    h.paused_until = {};
    h.suspended_until = {};
    h.stalled.clear();
    server_model& pg = h.pg;
    if (pg.is != condition::absent && pg.is != condition::stopped) {
        pg.is = condition::stopped;
        ++pg.serial;
        ++pg.connect_serial;
        pg.waiting.clear();
        pg.hung_until = {};
    }
    push(happening::machine_starts, now_ + back_after, h.index, 0, h.serial);
}

void world::machine_on(host& h) {
    if (h.on || h.lost) return;
    h.on = true;
    close_streams(h);
    tell(h.name, "the machine is up again");
    // BOOTTIME starts anew, CLOCK_REALTIME goes on.
    const duration wall = h.clock.realtime(now_);
    const boot_time start{milliseconds(5000) + h.chance.between({}, milliseconds(5000))};
    h.clock = host_clock(now_, start, wall - start.time_since_epoch(), h.setup.rate_ppm);
    push(happening::guard_starts, now_ + milliseconds(20), h.index, 0, h.guard.serial);
    push(happening::daemon_starts,
         now_ + milliseconds(30) + h.chance.between({}, milliseconds(400)), h.index, 0,
         h.daemon.serial);
    if (h.pg.is == condition::stopped && h.chance.per_thousand(700))
        push(happening::server_boots, now_ + h.chance.between({}, milliseconds(1500)), h.index, 0,
             h.serial);
}

// Disk and data directory as a crash would leave them; memory is not copied, and so no token.
void world::copy_machine(host& original) {
    if (!original.on || hosts_.size() >= machines_max) return;
    copied_ = true;
    hosts_.emplace_back();
    host& h = hosts_.back();
    h.index = static_cast<std::uint8_t>(hosts_.size() - 1);
    h.id = original.id;
    h.is_copy = true;
    h.name = original.name + "'";
    h.machine_id = original.machine_id + "-copy";
    h.setup = original.setup;
    h.joined = original.joined;
    h.observe_interval = original.observe_interval;
    h.chance = random_stream(seed_of(what_.seed, purpose::host, h.index));
    h.client = random_stream(seed_of(what_.seed, purpose::client, h.index));
    h.disk.content = original.disk.content;
    h.clock = host_clock(now_, original.clock.at(now_),
                         original.clock.realtime(now_) - original.clock.at(now_).time_since_epoch(),
                         original.setup.rate_ppm);
    const server_model& from = original.pg;
    server_model& pg = h.pg;
    pg.is = from.is == condition::absent ? condition::absent : condition::stopped;
    const data_image& data = from;
    static_cast<data_image&>(pg) = data;
    start_guard(h);
    if (weak(weakness::token_survives_copy)) {
        h.guard.token = original.guard.token;
        h.guard.armed = original.guard.armed;
        set_alarm(h);
    }
    push(happening::daemon_starts, now_ + h.chance.between(milliseconds(5), milliseconds(300)),
         h.index, 0, h.daemon.serial);
    if (pg.is == condition::stopped && h.chance.per_thousand(700))
        push(happening::server_boots, now_ + h.chance.between({}, milliseconds(1500)), h.index, 0,
             h.serial);
}

// All faults end: links are joined, stopped processes go on, dead ones come back.
void world::calm_down() {
    calm_ = true;
    tell("world", "all faults end");
    network_.heal();
    archive_.down_until = {};
    // Nobody repeats requests that would disturb the calm.
    for (operation& o : operations_)
        if (std::holds_alternative<pause_cluster>(o.what) ||
            std::holds_alternative<switch_over>(o.what))
            o.answered = true;
    for (host& h : hosts_) {
        if (h.is_copy) {
            machine_off(h, never / 4);
            continue;
        }
        h.daemon.paused_until = {};
        h.guard.paused_until = {};
        h.disk.fails_until = {};
        h.disk.slow_until = {};
        h.disk.corrupt_until = {};
        server_model& pg = h.pg;
        pg.hung_until = {};
        pg.disk_full_until = {};
        pg.slow_reload_until = {};
        pg.slow_stop = false;
        pg.failing_promotion = false;
        pg.slow_promotion = {};
        const bool replay_was_paused = now_ <= pg.replay_paused_until;
        pg.replay_paused_until = {};
        if (h.on && (h.paused_until > duration::zero() || h.suspended_until > duration::zero())) {
            // The excuse after a pause is granted by machine_resumes().
            const bool stood_still = h.paused_until > duration::zero();
            h.paused_until = stood_still ? now_ : duration::zero();
            h.suspended_until = {};
            machine_resumes(h);
        }
        if (!h.on) push(happening::machine_starts, now_ + milliseconds(100), h.index, 0, h.serial);
        release_stalled(h);
        if (h.on && !h.guard.alive)
            push(happening::guard_starts, now_ + milliseconds(50), h.index, 0, h.guard.serial);
        if (h.on && !h.daemon.core)
            push(happening::daemon_starts, now_ + milliseconds(100), h.index, 0, h.daemon.serial);
        if (replay_was_paused) {
            pg.replayed = pg.place.end;
            apply_upstream(h);
        }
        pump_all(h);
    }
    push(happening::look_at_health, now_ + milliseconds(100));
}

}  // namespace repld::sim
