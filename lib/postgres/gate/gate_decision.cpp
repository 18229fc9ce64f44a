#include "postgres/gate/gate_decision.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <limits>

#include "postgres/format/wal_scan.hpp"

namespace repld::postgres {
namespace {

// A stream is tried after this time. A fetch that ends later wakes recovery.
constexpr duration ordinary_wait = std::chrono::milliseconds(250);
constexpr duration promotion_wait = std::chrono::seconds(2);
// For an archive that has not delivered anything yet, and may be down.
constexpr duration first_answer_wait = std::chrono::seconds(30);
constexpr lsn whole_archive{std::numeric_limits<std::uint64_t>::max()};

bool is_limited(const gate_facts& facts) {
    return facts.now < facts.state.limit_until && !facts.restores_backup;
}

// Nothing is known of timelines from before the register's list.
bool is_off_branch(const gate_state& state, timeline_id timeline) {
    if (state.timeline == 0 || timeline == state.timeline) return false;
    if (timeline > state.timeline) return state.is_current;
    return !state.forks.empty() && timeline > state.forks.front().timeline &&
           std::ranges::count(state.forks, timeline, &wal_position::timeline) == 0;
}

bool is_tainted(const gate_facts& facts, timeline_id timeline) {
    return timeline == facts.state.tainted && !facts.restores_backup;
}

gate_verdict reject_file(std::string why) {
    return {fetch_outcome::rejected, std::move(why)};
}

}  // namespace

gate_state without_daemon(gate_state state) {
    return {std::move(state.data_directory), std::move(state.config_file), state.timeline,
            std::move(state.forks), state.tainted};
}

std::vector<wal_position> known_forks(const gate_facts& facts) {
    std::vector<wal_position> forks = facts.state.forks;
    if (is_off_branch(facts.state, facts.target)) return forks;
    // The register lists a fork before the promotion, which may move it.
    if (!facts.state.is_current && facts.target >= facts.state.timeline)
        std::erase_if(forks, [&](const wal_position& fork) {
            return std::ranges::count(facts.target_forks, fork.timeline, &wal_position::timeline) >
                   0;
        });
    forks.insert(forks.end(), facts.target_forks.begin(), facts.target_forks.end());
    std::ranges::sort(forks);
    return forks;
}

bool awaits_history(const gate_facts& facts, const fetch_record& history) {
    if (facts.state.is_current || facts.promoted_by_hand ||
        parse_history_name(history.name).value_or(0) <= facts.target)
        return false;
    return history.outcome == fetch_outcome::fetched ||
           (history.outcome == fetch_outcome::running && history.is_first);
}

bool is_settled(const gate_facts& facts, const fetch_record& fetch) {
    return facts.state.wait_until != boot_time{} && fetch.started >= facts.state.wait_from &&
           (fetch.outcome == fetch_outcome::unneeded || fetch.outcome == fetch_outcome::rejected);
}

bool is_awaited(const gate_facts& facts, wal_segment segment) {
    return facts.now < facts.state.wait_until &&
           segment_start(segment.number, facts.segment_size) < facts.state.archived;
}

// The parent's copy of the segment with a fork may have discarded WAL, which recovery would replay.
bool may_fetch_segment(const gate_facts& facts, wal_segment segment) {
    if (is_tainted(facts, segment.timeline) || is_off_branch(facts.state, segment.timeline))
        return false;
    for (const wal_position& fork : known_forks(facts))
        if (fork.timeline == segment.timeline &&
            segment.number >= fork.end.value / facts.segment_size)
            return false;
    return !is_limited(facts) || is_awaited(facts, segment) ||
           segment_start(segment.number, facts.segment_size) < facts.state.limit;
}

bool needs_segment(const gate_facts& facts, wal_segment segment, const local_segment& own) {
    if (own.contents.complete || !may_fetch_segment(facts, segment)) return false;
    const lsn start = segment_start(segment.number, facts.segment_size);
    return !is_limited(facts) || start.value + own.contents.valid_bytes < facts.state.limit.value ||
           (own.has_hole && is_awaited(facts, segment));
}

// A number that the cluster has skipped is fetched too, because recovery counts up from its own.
bool may_fetch_history(const gate_facts& facts, timeline_id timeline) {
    const gate_state& state = facts.state;
    return !is_limited(facts) && !is_tainted(facts, timeline) &&
           !(state.is_current && timeline > state.timeline);
}

boot_time wait_until(const gate_facts& facts, const fetch_record& fetch, bool awaited,
                     bool follows) {
    if (facts.restores_backup || facts.promoted_by_hand) return boot_time::max();
    const gate_state& state = facts.state;
    if (awaited) return state.wait_until;
    const boot_time soon = fetch.started + ordinary_wait;
    // Tools that prefetch alternate between fast and slow calls.
    const duration usual = follows ? 2 * fetch.slowest : duration::zero();
    if (state.wait_until == boot_time{}) return soon + usual;
    // From here on, recovery ends if it goes without the file.
    duration wait = promotion_wait + usual;
    if (state.limit == whole_archive && fetch.slowest != duration::zero())
        return std::max(state.wait_until, fetch.started + promotion_wait + 2 * fetch.slowest);
    if (state.limit == whole_archive && fetch.timeouts == 0) wait = first_answer_wait;
    return std::max(soon, std::min(state.wait_until, fetch.started + wait));
}

bool retries(const gate_facts& facts, const fetch_record& fetch) {
    return facts.state.limit == whole_archive && facts.now < facts.state.wait_until &&
           fetch.outcome == fetch_outcome::failed && fetch.slowest != duration::zero();
}

lsn reported_end(const promotion_facts& facts) {
    if (facts.segment_size == 0) return {};
    const auto last = parse_segment_name(facts.reported, facts.segment_size);
    if (!last || last->timeline != facts.end.timeline) return {};
    return segment_start(last->number + 1, facts.segment_size);
}

bool may_use_archive(const promotion_facts& facts) {
    if (facts.segment_size == 0) return false;
    // The archive may have what damage has taken from every member.
    return reported_end(facts) > facts.end.end || may_lack_commits(facts);
}

gate_state during_promotion(const promotion_facts& facts, boot_time now, duration primary_wait) {
    gate_state state;
    state.limit_until = boot_time::max();
    extend_wait(state, now, primary_wait);
    state.wait_from = now;
    state.archived = state.reported = reported_end(facts);
    // The archive can only repair WAL that has yet to be replayed.
    if (facts.complete > facts.replayed) state.limit = facts.complete;
    if (facts.archive_has_more) {
        const segment_number next = facts.end.end.value / facts.segment_size + 1;
        state.archived = std::max(state.archived, segment_start(next, facts.segment_size));
    }
    // A slow archive does not answer the probe in time.
    const bool may_have_more = facts.relies_on_archive || state.archived > facts.end.end;
    if (facts.archive_has_more || (may_lack_commits(facts) && may_have_more))
        state.limit = whole_archive;
    return state;
}

void extend_wait(gate_state& promotion, boot_time now, duration primary_wait) {
    promotion.wait_until = now + std::max(primary_wait, promotion_wait);
}

gate_verdict judge_segment(const gate_facts& facts, wal_segment segment,
                           const fetched_segment& file) {
    if (file.size != facts.segment_size)
        return reject_file(
            fmt::format("has {} bytes instead of {}", file.size, facts.segment_size));
    if (file.header.address != segment_start(segment.number, facts.segment_size).value ||
        file.header.segment_size != facts.segment_size)
        return reject_file("is not this WAL segment");
    if (file.header.system_identifier != facts.system_identifier)
        return reject_file("belongs to another database system");
    if (file.header.timeline > segment.timeline ||
        (file.page_timeline != 0 && file.page_timeline != segment.timeline))
        return reject_file("belongs to another timeline");
    if (!file.continues_previous) return reject_file("does not continue this server's WAL");
    // Recovery validates the records itself, and a stream overwrites bad ones.
    if (file.own.written_bytes == 0) return {};
    if (file.equal_bytes < file.own.contents.valid_bytes)
        return reject_file("lacks or changes WAL that this server has");
    if (file.contents.complete) return {};
    if (file.contents.valid_bytes <= file.own.contents.valid_bytes)
        return {fetch_outcome::unneeded, "has no further valid record"};
    if (file.own.written_bytes > file.contents.valid_bytes + wal_page_size)
        return reject_file("ends before this server's copy does");
    return {};
}

bool may_follow(const gate_facts& facts, timeline_id timeline,
                const std::vector<timeline_switch>& history, const std::vector<lsn>& local_ends) {
    if (timeline <= facts.checkpoint.timeline) return true;
    const gate_state& state = facts.state;
    if (is_off_branch(state, timeline) || is_tainted(facts, timeline)) return false;
    const auto passes = [&](timeline_id own) {
        return std::ranges::count(history, own, &timeline_switch::timeline) > 0;
    };
    if (!passes(facts.checkpoint.timeline)) return false;
    if (facts.target > facts.checkpoint.timeline && !is_off_branch(state, facts.target) &&
        !passes(facts.target))
        return false;
    for (std::size_t line = 0; line < history.size(); ++line) {
        const wal_position fork{history[line].timeline, history[line].end};
        const auto known = std::ranges::find(state.forks, fork.timeline, &wal_position::timeline);
        if (state.is_current && known != state.forks.end() && *known != fork) return false;
        if (fork.timeline >= facts.checkpoint.timeline &&
            (fork.end <= facts.checkpoint.end || fork.end < local_ends.at(line)))
            return false;
    }
    return true;
}

}  // namespace repld::postgres
