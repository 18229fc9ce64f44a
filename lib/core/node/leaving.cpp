#include "core/node/leaving.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace repld {

namespace {

constexpr duration leave_limit = std::chrono::seconds(1);

}  // namespace

leaving::leaving(outbox& out, standing& role, const own_server& postgres, guard_watch& guard,
                 rounds& rounds, reign& reign)
    : out_(out),
      now_(out.now()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      guard_(guard),
      rounds_(rounds),
      reign_(reign) {}

void leaving::hear_guard() {
    guarded_->confirmed = true;
    go_on();
}

void leaving::time_passes() {
    if (!guarded_) return;
    if (now_ >= guarded_->deadline)
        return fence(guarded_->confirmed
                         ? fmt::format("{}, and no majority is reachable", guarded_->why)
                         : fmt::format("{}, and the guard is not responding", guarded_->why));
    go_on();
}

void leaving::request(std::uint64_t id, const step_down& r) {
    request_ = id;
    host_ends_ = r.host_ends;
    if (host_ends_) reign_.announce_shutdown();
    if (!standing_.leads()) {
        standing_.give_way();
        // A server that is writable, or may be, is fenced first: the keeper sees to it and answers.
        if (server_.state == server_state::unknown) out_.put(observe_now{});
        return;
    }
    if (!reign_.is(reign::phase::leading)) return fence(r.why);
    // R31: the next daemon takes the guard over and leads on; without one the guard fences when the
    // lease ends.
    if (reign_.is_unenforced()) return leave();
    if (!host_ends_ && runs_as_primary() && reign_.guard_covers_lease()) return to_guard(r.why);
    fence(r.why);
}

// The guard is asked once more: one that has hung since its last answer would fence nothing.
void leaving::to_guard(const std::string& why) {
    const boot_time until = *rounds_.lease_end() - rounds_.guard_margin();
    const std::uint64_t order = guard_.arm(until, rounds_.guard_margin());
    guarded_ = handover{order, std::min(now_ + leave_limit + out_.speeds().for_any_vote(), until),
                        why, now_};
    rounds_.send_next_round_at(now_);
}

// R28: after the end of this daemon nothing holds commits if the majority is lost. So a majority
// must have answered after the request to end.
void leaving::go_on() {
    const bool holds = !rounds_.sent_value().sync && rounds_.sent_value().settings.hold_commits;
    if (!guarded_->confirmed || (holds && rounds_.majority_answered_at() < guarded_->since)) return;
    const std::string why = guarded_->why;
    const bool kept = request_ && reign_.is(reign::phase::leading) && runs_as_primary() &&
                      reign_.guard_covers_lease();
    guarded_.reset();
    if (!kept) return fence(why);
    leave();
}

// Nobody watches the lease once this daemon has ended, so nothing may stay writable under it.
void leaving::fence(const std::string& why) {
    boot_time deadline = now_ + rounds_.sent_value().settings.demote_margin() * 4;
    if (const auto end = rounds_.lease_end()) deadline = std::min(deadline, *end);
    reign_.stop(why, deadline);
}

void leaving::leave() {
    out_.put(reply{*request_, {}});
    request_.reset();
    left_ = true;
}

// The guard can only watch a running server. If the guard is told to end at the same time, it sees
// no server and ends, while a start that began here goes on and brings a primary up.
bool leaving::runs_as_primary() const {
    return server_.state == server_state::primary && postgres_.doing<restart_server>() == nullptr;
}

}  // namespace repld
