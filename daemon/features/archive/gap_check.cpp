#include "features/archive/gap_check.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <limits>
#include <utility>

#include "async/delay.hpp"
#include "node/damage_record.hpp"
#include "platform/boottime.hpp"
#include "policy/advice.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/segment_check.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using api::archive_verdict;
using postgres::archive_state;

constexpr duration gap_step_limit = 10s;
constexpr duration gap_pause_min = 2s;
constexpr duration gap_pause_max = 30s;
// A gap may stay until it expires, and each check of it downloads segments.
constexpr duration old_gap_after = 1h;
constexpr duration old_gap_pause = 5min;
constexpr duration fill_poll_interval = 50ms;
constexpr duration wal_kept_for = 5min;
constexpr postgres::segment_number search_depth = 2000;
constexpr duration last_command_time = 8s;

result<archived_copy> judge_archived(const fs::path& own, std::uint64_t size, const fs::path& got) {
    std::error_code failed;
    const auto segment = postgres::parse_segment_name(own.filename().string(), size);
    if (!segment) return fs::exists(own, failed) ? compare_copies(own, got) : archived_copy::same;
    const std::uintmax_t bytes = fs::file_size(got, failed);
    if (failed) return archived_copy::unknown;
    if (bytes < size) return archived_copy::half;
    const auto is_valid = [&](const fs::path& file) {
        const postgres::segment_contents found = postgres::check_segment(file);
        return found.complete && found.start == postgres::segment_start(segment->number, size);
    };
    if (is_valid(own)) return compare_copies(own, got);
    return is_valid(got) ? archived_copy::same : archived_copy::other;
}

result<bool> has_unarchived_history(const fs::path& data, timeline_id last) {
    return std::ranges::any_of(postgres::history_to_archive(data, last),
                               [](const auto& file) { return file.state != archive_state::done; });
}

// Without a restore_command, only an attempt shows whether the segments that passed during a change
// of archive_command are in the archive.
api::segment_set segments_to_refill(const api::archive_ledger& ledger, bool can_fetch) {
    api::segment_set found = ledger.dropped;
    for (const api::segment_range& range : ledger.unverified)
        if (!can_fetch && range.timeline == ledger.waiting.timeline) add_segments(found, range);
    return found;
}

// The first number of that timeline from `from` on, or the highest possible one.
postgres::segment_number next_in(const api::segment_set& set, postgres::wal_segment from) {
    for (const api::segment_range& range : set)
        if (range.timeline == from.timeline && range.end > from.number)
            return std::max(range.begin, from.number);
    return std::numeric_limits<postgres::segment_number>::max();
}

}  // namespace

gap_check::gap_check(const node_services& node, archive_keeper& keeper, recovery_path path)
    : node_(node),
      keeper_(keeper),
      server_(node.server->instance()),
      path_(std::move(path)),
      earlier_(keeper.store().now().own),
      begun_(platform::boot_now()),
      active_at_(begun_) {}

bool gap_check::is_current() const {
    return !node_.host.stopped() && keeper_.archiver().serves_writes() &&
           node_.server->last().timeline == timeline() && ledger().waiting.timeline == timeline();
}

bool gap_check::has_work() const {
    const auto& suspects = ledger().suspects;
    return !ledger().unverified.empty() || !ledger().unreported.empty() ||
           (ledger().verified_from == 0 && keeper_.is_readable()) ||
           (!suspects.empty() && postgres::timeline_of_file(suspects.begin()->first) < timeline());
}

bool gap_check::is_acknowledged(timeline_id of) const {
    const cluster_state* const state = node_.cluster.state();
    return state != nullptr && of < state->settings.gap_acknowledged;
}

// An operator who gives a running primary a command that stores nothing may need the disk space.
bool gap_check::needs_wal() const {
    const boot_time now = platform::boot_now();
    const api::segment_range own = path_.legs().back();
    if (ledger().discards)
        return has_segment(ledger().dropped, {own.timeline, own.begin}) &&
               now < begun_ + archive_correction_time;
    return (!command_.empty() || !ledger().dropped.empty()) && now < active_at_ + wal_kept_for;
}

