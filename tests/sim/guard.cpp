// The guard of a host (R30): a deadline, a token, and the killing.
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

// How often it compares the clocks (R12), and its wait for a later order after a jump.
constexpr duration jump_tolerance = milliseconds(20);
constexpr duration clock_check = milliseconds(100);
constexpr duration grace_least = milliseconds(100);

}  // namespace

void world::order_guard(host& h, const guard_order& order) {
    const duration takes = h.chance.between(microseconds(100), milliseconds(1));
    push(happening::guard_reads, now_ + takes, h.index, orders_.put(order), h.daemon.serial);
}

void world::answer_order(host& h, std::uint64_t order, bool ok, const char* reason) {
    const duration takes = h.chance.between(microseconds(50), microseconds(500));
    push(happening::guard_answers, now_ + takes, h.index,
         guard_answers_.put(guard_done{order, ok, reason}), h.daemon.serial);
}

void world::guard_reads(host& h, const guard_order& order) {
    guard_room& g = h.guard;
    if (!h.arranged.guard_answers) return;
    if (!what_.guard || !g.alive) return answer_order(h, order.order, false, "there is no guard");
    if (g.firing) return answer_order(h, order.order, false, "it is stopping PostgreSQL");
    g.cluster_paused = order.paused;
    if (!order.armed_until) {
        const bool harmless = h.pg.is == condition::stopped || h.pg.is == condition::standby ||
                              h.pg.is == condition::absent ||
                              (h.pg.is == condition::starting && !h.pg.becomes_primary);
        if (!harmless && !order.paused)
            return answer_order(h, order.order, false, "PostgreSQL is not a standby");
        g.armed.reset();
        g.distrust.reset();
        g.file.reset();
        g.token = order.token;
        return answer_order(h, order.order, true, "");
    }
    if (!g.armed || *order.armed_until > *g.armed) {
        g.distrust.reset();
        g.jumped = false;
    }
    g.armed = order.armed_until;
    g.file = order.armed_until;
    g.margin = order.margin;
    g.file_wall = h.clock.realtime(now_) - clock(h).time_since_epoch();
    g.token = order.token;
    answer_order(h, order.order, true, "");
    set_alarm(h);
}

void world::start_guard(host& h) {
    if (!what_.guard || h.guard.alive || !h.on || !h.setup.data) return;
    guard_room& g = h.guard;
    g.alive = true;
    h.excused_until = std::max(h.excused_until, now_ + wake_up);
    ++g.serial;
    g.paused_until = {};
    g.firing = false;
    g.token = 0;
    g.distrust.reset();
    g.jumped = false;
    g.cluster_paused = false;
    g.alarm_at = never;
    g.armed = g.file;  // of a guard that was killed; void after a reboot
    if (!g.armed) return;
    // The clocks moved apart while there was no guard.
    const duration moved = h.clock.realtime(now_) - clock(h).time_since_epoch() - g.file_wall;
    if (moved > jump_tolerance || moved < -jump_tolerance) guard_notices_jump(h);
    set_alarm(h);
}

void world::end_guard(host& h) {
    guard_room& g = h.guard;
    g.alive = false;
    ++g.serial;
    g.armed.reset();
    g.distrust.reset();
    g.token = 0;
    g.firing = false;
    g.alarm_at = never;
    g.paused_until = {};
}

void world::set_alarm(host& h) {
    guard_room& g = h.guard;
    if (!g.armed) return;
    boot_time deadline = *g.armed;
    if (g.distrust) deadline = std::min(deadline, *g.distrust);
    if (!h.daemon.core && clock(h) < deadline - g.margin) deadline -= g.margin;
    const duration at = now_ + h.clock.until(deadline, now_);
    // An alarm that comes too early looks again; one for each order would be a waste.
    if (at >= g.alarm_at) return;
    g.alarm_at = at;
    push(happening::guard_alarm, at, h.index, ++g.alarm_serial, g.serial);
}

void world::guard_alarm(host& h, const entry& e) {
    guard_room& g = h.guard;
    if (e.serial != g.serial || e.slot != g.alarm_serial || !g.alive) return;
    g.alarm_at = never;
    if (!g.armed || g.firing) return;
    boot_time deadline = *g.armed;
    if (g.distrust) deadline = std::min(deadline, *g.distrust);
    if (clock(h) < deadline - (h.daemon.core ? duration{} : g.margin)) return set_alarm(h);
    if (weak(weakness::guard_off) || g.cluster_paused) return;
    if (clock(h) < deadline) {
        tell(h.name, "its guard begins a fast shutdown: no daemon runs");
        h.pg.standby_signal = true;
        begin_fast_stop(h);
        return set_alarm(h);
    }
    if (h.daemon.core && (h.pg.is == condition::stopped || h.pg.is == condition::absent)) {
        g.armed.reset();
        g.file.reset();
        g.token = 0;
        return;
    }
    tell(h.name, "its guard fires: the deadline has passed");
    g.firing = true;
    ++g.fired;
    h.pg.standby_signal = true;
    push(happening::guard_kills, now_ + h.chance.between(milliseconds(1), milliseconds(4)), h.index,
         0, g.serial);
}

void world::guard_kills(host& h, const entry& e) {
    if (e.serial != h.guard.serial) return;
    kill_server(h);
    push(happening::guard_verifies, now_ + h.chance.between(milliseconds(1), milliseconds(5)),
         h.index, 0, h.guard.serial);
}

// A promotion under way may have removed standby.signal between the first writing and the kill.
void world::guard_verifies(host& h, const entry& e) {
    guard_room& g = h.guard;
    if (e.serial != g.serial) return;
    h.pg.standby_signal = true;
    g.firing = false;
    g.armed.reset();
    g.distrust.reset();
    g.file.reset();
    g.token = 0;
    look_soon(h, microseconds(200));
}

// R12: CLOCK_REALTIME and CLOCK_BOOTTIME moved apart.
void world::guard_notices_jump(host& h) {
    guard_room& g = h.guard;
    g.jumped = true;
    if (!g.alive || !g.armed || g.firing) return;
    const auto& value = h.disk.content.accepted;
    const duration grace = value ? value->value.settings.heartbeat_interval : duration(clock_check);
    g.distrust = clock(h) + std::max<duration>(grace, grace_least);
    set_alarm(h);
}

}  // namespace repld::sim
