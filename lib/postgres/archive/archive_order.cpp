#include "postgres/archive/archive_order.hpp"

#include <algorithm>
#include <utility>

#include "postgres/format/wal_file.hpp"

namespace repld::postgres {
namespace {

// An archive that refuses one file three times, while it takes others, already has that file. A
// single refusal may be a fault that has passed.
constexpr unsigned refusals_enough = 3;
constexpr std::size_t longest_reach = 1U << 20U;
// About half a minute, which is also longer than the archiver's statistics can lag.
constexpr unsigned idle_polls_before_retry = 60;

bool is_partial(std::string_view name) {
    return name.ends_with(".partial");
}

template <class Item>
bool contains(const std::vector<Item>& items, const Item& item) {
    return std::find(items.begin(), items.end(), item) != items.end();
}

std::string pop_front(std::vector<std::string>& names) {
    std::string first = std::move(names.front());
    names.erase(names.begin());
    return first;
}

}  // namespace

bool is_own_segment(std::string_view name, timeline_id living) {
    return !parse_history_name(name) && !is_partial(name) &&
           name.starts_with(history_name(living).substr(0, 8));
}

archive_step archive_order::next(archiver_view seen) {
    using act = archive_step::act;
    count_failures(seen);
    // PostgreSQL 13 and 14 tell it up to half a second later.
    const std::string waited_for = std::exchange(waited_for_, {});
    if (seen.failed_on.empty() && contains(seen.history, {waited_for, archive_state::done}))
        seen.works = true;
    if (seen.works && seen.failed_on.empty()) forget_proof();
    if (!contains(seen.waiting, asked_)) asked_.clear();
    const bool fails = contains(seen.waiting, seen.failed_on);
    // One file at a time: offering the next one would discard what is known about this one.
    if (!fails && has_copy_of_asked()) {
        waited_for_ = asked_;
        return {act::wait};
    }
    if (seen.failed_on == asked_ && has_copy_of_asked()) {
        if (seen.failures < failures_before_ + refusals_enough) return {act::wake};
        confirmed_ = seen.failed_on;
        return {act::confirm, seen.failed_on};
    }
    // In a quiet cluster nothing else is archived, and the statistics go on to name this file.
    if (!fails && !confirmed_.empty() && seen.failed_on == confirmed_) {
        seen.failed_on.clear();
        seen.works = true;
    }
    if (!withdrawn_.empty()) return after_refusal(seen);
    if (fails) {
        const bool holds_up = seen.waiting.size() > 1 || seen.failed_on == offered_;
        return holds_up ? take_back(seen) : archive_step{act::wait};
    }
    // One at a time, the newest first. If the archive had all numbers up to a placeholder and none
    // above, a restore would take the placeholder for the newest timeline.
    for (const archived_file& file : seen.history) {
        if (file.state == archive_state::ready) {
            waited_for_ = file.name;
            return {act::wait};
        }
        if (file.state == archive_state::done) continue;
        return offer(seen, file.name);
    }
    return {act::nothing};
}

archive_step archive_order::offer(const archiver_view& seen, const std::string& name) {
    offered_ = waited_for_ = name;
    asked_ = seen.works && !is_own_segment(name, seen.timeline) ? name : "";
    return {archive_step::act::offer, name};
}

// The archive accepts other files, and had an identical copy before this one was offered.
bool archive_order::has_copy_of_asked() const {
    const auto answer = compared_.find(asked_);
    return answer != compared_.end() && answer->second;
}

bool archive_order::suspects_outage(const std::string& failed_on) const {
    return contains(withdrawn_, failed_on) && !refusals_.contains(failed_on);
}

void archive_order::compared(const std::string& name, bool same) {
    compared_[name] = same;
    // The copy is gone, so further failures on this file no longer show that the archive works.
    if (!same && name == confirmed_) refusals_.erase(std::exchange(confirmed_, {}));
    // It was not there before archive_command failed on it.
    if (same && name == proof_) stores_and_fails_ = true;
}

void archive_order::forget_proof() {
    proof_.clear();
    stores_and_fails_ = false;
}

void archive_order::count_failures(const archiver_view& seen) {
    const bool reset = seen.failures < failures_seen_ || seen.counted_since != counted_since_;
    if (reset) {  // the server has crashed
        forget_proof();
        compared_.clear();
    }
    if (reset || seen.failed_on != failing_) failures_before_ = reset ? 0 : failures_seen_;
    failing_ = seen.failed_on;
    failures_seen_ = seen.failures;
    counted_since_ = seen.counted_since;
}

// A crash empties the statistics. If the archiver has archived an earlier segment since, it has
// tried this one itself, and the command has stored it and failed: several places, one of them
// down. With file_edits off, every segment is left to the operator like that one (R52).
bool archive_order::may_be_of_crash(const archiver_view& seen) const {
    const bool tried_since =
        is_own_segment(seen.archived, seen.timeline) && seen.archived < seen.failed_on;
    return seen.file_edits && !stores_and_fails_ && !tried_since;
}

// The archive's copy has to show that a segment of the current timeline is there: an archive that
// was full, or a server that died, may have left half of it.
archive_step archive_order::take_back(const archiver_view& seen) {
    using act = archive_step::act;
    const std::string& name = seen.failed_on;
    const auto answer = compared_.find(name);
    const bool is_there = answer != compared_.end() && answer->second;
    if (is_own_segment(name, seen.timeline)) {
        if (!is_there || !may_be_of_crash(seen)) {
            if (seen.failures < failures_before_ + refusals_enough) return {act::wait};
            return {act::compare, name, true};
        }
        if (archive_step first = find_proof(seen); first.what != act::nothing) return first;
    }
    withdrawn_.push_back(name);
    return {act::withdraw, name};
}

// A segment that the archive does not have yet will show whether the archive takes anything. Each
// trial may store one more file in the first of several places, so it is the same one every time.
// Nothing: the failing file can be taken back.
archive_step archive_order::find_proof(const archiver_view& seen) {
    using act = archive_step::act;
    if (refusals_.contains(seen.failed_on)) return {act::nothing};  // others have passed
    for (const std::string& name : seen.waiting) {
        if (!is_own_segment(name, seen.timeline)) continue;
        const auto answer = compared_.find(name);
        if (answer == compared_.end()) return {act::compare, name, true};
        if (answer->second) continue;
        proof_ = name;
        return {act::nothing};
    }
    return {act::wait};
}

archive_step archive_order::after_refusal(const archiver_view& seen) {
    using act = archive_step::act;
    // The archiver was working on this file when its mark was removed, and does not put the mark
    // back.
    const auto archived = std::find(withdrawn_.begin(), withdrawn_.end(), seen.archived);
    if (archived != withdrawn_.end()) {
        withdrawn_.erase(archived);
        return {act::note, seen.archived};
    }
    const bool no_other = contains(withdrawn_, seen.failed_on);
    // A checkpoint marks old WAL that has no mark.
    if (no_other && contains(seen.waiting, seen.failed_on)) return {act::withdraw, seen.failed_on};
    if (no_other || (seen.failed_on.empty() && !seen.works)) {
        // No other file waits that could show whether the archive takes anything.
        for (const archived_file& file : seen.history)
            if (seen.waiting.empty() && file.state == archive_state::open &&
                !contains(withdrawn_, file.name))
                return {act::offer, file.name};
        // The archiver does not retry withdrawn files, so nothing else would end an outage.
        const bool is_idle = seen.waiting.empty() && suspects_outage(seen.failed_on);
        idle_polls_ = is_idle ? idle_polls_ + 1 : 0;
        if (idle_polls_ < idle_polls_before_retry) return {act::wait};
        idle_polls_ = 0;
        return offer(seen, pop_front(withdrawn_));
    }
    if (!seen.failed_on.empty()) return after_two_refusals(seen);
    puts_back_ = false;
    const std::string name = pop_front(withdrawn_);
    // Only people read a partial segment.
    if (++refusals_[name] >= (is_partial(name) ? 1 : refusals_enough)) return {act::settle, name};
    return offer(seen, name);
}

// The archive is down, or has the next file as well: a server may die twice.
archive_step archive_order::after_two_refusals(const archiver_view& seen) {
    using act = archive_step::act;
    const std::string& name = seen.failed_on;
    if (!puts_back_ && is_own_segment(name, seen.timeline) && contains(seen.waiting, name)) {
        const auto answer = compared_.find(name);
        if (answer == compared_.end()) return {act::compare, name};
        if (answer->second && may_be_of_crash(seen)) {
            archive_step step = take_back(seen);
            if (step.what != act::wait) return step;
        }
    }
    // The archive may have several of them. The files behind them show that, sooner or later.
    if (!puts_back_ && !is_own_segment(name, seen.timeline) && contains(seen.waiting, name) &&
        withdrawn_.size() < reach_) {
        withdrawn_.push_back(name);
        return {act::withdraw, name};
    }
    // The archive takes nothing at all, so none of these was refused.
    const std::string last = withdrawn_.back();
    withdrawn_.pop_back();
    puts_back_ = !withdrawn_.empty();
    if (!puts_back_) {
        compared_.clear();
        reach_ = std::min(2 * reach_, longest_reach);
    }
    return {act::offer, last, !puts_back_};
}

std::string command_for_file(std::string_view command, const std::map<char, std::string>& words) {
    std::string out;
    for (std::size_t at = 0; at < command.size(); ++at) {
        const char next = command[at] == '%' && at + 1 < command.size() ? command[at + 1] : '\0';
        const auto word = words.find(next);
        if (word == words.end() && next != '%') {
            out += command[at];
            continue;
        }
        out += next == '%' ? "%" : word->second;
        ++at;
    }
    return out;
}

std::string archive_command_for(std::string_view command, const std::string& name) {
    return command_for_file(command, {{'f', name}, {'p', "pg_wal/" + name}});
}

}  // namespace repld::postgres