bool gap_check::is_listed(const std::string& file) const {
    const auto segment = postgres::parse_segment_name(file, path_.segment_size());
    return ledger().suspects.contains(file) ||
           (segment && has_segment(ledger().unverified, *segment));
}

void gap_check::record_damage() {
    damage_record& record = node_.events.damage;
    constexpr auto hole = api::damage_kind::archive_hole;
    const auto& broken = ledger().broken;
    if (broken && !is_acknowledged(postgres::timeline_of_file(broken->file))) {
        api::damage_entry entry;
        entry.kind = hole;
        entry.subject = broken->file;
        entry.timeline = postgres::timeline_of_file(broken->file);
        entry.text = broken->text;
        entry.hint = broken->hint;
        record.raise(std::move(entry));
    }
    if (node_.cluster.state() == nullptr) return;
    for (const api::damage_entry& open : open_archive_damage(record, *node_.cluster.state())) {
        const std::string& file = open.subject;
        if (open.kind != hole) continue;
        const bool is_new = recorded_.insert(file).second;
        if (is_listed(file) || (broken && broken->file == file)) continue;
        const auto segment = postgres::parse_segment_name(file, path_.segment_size());
        // A ledger that was lost or out of date proves nothing.
        if (!is_new || !path_.includes(file)) {
            record.repair(hole, file);
            recorded_.erase(file);
        } else if (segment) {
            path_.add_to(ledger().unverified, segment->number, segment->number + 1);
            if (!broken)
                ledger().broken = archive_verdict{archive_verdict::no, open.text, open.hint, file};
        } else {
            ledger().suspects.emplace(file, 0);
        }
    }
}

fs::path gap_check::in_wal(const std::string& name) const {
    return server_.settings().data_directory / "pg_wal" / name;
}

std::optional<api::archive_status> gap_check::status_of_writer(timeline_id of) const {
    if (of == earlier_.timeline)
        return api::archive_status{earlier_, earlier_.begin < earlier_.end};
    if (node_.cluster.state() == nullptr) return std::nullopt;
    for (const member& m : node_.cluster.state()->members) {
        const node_status* const status = node_.peers.status(m.id);
        if (status == nullptr || !status->archive || status->archive->own.timeline != of) continue;
        // Right after a handover its last command may still be running.
        const bool archives = (status->archive->advancing && !status->shutting_down) ||
                              platform::boot_now() < begun_ + last_command_time;
        return api::archive_status{status->archive->own,
                                   archives && node_.peers.is_linked(m.id) && !status->leads};
    }
    return std::nullopt;
}

std::string advise_new_timeline(const node_services& node) {
    const auto data_nodes =
        std::ranges::count(node.cluster.state()->members, node_role::data, &member::role);
    return advise(node.cluster, node.peers,
                  data_nodes > 1 ? api::propose("standby switchover", "For a new timeline")
                                 : api::propose("node service --action restart --failover",
                                                "For a new timeline", node.host.config.node.name));
}

// gap_acknowledged covers earlier timelines only, or it would hide the gaps that are still to come.
std::string gap_check::remedy(std::string_view repair, const std::string& file) const {
    if (postgres::timeline_of_file(file) == timeline())
        return fmt::format(
            "{} Otherwise take a new base backup: the warning ends when the older WAL expires. To "
            "end it sooner, start a new timeline before the backup, and then run \"replctl "
            "cluster settings gap_acknowledged {}\". {}",
            repair, timeline() + 1, advise_new_timeline(node_));
    return fmt::format(
        "{} Otherwise take a new base backup, and then run \"replctl cluster settings "
        "gap_acknowledged {}\".",
        repair, timeline());
}

archive_verdict gap_check::missing(const std::string& name, const char* evidence) const {
    const char* const repair =
        postgres::timeline_of_file(name) == timeline()
            ? "Once archive_command works, repld archives the file if a member still has it."
            : "If the former primary can return, start it: it archives the rest of its WAL.";
    return {archive_verdict::no,
            fmt::format(R"(a restore would stop at a gap in the archive: "{}" {})", name, evidence),
            remedy(repair, name), name};
}

