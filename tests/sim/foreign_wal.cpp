// R26: outside servers' files in the archive, and the daemon's defences against them.
#include <algorithm>

#include "world.hpp"

namespace repld::sim {

namespace {

constexpr duration audit_interval = std::chrono::milliseconds(500);
// For the leader's own state file, and a value that is under way.
constexpr duration time_to_propose = std::chrono::milliseconds(500);

}  // namespace

void world::begin_archive(const fault& f) {
    const timeline_id last = register_.committed()->value.last_timeline();
    if (f.kind == fault_kind::archive_down) {
        archive_.down_until = std::max(archive_.down_until, end_of(f));
    } else if (f.kind == fault_kind::archive_purged) {
        archive_.remove_foreign_above(last);
        if (f.amount != 0) archive_.twins.clear();
    } else {
        const timeline_id number = f.amount == 0 ? archive_.take_foreign() : last;
        if (f.kind == fault_kind::twin_archives && number > 1)
            archive_.twins.insert({number, {now_}});
    }
}

// why_skip_timeline(). Nothing: the archive does not answer.
std::optional<bool> world::is_taken(host& h, const promote_server& t) {
    const bool taken = archive_.has(t.timeline) || archive_.twins.contains(t.timeline);
    const auto& written = h.daemon.core->durable().written;
    h.archiver.could_know =
        taken && t.asks_archive && (archive_is_up() || (written && !written->archived.empty()));
    if (archive_is_up()) return taken;
    return t.archived.empty() && h.archiver.known <= 1 ? std::optional(false) : std::nullopt;
}

void world::audit_archive(host& h) {
    if (h.pg.is != condition::primary) return;
    archiver_room& own = h.archiver;
    archive_observation& found = own.audited;
    const auto& written = h.daemon.core->durable().written;
    found.newest = own.seen.archived.empty() && written ? written->archived : own.seen.archived;
    const timeline_id living = wal_.at(h.pg.place.branch).number;
    const auto twin = archive_.twins.find(living);
    const bool tainted = twin != archive_.twins.end();
    if (archive_is_up() && now_ >= own.audited_at + audit_interval) {
        const std::pair before(found.foreign, found.tainted);
        for (timeline_id next = living + 1; archive_.has(next); ++next)
            found.foreign = std::max(found.foreign, next);
        found.tainted = tainted;
        own.audited_at = now_;
        if (before != std::pair(found.foreign, found.tainted)) own.reported_at = clock(h);
    }
    // For the checkers: the register must have the result once a later round has been answered.
    if ((found.foreign == 0 && !tainted) || !own.reported_at || !holds_lease(h)) return;
    const cluster_state& value = register_.committed()->value;
    if (value.switchover) own.reported_at = clock(h);
    const boot_time sent =
        *h.daemon.core->lease_end() - value.settings.usable(value.settings.lease_duration);
    if (sent < *own.reported_at + time_to_propose || register_.adoptable().size() > 1) return;
    if (found.foreign > value.last_timeline()) archive_.reserved = found.foreign;
    if (tainted && twin->second.since < own.audited_at && !twin->second.published)
        twin->second.published = value.version;
}

void world::avoid_archive(host& h) {
    const cluster_state* known = h.daemon.core->state();
    if (known == nullptr) return;
    if (wal_.at(h.pg.place.branch).number <= known->tainted)
        h.pg.reads_archive = false;
    else if (h.pg.receiver != nothing)
        h.pg.reads_archive = true;
    for (auto& [number, twin] : archive_.twins)
        if (twin.published && known->version >= *twin.published) twin.warned.insert(h.id);
}

// Recovery prefers the archive's copy of a segment, at a start and whenever the stream breaks.
void world::read_archive(host& h) {
    const wal_branch own = wal_.at(h.pg.place.branch);
    const auto twin = archive_.twins.find(own.number);
    if (twin == archive_.twins.end() || !archive_is_up() || !h.pg.reads_archive || own.by_person)
        return;
    const std::string text =
        "replaces its WAL (" + place_text(h.pg.place) + ") with a twin from the archive";
    if (twin->second.warned.contains(h.id)) return find(checker::archive, h.name + " " + text);
    tell(h.name, text);
    close_streams(h);
    h.pg.place.branch = wal_.fork({own.parent, own.fork}, own.number, h.index);
    wal_.at(h.pg.place.branch).by_person = wal_.at(h.pg.place.branch).from_archive = true;
}

// origin_check, for WAL from the archive only: the core's rules have to do without it elsewhere.
void world::compare_wal(host& h) {
    const cluster_state* known = h.daemon.core->state();
    if (known == nullptr || h.pg.receiver != nothing || h.pg.strayed != 0 || known->paused ||
        known->switchover || weak(weakness::wal_not_compared))
        return;
    const host* source = running_primary(known->leader, h);
    if (source == nullptr || wal_.at(source->pg.place.branch).number != known->last_timeline())
        return;
    const wal_position own = wal_.position(h.pg.place);
    if ((wal_.at(h.pg.place.branch).from_archive ||
         wal_.at(source->pg.place.branch).from_archive) &&
        locate(*known, own).is == lineage::relation::on_branch && needs_clone(h, *source))
        h.pg.strayed =
            is_of_another(*known, h.id, own.timeline) ? own.timeline : known->last_timeline();
}

// At a promotion: a member lacks WAL that it has confirmed, and its daemon could not tell yet.
void world::excuse_unnoticed() {
    for (const host& h : hosts_)
        if (wal_.at(h.pg.place.branch).from_archive && h.pg.strayed == 0) loss_accepted_ = true;
}

}  // namespace repld::sim
