// Rare conditions of a server, each with the fields of the observation that show it.
#include <utility>

#include "world.hpp"

namespace repld::sim {

void world::begin_quirk(host& h, quirk which, duration end) {
    server_model& pg = h.pg;
    switch (which) {
        case quirk::many_subtransactions: pg.overflowed = true; return;
        case quirk::stuck_replay: pg.stuck = pg.is == condition::standby; return;
        case quirk::pinned_timeline:
            // repld takes a setting that survives its restart for one of the command line.
            if (!std::exchange(pg.was_pinned, true)) pg.pinned = pg.is == condition::standby;
            return;
        case quirk::wal_removed: pg.wal_gone_until = end; return;
        case quirk::package_upgrade: pg.deferred_until = end; return;
        case quirk::slow_disk: pg.slow_until = end; return;
        case quirk::borrowed: pg.borrowed_until = end; return;
        case quirk::shut_out: pg.shut_out_until = end; return;
        case quirk::stopped_by_hand:
            if (pg.is != condition::standby) return;
            pg.stopped_by_hand = true;
            return begin_fast_stop(h);
        case quirk::unfit: h.arranged.fit = fitness::unfit; return;
        case quirk::unit_restart:
            if (pg.is != condition::primary) return;
            pg.deferred_until = end;
            pg.keeps_role_until = end + std::chrono::seconds(2);
            return begin_fast_stop(h);
        case quirk::stalled_flush:
            pg.disk_full_until = std::max(pg.disk_full_until, end);
            pg.stalled_since = now_ + std::chrono::seconds(1) - what_.settings.recovery_limit;
            [[fallthrough]];
        case quirk::older_copy:
            // The model keeps its WAL, so P2 would demand commits whose every copy is gone.
            if (pg.is != condition::primary || what_.settings.synchronous > 0) return;
            [[fallthrough]];
        case quirk::delayed:
        case quirk::restores:
        case quirk::stalled_disk:
        case quirk::refused_as_standby:
        case quirk::address_taken: h.quirk_ends[which] = end; return;
        case quirk::cannot_start:
        case quirk::volume_missing:
        case quirk::start_hangs:
            h.quirk_ends[which] = end;
            if (which == quirk::cannot_start && pg.is == condition::primary)
                return begin_fast_stop(h);
            return crash_postmaster(h, {});
        case quirk::count_: return;
    }
}

bool world::has_quirk(const host& h, quirk which) const {
    return !calm_ && h.quirk_ends.contains(which) && now_ < h.quirk_ends.at(which);
}

// Before the part of a look that needs a session.
void world::see_quirks(const host& h, server_observation& seen) const {
    const server_model& pg = h.pg;
    const auto lasts = [this](duration end) { return !calm_ && now_ < end; };
    seen.borrowed = lasts(pg.borrowed_until);
    seen.operation_runs |= seen.borrowed;
    const auto has = [&](quirk q) { return has_quirk(h, q); };
    if (has(quirk::stalled_flush) && pg.writes()) seen.flush_stall = now_ - pg.stalled_since;
    seen.outdated = has(quirk::older_copy);
    if (seen.outdated) seen.system_identifier = h.disk.content.system_identifier;
    seen.holds_pause |= has(quirk::address_taken);
    for (const host& other : hosts_)
        if (has(quirk::refused_as_standby) && other.setup.data && other.id > h.id)
            seen.cannot_follow.insert(other.id);
    seen.without_session = lasts(pg.shut_out_until);
    if (seen.without_session) seen.fault = error_kind::login_rejected;
    seen.cannot_rewind = lasts(pg.wal_gone_until);
    seen.start_deferred = lasts(pg.deferred_until);
    seen.keeps_role = lasts(pg.keeps_role_until);
    for (const host& other : hosts_)
        if (lasts(other.pg.deferred_until)) seen.shutting_down.insert(other.id);
    seen.shut_down_by_person = pg.stopped_by_hand && pg.is == condition::stopped;
    if (lasts(pg.slow_until)) {
        seen.advances = pg.is == condition::starting || pg.is == condition::stopping;
        seen.finds_end = seen.left.has_value();
        seen.left.reset();
        seen.replay_time = pg.slow_until - now_;
        seen.slot_readiness = h.id;
        seen.has_consumers = true;
    }
    if (pg.is != condition::standby) return;
    seen.restores = h.arranged.restores || has(quirk::restores);
    if (has(quirk::delayed)) seen.held_back = "its replay is delayed";
    if (pg.stuck) seen.start_again = "its replay is stuck";
    seen.keeps_timeline = pg.pinned;
    if (pg.upstream == 0 || pg.receiver != nothing) return;
    seen.wal_gone = lasts(pg.wal_gone_until);
    const timeline_id own = wal_.at(pg.place.branch).number;
    for (const host& up : hosts_)
        if (const timeline_id theirs = wal_.at(up.pg.place.branch).number;
            (pg.pinned || seen.wal_gone) && !up.is_copy && up.id == pg.upstream && theirs > own)
            seen.heard_of.push_back(theirs);
}

bool world::quirk_prevents_stream(const host& up, const host& down) const {
    return (!calm_ && now_ < down.pg.wal_gone_until) ||
           (down.pg.pinned && up.pg.place.branch != down.pg.place.branch);
}

}  // namespace repld::sim