std::optional<archive_verdict> gap_check::verdict() const {
    const auto& broken = ledger().broken;
    if (broken && !is_acknowledged(postgres::timeline_of_file(broken->file))) return broken;
    if (!has_work()) return std::nullopt;
    archive_verdict open{archive_verdict::unknown,
                         "the archive has not been checked since the last promotion"};
    for (const api::segment_range& range : ledger().unverified) {
        if (is_acknowledged(range.timeline) ||
            (blind_ && has_segment(reported_, {range.timeline, range.end - 1})))
            continue;
        auto first = range.begin;
        while (queued_.contains(path_.name(first)) && queued_.contains(path_.name(first + 1)))
            ++first;
        open.file = path_.name(first);
        const bool is_late = platform::boot_now() >= active_at_ + archive_silent_for;
        const auto writer = status_of_writer(range.timeline);
        if (range.timeline == timeline()) {
            open.text = fmt::format(
                R"(the WAL from "{}" on is not verified yet: archive_command was not working )"
                "at the time",
                open.file);
            if (is_late && blind_ && first < sent_)
                open.hint = "Make sure that restore_command can read the archive on the primary.";
        } else if (!blind_ || (writer && writer->advancing)) {
            open.text = fmt::format(
                R"(a former primary's WAL is still being archived, from "{}" on; until then a )"
                "restore may stop there",
                open.file);
            if (is_late || !ledger().overdue.empty() || range.end - range.begin > 2)
                open.hint = "This ends by itself. Until then, do not re-clone or remove a node.";
        } else {
            open.text = fmt::format(
                R"(the archive may have a gap at "{}", which the former primary has not reported )"
                "as archived; restore_command {}",
                open.file, command_.empty() ? "is not set" : "cannot read the archive");
            if (is_late)
                open.hint = remedy("Set a working restore_command, or start that node.", open.file);
        }
        break;
    }
    return open;
}

void gap_check::settle(api::segment_range range) {
    remove_segments(ledger().unverified, range);
    remove_segments(ledger().overdue, range);
    remove_segments(ledger().dropped, range);
}

// A report is no evidence for a segment that went to a command that stores nothing, or that the
// archive has been found to lack since this primary's archiver reported it.
void gap_check::settle_reported(api::segment_range range) {
    api::segment_set trusted;
    add_segments(trusted, range);
    for (const api::segment_range& dropped : ledger().dropped) remove_segments(trusted, dropped);
    if (const auto& broken = ledger().broken; broken && !queued_.contains(broken->file))
        if (const auto gap = postgres::parse_segment_name(broken->file, path_.segment_size());
            gap && gap->timeline == timeline())
            remove_segments(trusted, {gap->timeline, gap->number, gap->number + 1});
    for (const api::segment_range& each : trusted) settle(each);
}

void gap_check::drop_acknowledged() {
    for (const api::segment_range& leg : path_.legs())
        if (is_acknowledged(leg.timeline)) settle(leg);
    std::erase_if(ledger().unreported,
                  [this](auto fork) { return is_acknowledged(path_.segment(fork - 1).timeline); });
    std::erase_if(ledger().suspects, [this](const auto& each) {
        return is_acknowledged(postgres::timeline_of_file(each.first));
    });
}

void gap_check::forget_repaired() {
    if (auto& broken = ledger().broken; broken && !is_listed(broken->file)) broken.reset();
}

// A "no" that the archive itself has given stands until it answers again.
void gap_check::rely_on_reports() {
    blind_ = true;
    if (!needs_wal()) drop_acknowledged();
    if (!command_.empty() && (ledger().broken || needs_wal())) return;
    for (const api::segment_range& range : reported_) settle_reported(range);
    if (command_.empty()) {
        settle_reported(path_.legs().back());
        if (!std::exchange(ledger().unreported, {}).empty()) ledger().verified_from = 0;
        std::erase_if(ledger().suspects, [](const auto& each) { return each.second == 0; });
    }
    forget_repaired();
    auto& broken = ledger().broken;
    if (!broken && !ledger().dropped.empty())
        broken = missing(path_.name(ledger().dropped.front().begin),
                         "was not stored, and no member has a valid copy");
    if (broken || ledger().overdue.empty() || !command_.empty()) return;
    const api::segment_range first = ledger().overdue.front();
    if (const auto writer = status_of_writer(first.timeline); !writer || !writer->advancing)
        broken = missing(path_.name(first.end - 1),
                         "was in the former primary's backlog when it last reported");
}

