// The daemon's look at its PostgreSQL. A look takes a moment; one from before
// a task began or ended, or before the postmaster died, does not count and is repeated.
#include <algorithm>

#include "decisions.hpp"
#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

constexpr duration quick_interval = milliseconds(40);
constexpr duration hung_look = milliseconds(300);

}  // namespace

void world::look_soon(host& h, duration after) {
    if (!h.setup.data || !h.on || !h.daemon.core) return;
    const duration at = now_ + after;
    if (at >= h.daemon.look_at) return;
    h.daemon.look_at = at;
    push(happening::looks, at, h.index, 0, ++h.daemon.look_serial);
}

void world::looks(host& h, const entry& e) {
    if (e.serial != h.daemon.look_serial || !h.daemon.core) return;
    h.daemon.look_at = never;
    keep_moment(h);
    const duration takes =
        hung(h) ? hung_look : h.chance.between(microseconds(200), microseconds(1500));
    const std::uint32_t slot = sights_.put({look_at(h), h.daemon.changes});
    push(happening::has_seen, now_ + takes, h.index, slot, h.daemon.serial);
}

void world::has_seen(host& h, const entry& e) {
    auto [seen, changes] = sights_.take(e.slot);
    if (e.serial != h.daemon.serial || !h.daemon.core) return;
    if (changes != h.daemon.changes) return look_soon(h, microseconds(100));
    const bool soon = now_ < h.daemon.quick_until || seen.state == server_state::starting ||
                      seen.state == server_state::orphaned;
    look_soon(h, soon ? quick_interval : h.observe_interval);
    if (h.daemon.leads && seen.state == server_state::primary) audit_archive(h);
    seen.archive = h.archiver.audited;
    if (seen.state != server_state::primary) seen.archive.tainted.reset();
    if (kept_.decisions) result_.observed |= fields_set(seen);
    if (const cluster_state* known = h.daemon.core->state();
        seen.state == server_state::standby && seen.position && known != nullptr &&
        is_record_end(seen.position->end) && known->gave_out(seen.position->timeline))
        h.daemon.standby_seen =
            wal_.on_the_way(h.pg.place, std::min(h.pg.place.end, seen.position->end));
    feed(h, server_seen{std::move(seen)});
    if (!h.daemon.core || h.daemon.task.active || h.pg.is != condition::standby || hung(h)) return;
    avoid_archive(h);
    compare_wal(h);
    check_stream_name(h);
}

std::optional<wal_position> world::position_of(host& h) {
    server_model& pg = h.pg;
    if (pg.is == condition::stopped)
        return pg.shut_down && !pg.half_rewound && !h.daemon.leads &&
                       !has_quirk(h, quirk::volume_missing)
                   ? std::optional(wal_.position(pg.place))
                   : std::nullopt;
    if (!pg.position_known) {
        if (weak(weakness::keeps_stop_position) && pg.shutdown_end.end.valid())
            return wal_.position(pg.shutdown_end);
        if (!weak(weakness::position_understated)) return std::nullopt;
        return wal_.position(wal_.on_the_way(pg.place, pg.replayed));
    }
    wal_position p = wal_.position(pg.place);
    if (weak(weakness::position_of_upstream)) p.timeline = std::max(p.timeline, pg.claims);
    return p;
}

