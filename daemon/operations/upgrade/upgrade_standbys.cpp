// Lets the standbys keep their own files. They need the end of the old primary, and a copy of the
// new files from before the new server starts. If one of these is missing, they are cloned.
#include "operations/upgrade/major_upgrade.hpp"
#include "platform/boottime.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/wal_salvage.hpp"
#include "postgres/upgrade/first_slots.hpp"
#include "postgres/upgrade/seeded_copy.hpp"
#include "postgres/upgrade/upgrade_seed.hpp"
#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration old_end_limit = std::chrono::seconds(10);
constexpr duration first_slots_limit = std::chrono::seconds(60);
// Nobody can write meanwhile.
constexpr duration seed_limit = std::chrono::seconds(10);
constexpr duration seed_end_limit = seed_limit + std::chrono::seconds(5);

std::vector<std::string> slots_of_standbys(const local_node& here) {
    std::vector<std::string> names;
    for (const member& m : here.state()->members)
        if (m.role == node_role::data && m.id != here.id())
            names.push_back(postgres::slot_name(m.id));
    return names;
}

duration wall_clock_offset() {
    return platform::realtime_since_epoch() - platform::boot_now().time_since_epoch();
}

}  // namespace

void major_upgrade::tell_clones(const error& why) {
    here_.log.warning("the standbys will be cloned, and not link their files: " + to_string(why));
}

// Call this before pg_upgrade starts that server again, which writes WAL of its own.
task<void> major_upgrade::note_old_end() {
    old_end_.reset();
    if (slots_of_standbys(here_).empty()) co_return;
    const auto control = co_await postgres::read_control_data(
        here_.server->server().settings().bin_directory, journal_->old, old_end_limit);
    if (!control) co_return tell_clones(control.error());
    const stopped_server seen = postgres::stopped_server_of(*control);
    using old_end = std::pair<stopped_server, postgres::file_moment>;
    std::function<result<old_end>()> search =
        [old = journal_->old, seen, size = control->wal_segment_size]() -> result<old_end> {
        const auto end = postgres::find_end_of_wal(old, seen.checkpoint, size);
        if (!end) return end.error();
        const auto moment = postgres::stopped_at(old);
        if (!moment) return moment.error();
        old_end both(seen, *moment);
        both.first.end = end->end;
        return both;
    };
    const auto found = co_await here_.server->server().read_disk(std::move(search), old_end_limit);
    if (!found) co_return tell_clones(found.error());
    old_end_ = *found;
    old_end_clock_ = wall_clock_offset();
}

task<result<void>> major_upgrade::seed_standbys() {
    if (!old_end_) co_return result<void>();
    if (clock_was_set(old_end_clock_, wall_clock_offset())) {
        tell_clones({errc::refused, "the clock of this host was set during the upgrade"});
        co_return result<void>();
    }
    doing_ = "keeps a copy for the standbys";
    std::vector<std::string> names = slots_of_standbys(here_);
    postgres::disk_runner disk = disk_of_server();
    const auto redo = co_await postgres::make_first_slots(
        journal_->programs, growing(), std::move(names), std::move(disk), first_slots_limit);
    // Otherwise the data may not be in order, and must not win.
    if (!redo && redo.error().code != errc::refused) co_return redo.error();
    if (!redo) {
        tell_clones(redo.error());
        co_return result<void>();
    }
    const postgres::seed_head head{journal_->system_identifier, journal_->timeline, *redo,
                                   old_end_->first};
    const boot_time until = platform::boot_now() + seed_limit;
    std::function<result<void>()> write = [head, until, place = journal_->place,
                                           old = journal_->old, stopped = old_end_->second] {
        return postgres::write_seed(place, old, stopped, head, until);
    };
    const auto written = co_await here_.server->server().on_disk(std::move(write), seed_end_limit);
    // Its writer gives up much earlier, so the disk hangs: the next steps would hang, too.
    if (!written && written.error().code == errc::timed_out) co_return written;
    if (!written) tell_clones(written.error());
    co_return result<void>();
}

}  // namespace repld