// Nothing can be filled while archive_command stores nothing. An operator who acknowledges that has
// given up the archive.
void gap_check::await_correction() {
    active_at_ = platform::boot_now();
    due_ = refill_due_ = {};
    queued_.clear();
    const api::segment_set dropped = ledger().dropped;
    if (!dropped.empty() && is_acknowledged(dropped.front().timeline)) {
        ledger().in_use = false;
        settle(path_.legs().back());
    }
    drop_acknowledged();
    forget_repaired();
    if (ledger().broken || ledger().dropped.empty()) return;
    const std::string name = path_.name(ledger().dropped.front().begin);
    ledger().broken = missing(name, "went to an archive_command that stores nothing");
    ledger().broken->hint = remedy(
        "Correct archive_command on every data node; repld then archives the WAL that a member "
        "still has.",
        name);
}

task<void> gap_check::run() {
    if (!has_work()) co_return ledger().broken.reset();
    if (ledger().discards) co_return await_correction();
    command_ = co_await keeper_.archiver().restore_command();
    earlier_.begin = co_await keeper_.store().first_unarchived(earlier_);
    const std::string next =
        postgres::segment_name({earlier_.timeline, earlier_.begin}, path_.segment_size());
    const bool waits = co_await is_queued(next);
    earlier_.end = earlier_.begin + (waits && keeper_.archiver().facts().failed_on != next ? 1 : 0);
    api::segment_set reported;
    for (const api::segment_range& leg : path_.legs())
        if (const auto writer = status_of_writer(leg.timeline);
            writer && leg.timeline != timeline())
            add_segments(reported, {leg.timeline, 0, writer->own.begin});
    if (std::exchange(reported_, reported) != reported) {
        due_ = active_at_ = reported_at_ = platform::boot_now();
        pause_ = {};
    }
    if (!is_current()) co_return;
    for (const api::segment_range& range : ledger().unverified) {
        const auto sent = std::min(range.end, ledger().waiting.begin);
        if (range.timeline != timeline() || sent <= std::max(sent_, range.begin)) continue;
        sent_ = sent;
        due_ = active_at_ = platform::boot_now();
        pause_ = {};
    }
    const bool refilled = co_await refill_dropped();
    if (!refilled) co_return;
    if (command_.empty() || !keeper_.is_readable()) co_return rely_on_reports();
    if (ledger().verified_from == 0) list_forks(ledger(), path_);
    const bool is_accepted =
        found_.broken && is_acknowledged(postgres::timeline_of_file(found_.broken->file));
    if (platform::boot_now() < due_ && !is_accepted) co_return;
    blind_ = found_.unanswered;
    found_ = {};
    const api::archive_ledger listed = ledger();
    for (const postgres::segment_number fork : listed.unreported) co_await search_before(fork);
    for (const auto& [name, wrong] : listed.suspects)
        if (postgres::timeline_of_file(name) < timeline()) co_await check_suspect(name, wrong);
    const api::segment_set ranges = ledger().unverified;
    for (const api::segment_range& range : ranges) co_await check_range(range);
    pause_ = std::clamp(2 * pause_, gap_pause_min, gap_pause_max);
    if (found_.broken && platform::boot_now() >= active_at_ + old_gap_after) pause_ = old_gap_pause;
    due_ = platform::boot_now() + pause_;
    if (!is_current()) co_return;
    blind_ = found_.unanswered;
    if (found_.broken) ledger().broken = found_.broken;
    forget_repaired();
    if ((!found_.unanswered && !found_.pending) || !needs_wal()) drop_acknowledged();
}

// restore_command fails alike for a missing file and for an outage. This timeline's history file
// was archived after the earlier timelines' files. The first timeline has none.
task<bool> gap_check::answers() {
    std::vector<std::string> known{postgres::history_name(timeline())};
    if (timeline() == 1 && !ledger().unverified.empty())
        known = {path_.name(ledger().waiting.begin - 1),
                 path_.name(ledger().unverified.front().begin - 1)};
    const auto there =
        co_await archive_answers(server_, command_, std::move(known), gap_step_limit);
    co_return there.value_or(false);
}

