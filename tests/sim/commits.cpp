// Clients' commits, and when PostgreSQL acknowledges them: the checkpointer and every walsender go
// by their own copies of synchronous_standby_names (R21).
#include <algorithm>
#include <array>

#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

constexpr std::size_t clients_max = 40;
constexpr duration write_interval_least = microseconds(500);

}  // namespace

void world::client_writes(host& h, const entry& e) {
    server_model& pg = h.pg;
    const bool survivor = now_ < pg.survivor_until && pg.is == condition::stopped;
    if (!survivor && (e.serial != pg.serial || !pg.writes())) return;
    const duration interval = std::max<duration>(what_.write_interval, write_interval_least);
    const duration next = interval / 2 + h.client.between(duration::zero(), interval);
    push(happening::client_writes, now_ + next, h.index, 0, pg.serial);
    // Every client waits for its commit: no more writes.
    if (pg.waiting.size() >= clients_max || now_ < pg.disk_full_until) return;
    if (direction_ != nullptr && !direction_->clients_write) return;
    pg.place.end.value += 100 + h.client.below(1900);
    pump_all(h);
    if (pg.waiting.empty()) pg.waiting_since = now_;
    if (!pg.commits_wait || pg.place.end <= pg.released)
        acknowledge(h, pg.place.end);
    else
        pg.waiting.push_back(pg.place.end);
}

void world::acknowledge(host& h, lsn commit) {
    ++result_.writes;
    check_commit_wait(h);
    check_second_copy(h);
    last_acknowledged_ = now_;
    check_acknowledged(h, commit);
}

void world::release_waiting(host& h, lsn up_to) {
    server_model& pg = h.pg;
    pg.released = std::max(pg.released, up_to);
    while (!ended_ && !pg.waiting.empty() && pg.waiting.front() <= pg.released) {
        const lsn commit = pg.waiting.front();
        pg.waiting.pop_front();
        pg.waiting_since = now_;
        acknowledge(h, commit);
    }
}

// A walsender after each reply of its standby: when its own copy names it, the k'-th best
// of all walsenders that know themselves to be named.
void world::walsender_releases(host& up, const wal_stream& s) {
    if (!up.pg.commits_wait || !s.copy.has(s.name)) return;
    if (up.pg.is != condition::primary && up.pg.is != condition::stopping) return;
    std::array<lsn, machines_max> flushed{};
    std::size_t count = 0;
    for (const std::uint32_t i : up.pg.senders) {
        const wal_stream& other = streams_[i];
        if (other.live && other.copy.has(other.name) && other.flushed.valid() &&
            count < flushed.size())
            flushed[count++] = up.arranged.remote_apply
                                   ? std::min(other.flushed, hosts_[other.down].pg.replayed)
                                   : other.flushed;
    }
    if (count < s.copy.needed) return;
    const auto nth = flushed.begin() + (s.copy.needed - 1);
    std::nth_element(flushed.begin(), nth, flushed.begin() + static_cast<std::ptrdiff_t>(count),
                     [](lsn a, lsn b) { return a > b; });
    release_waiting(up, *nth);
}

void world::set_names(host& h, const names_setting& names) {
    h.pg.names = names;
    reload(h);
}

void world::set_owners_list(node_id standby) {
    for (host& h : hosts_) {
        if (h.pg.is != condition::primary) continue;
        h.pg.owners_list = setting_of({{standby}, 1});
        h.pg.owners_list.owners = true;
        set_names(h, h.pg.owners_list);
    }
}

// Each process reads the files at a moment of its own.
void world::reload(host& h) {
    server_model& pg = h.pg;
    if (!pg.runs()) return;
    ++pg.settings_version;
    const auto when = [&] {
        duration takes = h.chance.between(microseconds(300), milliseconds(8));
        if (now_ < pg.slow_reload_until)
            takes += h.chance.between(duration::zero(), pg.slow_reload_by);
        return now_ + takes;
    };
    push(happening::reads_settings, when(), h.index, nothing, pg.serial);
    for (const std::uint32_t s : pg.senders)
        push(happening::reads_settings, when(), h.index, s, streams_[s].serial);
}

void world::reads_settings(host& h, const entry& e) {
    server_model& pg = h.pg;
    if (e.slot == nothing) {
        if (e.serial == pg.serial && pg.runs()) checkpointer_reads(h);
        return;
    }
    wal_stream& s = streams_[e.slot];
    if (!s.live || s.serial != e.serial || s.up != h.index) return;
    s.copy = pg.names;
    s.settings_seen = pg.settings_version;
    walsender_releases(h, s);
    check_sync_set();
}

// It decides for all backends whether commits wait at all; '' lets those that wait go, as
// acknowledged.
void world::checkpointer_reads(host& h) {
    server_model& pg = h.pg;
    pg.checkpointer_seen = pg.settings_version;
    const bool before = pg.commits_wait;
    pg.commits_wait = !pg.names.empty();
    if (pg.commits_wait) return;
    if (before && pg.is == condition::primary) release_waiting(h, pg.place.end);
    check_sync_set();
}

}  // namespace repld::sim
