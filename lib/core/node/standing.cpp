#include "core/node/standing.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/assert.hpp"

namespace repld {

namespace {

constexpr unsigned polite_deferrals_max = 3;
constexpr std::size_t failovers_max = 256;
constexpr duration told_again_after = std::chrono::seconds(30);

}  // namespace

void standing::give_way() {
    if (stands()) follow();
}

void standing::fail(std::string reason, const std::string& details, duration wait) {
    follow();
    // R19: the waiting grows with every failed attempt, up to a second.
    const unsigned doublings = std::min(failed_, 3U);
    ++failed_;
    not_before_ = out_.now() + (wait + out_.jitter(wait)) * (1U << doublings);
    const bool news = reason != failure_;
    reason_ = details.empty() ? reason : reason + ": " + details;
    failure_ = std::move(reason);
    if (news || out_.now() - told_ >= told_again_after) {
        told_ = out_.now();
        out_.say(severity::notice, "election_deferred",
                 fmt::format("not promoting this node yet: {}", reason_));
    }
}

void standing::settle() {
    waives_ = false;  // the consent does not extend to the commits of a later primary
    failed_ = 0;
    deferred_ = 0;
    yields_until_ = {};
    fetched_from_rival_ = stopped_fetching_ = false;
    reason_.clear();
    failure_.clear();
}

bool standing::is_polite() const {
    return deferred_ < polite_deferrals_max;
}

bool standing::yield(node_id to, duration time, bool fetches) {
    if (yields_until_ == boot_time{}) yields_until_ = out_.now() + time;
    if (out_.now() >= yields_until_ && !fetches) return false;
    // This replaces the deferrals to an equal node, unless a fetch is about to make it equal. It
    // adds nothing to the backoff.
    deferred_ = fetches ? 0 : polite_deferrals_max;
    const unsigned failed = failed_;
    fail("waiting for a better candidate to catch up", out_.durable().name_of(to), time / 10);
    failed_ = failed;
    not_before_ = std::min(out_.now() + time / 10, fetches ? boot_time::max() : yields_until_);
    return true;
}

// Otherwise this node would be preferred and fail again for ever.
void standing::step_back() {
    const duration wait = std::chrono::seconds(10) * (1U << std::min(promote_failures_, 5U));
    ++promote_failures_;
    promote_not_before_ = out_.now() + wait;
}

void standing::be_promoted() {
    promote_failures_ = 0;
    promote_not_before_ = {};
}

void standing::count_failover() {
    failovers_.push_back(out_.now());
    if (failovers_.size() > failovers_max) failovers_.pop_front();
}

// Until the first of the last `count` failovers is older than the window.
duration standing::failovers_rest() const {
    REPLD_ASSERT(out_.durable().state() != nullptr);
    const auto& limit = out_.durable().state()->settings.failover_limit;
    if (limit.count == 0 || failovers_.size() < limit.count) return duration::zero();
    const boot_time first = failovers_[failovers_.size() - limit.count];
    return std::max(duration::zero(), first + limit.window - out_.now());
}

std::size_t standing::failovers_lately() const {
    const duration window = out_.durable().state()->settings.failover_limit.window;
    return static_cast<std::size_t>(
        std::count_if(failovers_.begin(), failovers_.end(),
                      [&](boot_time when) { return out_.now() - when < window; }));
}

}  // namespace repld
