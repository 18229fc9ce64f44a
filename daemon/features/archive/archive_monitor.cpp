#include "features/archive/archive_monitor.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <limits>

#include "async/delay.hpp"
#include "node/damage_record.hpp"
#include "node/limits.hpp"
#include "node/unprotected.hpp"
#include "platform/boottime.hpp"
#include "postgres/archive/archive_command.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/rewind/rewind_slot.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_log.hpp"

namespace repld {
namespace {

using api::archive_verdict;

constexpr duration archiver_interval = std::chrono::seconds(2);
constexpr duration last_command_patience = std::chrono::seconds(8);
// After a file was withdrawn, the archiver finishes its pause first.
constexpr duration next_file_within = std::chrono::seconds(4);
constexpr duration backlog_patience = std::chrono::seconds(5);
// For the keeper to find out whether the archive has a rejected file from an earlier primary.
constexpr duration inherited_file_patience = std::chrono::seconds(15);
constexpr duration backlog_poll_interval = std::chrono::milliseconds(200);

const activity wal_archiving{cause_id::archiving, "archive WAL",
                             "Fix archive_command on that node; the PostgreSQL log has its output. "
                             "Until then pg_wal keeps growing.",
                             true};

std::string archiver_message(const postgres::server_settings& settings) {
    return postgres::last_log_message(settings,
                                      {"archive command failed", "archive command was terminated"});
}

struct archive_backlog {
    std::vector<std::string> waiting{};
    std::vector<std::string> withheld{};
    std::string archived{};  // `last_complete`, if it has been archived
};

// A segment gets its status file a moment after the next one has begun.
result<archive_backlog> read_backlog(const std::filesystem::path& data,
                                     const std::string& last_complete) {
    using postgres::archive_state;
    const auto state_of_last = [&] { return postgres::archive_state_of(data, last_complete); };
    std::error_code failed;
    const bool unmarked = !last_complete.empty() && state_of_last() == archive_state::open &&
                          std::filesystem::exists(data / "pg_wal" / last_complete, failed);
    auto files = postgres::waiting_for_archiver(data);
    if (!files) return std::move(files).error();
    if (unmarked) files->push_back(last_complete);
    const bool done = !last_complete.empty() && state_of_last() == archive_state::done;
    auto withheld = postgres::withheld_from_archiver(data);
    if (!withheld) return std::move(withheld).error();
    return archive_backlog{std::move(*files), std::move(*withheld), done ? last_complete : ""};
}

task<bool> is_archived(postgres::local_server& server, std::string name) {
    std::function<result<bool>()> read = [data = server.settings().data_directory,
                                          name = std::move(name)] {
        return result<bool>(postgres::archive_state_of(data, name) ==
                            postgres::archive_state::done);
    };
    const auto done = co_await server.read_disk(std::move(read), look_limit);
    co_return done.value_or(false);
}

}  // namespace

archive_monitor::archive_monitor(const node_services& node, archive_keeper& keeper)
    : node_(node), keeper_(keeper), store_(keeper.store()) {}

void archive_monitor::add_jobs(scheduler& jobs) {
    jobs.add({.name = "archive ledger",
              .runs_in = situation::non_member | situation::switchover | situation::shutdown,
              .interval = every(archiver_interval),
              .prepare = [this] { return load(); },
              .run = [this] { return update_ledger(); }});
    jobs.add({.name = "archive gaps",
              .interval = every(archiver_interval),
              .runs_at_start = false,
              .run = [this] { return check_gaps(); }});
    add_audit_job(
        jobs, node_, [this] { return describe_subject(); }, audited_);
}

// Only a restart changes archive_mode, so a ledger that was begun shows that it is still on.
bool archive_monitor::is_primary() const {
    const postgres::observation& seen = node_.server->last();
    const bool archives = seen.parameters ? seen.has_archiving() : gaps_ != nullptr;
    return node_.cluster.leads() && seen.core.state == server_state::primary && archives;
}

bool archive_monitor::keeps_ledger() const {
    return is_primary() && gaps_ && gaps_->timeline() == node_.server->last().timeline &&
           gaps_->timeline() == store_.now().ledger.waiting.timeline;
}

void archive_monitor::learn(const node_status& other) {
    keeper_.learn(other.archived_history);
    keeper_.suspect_foreign(other.timeline);
    if (!loaded_) return;
    const bool was_broken = store_.now().ledger.broken.has_value();
    store_.adopt(other);
    if (!was_broken && store_.now().ledger.broken) node_.host.spawn(save());
}

archive_observation archive_monitor::observation() const {
    archive_observation seen = keeper_.observation();
    if (keeps_ledger() && keeper_.is_readable() && !newest_segment_.empty())
        seen.newest = newest_segment_;
    if (keeper_.archiver().serves_writes() && audited_.timeline == node_.server->last().timeline)
        seen.tainted = audited_.tainted;
    return seen;
}

std::optional<api::archive_status> archive_monitor::status() const {
    if (node_.server->last().archive_mode_is("off")) return std::nullopt;
    const api::segment_range own = store_.now().own;
    const auto& facts = keeper_.archiver().facts();
    const bool can_archive = facts.mode != "on" || !facts.command.empty();
    api::archive_status told{own, own.begin < own.end && can_archive && !progress_.is_stalled()};
    if (keeps_ledger()) told.ledger = store_.now().ledger;
    told.verdict = verdict();
    return told;
}

// Empty: the archive is meant for backups.
std::string archive_monitor::why_no_backup() const {
    const auto& facts = keeper_.archiver().facts();
    if (facts.cleans_up) return "archive_cleanup_command removes WAL from it";
    const bool discards = !facts.command.empty() && postgres::is_placeholder(facts.command);
    return discards ? "archive_command stores nothing" : "";
}

// A placeholder does not end the use of an archive that backups already depend on.
bool archive_monitor::is_for_backups() const {
    return why_no_backup().empty() ||
           (store_.now().ledger.in_use && !keeper_.archiver().facts().cleans_up);
}

std::optional<archive_verdict> archive_monitor::foreign_branch() const {
    const timeline_id foreign = keeper_.foreign();
    if (foreign == 0) return std::nullopt;
    return archive_verdict{
        archive_verdict::no,
        fmt::format("the archive contains timeline {} from a server that was promoted outside "
                    "repld; a restore would follow it and miss the cluster's later writes",
                    foreign),
        fmt::format("Until the cluster is on a newer timeline, restore with "
                    "recovery_target_timeline = {}. {}",
                    foreign - 1, advise_new_timeline(node_)),
        postgres::history_name(foreign)};
}

std::optional<archive_verdict> archive_monitor::verdict() const {
    if (!is_primary()) return std::nullopt;
    const auto unknown = [](const std::string& why) {
        return archive_verdict{archive_verdict::unknown, "the archive is not verified: " + why};
    };
    const timeline_id timeline = node_.server->last().timeline;
    if (auto foreign = foreign_branch()) return foreign;
    if (audited_.timeline == timeline && !audited_.wrong.empty())
        return archive_verdict{archive_verdict::no, "a file is damaged or another server's", "",
                               audited_.wrong.begin()->first};
    auto gap = keeps_ledger() ? gaps_->verdict() : std::nullopt;
    if (progress_.is_stalled() && !(gap && gap->answer == archive_verdict::no))
        return archive_verdict{archive_verdict::no, "archiving has stopped", "", facts_.stuck_on};
    auto unfetched = keeps_ledger() ? keeper_.proof().verdict() : std::nullopt;
    const auto weight = [](const std::optional<archive_verdict>& of) {
        return !of ? 0 : of->answer == archive_verdict::no ? 3 : of->hint.empty() ? 1 : 2;
    };
    if (weight(unfetched) > weight(gap)) return unfetched;
    if (gap) return gap;
    if (!why_no_backup().empty()) return unknown(why_no_backup());
    if (!facts_.stuck_on.empty()) return unknown("archive_command is failing");
    if (!keeps_ledger() || keeper_.known() < timeline || audited_.timeline != timeline ||
        !store_.now().ledger.suspects.empty())
        return unknown("the check is not finished");
    if (!keeper_.is_readable())
        return unknown(node_.server->last().lacks_restore_command()
                           ? "restore_command is not set"
                           : "restore_command has not fetched an archived file yet");
    if (const auto open = open_archive_damage(node_.events.damage, *node_.cluster.state());
        !open.empty())
        return archive_verdict{archive_verdict::no, open.front().text, open.front().hint};
    const timeline_id since = std::max(node_.cluster.state()->settings.gap_acknowledged,
                                       store_.now().ledger.verified_from);
    return archive_verdict{archive_verdict::yes,
                           fmt::format("no change of primary{} has left a gap in the archive",
                                       since > 1 ? fmt::format(" since timeline {}", since) : "")};
}

// A slot that retains more is dropped or invalidated.
std::uint64_t archive_monitor::slot_limit() const {
    return std::min(node_.cluster.state()->settings.slot_retention_bytes,
                    keeper_.archiver().facts().slot_bytes_max);
}

lsn archive_monitor::keep_wal_from() const {
    const postgres::observation& seen = node_.server->last();
    constexpr lsn nothing{std::numeric_limits<std::uint64_t>::max()};
    if (!seen.parameters) return lsn{};
    if (!seen.archive_mode_is("on") || node_.cluster.state() == nullptr) return nothing;
    const archive_record& record = store_.now();
    const api::archive_ledger& ledger = record.ledger;
    postgres::segment_number first = store_.saved().own.begin;
    if (!loaded_ || (node_.cluster.leads() && !keeps_ledger())) {
        first = 0;
    } else if (keeps_ledger()) {
        if (gaps_->needs_wal() && !ledger.unverified.empty())
            first = ledger.unverified.front().begin;
        if (keeper_.proof().needs_wal()) first = std::min(first, ledger.unfetched_from);
        if (gaps_->needs_wal() && !ledger.unreported.empty()) first = 0;
    } else {
        const bool is_needed = ledger.waiting.timeline == record.own.timeline ||
                               std::ranges::count(ledger.unverified, record.own.timeline,
                                                  &api::segment_range::timeline) > 0;
        if (record.own.begin == record.own.end || !is_needed) return nothing;
    }
    const std::uint64_t most = slot_limit() / 4 * 3;
    return lsn{std::max(first * seen.wal_segment_size,
                        seen.wal_end.value - std::min(most, seen.wal_end.value))};
}

bool archive_monitor::keeps_backlog() const {
    const postgres::observation& seen = node_.server->last();
    if (seen.archive_mode_is("always")) return true;
    const api::segment_range own = store_.saved().own;
    if (own.timeline != seen.timeline || seen.wal_segment_size == 0 ||
        node_.cluster.state() == nullptr)
        return false;
    const std::uint64_t most = slot_limit() / 2;
    return std::ranges::any_of(seen.slots, [&](const postgres::slot_facts& slot) {
        return slot.name == postgres::rewind_slot && slot.restart.valid() &&
               slot.wal_status != "unreserved" &&
               slot.restart.value / seen.wal_segment_size <= own.begin &&
               seen.wal_end.value <= own.begin * seen.wal_segment_size + most;
    });
}

// Only restore_command can tell whether a command that outlived its archiver has succeeded.
std::optional<duration> archive_monitor::leaves_backlog() const {
    if (!keeps_backlog()) return std::nullopt;
    return !node_.server->last().has_restore_command() ? last_command_patience : duration::zero();
}

task<void> archive_monitor::load() {
    co_await store_.load();
    loaded_ = true;
}

task<void> archive_monitor::update_ledger() {
    const api::segment_range before = store_.now().ledger.waiting;
    co_await survey();
    co_await note_audit();
    if (api::archive_ledger& ledger = store_.now().ledger; keeps_ledger())
        ledger.behind =
            before.timeline == ledger.waiting.timeline && ledger.waiting.begin < before.end;
    co_await save();
}

// The health verdict has its own check of the state directory.
task<void> archive_monitor::save() {
    static_cast<void>(co_await store_.save());
}

task<void> archive_monitor::take_over() {
    const timeline_id timeline = node_.server->last().timeline;
    const std::uint64_t size = node_.server->last().wal_segment_size;
    postgres::local_server& server = node_.server->instance();
    const auto history = co_await server.read_disk(
        async::job(postgres::timeline_history, server.settings().data_directory, timeline),
        look_limit);
    const bool answered = co_await keeper_.archiver().ask();
    if (!answered) co_return;
    const bool has_none = !history && history.error().code == errc::refused;
    if ((!history && !has_none) || !keeper_.archiver().serves_writes() || keeps_ledger()) co_return;
    const recovery_path path(history.value_or(std::vector<postgres::timeline_switch>()), timeline,
                             size);
    archive_record& record = store_.now();
    if (record.ledger.waiting.timeline != timeline) {
        record.ledger = continue_ledger(record.ledger, path);
        record.ledger.discards = postgres::discards_files(keeper_.archiver().facts().command);
    }
    keeper_.proof().begin();
    gaps_ = std::make_shared<gap_check>(node_, keeper_, path);
    record.own = record.ledger.waiting;
    newest_segment_ = record.ledger.newest;
    progress_ = {};
}

void archive_monitor::note_waiting(const std::vector<std::string>& files,
                                   const std::string& archived, postgres::wal_segment current) {
    archive_record& record = store_.now();
    api::segment_range& own = record.own;
    const bool leads = keeps_ledger() && current.timeline == own.timeline;
    if (leads) own.begin = current.number;
    own.end = own.begin;
    const std::uint64_t size = node_.server->last().wal_segment_size;
    for (const std::string& file : files) {
        const auto segment = postgres::parse_segment_name(file, size);
        if (!segment || segment->timeline != own.timeline) continue;
        own = {own.timeline, std::min(own.begin, segment->number),
               std::max(own.end, segment->number + 1)};
    }
    if (!leads) return;
    api::archive_ledger& ledger = record.ledger;
    const api::segment_range before = std::exchange(ledger.waiting, own);
    if (before.begin == 0) keeper_.proof().begin();  // the first report of this archive
    const archiver_facts& facts = keeper_.archiver().facts();
    const bool stores = facts.command.empty() ? facts.works && !ledger.discards
                                              : !postgres::is_placeholder(facts.command);
    ledger.in_use = ledger.in_use || stores;
    // pg_stat_archiver names only the last file, which may be a history file or an older segment.
    // A backup label is named after a segment.
    const std::string last = std::filesystem::path(facts.archived).stem().stem();
    for (const std::string& name : {archived, last})
        if (postgres::parse_segment_name(name, size) &&
            postgres::timeline_of_file(name) == own.timeline)
            newest_segment_ = std::max(newest_segment_, name);
    ledger.newest = keeper_.is_readable() ? newest_segment_ : "";
    if (!is_for_backups() && !ledger.broken)
        ledger = {.waiting = own, .verified_from = own.timeline};
    note_dropped(ledger, before, postgres::discards_files(facts.command), !facts_.stuck_on.empty());
}

void archive_monitor::note_doubt(api::segment_range before, postgres::segment_number current) {
    api::archive_ledger& ledger = store_.now().ledger;
    const api::segment_range doubted =
        doubt_.see(before, ledger.waiting, current, keeper_.archiver().facts().failures,
                   !facts_.stuck_on.empty(), platform::boot_now());
    const postgres::observation& seen = node_.server->last();
    const bool can_verify = seen.parameters ? seen.has_restore_command() : keeper_.is_readable();
    if (can_verify && is_for_backups()) add_segments(ledger.unverified, doubted);
}

// The ledger keeps the audit's findings for the next primary.
task<void> archive_monitor::note_audit() {
    const timeline_id timeline = audited_.timeline;
    if (!keeps_ledger() || timeline != gaps_->timeline()) co_return;
    auto& suspects = store_.now().ledger.suspects;
    const std::string history = postgres::history_name(timeline);
    const bool history_was_wrong = suspects.contains(history);
    if (node_.cluster.state()->tainted != timeline)
        std::erase_if(suspects, [&](const auto& each) {
            const auto segment = postgres::parse_segment_name(each.first, gaps_->segment_size());
            return postgres::timeline_of_file(each.first) == timeline &&
                   !(segment && has_segment(store_.now().ledger.unverified, *segment));
        });
    for (const auto& [name, checksum] : audited_.wrong) suspects[name] = checksum;
    // It may have been removed without a replacement. The keeper queues it again.
    if (history_was_wrong && !suspects.contains(history))
        co_await keeper_.archiver().mark(history, postgres::archive_state::open);
}

task<archiving_facts> archive_monitor::survey() {
    const postgres::observation seen = node_.server->last();
    const std::uint64_t size = seen.wal_segment_size;
    const bool archives =
        seen.postmaster != 0 &&
        (seen.archive_mode_is("always") || (seen.archive_mode_is("on") && !seen.in_recovery));
    if (!archives) facts_ = {};
    if (loaded_ && size != 0 && seen.has_archiving()) {
        const api::segment_range before = store_.now().ledger.waiting;
        if (!keeps_ledger()) co_await store_.advance_own();
        if (!keeps_ledger() && keeper_.archiver().serves_writes()) co_await take_over();
        const auto current = postgres::segment_of(seen.timeline, seen.wal_end, size);
        std::string last_complete;
        if (!seen.in_recovery && current.number > store_.now().own.begin)
            last_complete = postgres::segment_name({current.timeline, current.number - 1}, size);
        postgres::local_server& server = node_.server->instance();
        const auto backlog = co_await server.read_disk(
            async::job(read_backlog, server.settings().data_directory, last_complete), look_limit);
        if (backlog && archives && (!backlog->waiting.empty() || !last_complete.empty()))
            co_await keeper_.archiver().ask();
        if (!backlog || node_.server->last().wal_segment_size != size) co_return facts_;
        const std::vector<std::string>& files = backlog->waiting;
        std::vector<std::string> unarchived = backlog->withheld;
        unarchived.insert(unarchived.end(), files.begin(), files.end());
        note_waiting(unarchived, backlog->archived, current);
        progress_.see(
            !files.empty(),
            fmt::format("{} {}", store_.now().own.begin, keeper_.archiver().facts().archived),
            platform::boot_now());
        facts_ = {files.size()};
        const bool waits = std::ranges::count(files, keeper_.archiver().facts().failed_on) > 0;
        if (waits) failed_at_ = platform::boot_now();
        const bool tries_no_other =
            files.empty() || platform::boot_now() < failed_at_ + next_file_within;
        if (archives && (waits || (tries_no_other && keeper_.archiver().suspects_outage())))
            facts_.stuck_on = keeper_.archiver().facts().failed_on;
        else if (archives && progress_.is_stalled())
            facts_.stuck_on = files.front();
        if (keeps_ledger() && current.timeline == gaps_->timeline())
            note_doubt(before, current.number);
    }
    co_await report_health();
    facts_.verdict = verdict();
    co_return facts_;
}

task<void> archive_monitor::report_health() {
    std::vector<diagnostic> problems;
    if (const auto foreign = foreign_branch())
        problems.push_back({foreign->text, foreign->hint, cause_id::archive});
    if (keeps_ledger()) gaps_->record_damage();
    if (const auto unfetched = keeps_ledger() ? keeper_.proof().verdict() : std::nullopt;
        unfetched && unfetched->answer == archive_verdict::no)
        problems.push_back({unfetched->text, unfetched->hint, cause_id::archive_contents});
    node_.events.health.set("archive path", std::move(problems));
    if (facts_.stuck_on.empty()) co_return node_.events.health.clear(wal_archiving);
    error failure{
        errc::postgres,
        fmt::format("archive_command is failing{} on {}",
                    facts_.stuck_on == keeper_.archiver().facts().failed_on ? "" : " or hanging",
                    facts_.stuck_on)};
    postgres::local_server& server = node_.server->instance();
    const auto logged = co_await server.log_reading().run(
        async::job(archiver_message, server.settings()), look_limit);
    failure.detail = logged.value_or("");
    node_.events.health.failed(wal_archiving, failure);
}

task<void> archive_monitor::check_gaps() {
    if (!keeps_ledger() || !keeper_.archiver().serves_writes()) co_return;
    const std::shared_ptr<gap_check> check = gaps_;
    co_await check->run();
    if (keeps_ledger()) gaps_->record_damage();
    co_await save();
}

task<audit_subject> archive_monitor::describe_subject() {
    audit_subject now;
    now.restore_command = co_await keeper_.archiver().restore_command();
    now.failed_on = keeper_.archiver().facts().failed_on;
    const cluster_state* const state = node_.cluster.state();
    if (state == nullptr) co_return now;
    now.acknowledged = state->settings.gap_acknowledged;
    now.serves_writes = keeper_.archiver().serves_writes();
    now.is_protected = is_protected_everywhere(*state, node_.peers);
    now.synchronous = state->sync.has_value();
    if (!now.serves_writes || !is_primary()) co_return now;
    now.timeline = node_.server->last().timeline;
    now.archived = keeper_.observation().newest;
    now.tainted = state->tainted == now.timeline;
    co_return now;
}

task<void> await_archiver(server_service& server) {
    const boot_time begun = platform::boot_now();
    // The archiver works between the keeper's attempts, so only the file's status tells the end.
    std::string inherited;
    for (;;) {
        const archiving_facts now = co_await server.survey_archiving();
        const bool is_stuck = !now.stuck_on.empty();
        if (is_stuck && postgres::timeline_of_file(now.stuck_on) < server.last().timeline)
            inherited = now.stuck_on;
        duration patience{};
        if (!is_stuck && now.waiting.value_or(0) > 1) patience = backlog_patience;
        if (!inherited.empty()) {
            const bool is_settled = co_await is_archived(server.instance(), inherited);
            if (!is_settled) patience = inherited_file_patience;
        }
        if (platform::boot_now() >= begun + patience) co_return;
        co_await async::delay(backlog_poll_interval);
    }
}

}  // namespace repld