// The archive gives out a later segment: it takes files, and this one is not just slow to appear.
task<bool> gap_check::is_overtaken(postgres::segment_number number) {
    const postgres::segment_number waits = ledger().waiting.begin;
    if (fetchable_ <= number && waits > number + 1) {
        const auto there =
            co_await archive_has(server_, command_, path_.name(waits - 1), gap_step_limit);
        if (there.value_or(false)) fetchable_ = waits - 1;
    }
    co_return fetchable_ > number;
}

// WAL expires from its beginning, so once the segment before a gap is gone, no backup from before
// the gap is left to restore. Segments that repld has filled in are no sign of such a backup.
task<gap_check::outcome> gap_check::report_missing(postgres::wal_segment segment,
                                                   const char* evidence) {
    postgres::segment_number before = segment.number - 1;
    while (has_segment(ledger().filled, path_.segment(before))) --before;
    if (!has_segment(ledger().unverified, path_.segment(before)) &&
        !ledger().suspects.contains(path_.name(before))) {
        const examined_copy copy = co_await fetch(path_.name(before));
        if (found_.unanswered) co_return outcome::pending;
        // The rest of what was dropped with it is no more in the archive than this one.
        for (const api::segment_range& range : api::segment_set(ledger().dropped))
            if (copy.absent && has_segment({range}, segment)) settle(range);
        if (copy.absent) co_return outcome::archived;
    }
    co_return report(missing(path_.name(segment.number), evidence));
}

// A file is absent only if it fails twice, each time followed by a file that works.
task<examined_copy> gap_check::fetch(std::string name) {
    examined_copy copy;
    const copy_judge judge = std::bind_front(judge_archived, in_wal(name), path_.segment_size());
    for (int attempt = 0; attempt < 2 && !found_.unanswered && is_current(); ++attempt) {
        copy = co_await examine_archived(server_, command_, name, path_.segment_size(), judge);
        if (!path_.includes(name)) break;
        if (copy.absent) copy.absent = co_await answers();
        if (!copy.absent) break;
    }
    if (!is_current()) copy = {};
    if (!copy.absent && copy.is == archived_copy::unknown) found_.unanswered = true;
    co_return copy;
}

// No backup from before this timeline can be restored once its first segment has expired. Earlier
// segments prove nothing: pgBackRest keeps those that make an older backup consistent.
task<bool> gap_check::have_earlier_timelines_expired() {
    const postgres::segment_number fork = path_.legs().back().begin;
    if (found_.earlier_expired) co_return *found_.earlier_expired;
    bool expired = false;
    if (keeper_.proof().has_passed(fork) && !is_listed(path_.name(fork)))
        expired = co_await lacks_first_segment();
    found_.earlier_expired = expired;
    co_return expired;
}

task<bool> gap_check::lacks_first_segment() {
    const postgres::segment_number fork = path_.legs().back().begin;
    if (fork >= ledger().waiting.begin) co_return false;
    const examined_copy first = co_await fetch(path_.name(fork));
    if (!first.absent) co_return false;
    co_return co_await is_overtaken(fork);
}

// 0: the archive has none within reach, or does not answer.
task<postgres::segment_number> gap_check::newest_before(postgres::segment_number absent) {
    const postgres::segment_number from = absent;
    postgres::segment_number present = 0;
    while (absent > present + 1 && (present != 0 || from - absent < search_depth)) {
        const auto step = 1 + (from - absent) / 4;
        const auto half = (absent - present) / 2;
        const auto number = absent - (present == 0 ? std::min(step, half) : half);
        const examined_copy copy = co_await fetch(path_.name(number));
        if (found_.unanswered) co_return 0;
        (copy.absent ? absent : present) = number;
    }
    co_return present;
}

