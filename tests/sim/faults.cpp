// Faults of the hosts: each kind begins here, and ends by itself or when calm comes.
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

duration ms(std::int64_t amount) {
    return milliseconds(amount);
}

}  // namespace

duration world::end_of(const fault& f) const {
    return f.lasts > duration::zero() ? now_ + f.lasts : origin_ + what_.calm_at;
}

void world::fault_begins(std::uint32_t index) {
    if (calm_) return;
    const fault& f = what_.faults[index];
    tell("world", sentence(f));
    fault_on_[index] = true;
    if (f.lasts > duration::zero()) push(happening::fault_ends, now_ + f.lasts, 0, index);
    switch (f.kind) {
        case fault_kind::cut_link:
        case fault_kind::cut_one_way:
        case fault_kind::cut_node:
        case fault_kind::partition:
        case fault_kind::flap_link:
        case fault_kind::slow_link:
        case fault_kind::storm:
        case fault_kind::delay_kind:
        case fault_kind::cut_stream: return begin_network(f, index);
        case fault_kind::kill_daemon:
        case fault_kind::stop_daemon:
        case fault_kind::pause_daemon:
        case fault_kind::pause_guard:
        case fault_kind::pause_both:
        case fault_kind::kill_guard:
        case fault_kind::kill_both:
        case fault_kind::kill_postmaster:
        case fault_kind::hang_postgres:
        case fault_kind::kill_backend: return begin_process(f);
        case fault_kind::pause_machine:
        case fault_kind::suspend_machine:
        case fault_kind::reboot:
        case fault_kind::shut_down:
        case fault_kind::power_cut_all:
        case fault_kind::copy_host:
        case fault_kind::wall_jump: return begin_machine(f);
        case fault_kind::disk_fails:
        case fault_kind::disk_slow:
        case fault_kind::disk_lies:
        case fault_kind::state_rolled_back:
        case fault_kind::host_restored:
        case fault_kind::state_corrupt:
        case fault_kind::disk_full: return begin_disk(f);
        case fault_kind::pause_replay:
        case fault_kind::slow_promotion:
        case fault_kind::failing_promotion:
        case fault_kind::slow_reload:
        case fault_kind::slow_stop:
        case fault_kind::promote_by_hand:
        case fault_kind::server_quirk:
        case fault_kind::drill:
        case fault_kind::torn_record:
        case fault_kind::damage_wal:
        case fault_kind::repairs_diverge:
        case fault_kind::start_by_hand: return begin_server(f);
        case fault_kind::restore_archives:
        case fault_kind::archive_down:
        case fault_kind::twin_archives:
        case fault_kind::archive_purged: return begin_archive(f);
        case fault_kind::features_ask:
            return each_machine(
                f.a, [&](host& h) { push(happening::feature_asks, now_, h.index, index); });
        case fault_kind::set_lease:
        case fault_kind::set_synchronous:
        case fault_kind::add_node:
        case fault_kind::remove_node:
        case fault_kind::choose_voter:
        case fault_kind::pause_cluster:
        case fault_kind::resume_cluster:
        case fault_kind::resume_by_force:
        case fault_kind::switchover:
        case fault_kind::fence_command:
        case fault_kind::choose_upstream: return begin_people(f);
        case fault_kind::lose_hosts: return lose_hosts(f);
        case fault_kind::drain_node:
        case fault_kind::demote_node:
        case fault_kind::exclude_node:
        case fault_kind::move_node: return set_attribute(f, true);
        case fault_kind::stop_drained: return stop_drained(f);
        case fault_kind::outage: return begin_outage(f);
        case fault_kind::lost_hosts_boot: lost_boot_ = &f; return;
        case fault_kind::far_host:
        case fault_kind::slow_fsync: return slow_down(f);
        case fault_kind::expect_steady: steady_ = true; return;
        case fault_kind::narrow_stream:
            return each_machine(f.a, [&](host& h) {
                h.wal_per_second = static_cast<std::uint64_t>(f.amount) * 1000;
                h.narrow_until = end_of(f);
            });
        case fault_kind::owners_list: return set_owners_list(f.a);
        case fault_kind::expect_commits:
        case fault_kind::expect_copies: return expect(f, true);
        case fault_kind::unlogged_rows: return fill_unlogged(f.amount != 0);
        case fault_kind::count_: return;
    }
}

