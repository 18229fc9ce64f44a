// WAL from an upstream to its standbys: the allowed connections, and one piece under way at a time.
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

constexpr int login_trips = 8;
constexpr std::uint64_t pieces_per_second = 50;  // on a narrow link
constexpr duration retry_interval = milliseconds(300);
constexpr duration resend_interval = milliseconds(100);

}  // namespace

duration world::sender_timeout() const {
    return direction_ != nullptr ? direction_->wal_sender_timeout : usual_sender_timeout;
}

bool world::wal_linked(const host& a, const host& b) const {
    return a.on && b.on && network_.wal_passes(a.index, b.index);
}

duration world::stream_delay(const host& from, const host& to) {
    return network_.wal_delay(from.index, to.index, quiet_network_) + round_trip(from, to) / 2;
}

void world::connect_later(host& h, duration after) {
    push(happening::connects, now_ + after, h.index, 0, ++h.pg.connect_serial);
}

// The checks of the handshake of real servers, and no more: the number of the timeline must be in
// the upstream's history and the standby's own WAL must not go beyond where the upstream left it.
// That a branch of the same number may be another one goes unnoticed (R26).
bool world::can_follow(const host& up, host& down) {
    const wal_place& theirs = up.pg.place;
    wal_place& own = down.pg.place;
    if (wal_.contains(theirs, own)) return true;
    // Recovery rejects the first record after an outside server's.
    if (wal_.at(own.branch).from_archive || wal_.at(theirs.branch).from_archive) return false;
    branch_id same = 0;
    if (!wal_.find_number(theirs, wal_.at(own.branch).number, same)) return false;
    const lsn there = wal_.part_of(theirs, same);
    if (same == own.branch) {
        // The upstream is behind on the very branch: connected, and waits. Beyond a fork: refused.
        return same == theirs.branch;
    }
    if (own.end > there && same != theirs.branch) return false;
    down.pg.foreign = true;
    tell(down.name, "streams foreign WAL of n" + std::to_string(up.id) + ": two branches bear " +
                        std::to_string(wal_.at(same).number));
    // It has kept its upstream, which was cloned before this node's daemon could act.
    if (!copied_ && down.pg.stranger != up.id)
        find(checker::p2_lost_write, down.name + " overwrites its WAL (" + place_text(own) +
                                         ") with that of another branch of "
                                         "the same number of n" +
                                         std::to_string(up.id) + " (" + place_text(theirs) + ")");
    return true;
}

void world::connects(host& h, const entry& e) {
    server_model& pg = h.pg;
    if (e.serial != pg.connect_serial || pg.is != condition::standby || pg.upstream == 0 ||
        pg.receiver != nothing)
        return;
    read_archive(h);
    host* up = nullptr;
    each_machine(pg.upstream, [&](host& candidate) {
        if (up == nullptr && candidate.index != h.index && candidate.pg.serves() &&
            candidate.pg.is != condition::stopping && !hung(candidate) &&
            now_ >= candidate.paused_until && now_ >= candidate.suspended_until &&
            wal_linked(h, candidate))
            up = &candidate;
    });
    const auto taken = [&](const host& upstream) {
        // A replication slot has one walsender; the one before may not have noticed its end yet.
        return std::any_of(
            upstream.pg.senders.begin(), upstream.pg.senders.end(),
            [&](std::uint32_t s) { return streams_[s].live && streams_[s].name == h.id; });
    };
    if (up == nullptr || now_ < pg.disk_full_until || quirk_prevents_stream(*up, h) ||
        !can_follow(*up, h) || (pg.under_own_name && taken(*up))) {
        if (!ended_) connect_later(h, retry_interval);
        return;
    }
    std::uint32_t index = nothing;
    if (free_streams_.empty()) {
        index = static_cast<std::uint32_t>(streams_.size());
        streams_.emplace_back();
    } else {
        index = free_streams_.back();
        free_streams_.pop_back();
    }
    wal_stream& s = streams_[index];
    const std::uint32_t serial = s.serial + 1;
    s = wal_stream{};
    s.serial = serial;
    s.live = true;
    s.up = up->index;
    s.down = h.index;
    s.name = pg.under_own_name || weak(weakness::catch_up_counts) ? h.id : 0;
    s.copy = up->pg.names;
    s.settings_seen = up->pg.settings_version;
    s.flushed = wal_.contains(up->pg.place, pg.place) ? pg.place.end : lsn{};
    pg.overflowed = false;
    pg.receiver = index;
    up->pg.senders.push_back(index);
    if (weak(weakness::position_of_upstream)) pg.claims = wal_.at(up->pg.place.branch).number;
    // A standby says where it stands as soon as it is connected, and its commits count from then.
    walsender_releases(*up, s);
    pump(index);
}

void world::pump_all(host& up) {
    for (const std::uint32_t s : up.pg.senders) pump(s);
}

void world::pump(std::uint32_t index) {
    wal_stream& s = streams_[index];
    if (!s.live || s.under_way) return;
    const host& up = hosts_[s.up];
    if (hung(up)) return;  // it goes on when the server does
    const host& down = hosts_[s.down];
    if (!wal_.contains(up.pg.place, down.pg.place)) return;  // the upstream is behind
    const wal_place from = s.skips ? s.piece : down.pg.place;
    wal_place next = wal_.next_piece(up.pg.place, from);
    if (next == from) return;
    duration takes = stream_delay(up, down);
    if (!calm_ && now_ < down.narrow_until && next.branch == from.branch) {
        const std::uint64_t bytes =
            std::min(next.end.value - from.end.value, down.wal_per_second / pieces_per_second);
        next.end.value = from.end.value + bytes;
        takes = std::max<duration>(takes, microseconds(bytes * 1000000 / down.wal_per_second));
    }
    s.piece = next;
    s.under_way = true;
    push(happening::stream_data, now_ + takes, s.down, index, s.serial);
}

