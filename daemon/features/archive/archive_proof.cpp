#include "features/archive/archive_proof.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>
#include <utility>

#include "features/archive/archive_ledger.hpp"
#include "platform/boottime.hpp"

namespace repld {
namespace {

using namespace std::chrono_literals;

constexpr duration proof_interval = 1min;
constexpr duration proof_fetch_limit = 10s;
constexpr duration proof_pause_min = 2s;
constexpr duration proof_pause_max = 30s;
// If more segments are reported in one interval, only the newest is fetched.
constexpr postgres::segment_number proof_segments_max = 8;
constexpr postgres::segment_number proof_segments_after_change = 64;

}  // namespace

std::string fetchable_name(const std::string& archived) {
    constexpr std::size_t segment_name_length = 24;
    return archived.ends_with(".partial") ? "" : archived.substr(0, segment_name_length);
}

archive_proof::archive_proof(const node_services& node, local_archiver& archiver,
                             archive_store& store)
    : local_(*node.server), archiver_(archiver), store_(store) {}

void archive_proof::begin() {
    timeline_ = ledger().waiting.timeline;
    next_ = ledger().unfetched_from != 0 ? ledger().unfetched_from : ledger().waiting.begin;
    unfetched_.reset();
    due_ = {};
    if (ledger().unfetched_from != 0) note_unfetched(name_of(next_));
}

bool archive_proof::is_current() const {
    return archiver_.serves_writes() && local_.last().timeline == timeline_ &&
           ledger().waiting.timeline == timeline_;
}

postgres::segment_number archive_proof::reported() const {
    return is_current() && next_ != 0 ? ledger().waiting.begin : 0;
}

std::string archive_proof::name_of(postgres::segment_number number) const {
    return postgres::segment_name({timeline_, number}, archiver_.segment_size());
}

std::string archive_proof::last_reported() const {
    const std::string name = fetchable_name(archiver_.facts().archived);
    const timeline_id living = local_.last().timeline;
    return name.empty() && living > 1 ? postgres::history_name(living) : name;
}

bool archive_proof::needs_wal() const {
    return unfetched_ && ledger().unfetched_from != 0 &&
           platform::boot_now() < unfetched_->since + archive_correction_time;
}

std::optional<api::archive_verdict> archive_proof::verdict() const {
    if (!unfetched_) return std::nullopt;
    const duration age = platform::boot_now() - unfetched_->since;
    const bool is_late = age >= archive_visible_within;
    api::archive_verdict found{
        is_late && !unfetched_->timed_out ? api::archive_verdict::no
                                          : api::archive_verdict::unknown,
        fmt::format(R"(restore_command {} "{}", which the archiver has reported as archived)",
                    unfetched_->timed_out ? "takes too long to fetch" : "cannot fetch",
                    unfetched_->name),
        "", unfetched_->name};
    if (is_late || (!is_proven_ && age >= archive_silent_for))
        found.hint =
            "Make sure that archive_command stores its files, and that restore_command on the "
            "primary reads the same archive. repld then archives the missing WAL that a member "
            "still has.";
    return found;
}

void archive_proof::note_commands(const std::string& restore_command) {
    const std::string& archive_command = archiver_.facts().command;
    const bool archives_anew = archive_command_ && *archive_command_ != archive_command;
    archive_command_ = archive_command;
    if (std::exchange(restore_command_, restore_command) == restore_command && !archives_anew)
        return;
    is_proven_ = false;
    due_ = {};
    pause_ = {};
    has_changed_ = has_changed_ || archives_anew;
    doubts_history_ = doubts_history_ || archives_anew;
}

void archive_proof::note_unfetched(std::string name) {
    const boot_time now = platform::boot_now();
    unfetched_ = unfetched{std::move(name), now, now + proof_interval, timed_out_, 0, now};
    doubts_history_ = true;
}

task<bool> archive_proof::fetch(std::string name) {
    const std::string command = archiver_.facts().command;
    const auto there = co_await archive_has(local_.instance(), restore_command_, std::move(name),
                                            proof_fetch_limit);
    timed_out_ = !there;
    if (!there.value_or(false)) co_return false;
    proven_with_ = command;
    is_proven_ = true;
    co_return true;
}

task<void> archive_proof::run() {
    const std::string restore_command = co_await archiver_.restore_command();
    note_commands(restore_command);
    if (restore_command_.empty() || ledger().discards) {
        // What was reported before that stays in doubt, and is verified once it can be.
        if (is_current()) doubt_unfetched(ledger(), reported());
        unfetched_.reset();
        next_ = std::max(next_, reported());
        co_return;
    }
    if (platform::boot_now() < due_) co_return;
    if (unfetched_)
        co_await retry();
    else
        co_await check_new_files();
    // archive_cleanup_command may have removed any file.
    if (archiver_.facts().cleans_up) unfetched_.reset();
    if (!unfetched_ && is_current()) ledger().unfetched_from = 0;
    if (unfetched_) co_await switch_segment();
    if (!unfetched_ && is_proven_ && std::exchange(doubts_history_, false))
        co_await check_history();
    has_changed_ = false;
}

task<void> archive_proof::check_new_files() {
    const postgres::segment_number end = reported();
    const auto most = has_changed_ ? proof_segments_after_change : proof_segments_max;
    const bool has_segments = next_ < end && !archiver_.facts().cleans_up;
    if (!has_segments && (is_proven_ || last_reported().empty())) co_return;
    std::string failed;
    if (!has_segments) {
        failed = last_reported();
        const bool fetched = co_await fetch(failed);
        if (fetched) co_return;
    }
    while (has_segments && next_ < end && failed.empty()) {
        const auto number = end - next_ > most ? end - 1 : next_;
        const bool fetched = co_await fetch(name_of(number));
        if (!is_current()) co_return;
        if (fetched) {
            next_ = number + 1;
        } else {
            failed = name_of(number);
            ledger().unfetched_from = next_;
        }
    }
    pause_ = failed.empty() ? duration::zero()
                            : std::clamp(2 * pause_, proof_pause_min, proof_pause_max);
    due_ = platform::boot_now() + (failed.empty() ? proof_interval : pause_);
    if (!failed.empty()) note_unfetched(std::move(failed));
}

// If the archive gives out a later segment, it works and lacks the earlier one.
task<void> archive_proof::retry() {
    unfetched was = *unfetched_;
    bool works = co_await fetch(was.name);
    was.timed_out = timed_out_;
    const bool is_segment = ledger().unfetched_from != 0;
    const postgres::segment_number newest = next_ < reported() ? reported() - 1 : 0;
    std::set<postgres::segment_number> later{was.later, newest};
    std::erase_if(later, [&](auto number) { return number == 0 || name_of(number) == was.name; });
    for (const postgres::segment_number number : later) {
        if (works || timed_out_ || !is_current()) break;
        works = co_await fetch(name_of(number));
        if (!works || !is_segment || !is_current()) continue;
        doubt_unfetched(ledger(), number);
        next_ = number + 1;
    }
    if (!works && !timed_out_ && !is_segment && later.empty() && !last_reported().empty() &&
        last_reported() != was.name)
        works = co_await fetch(last_reported());
    if (!unfetched_ || unfetched_->name != was.name) co_return;  // another timeline has begun
    if (works) {
        unfetched_.reset();
        co_return;
    }
    const boot_time now = platform::boot_now();
    if (!is_segment && newest != 0 && is_current()) {
        was.name = name_of(next_);
        ledger().unfetched_from = next_;
    }
    if (was.later == 0 || now >= was.later_since + archive_visible_within) {
        was.later = newest;
        was.later_since = now;
    }
    unfetched_ = was;
    pause_ = std::clamp(2 * pause_, proof_pause_min, proof_pause_max);
    due_ = now + pause_;
}

// Only a later segment can show that archive_command works again, and a quiet cluster has none.
// Offering the same one would block an archiver whose command refuses duplicates.
task<void> archive_proof::switch_segment() {
    const boot_time now = platform::boot_now();
    const bool is_due =
        now >= unfetched_->switch_at && now < unfetched_->since + archive_correction_time;
    if ((!is_due && !has_changed_) || unfetched_->timed_out || !is_current() ||
        !archiver_.facts().works)
        co_return;
    unfetched_->switch_at = now + std::max(proof_interval, now - unfetched_->since);
    const auto switched = co_await local_.instance().query_value(
        "SELECT pg_catalog.pg_switch_wal()", archive_look_limit, postgres::disk_wait::possible);
    if (!switched) co_return;
    pause_ = proof_pause_min;
    due_ = platform::boot_now() + pause_;
}

// The keeper queues history files that have no status file.
task<void> archive_proof::check_history() {
    for (timeline_id each = local_.last().timeline; each > 1 && archiver_.serves_writes(); --each) {
        const std::string name = postgres::history_name(each);
        const auto there =
            co_await archive_has(local_.instance(), restore_command_, name, proof_fetch_limit);
        if (there.value_or(true)) co_return;
        co_await archiver_.mark(name, postgres::archive_state::open);
    }
}

}  // namespace repld