void world::fault_ends(std::uint32_t index) {
    const fault& f = what_.faults[index];
    if (f.kind == fault_kind::flap_link && fault_on_[index] && !calm_ &&
        now_ < origin_ + f.at + (f.lasts > duration::zero() ? f.lasts : what_.calm_at))
        return flap(index);
    if (!fault_on_[index] || calm_) return;
    fault_on_[index] = false;
    switch (f.kind) {
        case fault_kind::cut_link:
        case fault_kind::cut_one_way:
        case fault_kind::cut_node:
        case fault_kind::partition:
        case fault_kind::cut_stream: return change_links(f, -1);
        case fault_kind::flap_link:
            if (flap_down_[index]) toggle_link(index);
            return;
        case fault_kind::slow_link:
            each_machine(f.a, [&](host& a) {
                each_machine(f.b, [&](host& b) { network_.slow(a.index, b.index, {}); });
            });
            return;
        case fault_kind::storm: network_.storm(0); return;
        case fault_kind::drain_node:
        case fault_kind::demote_node:
        case fault_kind::exclude_node:
        case fault_kind::move_node: return set_attribute(f, false);
        case fault_kind::shut_down: return each_machine(f.a, [this](host& h) { power_down(h); });
        case fault_kind::outage: return end_outage();
        case fault_kind::expect_commits:
        case fault_kind::expect_copies: return expect(f, false);
        case fault_kind::delay_kind: network_.stop_delaying_kinds(); return;
        case fault_kind::pause_daemon:
        case fault_kind::pause_guard:
        case fault_kind::pause_both:
        case fault_kind::hang_postgres:
            each_machine(f.a, [&](host& h) {
                release_stalled(h);
                if (f.kind == fault_kind::hang_postgres) pump_all(h);
            });
            return;
        case fault_kind::pause_replay:
            each_machine(f.a, [&](host& h) {
                h.pg.replayed = h.pg.place.end;
                apply_upstream(h);
            });
            return;
        case fault_kind::state_corrupt:
            each_machine(f.a, [&](host& h) { start_daemon(h); });
            return;
        case fault_kind::slow_stop:
            each_machine(f.a, [&](host& h) { h.pg.slow_stop = false; });
            return;
        default: return;
    }
}

void world::change_links(const fault& f, int by) {
    const auto cut = [&](host& from, host& to) {
        if (from.index != to.index) network_.cut(from.index, to.index, by);
    };
    const auto in_part = [&](const host& h) {
        return ((static_cast<std::uint64_t>(f.amount) >> (h.id - 1)) & 1U) != 0;
    };
    for (host& x : hosts_) {
        for (host& y : hosts_) {
            const bool link = x.id == f.a && y.id == f.b;
            switch (f.kind) {
                case fault_kind::cut_link:
                    if (link) {
                        cut(x, y);
                        cut(y, x);
                    }
                    break;
                case fault_kind::cut_one_way:
                    if (link) cut(x, y);
                    break;
                case fault_kind::cut_node:
                    if ((x.id == f.a) != (y.id == f.a)) cut(x, y);
                    break;
                case fault_kind::partition:
                    if (in_part(x) != in_part(y)) cut(x, y);
                    break;
                case fault_kind::cut_stream:
                    if (link) network_.cut_stream(x.index, y.index, by);
                    break;
                default: break;
            }
        }
    }
}

void world::toggle_link(std::uint32_t index) {
    const fault& f = what_.faults[index];
    const int by = flap_down_[index] ? -1 : 1;
    flap_down_[index] = !flap_down_[index];
    each_machine(f.a, [&](host& a) {
        each_machine(f.b, [&](host& b) {
            if (a.index == b.index) return;
            network_.cut(a.index, b.index, by);
            network_.cut(b.index, a.index, by);
        });
    });
}

// Down and up in turns; fault_ends comes back until its time is over, and ends it when up.
void world::flap(std::uint32_t index) {
    toggle_link(index);
    const duration turn = std::max<duration>(ms(what_.faults[index].amount), milliseconds(20));
    push(happening::fault_ends, now_ + turn / 2 + people_.between({}, turn), 0, index);
}

void world::begin_network(const fault& f, std::uint32_t index) {
    switch (f.kind) {
        case fault_kind::flap_link: return flap(index);
        case fault_kind::slow_link:
            each_machine(f.a, [&](host& a) {
                each_machine(f.b, [&](host& b) {
                    if (a.index != b.index) network_.slow(a.index, b.index, ms(f.amount));
                });
            });
            return;
        case fault_kind::storm: network_.storm(static_cast<unsigned>(f.amount)); return;
        case fault_kind::delay_kind: {
            const host* from = f.a == 0 ? nullptr : machine_of(f.a);
            network_.delay_kind(
                from != nullptr ? std::optional<std::size_t>(from->index) : std::nullopt, f.b,
                ms(f.amount));
            return;
        }
        default: return change_links(f, 1);
    }
}

