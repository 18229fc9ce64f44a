#include "core/node/guard_watch.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace repld {

namespace {

constexpr duration settle_interval = std::chrono::milliseconds(50);
constexpr duration failed_settle_interval = std::chrono::seconds(1);
constexpr duration unsettled_is_told_after = std::chrono::seconds(5);
constexpr std::size_t unanswered_max = 64;

}  // namespace

guard_watch::guard_watch(const node_config& config, outbox& out)
    : config_(config), out_(out), token_(out.random()) {}

void guard_watch::take_over() {
    token_ = config_.guard->token;
    armed_ = config_.guard->armed_until;
    ordered_ = armed_;
    unsettled_ = false;  // the reign for which it is armed goes on
}

std::uint64_t guard_watch::arm(boot_time until, duration margin) {
    return order(until, false, margin);
}

std::uint64_t guard_watch::disarm(bool paused) {
    return order(std::nullopt, paused, {});
}

std::uint64_t guard_watch::order(std::optional<boot_time> armed_until, bool paused,
                                 duration margin) {
    if (!exists()) return 0;
    ordered_ = armed_until;
    ++order_;
    unanswered_.push_back({order_, armed_until, margin});
    if (unanswered_.size() > unanswered_max) unanswered_.pop_front();
    // Sent at once, not after a write: a delayed order could disarm the guard after a newer order
    // armed it.
    out_.put(guard_order{order_, armed_until, token_, paused,
                         in_force(rule::guard_shuts_down) ? margin : duration{}});
    return order_;
}

bool guard_watch::covers(boot_time needed) const {
    if (!exists() || !in_force(rule::guard_armed_first)) return true;
    return armed_ && *armed_ >= needed;
}

bool guard_watch::may_outlast(boot_time end) const {
    return (armed_ && *armed_ > end) ||
           std::any_of(unanswered_.begin(), unanswered_.end(), [end](const sent_order& o) {
               return o.armed_until && *o.armed_until > end;
           });
}

std::optional<guard_watch::answer> guard_watch::hear(const guard_done& e, bool leads) {
    const auto it = std::find_if(unanswered_.begin(), unanswered_.end(),
                                 [&](const auto& o) { return o.number == e.order; });
    if (it == unanswered_.end()) return std::nullopt;
    const auto armed_until = it->armed_until;
    const duration margin = it->margin;
    unanswered_.erase(unanswered_.begin(), it + 1);
    if (gate_ != 0 && e.order < gate_) return std::nullopt;  // of an earlier lead
    if (e.ok) {
        if (failed_) out_.say(severity::notice, "guard_back", "the guard is responding again");
        failed_ = false;
        armed_ = armed_until;
        margin_ = margin;
        unsettled_ = false;
    } else {
        ordered_.reset();  // told again with the next answer
        if (!armed_until && (!unsettled_ || unsettled_since_ == boot_time{}))
            unsettled_since_ = out_.now();
        if (!armed_until) unsettled_ = true;
        // After a switchover, processes of the old server may still be ending. The guard disarms
        // only when they are gone.
        const bool may_end_still =
            !armed_until && !leads && out_.now() - unsettled_since_ < unsettled_is_told_after;
        if (!may_end_still) {
            if (!failed_)
                out_.say(
                    severity::error, "guard_failed",
                    armed_until
                        ? fmt::format(
                              "could not arm the guard, so this node cannot be the primary: {}",
                              e.reason)
                        : fmt::format("could not disarm the guard: {}", e.reason));
            failed_ = true;
        }
    }
    if (gate_ != 0 && e.order >= gate_) {
        // R10: the guard has forgotten the old token, or is gone. Messages that waited for that may
        // leave.
        gate_ = 0;
        auto waiting = std::move(gated_);
        gated_.clear();
        for (auto& [sequence, what] : waiting) out_.when_durable(sequence, std::move(what));
    }
    return answer{armed_until};
}

void guard_watch::disarm_for_good() {
    disarm();
    armed_.reset();
    if (exists()) gate_ = order_;
}

// Without a guard the action waits only for the write.
void guard_watch::when_disarmed(std::uint64_t after, action a) {
    if (gate_ == 0)
        out_.when_durable(after, std::move(a));
    else
        gated_.emplace_back(after, std::move(a));
}

// The guard may still be armed for a lead that is over, and would then kill a server that is a
// standby now. It checks the server itself before it disarms.
void guard_watch::settle(server_state server) {
    if (!exists() || !unsettled_ || !unanswered_.empty() || out_.now() < not_before_) return;
    if (server != server_state::standby && server != server_state::stopped &&
        server != server_state::starting)
        return;
    not_before_ = out_.now() + (failed_ ? failed_settle_interval : settle_interval);
    disarm();
}

}  // namespace repld