server_observation world::look_at(host& h) {
    server_observation seen;
    server_model& pg = h.pg;
    if (hung(h) && pg.runs()) {
        seen.state = server_state::unknown;
        seen.reason = "it does not answer";
        seen.hangs = true;
        return seen;
    }
    if (has_quirk(h, quirk::stalled_disk) && pg.runs()) {
        seen.state = server_state::unknown;
        seen.reason = "it is waiting for its disk";
        seen.stalled = seen.waits_for_disk = true;
        return seen;
    }
    // A server that nobody lets go when its node is removed stays fenced, as the mark demands.
    if (h.arranged.marked && h.drill == nullptr && h.daemon.core &&
        h.daemon.core->durable().in_cluster())
        seen.marked = "this cluster";
    if (pg.lacks_wal && !pg.half_rewound) seen.lacks = wal_.position(pg.place);
    seen.strayed = pg.strayed;
    seen.operation_runs = h.arranged.operation_runs;
    seen.system_identifier = h.arranged.system_identifier;
    if (seen.system_identifier == 0 && h.daemon.core && !has_quirk(h, quirk::volume_missing))
        seen.system_identifier = h.daemon.core->durable().data_identifier();
    seen.fit = h.arranged.fit;
    seen.keeps_unlogged = keeps_unlogged(h);
    seen.holds_pause = h.arranged.holds_pause;
    const cluster_state* known = h.daemon.core ? h.daemon.core->state() : nullptr;
    if ((pg.is == condition::stopped || pg.is == condition::starting) && !h.daemon.leads &&
        known != nullptr && known->leader == h.id && !pg.half_rewound && !pg.needs_source)
        h.daemon.has_left_wal = true;
    if (pg.is == condition::stopped && !h.daemon.leads && !h.daemon.task.active &&
        !pg.needs_source && !has_quirk(h, quirk::volume_missing))
        h.daemon.has_left_wal = true;
    if (pg.writes() || pg.receiver != nothing || pg.half_rewound || pg.skipped_at != never ||
        (has_quirk(h, quirk::volume_missing) && (known == nullptr || known->leader != h.id)))
        h.daemon.has_left_wal = false;
    if (h.daemon.has_left_wal && h.arranged.hands_out_wal) seen.left = wal_.position(pg.place);
    see_quirks(h, seen);
    see_gap(h, seen);
    switch (pg.is) {
        case condition::stopped: seen.position = position_of(h); [[fallthrough]];
        case condition::absent: seen.state = server_state::stopped; return seen;
        case condition::orphaned:
            seen.state = server_state::orphaned;
            seen.reason = "the postmaster has died";
            return seen;
        case condition::starting:
            seen.wants_upstream =
                pg.needs_source || (pg.overflowed && weak(weakness::closed_server_waits));
            seen.state = server_state::starting;
            return seen;
        case condition::stopping: seen.state = server_state::starting; return seen;
        case condition::standby: seen.state = server_state::standby; break;
        case condition::promoting:
        case condition::primary: seen.state = server_state::primary; break;
    }
    seen.position = position_of(h);
    if (!seen.position) seen.position_unknown = "replay has not reached the end of its WAL";
    for (branch_id b = pg.place.branch; b != 0; b = wal_.at(b).parent)
        seen.ancestors.insert(seen.ancestors.begin(),
                              {wal_.at(wal_.at(b).parent).number, wal_.at(b).fork});
    seen.upstream = pg.upstream;
    if (pg.upstream != 0) h.daemon.upstream_seen = pg.upstream;
    seen.streaming = pg.receiver != nothing;
    seen.replays_stream = seen.streaming && pg.replayed == pg.place.end && !pg.foreign && !pg.torn;
    seen.may_have_restored = pg.reads_archive && wal_.at(pg.place.branch).from_archive;
    // R34: the daemon compares the standby's last record with the paused primary's WAL.
    if (pg.is == condition::standby && known != nullptr && known->paused &&
        known->paused->work == 0 && known->leader != h.id) {
        const bool matches = std::ranges::any_of(hosts_, [&](const host& up) {
            return !up.is_copy && up.id == known->leader && up.pg.is == condition::primary &&
                   wal_.contains(up.pg.place, pg.place);
        });
        seen.paused_primary = matches ? wal_match::found : wal_match::awaited;
    }
    if (h.arranged.delayed) seen.held_back = "its replay is delayed";
    seen.cannot_follow.insert(h.arranged.cannot_follow.begin(), h.arranged.cannot_follow.end());
    seen.commits_wait = !pg.names.empty() && !pg.names.owners;
    if (pg.names.owners) seen.owners_needed = pg.names.needed;
    if (pg.is != condition::primary) return seen;
    seen.rule = commit_rule{{}, pg.names.hold ? 0 : pg.names.needed, pg.names.hold};
    for (node_id id = 1; id <= machines_max; ++id)
        if (pg.names.has(id)) seen.rule->standbys.insert(id);
    if (pg.names.owners) seen.rule = commit_rule{.standbys = {}, .owners = true};
    if (!pg.waiting.empty()) seen.longest_commit_wait = now_ - pg.waiting_since;
    for (const std::uint32_t i : pg.senders) {
        const wal_stream& s = streams_[i];
        if (s.live && s.name != 0)
            seen.standbys.push_back({s.name, s.flushed, 1, hosts_[s.down].pg.replayed});
    }
    std::sort(seen.standbys.begin(), seen.standbys.end(),
              [](const auto& a, const auto& b) { return a.id < b.id; });
    return seen;
}

}  // namespace repld::sim