// For the last segment that a former primary has reported. True: it has expired, or it is part of a
// gap that is listed now. False: that primary seems to have used another archive.
task<bool> gap_check::explain_absence(postgres::segment_number number) {
    const bool expired = co_await have_earlier_timelines_expired();
    if (expired) co_return true;
    const examined_copy before = co_await fetch(path_.name(number - 1));
    const postgres::wal_segment last = path_.segment(path_.legs().back().begin - 1);
    if (before.absent && last.number > number && !has_segment(ledger().filled, last)) {
        // The archive begins after it, with a backup from just before the promotion.
        const examined_copy later = co_await fetch(path_.name(last.number));
        if (!later.absent) co_return !found_.unanswered;
    }
    if (found_.unanswered) co_return false;
    if (!searched_.contains(number)) {
        const postgres::segment_number present = co_await newest_before(number);
        if (found_.unanswered) co_return false;
        searched_.insert(number);
        if (present != 0) path_.add_to(ledger().unverified, present, number + 1);
        if (present != 0) co_return true;
    }
    // An archive of its own would have all that this primary has archived.
    const bool begins_later = co_await lacks_first_segment();
    for (const api::segment_range& leg : path_.legs())
        if (begins_later && leg.timeline != timeline()) settle(leg);
    co_return begins_later;
}

// Segments are archived in order. If none is found, or the fork's own segment has expired, the
// archive begins after this fork; older backups may keep a few segments for their consistency.
task<void> gap_check::search_before(postgres::segment_number fork) {
    if (fork < ledger().waiting.begin && !has_segment(ledger().unverified, path_.segment(fork))) {
        const examined_copy first = co_await fetch(path_.name(fork));
        if (found_.unanswered) co_return;
        bool expired = first.absent;
        if (expired && fork == path_.legs().back().begin) expired = co_await is_overtaken(fork);
        if (expired) {
            ledger().unreported.erase(fork);
            co_return;
        }
    }
    const postgres::segment_number present = co_await newest_before(fork);
    if (found_.unanswered) co_return;
    if (present != 0) path_.add_to(ledger().unverified, present, fork);
    ledger().unreported.erase(fork);
}

gap_check::outcome gap_check::report(archive_verdict broken) {
    if (!found_.broken && !is_acknowledged(postgres::timeline_of_file(broken.file)))
        found_.broken = std::move(broken);
    return outcome::broken;
}

// A damaged copy is remembered, since pg_wal will not keep the good one.
task<gap_check::outcome> gap_check::judge_present(std::string name, examined_copy copy) {
    const auto known = ledger().suspects.find(name);
    if (known == ledger().suspects.end() || known->second != copy.checksum) {
        if (copy.is == archived_copy::same) {
            ledger().suspects.erase(name);
            co_return outcome::archived;
        }
        co_await async::delay(gap_pause_min);  // it may be a copy in progress
        const examined_copy again = co_await fetch(name);
        if (again.checksum != copy.checksum) co_return outcome::pending;
        ledger().suspects[name] = copy.checksum;
    }
    co_return report(
        {archive_verdict::no,
         fmt::format(
             R"(a restore is unsafe: "{}" in the archive {})", name,
             copy.is == archived_copy::half ? "is truncated" : "is damaged or another server's"),
         remedy("Move it out of the archive; repld then archives the cluster's copy if it is still "
                "in pg_wal.",
                name),
         name});
}

task<void> gap_check::check_suspect(std::string name, std::uint32_t wrong) {
    const auto segment = postgres::parse_segment_name(name, path_.segment_size());
    if (segment && has_segment(ledger().unverified, *segment)) co_return;
    examined_copy copy;
    if (segment || path_.includes(name)) copy = co_await fetch(name);
    if (found_.unanswered) co_return;
    bool is_explained = false;
    if (copy.absent && segment && wrong == 0 && path_.includes(name))
        is_explained = co_await explain_absence(segment->number);
    if (found_.unanswered) co_return;
    if (is_explained || (!path_.includes(name) && copy.is != archived_copy::half)) {
        ledger().suspects.erase(name);
    } else if (!copy.absent) {
        co_await judge_present(name, copy);
    } else if (segment && wrong != 0) {
        path_.add_to(ledger().unverified, segment->number, segment->number + 1);
    } else if (!segment && queued_.insert(name).second) {
        // The keeper queues history files that have no status file.
        co_await keeper_.archiver().mark(name, archive_state::open);
        active_at_ = platform::boot_now();
        pause_ = {};
    } else if (segment || platform::boot_now() >= active_at_ + archive_visible_within) {
        archive_verdict gone = missing(name, "was archived, but restore_command does not find it");
        gone.hint = remedy("If the nodes use different archives, merge them into one.", name);
        report(std::move(gone));
    }
}