void world::kill_daemon(host& h, duration back_after) {
    end_daemon(h, h.chance.per_thousand(500));
    if (h.on) push(happening::daemon_starts, now_ + back_after, h.index, 0, h.daemon.serial);
}

void world::begin_process(const fault& f) {
    host* h = machine_of(f.a);
    if (h == nullptr || !h->on) return;
    const auto kill_the_guard = [&] {
        if (!h->guard.alive) return;
        end_guard(*h);
        push(happening::guard_starts, now_ + ms(f.amount), h->index, 0, h->guard.serial);
    };
    const duration end = end_of(f);
    switch (f.kind) {
        case fault_kind::kill_daemon: return kill_daemon(*h, ms(f.amount));
        case fault_kind::stop_daemon: return stop_kindly(*h, ms(f.amount));
        case fault_kind::pause_daemon:
            h->daemon.paused_until = std::max(h->daemon.paused_until, end);
            return;
        case fault_kind::pause_guard:
            h->guard.paused_until = std::max(h->guard.paused_until, end);
            return;
        case fault_kind::pause_both:
            h->daemon.paused_until = std::max(h->daemon.paused_until, end);
            h->guard.paused_until = std::max(h->guard.paused_until, end);
            return;
        case fault_kind::kill_guard: return kill_the_guard();
        case fault_kind::kill_both:
            kill_the_guard();
            return kill_daemon(*h, ms(f.amount) + milliseconds(1));
        case fault_kind::kill_postmaster: return crash_postmaster(*h, ms(f.amount));
        case fault_kind::hang_postgres:
            if (h->pg.runs()) h->pg.hung_until = std::max(h->pg.hung_until, end);
            return;
        case fault_kind::kill_backend: return crash_backend(*h);
        default: return;
    }
}

void world::begin_disk(const fault& f) {
    host* h = machine_of(f.a);
    if (h == nullptr) return;
    disk_room& disk = h->disk;
    const duration end = end_of(f);
    switch (f.kind) {
        case fault_kind::disk_fails: disk.fails_until = std::max(disk.fails_until, end); return;
        case fault_kind::disk_slow:
            disk.slow_until = std::max(disk.slow_until, end);
            disk.slow_by = ms(f.amount);
            return;
        case fault_kind::disk_lies:
            // Power is lost: nothing that is under way reaches the disk.
            end_daemon(*h, false);
            return machine_off(*h, milliseconds(500));
        case fault_kind::state_rolled_back:
            end_daemon(*h, false);
            put_back(*h, now_ - ms(f.amount), false);
            push(happening::daemon_starts, now_ + milliseconds(100), h->index, 0, h->daemon.serial);
            return;
        case fault_kind::host_restored:
            machine_off(*h, milliseconds(500));
            return put_back(*h, now_ - ms(f.amount), true);
        case fault_kind::state_corrupt:
            end_daemon(*h, false);
            disk.corrupt_until = end;
            return;
        case fault_kind::disk_full:
            h->pg.disk_full_until = std::max(h->pg.disk_full_until, end);
            return;
        default: return;
    }
}

void world::begin_server(const fault& f) {
    host* h = machine_of(f.a);
    if (h == nullptr || !h->setup.data || !h->on) return;
    server_model& pg = h->pg;
    const duration end = end_of(f);
    switch (f.kind) {
        case fault_kind::pause_replay:
            if (pg.is == condition::standby)
                pg.replay_paused_until = std::max(pg.replay_paused_until, end);
            return;
        case fault_kind::slow_promotion: pg.slow_promotion = ms(f.amount); return;
        case fault_kind::failing_promotion: pg.failing_promotion = true; return;
        case fault_kind::slow_reload:
            pg.slow_reload_until = std::max(pg.slow_reload_until, end);
            pg.slow_reload_by = ms(f.amount);
            return;
        case fault_kind::slow_stop: pg.slow_stop = true; return;
        case fault_kind::promote_by_hand: return begin_promotion(*h, 0, true);
        case fault_kind::start_by_hand: return boot_server(*h);
        case fault_kind::drill: return begin_drill(*h, f);
        case fault_kind::torn_record: pg.torn = true; return;
        case fault_kind::damage_wal: return damage_wal(*h, f);
        case fault_kind::repairs_diverge:
            (f.amount == 0 ? h->arranged.backups_diverge : h->arranged.repairs_diverge) = true;
            return;
        case fault_kind::server_quirk: return begin_quirk(*h, static_cast<quirk>(f.amount), end);
        default: return;
    }
}

}  // namespace repld::sim
