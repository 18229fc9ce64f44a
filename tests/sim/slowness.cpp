// R53: hosts that are far away or have a slow disk, and what their daemons measure.
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

void world::slow_down(const fault& f) {
    const duration until =
        f.lasts > duration::zero() ? std::min(end_of(f), origin_ + what_.calm_at) : never;
    each_machine(f.a, [&](host& h) {
        slowness& of = f.kind == fault_kind::far_host ? h.round_trip : h.fsync;
        of = {std::chrono::milliseconds(f.amount), until};
    });
}

// A third of the runs have a Pareto tail, where one measurement says little about the next.
duration world::draw_up_to(duration most) {
    if (most == duration::zero()) return most;
    if (what_.seed % 3 == 0) return most / static_cast<int>(1 + pace_chance_.below(12));
    return pace_chance_.between(most * 9 / 10, most);
}

duration world::fsyncs(const host& h, int count) {
    duration all{};
    while (count-- > 0) all += draw_up_to(h.fsync.at(now_));
    return all;
}

duration world::round_trip(const host& a, const host& b) {
    return draw_up_to(std::max(a.round_trip.at(now_), b.round_trip.at(now_)));
}

// As the mesh does: the lower of two samples, and only if it matters.
void world::measure_links(host& h) {
    const duration next = pace_chance_.between(std::chrono::seconds(1), std::chrono::seconds(2));
    push(happening::measures, now_ + next, h.index, 0, h.daemon.serial);
    for (const host& peer : hosts_) {
        if (peer.id == h.id || peer.is_copy || !h.daemon.core) continue;
        if (!peer.daemon.core || !network_.passes(h.index, peer.index) ||
            !network_.passes(peer.index, h.index)) {
            if (h.daemon.linked.erase(peer.id) != 0) feed(h, link_measured{peer.id});
            continue;
        }
        h.daemon.linked.insert(peer.id);
        if (quiet_network_) continue;
        const duration time = what_.delay_max + std::min(round_trip(h, peer), round_trip(h, peer));
        if (std::max(time, h.daemon.core->speeds().round_trip(peer.id)) >= pace::long_link)
            feed(h, link_measured{peer.id, time});
    }
}

void world::check_steady(const host& h, const action& a) {
    if (const auto* task = std::get_if<run_server_task>(&a)) {
        const auto* fence = std::get_if<fence_server>(&task->what);
        if (fence != nullptr && (h.pg.is == condition::primary || h.pg.is == condition::promoting))
            find(checker::availability, h.name + " fences a healthy primary: " + fence->why);
    } else if (const auto* sent = std::get_if<send>(&a)) {
        if (const auto* m = std::get_if<release>(&sent->body)) successor_ = m->successor;
    } else if (const auto* said = std::get_if<note>(&a)) {
        if (said->name == "switchover_undone") find(checker::availability, said->text);
        // Without measurements a slow target looks like a silent one.
        if (said->name == "elected" && successor_ != 0 && successor_ != h.id)
            find(checker::availability, h.name + " overtakes the target of a switchover");
    }
    if (h.guard.firing && h.pg.is == condition::primary)
        find(checker::availability, "the guard of " + h.name + " kills a healthy primary");
}

}  // namespace repld::sim