// Beyond a gap, only the segments that could be filled are worth asking for.
task<void> gap_check::check_range(api::segment_range range) {
    std::optional<std::set<postgres::segment_number>> available;
    for (auto number = range.begin; number < range.end && !found_.unanswered; ++number) {
        number = next_in(ledger().unverified, {range.timeline, number});
        if (available) {
            const auto next = available->lower_bound(number);
            number = next != available->end() ? *next : range.end;
        }
        if (number >= range.end) co_return;
        const outcome is = co_await check_one(path_.segment(number));
        if (is == outcome::archived && is_current()) settle({range.timeline, number, number + 1});
        if (is == outcome::pending) {
            found_.pending = true;
            const bool blocks = co_await is_queued(path_.name(number));
            if (blocks || !queued_.contains(path_.name(number))) co_return;
        }
        if (is != outcome::broken || available) continue;
        available = co_await copies_.list();
        if (!available) co_return;
    }
}

task<bool> gap_check::is_queued(std::string name) {
    const auto state = co_await server_.read_disk(
        async::job(postgres::archive_state_of, server_.settings().data_directory, name),
        gap_step_limit);
    co_return state.value_or(archive_state::ready) == archive_state::ready;
}

task<gap_check::outcome> gap_check::check_one(postgres::wal_segment segment) {
    const std::string name = path_.name(segment.number);
    const bool is_own = segment.timeline == timeline();
    const auto writer = status_of_writer(segment.timeline);
    if (is_own ? segment.number >= sent_
               : writer && writer->advancing && segment.number >= writer->own.begin)
        co_return outcome::pending;
    const bool queued = co_await is_queued(name);
    if (queued && keeper_.archiver().facts().failed_on != name) co_return outcome::pending;
    const examined_copy copy = co_await fetch(name);
    if (found_.unanswered) co_return outcome::pending;
    if (!copy.absent) {
        // The former primary was quicker, and the archive rejects a second copy.
        if (queued && copy.is == archived_copy::same && has_segment(ledger().filled, segment))
            co_await keeper_.archiver().mark(name, archive_state::done);
        co_return co_await judge_present(name, copy);
    }
    if (!is_own) {
        const bool expired = co_await have_earlier_timelines_expired();
        if (expired && !queued) {
            ledger().suspects.erase(name);
            co_return outcome::archived;
        }
    }
    const bool was_removed = ledger().suspects.erase(name) != 0;
    if (was_removed) queued_.erase(name);
    const bool is_known_gap = was_removed || (ledger().broken && ledger().broken->file == name);
    const bool was_sent =
        queued_.contains(name) || (has_segment(reported_, segment) && !is_known_gap);
    const boot_time sent_at = queued_.contains(name) ? active_at_ : reported_at_;
    if (queued || (was_sent && platform::boot_now() < sent_at + archive_visible_within))
        co_return outcome::pending;
    if (is_own && !was_removed) {
        // While the outage lasts, the segment would only be dropped again.
        const bool overtaken = co_await is_overtaken(segment.number);
        if (!overtaken && platform::boot_now() >= active_at_ + archive_visible_within)
            report(missing(name, "was dropped by archive_command"));
        if (!overtaken) co_return outcome::pending;
    }
    if (queued_.contains(name)) co_return co_await report_missing(segment, "was not accepted");
    co_return co_await fill(segment);
}

task<gap_check::outcome> gap_check::fill(postgres::wal_segment segment) {
    const auto obtained = co_await copies_.obtain(segment.number);
    if (!obtained || !is_current()) co_return outcome::pending;
    if (!*obtained)
        co_return co_await report_missing(segment, "is missing, and no member has a valid copy");
    co_await queue(segment);
    co_return outcome::pending;
}