void world::stream_data(const entry& e) {
    wal_stream& s = streams_[e.slot];
    if (!s.live || s.serial != e.serial) return;
    host& up = hosts_[s.up];
    host& down = hosts_[s.down];
    const bool up_stands = now_ < up.paused_until || now_ < up.suspended_until;
    if (!wal_linked(up, down) || up_stands) {
        // TCP sends again until somebody gives up.
        if (s.unreachable_since == never) s.unreachable_since = now_;
        if (now_ - s.unreachable_since > sender_timeout()) return close_stream(e.slot);
        push(happening::stream_data, now_ + resend_interval, s.down, e.slot, s.serial);
        return;
    }
    s.unreachable_since = never;
    if (now_ < down.pg.disk_full_until) return close_stream(e.slot);
    s.under_way = false;
    server_model& pg = down.pg;
    s.skips = pg.torn && s.piece.branch != pg.place.branch;
    if (!s.skips) {
        pg.place = s.piece;
    } else if (pg.skipped_at == never) {
        tell(down.name, "receives WAL beyond a gap");
        pg.skipped_at = now_;
    }
    if (wal_.at(pg.place.branch).by_person) pg.stranger = up.id;
    pg.claims = std::max(pg.claims, wal_.at(pg.place.branch).number);
    if (now_ >= pg.replay_paused_until && pg.position_known) pg.replayed = pg.place.end;
    if (up.pg.commits_wait) {
        // Replies are read in the order in which they were sent.
        s.last_reply = std::max(s.last_reply, now_ + stream_delay(down, up));
        push(happening::stream_reply, s.last_reply, s.up, replies_.put({e.slot, s.piece.end}),
             s.serial);
    } else {
        s.flushed = s.piece.end;
    }
    pump(e.slot);
    pump_all(down);
}

void world::stream_reply(const entry& e) {
    const auto [index, flushed] = replies_.take(e.slot);
    wal_stream& s = streams_[index];
    if (!s.live || s.serial != e.serial) return;
    host& up = hosts_[s.up];
    if (!wal_linked(up, hosts_[s.down])) {
        if (s.unreachable_since == never) s.unreachable_since = now_;
        if (now_ - s.unreachable_since > sender_timeout()) return close_stream(index);
        push(happening::stream_reply, now_ + resend_interval, s.up, replies_.put({index, flushed}),
             s.serial);
        return;
    }
    s.flushed = std::max(s.flushed, flushed);
    walsender_releases(up, s);
}

void world::close_stream(std::uint32_t index) {
    wal_stream& s = streams_[index];
    if (!s.live) return;
    s.live = false;
    ++s.serial;
    free_streams_.push_back(index);
    host& up = hosts_[s.up];
    host& down = hosts_[s.down];
    std::erase(up.pg.senders, index);
    if (down.pg.receiver == index) {
        down.pg.receiver = nothing;
        if (down.pg.is == condition::standby && down.pg.upstream != 0)
            connect_later(down, down.chance.between(milliseconds(5), retry_interval));
    }
}

void world::close_streams(host& h) {
    const std::vector<std::uint32_t> senders = h.pg.senders;
    for (const std::uint32_t s : senders) close_stream(s);
    if (h.pg.receiver != nothing) close_stream(h.pg.receiver);
}

// The machine is gone without a word: the other side notices late.
void world::break_streams_later(host& h) {
    const auto later = [&](std::uint32_t s) {
        push(happening::stream_breaks,
             now_ + wal_chance_.between(milliseconds(200), milliseconds(2500)), h.index, s,
             streams_[s].serial);
    };
    for (const std::uint32_t s : h.pg.senders) later(s);
    if (h.pg.receiver != nothing) later(h.pg.receiver);
}

void world::end_receiver(host& h) {
    if (h.pg.receiver != nothing) close_stream(h.pg.receiver);
}

bool world::streams_from(const host& h, node_id upstream) const {
    if (h.pg.is != condition::standby || h.pg.receiver == nothing) return false;
    const wal_stream& s = streams_[h.pg.receiver];
    return s.live && hosts_[s.up].id == upstream;
}

// ALTER SYSTEM SET primary_conninfo and a reload.
void world::change_upstream(host& h, node_id upstream, bool under_own_name) {
    h.pg.upstream = upstream;
    h.pg.under_own_name = under_own_name;
    h.pg.stranger = 0;
    apply_upstream(h);
}

// The startup process carries a changed setting out when it next waits for WAL: with replay paused
// it does not, and the walreceiver goes on (R14).
void world::apply_upstream(host& h) {
    server_model& pg = h.pg;
    if (pg.is != condition::standby || now_ < pg.replay_paused_until) return;
    if (pg.receiver != nothing) {
        const wal_stream& s = streams_[pg.receiver];
        const bool named = s.name == h.id;
        if (hosts_[s.up].id == pg.upstream &&
            (named == pg.under_own_name || weak(weakness::catch_up_counts)))
            return;
        end_receiver(h);
    }
    ++pg.connect_serial;
    if (const host* up = machine_of(pg.upstream))
        connect_later(h, h.chance.between(milliseconds(3), milliseconds(20)) +
                             login_trips * round_trip(h, *up));
}

}  // namespace repld::sim
