// The changes that a script makes at once to links, daemons, machines and servers.
#include "script.hpp"
#include "world.hpp"

namespace repld::sim {

namespace {

constexpr duration until_told = std::chrono::hours(100'000);

}  // namespace

void script::inflict(const fault& f) {
    world_->begin_archive(f);
}

// --- network

void script::cut_link(node_id from, node_id to) {
    if (from != to) world_->network_.cut(at(from).index, at(to).index, 1);
}

void script::cut_one_way(node_id from, node_id to) {
    cut_link(from, to);
}

void script::cut(node_id a, node_id b) {
    cut_link(a, b);
    cut_link(b, a);
}

void script::cut(node_id a) {
    for (const node_id id : ids()) cut(a, id);
}

void script::cut_stream(node_id a, node_id b) {
    world_->network_.cut_stream(at(a).index, at(b).index, 1);
}

void script::heal() {
    world_->network_.heal();
}

// --- daemons, guards, machines

void script::stop_daemon(node_id id) {
    world_->end_daemon(at(id), false);
}

void script::start_daemon(node_id id) {
    world_->start_daemon(at(id));
}

void script::restart_daemon(node_id id) {
    stop_daemon(id);
    start_daemon(id);
}

void script::guard_says(node_id id, bool ok) {
    world_->feed(at(id), guard_done{guard_orders_[id], ok, ok ? "" : "the server is no standby"});
}

void script::replace_guard(node_id id) {
    host& h = at(id);
    world_->end_guard(h);
    h.guard.file.reset();
    world_->start_guard(h);
}

void script::power_off(node_id id) {
    world_->machine_off(at(id), until_told);
}

void script::power_on(node_id id) {
    world_->machine_on(at(id));
}

void script::suspend(node_id id) {
    world_->pause_machine(at(id), now() + until_told, true);
}

void script::resume(node_id id) {
    host& h = at(id);
    h.paused_until = now();
    world_->machine_resumes(h);
    h.clock_gap = false;
    world_->feed(h, tick{h.clock.realtime(now())});
}

void script::set_rate(node_id id, std::int64_t ppm) {
    host& h = at(id);
    const boot_time own = clock(id);
    h.setup.rate_ppm = ppm;
    h.clock = host_clock(now(), own, h.clock.realtime(now()) - own.time_since_epoch(), ppm);
}

void script::jump_wall_clock(node_id id, duration by) {
    fault jump;
    jump.kind = fault_kind::wall_jump;
    jump.a = id;
    jump.amount = by / std::chrono::milliseconds(1);
    world_->begin_machine(jump);
}

void script::put_back(node_id id, const durable_state& state) {
    host& h = at(id);
    h.disk.content = state;
    h.answered = {};
    h.asked_open.clear();
    h.asked_closed.clear();
    world_->register_.put_back(id, state);
}

void script::put_back(node_id id, const durable_state& state, const data_image& data) {
    put_back(id, state);
    server_model& pg = at(id).pg;
    static_cast<data_image&>(pg) = data;
    pg.stop_checkpoint_written = false;
    pg.comes_back = false;
    world_->forget_what_is_gone();
}

// --- PostgreSQL

void script::crash_postmaster(node_id id) {
    world_->crash_postmaster(at(id), {});
}

void script::promote_by_hand(node_id id) {
    host& h = at(id);
    world_->begin_promotion(h, 0, true);
    world_->promotion_done(h, {.serial = h.pg.serial});
    look();
}

void script::replace_wal(node_id id, timeline_id timeline, lsn fork, lsn end) {
    host& h = at(id);
    const wal_place left = world_->wal_.on_the_way(h.pg.place, fork);
    const branch_id fresh = world_->wal_.fork(left, timeline, h.index);
    world_->wal_.at(fresh).by_person = true;
    h.pg.place = {fresh, end};
}

void script::run_server(node_id id, condition is) {
    host& h = at(id);
    world_->kill_server(h);
    if (is == condition::stopped) return;
    h.pg.standby_signal = is == condition::standby;
    world_->start_server(h);
    run_until([&] { return h.pg.is != condition::starting; });
}

void script::point_at(node_id id, node_id upstream) {
    world_->change_upstream(at(id), upstream, true);
}

}  // namespace repld::sim
