// PostgreSQL's archiver, the daemon that tells it of history files, and a restore that goes by
// them.
#include <algorithm>

#include "postgres/format/wal_file.hpp"
#include "world.hpp"

namespace repld::sim {

namespace {

using postgres::archive_state;
using postgres::archive_step;

// Both take longer on real servers; runs stay short.
constexpr duration archiver_interval = std::chrono::milliseconds(100);

postgres::archived_file* file_named(postgres::archiver_view& seen, const std::string& name) {
    const auto at = std::find_if(seen.history.begin(), seen.history.end(),
                                 [&](const auto& file) { return file.name == name; });
    return at == seen.history.end() ? nullptr : &*at;
}

}  // namespace

// Every number up to the new one has a history file in pg_wal. PostgreSQL itself tells its archiver
// of the last one.
void world::begins_to_archive(host& h) {
    archiver_room& own = h.archiver;
    const wal_branch& branch = wal_.at(h.pg.place.branch);
    const timeline_id known = own.known <= wal_.at(branch.parent).number ? own.known : 0;
    own.order = {};
    own.seen = {};
    own.audited.tainted.reset();
    own.reported_at.reset();
    own.seen.timeline = branch.number;
    for (timeline_id number = branch.number; number > 1; --number)
        own.seen.history.push_back(
            {postgres::history_name(number), number == branch.number ? archive_state::ready
                                             : number <= known       ? archive_state::done
                                                                     : archive_state::open});
}

void world::archives(host& h, const entry& e) {
    if (e.serial != h.pg.serial || h.pg.is != condition::primary) return;
    const bool leads = h.daemon.core && now_ >= h.daemon.paused_until && h.daemon.leads;
    // A server that a person promoted is outside of the promises until it leads.
    if (archive_is_up() && (leads || !wal_.at(h.pg.place.branch).by_person)) archiver_works(h);
    if (archive_is_up() && leads && !ended_) keep_archive(h);
    push(happening::archives, now_ + archiver_interval, h.index, 0, h.pg.serial);
}

// The lowest number first, then segments, of which there is always one. It takes nothing behind a
// file that the archive refuses.
void world::archiver_works(host& h) {
    postgres::archiver_view& seen = h.archiver.seen;
    seen.failed_on.clear();
    seen.waiting.clear();
    for (auto file = seen.history.rbegin(); file != seen.history.rend(); ++file) {
        if (file->state != archive_state::ready) continue;
        const timeline_id number = postgres::parse_history_name(file->name).value_or(0);
        branch_id ancestor = 0;
        const bool placeholder = !wal_.find_number(h.pg.place, number, ancestor);
        if (seen.failed_on.empty() && archive_.take(number, placeholder)) {
            file->state = archive_state::done;
            seen.archived = file->name;
            tell(h.name, "archives " + file->name);
            if (archive_.ends_on_placeholder())
                return find(checker::archive, "a restore ends on timeline " +
                                                  std::to_string(archive_.newest()) +
                                                  ", which no server was ever promoted to");
            continue;
        }
        if (seen.failed_on.empty()) seen.failed_on = file->name;
        seen.waiting.push_back(file->name);
    }
    const std::string segment =
        postgres::segment_name({seen.timeline, h.pg.place.end.value >> 24U}, 1U << 24U);
    seen.works = seen.failed_on.empty();
    if (seen.works)
        seen.archived = segment;
    else
        seen.waiting.push_back(segment);
}

void world::keep_archive(host& h) {
    archiver_room& own = h.archiver;
    if (weak(weakness::gaps_not_archived)) return;
    if (weak(weakness::gaps_archived_at_once)) {
        for (auto& file : own.seen.history)
            if (file.state == archive_state::open) file.state = archive_state::ready;
        return;
    }
    const archive_step step = own.order.next(own.seen);
    if (step.what == archive_step::act::nothing) {
        own.known = own.seen.timeline;
        for (host& other : hosts_)
            if (streams_from(other, h.id)) other.archiver.known = own.known;
        return;
    }
    postgres::archived_file* file = file_named(own.seen, step.name);
    if (file == nullptr) return;
    file->state = step.what == archive_step::act::offer      ? archive_state::ready
                  : step.what == archive_step::act::withdraw ? archive_state::open
                                                             : archive_state::done;
}

// R26: the register's promotion takes no number that the archive holds or the server has had.
void world::check_number(const host& h, timeline_id number) {
    bool had = false;
    for (branch_id b = 0; b < wal_.size(); ++b)
        had = had || (wal_.at(b).number == number && wal_.at(b).writer == h.index);
    const bool held = archive_.has(number) && (archive_is_up() || !archive_.is_foreign(number));
    if ((had && !copied_ && !unnoticed_) || held ||
        (h.archiver.could_know && number == h.pg.promotes_to) || number == archive_.reserved)
        find(checker::archive, h.name + " is promoted to timeline " + std::to_string(number) +
                                   (had ? " again" : ", which the archive holds or held"));
}

std::optional<std::string> world::why_not_restorable(const host& leader) const {
    const timeline_id living = wal_.at(leader.pg.place.branch).number;
    if (archive_.newest() == living ||
        (archive_.is_foreign(archive_.newest()) && archive_.newest() > living))
        return std::nullopt;
    // A machine that was paused during its promotion has taken a number of its own, like an outside
    // server.
    for (branch_id b = 0; b < wal_.size() && archive_.newest() > living; ++b)
        if (wal_.at(b).number == archive_.newest() && hosts_[wal_.at(b).writer].woke_promoting)
            return std::nullopt;
    return "a restore ends on timeline " + std::to_string(archive_.newest()) + ", not on " +
           std::to_string(living);
}

}  // namespace repld::sim
