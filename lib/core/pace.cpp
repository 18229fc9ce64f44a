#include "core/pace.hpp"

#include <algorithm>

#include "core/rules.hpp"

namespace repld {

namespace {

// Anything slower counts as a hang.
constexpr duration measured_max = std::chrono::seconds(30);
constexpr duration sample_lifetime = std::chrono::minutes(3);
constexpr std::size_t questions_max = 64;

duration significant(duration time, duration least = pace::slow_answer) {
    return time >= least && in_force(rule::limits_follow_pace) ? std::min(time, measured_max)
                                                               : duration::zero();
}

}  // namespace

void pace::note_round_trip(node_id peer, duration time) {
    peers_[peer].round_trip = significant(time, long_link);
}

void pace::note_write(node_id peer, duration time) {
    peers_[peer].write = significant(time);
}

void pace::note_own_write(duration time) {
    write_ = significant(time);
}

void pace::note_question(nonce attempt) {
    questions_.emplace_back(attempt, now_);
    if (questions_.size() > questions_max) questions_.pop_front();
}

void pace::note_timeout(duration waited) {
    timeout_ = {std::max(current(timeout_), significant(waited)), now_};
}

// Only the first answer counts: a request is repeated for as long as another node is slow.
void pace::measure(sample& into, nonce attempt) const {
    for (const auto& [asked, at] : questions_)
        if (asked == attempt && into.at < at) into = {significant(now_ - at), now_};
}

duration pace::current(const sample& taken) const {
    return now_ - taken.at < sample_lifetime ? taken.time : duration::zero();
}

pace::speed pace::of(node_id peer) const {
    const auto found = peers_.find(peer);
    return found != peers_.end() ? found->second : speed{};
}

duration pace::round_trip(node_id peer) const {
    return of(peer).round_trip;
}

duration pace::for_reply(node_id peer) const {
    return 2 * std::max(round_trip(peer), current(of(peer).opinion));
}

// A promise takes a freeze, which costs three writes, and a write that may queue behind another.
duration pace::for_vote(node_id peer) const {
    return std::max(for_reply(peer) + 6 * of(peer).write, 2 * current(of(peer).promise));
}

duration pace::for_any_vote() const {
    duration longest = 6 * write_;
    for (const auto& [peer, unused] : peers_) longest = std::max(longest, for_vote(peer));
    return longest;
}

// ALTER SYSTEM takes five fsyncs, and a change of upstream needs two of them.
duration pace::for_own_disk() const {
    return std::max(6 * write_, 2 * current(timeout_));
}

}  // namespace repld
