// Its beginning, its time and its lease.
#include "core/node/leader.hpp"

#include <algorithm>

#include "core/assert.hpp"

namespace repld {

namespace {

constexpr duration elect_limit = std::chrono::milliseconds(600);
// The guard gets a new deadline when the lease has grown by this fraction, not at every answer.
constexpr int order_steps_per_lease = 16;
// In leases: long enough for voters that have just been started, also one after the other.
constexpr int confirm_waits = 3;

}  // namespace

leader::leader(const node_config& config, outbox& out, standing& role, own_server& postgres,
               guard_watch& guard, voter& votes, const identity& identity, pause_record& pause,
               rounds& rounds, reign& reign, leaving& leaving)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      guard_(guard),
      voter_(votes),
      pause_(pause),
      rounds_(rounds),
      reign_(reign),
      leaving_(leaving),
      next_(config, out, postgres, guard, votes, rounds, reign, identity),
      rules_(config, out, postgres, rounds, reign),
      switchover_(config, out, postgres, rounds, reign, rules_),
      changes_(config, out, postgres, rounds, reign),
      primary_(config, out, role, postgres, guard, rounds, reign, rules_, switchover_) {}

// --- its beginning ------------------------------------------------------------------------------

void leader::begin(reign::phase at, const ballot& under, nonce attempt, cluster_state first_value) {
    reign_.begin(at, under, attempt, std::move(first_value));
    next_.begin({});
    rules_.begin(false);
    switchover_.begin();
    changes_.begin();
    leaving_.begin();
    primary_.begin();
}

void leader::be_elected(const ballot& under, nonce attempt, cluster_state first_value) {
    begin(reign::phase::electing, under, attempt, std::move(first_value));
    rounds_.send_round_to_all();
}

void leader::found(std::uint64_t request, cluster_state first_value) {
    const ballot first{1, config_.id};
    const nonce attempt = out_.random();
    const duration patience = first_value.settings.lease_duration;
    const std::string cluster = first_value.cluster;
    begin(reign::phase::leading, first, attempt, std::move(first_value));
    rounds_.answer_at_commit(request);
    rounds_.see_writable(true);
    rounds_.list_fork(true);
    // The lease begins with this node's own answer. Until that is on disk, the leader waits for up
    // to one lease.
    rounds_.be_patient_until(now_ + patience);
    voter_.record_promise(first, attempt);
    out_.say(severity::notice, "cluster_created", "created cluster \"" + cluster + "\"");
    rounds_.send_round({config_.id});
}

// Precondition: nothing has been stepped yet. As long as the guard's deadline lies ahead nobody
// else can have been elected.
void leader::take_over() {
    guard_.begin();
    // The token and the deadline of a lead that ended are worth nothing: since then this node may
    // have granted a lease to another node and forgotten it, and R9 has no exception for that.
    if (!config_.guard || config_.guard->token == 0 || !led_before()) return;
    guard_.take_over();
    // The deadline has passed. The others must not take this node for the holder of a lease (R9).
    if (!guard_.is_armed()) return guard_.renew_token();
    out_.say(severity::notice, "took_over",
             "took the guard over; leads on as soon as a majority has promised a new ballot");
    // The guard is still armed: no majority had confirmed the pause to the previous daemon either.
    if (durable_.state()->paused && durable_.pause_committed != 0 &&
        in_force(rule::pause_confirmed))
        return reclaim_unconfirmed(*guard_.armed());
    reclaim(*guard_.armed());
}

// Did this node lead when its daemon ended, and has it heard of no other leader since?
bool leader::led_before() const {
    return config_.role == node_role::data && !durable_.went_back && durable_.accepted &&
           durable_.accepted->value.leader == config_.id &&
           durable_.promise.to.node == config_.id && !durable_.is_closed(durable_.promise.to);
}

void leader::reclaim(boot_time lease) {
    begin(reign::phase::leading, durable_.accepted->under, 0, durable_.accepted->value);
    reign_.reclaim(lease);
    rounds_.list_fork(true);
    pause_.count();
    next_.begin(durable_.promise.to);
    rules_.begin(true);
}

// A later leader keeps the pause, unless a person has declared on another node that this one is
// fenced. After a restart, and without a link, this daemon cannot know that. So it believes the
// pause on its disk only after a majority has answered once. Until then the guard watches the
// server.
bool leader::reclaim_paused() {
    if (!durable_.state()->paused || durable_.pause_committed == 0 || !led_before() ||
        !in_force(rule::paused_elects_nobody))
        return false;
    // During maintenance all daemons may restart together, and voters wait after a restart (R9).
    const duration longest =
        std::max(durable_.grant_max, durable_.state()->settings.lease_duration);
    if (in_force(rule::pause_confirmed))
        reclaim_unconfirmed(now_ + confirm_waits * longest);
    else
        reclaim({});
    return true;
}

void leader::reclaim_unconfirmed(boot_time until) {
    reclaim({});
    reign_.confirm_until(until);
    out_.say(
        severity::notice, "",
        "the cluster was paused when the last daemon of this node ended; asks whether it still is");
}

// --- time ---------------------------------------------------------------------------------------

void leader::time_passes() {
    reign_.stop_again();
    if (!reign_.goes_on()) return;
    leaving_.time_passes();
    if (!reign_.goes_on() || leaving_.has_left()) return;
    next_.judge();
    if (!reign_.goes_on()) return;
    next_.give_up_late();
    if (reign_.is_reclaiming() || next_.is_needed()) next_.ask();
    // Before a takeover the ballot had rounds with higher numbers than this daemon knows.
    if (rounds_.round_is_due() && !reign_.is_reclaiming()) rounds_.send_due_round();
    rounds_.ask_left_out();
    check_lease();
    after_answers();
    if (!reign_.is(reign::phase::leading)) return;
    finish_end_of_pause();
    rules_.keep_asynchronous();
    switchover_.drive();
    if (!reign_.is(reign::phase::leading) || !rounds_.committed() || !rounds_.committed()->paused ||
        rounds_.proposal() || pause_.is_ending())
        return;
    const duration most = rounds_.committed()->paused->for_at_most;
    if (most > duration::zero() && now_ - pause_.since() >= most) {
        pause_.count();  // tried again after the same time when the voters do not answer
        end_pause(0);
    }
}

// No lease without an armed guard: the lease ends with the deadline that the guard has confirmed.
std::optional<boot_time> leader::guarded_lease_end() const {
    const auto end = rounds_.lease_end();
    if (!end || !guard_.exists() || !in_force(rule::guard_armed_first)) return end;
    if (!guard_.armed()) return std::nullopt;
    // Until it has heard of a longer lease it is armed for the one before, with that one's margin.
    const duration margin = rounds_.guard_margin();
    const bool longer = guard_.margin() > duration::zero() && guard_.margin() < margin;
    const duration apart = longer ? margin - guard_.margin() : duration::zero();
    return std::min(*end, *guard_.armed() + margin + apart);
}

void leader::check_lease() {
    if (!reign_.goes_on()) return;
    if (reign_.is_reclaiming() && reign_.unconfirmed_until() != boot_time{}) {
        if (now_ < reign_.unconfirmed_until() - rounds_.margin()) return;
        return reign_.stop(
            "no majority has answered since its daemon started, and its pause may be over",
            reign_.unconfirmed_until());
    }
    const auto end = guarded_lease_end();
    const bool writable =
        server_.state == server_state::primary || server_.state == server_state::orphaned;
    const bool quiet =
        server_.state == server_state::standby || server_.state == server_state::stopped;
    const bool patient =
        now_ - rounds_.since() <=
        std::max<duration>(elect_limit, rounds_.sent_value().settings.lease_duration);
    if (reign_.is(reign::phase::electing) && !writable && (quiet || patient)) {
        // Nothing is writable, so nothing has to be fenced; the ballot is given back.
        if (!patient)
            end_election();
        else if (!rounds_.committed() && now_ - rounds_.since() > elect_limit &&
                 in_force(rule::prepare_again))
            next_.ask();  // R11, second half
        return;
    }
    if (!in_force(rule::demote_before_end) || reign_.is_unenforced()) return;
    if (rounds_.is_patient() && !end) return;
    if (end && now_ < *end - rounds_.margin()) return;
    std::string silent;
    for (const node_id id : rounds_.sent_value().voters)
        if (!rounds_.answered_lately(id))
            silent += (silent.empty() ? "" : ", ") + durable_.name_of(id);
    reign_.stop("the lease could not be renewed" +
                    (silent.empty() ? std::string() : "; no answer from " + silent),
                end.value_or(now_ + rounds_.margin() / 2));
}

void leader::end_election() {
    if (rounds_.committed()) standing_.step_back();
    reign_.end(!rounds_.committed()   ? "no majority accepted its election"
               : !guard_.covers(now_) ? "the guard does not answer"
                                      : "it could not be made ready for its promotion in time");
}

void leader::after_answers() {
    if (!reign_.goes_on()) return;
    if (rounds_.is_patient() && rounds_.lease_end() && guard_.covers(now_)) rounds_.trust_lease();
    rounds_.check_committed();
    arm_guard();
    primary_.promote_when_safe();
    switchover_.start_when_answered();
    if (reign_.leads() && next_.is_needed()) next_.ask();
    housekeeping();
}

void leader::arm_guard() {
    if (!guard_.exists() || !reign_.goes_on()) return;
    if (reign_.is_unenforced()) {
        if (guard_.ordered() && !pause_.is_ending()) guard_.disarm(true);
        return;
    }
    auto end = rounds_.lease_end();
    if (reign_.is_reclaiming() && reign_.unconfirmed_until() != boot_time{})
        end = reign_.unconfirmed_until();
    if (!end) return;
    const boot_time until = *end - rounds_.guard_margin();
    if (until <= now_) return;
    const duration step = rounds_.sent_value().settings.lease_duration / order_steps_per_lease;
    // After a change to a shorter lease the deadline moves back.
    if (!guard_.ordered() || *guard_.ordered() > *end || until > *guard_.ordered() + step)
        guard_.arm(until, rounds_.guard_margin());
}

start_verdict leader::may_start(boot_time now) const {
    REPLD_ASSERT(reign_.leads());
    const auto no = [](std::string why) { return start_verdict{false, std::move(why), {}}; };
    if (reign_.is(reign::phase::electing) || reign_.is(reign::phase::promoting))
        return no("this node is being promoted and was not the primary before");
    if (!reign_.goes_on()) return no("this node gives its lease up: " + reign_.stop_reason());
    // The daemon's own start of it, on_crash = restart or a switchover that is undone.
    const bool restarts = postgres_.doing<restart_server>() != nullptr;
    if (switchover_.stopped_by_plan() && !restarts) return no("a switchover has stopped it");
    // R34: no node is elected during a pause, so a person may restart the former primary.
    if (reign_.is_unenforced()) return {true, "the cluster is paused and this is its primary", {}};
    const auto end = guarded_lease_end();
    if (!end || *end <= now) return no("the lease of this node has run out");
    const duration left = *end - now;
    // As for a promotion: the lease must still be renewed when the server is up.
    const duration least = rounds_.margin() + rounds_.sent_value().settings.lease_duration / 4;
    if (left < least) {
        start_verdict refused = no("the lease of this node is about to run out");
        refused.lease_left = left;
        return refused;
    }
    return {true, "this node holds the lease", left};
}

void leader::wake(alarm& next) const {
    rounds_.wake(next);
    reign_.wake(next);
    next_.wake(next);
    rules_.wake(next);
    switchover_.wake(next);
    leaving_.wake(next);
}

void leader::show(node_view& v) const {
    const auto end = rounds_.lease_end();
    v.role = "leader";
    v.leader = config_.id;
    v.lease_left = end && *end > now_ ? *end - now_ : duration::zero();
    v.writable = reign_.is(reign::phase::leading) && rounds_.is_writable();
    for (const node_id id : rounds_.sent_value().voters)
        v.reached += rounds_.answered_lately(id) ? 1 : 0;
    v.leading_for = now_ - rounds_.since();
    if (rounds_.committed() && rounds_.committed()->paused) v.paused_for = now_ - pause_.since();
    v.has_quorum = v.lease_left > duration::zero() && reign_.goes_on();
    if (reign_.is(reign::phase::electing))
        v.state = "elected, waits for a majority to accept";
    else if (reign_.is(reign::phase::promoting))
        v.state = "promotes its PostgreSQL";
    else if (!reign_.goes_on())
        v.state = "stops its PostgreSQL: " + reign_.stop_reason();
    else if (reign_.is_reclaiming() && reign_.unconfirmed_until() != boot_time{})
        v.state = "was paused before its daemon started; asks whether it still is";
    else
        v.state = "holds the lease";
}

}  // namespace repld