// These are known to be missing, so it takes no restore_command. False: not finished.
task<bool> gap_check::refill_dropped() {
    const api::segment_set wanted = segments_to_refill(ledger(), !command_.empty());
    if (wanted.empty() || platform::boot_now() < refill_due_) co_return true;
    co_await requeue_dropped_history();
    const auto available = co_await copies_.list();
    if (!available) co_return false;
    const auto lacks_history = co_await server_.read_disk(
        async::job(has_unarchived_history, server_.settings().data_directory, timeline()),
        gap_step_limit);
    bool is_finished = true;
    for (const postgres::segment_number number : *available) {
        const postgres::wal_segment segment = path_.segment(number);
        const std::string name = path_.name(number);
        if (!has_segment(wanted, segment)) continue;
        const bool waits = co_await is_queued(name);
        // The last failure may be that of a history file, which the archiver tries first.
        const bool is_duplicate = waits && queued_.contains(name) &&
                                  !has_segment(ledger().dropped, segment) &&
                                  !keeper_.archiver().facts().failed_on.empty();
        if (is_duplicate) co_await keeper_.archiver().mark(name, archive_state::done);
        if (waits) co_return false;
        if (!queued_.contains(name)) {
            const auto there = co_await archive_has(server_, command_, name, gap_step_limit);
            if (!there.value_or(false)) {
                const auto obtained = co_await copies_.obtain(number);
                if (!obtained || !is_current()) co_return false;
                if (!*obtained) continue;
                const bool taken = co_await queue(segment);
                if (!taken) co_return false;
            }
        }
        if (!is_current() || ledger().discards) co_return false;
        // A restore finds a timeline only by its history file.
        if (lacks_history.value_or(true) && number == path_.leg_of(segment.timeline)->begin)
            is_finished = false;
        else
            remove_segments(ledger().dropped, {segment.timeline, number, number + 1});
    }
    if (!is_finished) co_return false;
    const bool is_old = platform::boot_now() >= active_at_ + old_gap_after;
    refill_due_ = platform::boot_now() + (is_old ? old_gap_pause : gap_pause_max);
    co_return is_current();
}

// A primary archives its history files before its first segment. The keeper queues those that have
// no status file.
task<void> gap_check::requeue_dropped_history() {
    const std::vector<api::segment_range>& legs = path_.legs();
    const api::segment_set wanted = segments_to_refill(ledger(), !command_.empty());
    for (std::size_t i = 1; i < legs.size(); ++i) {
        if (!has_segment(wanted, path_.segment(legs[i].begin))) continue;
        for (timeline_id each = legs[i - 1].timeline + 1; each <= legs[i].timeline; ++each) {
            const std::string name = postgres::history_name(each);
            if (!queued_.insert(name).second) continue;
            const auto there = co_await archive_has(server_, command_, name, gap_step_limit);
            if (!there.value_or(false)) co_await keeper_.archiver().mark(name, archive_state::open);
        }
    }
}

// One segment at a time, so that newer WAL waits for one at most. True: the archiver has taken it.
task<bool> gap_check::queue(postgres::wal_segment segment) {
    const std::string name = path_.name(segment.number);
    add_segments(ledger().filled, {segment.timeline, segment.number, segment.number + 1});
    const auto saved = co_await keeper_.store().save();
    if (!saved || !is_current()) co_return false;
    node_.peers.publish_status();
    bool waits = co_await keeper_.archiver().mark(name, archive_state::ready);
    if (!waits) co_return false;
    if (!std::exchange(has_filled_, true))
        node_.events.record(
            {severity::notice, "archived",
             fmt::format(R"(archiving WAL that {}, from "{}" on)",
                         segment.timeline == timeline() ? "archive_command has dropped"
                                                        : "a former primary left unarchived",
                         name)});
    queued_.insert(name);
    pause_ = {};
    active_at_ = platform::boot_now();
    while (waits && is_current() && platform::boot_now() < active_at_ + gap_step_limit) {
        co_await async::delay(fill_poll_interval);
        waits = co_await is_queued(name);
    }
    co_return !waits;
}

}  // namespace repld
