// The beginning of a leadership and its lease, then the events during it.
#include "core/node/leader.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/assert.hpp"
#include "core/spans.hpp"

namespace repld {

namespace {

constexpr duration elect_limit = std::chrono::milliseconds(600);
// The guard gets a new deadline when the lease has grown by this fraction of the time to renew it,
// not at every answer.
constexpr int order_steps = 4;
// In leases: long enough for voters that have just been started, also one after the other.
constexpr int confirm_waits = 3;

}  // namespace

leader::leader(const node_config& config, outbox& out, standing& role, own_server& postgres,
               const others& heard, guard_watch& guard, voter& votes, const identity& identity,
               pause_record& pause, rounds& rounds, reign& reign, leaving& leaving)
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
      rules_(config, out, postgres, heard, rounds, reign),
      switchover_(config, out, postgres, rounds, reign, rules_),
      changes_(config, out, postgres, rounds, reign, rules_),
      loans_(config, out, postgres, rounds),
      primary_(config, out, role, postgres, guard, rounds, reign, rules_, switchover_) {}

// --- its beginning ------------------------------------------------------------------------------

void leader::begin(reign::phase at, const ballot& under, nonce attempt, cluster_state first_value) {
    reign_.begin(at, under, attempt, std::move(first_value));
    next_.begin({});
    rules_.begin(false);
    switchover_.begin();
    changes_.begin();
    loans_.begin();
    leaving_.begin();
    primary_.begin();
}

void leader::be_elected(const ballot& under, nonce attempt, cluster_state first_value,
                        std::optional<lsn> reach, const cluster_state& previous) {
    begin(reign::phase::electing, under, attempt, std::move(first_value));
    primary_.replay_up_to(reach);
    rules_.succeed(previous);
    rounds_.send_round_to_all();
}

void leader::be_elected_again(const ballot& under, nonce attempt, cluster_state first_value,
                              const cluster_state& previous) {
    begin(reign::phase::electing, under, attempt, std::move(first_value));
    primary_.start_instead_of_promoting();
    rules_.succeed(previous);
    rounds_.send_round_to_all();
}

void leader::found(std::uint64_t request, cluster_state first_value) {
    const ballot first = first_value.timelines.front().by;
    const nonce attempt = out_.random();
    const duration patience = first_value.settings.lease_duration + out_.speeds().for_own_disk();
    const std::string cluster = first_value.cluster;
    begin(reign::phase::leading, first, attempt, std::move(first_value));
    rounds_.answer_at_commit(request);
    rounds_.see_writable(true);
    rounds_.list_fork(true);
    // The lease begins with this node's own answer. Until that is on disk, the leader waits for up
    // to one lease.
    rounds_.be_patient_until(now_ + patience);
    voter_.record_promise(first, attempt);
    out_.say(severity::notice, "cluster_created", fmt::format("created cluster \"{}\"", cluster));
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
    out_.say(
        severity::notice, "took_over",
        "repld was restarted; this node remains the primary once a majority confirms its lease");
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
    out_.say(severity::notice, "",
             "the cluster was paused when repld stopped; checking whether it still is");
}

// --- time ---------------------------------------------------------------------------------------

void leader::time_passes() {
    reign_.stop_again();
    if (!reign_.goes_on()) return;
    leaving_.time_passes();
    if (!reign_.goes_on() || leaving_.has_left()) return;
    next_.judge();
    if (!reign_.goes_on()) return;
    next_.repeat_or_give_up();
    if (reign_.is_reclaiming() || next_.is_needed()) next_.ask();
    // Before a takeover the ballot had rounds with higher numbers than this daemon knows.
    if (rounds_.round_is_due() && !reign_.is_reclaiming()) rounds_.send_due_round();
    rounds_.ask_left_out();
    check_lease();
    after_answers();
    if (!reign_.is(reign::phase::leading)) return;
    finish_end_of_pause();
    rules_.keep_asynchronous();
    rules_.keep_without_majority();
    switchover_.drive();
    if (!reign_.is(reign::phase::leading) || !rounds_.committed() || !rounds_.committed()->paused ||
        rounds_.proposal() || pause_.is_ending())
        return;
    const duration most = rounds_.committed()->paused->for_at_most;
    if (most > duration::zero() && now_ - pause_.since() >= most && !server_.holds_pause) {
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
            "no majority has responded since repld started, and the pause may have ended",
            reign_.unconfirmed_until());
    }
    const auto end = guarded_lease_end();
    const bool writable =
        server_.state == server_state::primary || server_.state == server_state::orphaned;
    const bool quiet =
        server_.state == server_state::standby || server_.state == server_state::stopped;
    const duration overdue = now_ - rounds_.since() - out_.speeds().for_any_vote();
    const bool patient =
        overdue - out_.speeds().for_own_disk() <=
        std::max<duration>(elect_limit, rounds_.sent_value().settings.lease_duration);
    if (reign_.is(reign::phase::electing) && !writable && (quiet || patient)) {
        // Nothing is writable, so nothing has to be fenced; the ballot is given back.
        const bool holds_lease = end && now_ < *end;
        if (!patient && !(holds_lease && primary_.outwaits_rule_change(overdue)))
            end_election();
        else if (!rounds_.committed() && overdue > elect_limit && in_force(rule::prepare_again))
            next_.ask();  // R11, second half
        return;
    }
    if (!in_force(rule::demote_before_end) || reign_.is_unenforced()) return;
    if (rounds_.is_patient() && !end) return;
    if (end && now_ < *end - rounds_.margin()) return;
    node_set silent = rounds_.sent_value().voters;
    std::erase_if(silent, [this](node_id id) { return rounds_.answered_lately(id); });
    reign_.stop(silent.empty() ? std::string("the lease could not be renewed")
                               : fmt::format("the lease could not be renewed; no response from {}",
                                             quoted_names(rounds_.sent_value(), silent)),
                end.value_or(now_ + rounds_.margin() / 2));
}

void leader::end_election() {
    if (rounds_.committed()) standing_.step_back();
    const char* const delay = postgres_.doing<set_commit_rule>() != nullptr
                                  ? "PostgreSQL did not apply synchronous_standby_names in time; "
                                    "its checkpointer may be waiting for the disk"
                                  : "preparing the promotion timed out";
    reign_.end(!rounds_.committed()   ? "no majority confirmed the election"
               : !guard_.covers(now_) ? "the guard is not responding"
                                      : delay);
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
    if (reign_.is_unenforced() && pause_.ending() == pause_record::progress::none) {
        if (guard_.ordered() && !pause_.is_ending()) guard_.disarm(true);
        return;
    }
    auto end = rounds_.lease_end();
    if (reign_.is_reclaiming() && reign_.unconfirmed_until() != boot_time{})
        end = reign_.unconfirmed_until();
    if (!end) return;
    const boot_time until = *end - rounds_.guard_margin();
    const duration lease = rounds_.sent_value().settings.lease_duration;
    // Grants that have waited for a slow disk arrive together, the oldest first. Armed with its
    // deadline, the guard would kill the standby before it gets the next order.
    const bool is_first = reign_.is(reign::phase::electing) && !guard_.ordered();
    if (until <= now_ + (is_first ? lease / 4 : duration::zero())) return;
    const duration step = rounds_.sent_value().settings.time_to_renew() / order_steps;
    // After a change to a shorter lease the deadline moves back.
    if (!guard_.ordered() || *guard_.ordered() > *end || until > *guard_.ordered() + step)
        guard_.arm(until, rounds_.guard_margin());
}

start_verdict leader::may_start(boot_time now) const {
    REPLD_ASSERT(reign_.leads());
    const auto no = [](std::string why) { return start_verdict{false, std::move(why), {}}; };
    if (reign_.is(reign::phase::electing) || reign_.is(reign::phase::promoting))
        return no("this node is being promoted and was not the primary before");
    if (!reign_.goes_on())
        return no(fmt::format("this node is giving up its lease: {}", reign_.stop_reason()));
    // The daemon's own start of it, on_crash = restart or a switchover that is undone.
    const bool restarts = postgres_.doing<restart_server>() != nullptr;
    if (switchover_.stopped_by_plan() && !restarts) return no("a switchover has stopped it");
    // R34: no node is elected during a pause, so a person may restart the former primary.
    if (reign_.is_unenforced()) return {true, "the cluster is paused and this is its primary", {}};
    if (postgres_.seen().keeps_role && rules_.should_hold())
        return no("no majority answers, and commits could not be held");
    const auto end = guarded_lease_end();
    if (!end || *end <= now) return no("the lease of this node has expired");
    const duration left = *end - now;
    // As for a promotion: the lease must still be renewed when the server is up.
    if (left < rounds_.least_lease()) {
        start_verdict refused = no("the lease of this node is about to expire");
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
    v.role = election_role::leader;
    v.leader = config_.id;
    v.lease_left = end && *end > now_ ? *end - now_ : duration::zero();
    v.writable = reign_.is(reign::phase::leading) && rounds_.is_writable();
    v.taking_over =
        reign_.goes_on() && (!reign_.is(reign::phase::leading) || reign_.is_reclaiming());
    for (const node_id id : rounds_.sent_value().voters)
        v.reached += rounds_.answered_lately(id) ? 1 : 0;
    if (reign_.is(reign::phase::electing))
        for (const node_id id : rounds_.sent_value().voters)
            if (!rounds_.answered_lately(id)) v.awaited.insert(id);
    v.leading_for = now_ - rounds_.since();
    if (rounds_.committed() && rounds_.committed()->paused) v.paused_for = now_ - pause_.since();
    v.has_quorum = v.lease_left > duration::zero() && reign_.goes_on();
    if (reign_.is(reign::phase::electing))
        v.state = "elected; waiting for a majority to confirm";
    else if (reign_.is(reign::phase::promoting))
        v.state = "promoting PostgreSQL";
    else if (!reign_.goes_on())
        v.state = fmt::format("stopping PostgreSQL: {}", reign_.stop_reason());
    else if (reign_.is_reclaiming() && reign_.unconfirmed_until() != boot_time{})
        v.state = "checking whether the cluster is still paused";
    else
        v.state = "holds the lease";
}

// Messages to the leader, and its work between two changes of the agreed value.

namespace {

// R12: two readings cannot be taken at one instant and clocks are slewed, so a small difference is
// no jump. A jump noticed in vain costs one extra round.
constexpr duration jump_tolerance = std::chrono::milliseconds(20);

}  // namespace

// --- events -------------------------------------------------------------------------------------

void leader::hear_claim(const ballot& under) {
    // An accept or a heartbeat of a higher ballot comes from a leader that a majority promised.
    if (reign_.goes_on() && under > rounds_.under() && in_force(rule::fence_on_higher_leader))
        reign_.stop(fmt::format("{} was elected primary for term {}", durable_.name_of(under.node),
                                under.term),
                    now_);
}

void leader::hear(const envelope& from, const grant_answer& m) {
    if (!reign_.goes_on()) return;
    // R11: another leader's value under a higher ballot means that this reign is over.
    if (in_force(rule::fence_on_higher_leader) && m.accepted_under > rounds_.under() &&
        m.accepted_leader != config_.id)
        return reign_.stop(fmt::format("{} reports that {} was elected primary for term {}",
                                       durable_.name_of(from.from),
                                       durable_.name_of(m.accepted_leader), m.accepted_under.term),
                           now_);
    next_.see(m.promised_to);
    if (m.under != rounds_.under()) return;
    const bool lacks = rounds_.hear(from.from, m);
    after_answers();
    // A node that lacks the newest value gets it now, not at the next interval.
    if (lacks && reign_.goes_on()) rounds_.send_extra(from.from);
}

void leader::hear(const link_opened& e) {
    if (reign_.goes_on() && rounds_.sent_value().find(e.peer) != nullptr)
        rounds_.send_next_round_by(now_);
}

void leader::hear_guard(const guard_done& e, bool armed) {
    if (pause_.waits_for(e.order)) return end_pause_armed(e.ok);
    if (leaving_.waits_for(e.order)) return leaving_.hear_guard();
    if (e.ok) return primary_.promote_when_safe();
    if (reign_.is(reign::phase::electing) && armed && in_force(rule::guard_armed_first)) {
        standing_.step_back();
        reign_.stop(fmt::format("could not arm the guard: {}", e.reason), now_);
    }
}

void leader::hear(const tick& e) {
    const auto last = std::exchange(last_tick_, std::pair(now_, e.realtime));
    if (!last || !in_force(rule::clock_jump)) return;
    const duration difference = (e.realtime - last->second) - (now_ - last->first);
    const duration apart = difference < duration::zero() ? -difference : difference;
    if (apart <= jump_tolerance || !reign_.goes_on()) return;
    rounds_.distrust_lease();
    out_.say(
        severity::warning, "clock_jump",
        fmt::format("the system clock jumped by {}; renewing the lease", describe_duration(apart)));
    rounds_.send_round_to_all();
}

void leader::look() {
    rules_.look();
    if (primary_.look()) housekeeping();
}

void leader::ended(const server_task& task, const server_task_done& e) {
    if (std::holds_alternative<promote_server>(task)) return promoted(e);
    if (std::holds_alternative<restart_server>(task)) return primary_.started_again(e);
    if (std::holds_alternative<checkpoint_server>(task)) return switchover_.checkpoint_done(e);
    if (std::holds_alternative<stop_server>(task)) return switchover_.stop_done(e);
    if (std::holds_alternative<seal_server>(task)) return switchover_.seal_done(e);
    if (const auto* rule = std::get_if<set_commit_rule>(&task)) rule_changed(*rule, e);
}

void leader::promoted(const server_task_done& e) {
    if (primary_.promoted(e)) housekeeping();
}

void leader::rule_changed(const set_commit_rule& task, const server_task_done& e) {
    if (!rules_.done(task, e)) return;
    if (!reign_.is(reign::phase::leading)) return primary_.promote_when_safe();
    after_answers();
}

void leader::request(const operator_request& r) {
    std::visit(
        [&](const auto& what) {
            using kind = std::decay_t<decltype(what)>;
            if constexpr (std::is_same_v<kind, resume_cluster>) {
                if (what.force && abandon_pause(r.request)) return;
                if (reign_.may_change(r.request, what)) end_pause(r.request);
            } else if constexpr (requires { changes_.request(r.request, what); }) {
                changes_.request(r.request, what);
            } else if constexpr (requires { switchover_.request(r.request, what); }) {
                switchover_.request(r.request, what);
            }
        },
        r.what);
}

// --- one committed step after the other ---------------------------------------------------------

void leader::housekeeping() {
    if (!reign_.is(reign::phase::leading) || rounds_.proposal() || !rounds_.committed()) return;
    if (reign_.is_reclaiming() || pause_.is_ending()) return;
    if (complete_voters() || !list_fork() || changes_.adopt_restored()) return;
    // Some go back into the queue.
    for (auto left = reign_.waiting(); left > 0 && !rounds_.proposal() && !pause_.is_ending();
         --left) {
        request(reign_.take_waiting());
        if (!reign_.leads()) return;
    }
    if (rounds_.proposal() || loans_.move_vote() || changes_.change_voters() ||
        changes_.finish_removal())
        return;
    rules_.keep();
    if (!rounds_.proposal() && !changes_.note_loss()) changes_.note_timelines();
}

// R22: true while a change of voters is under way.
bool leader::complete_voters() {
    const cluster_state& agreed = *rounds_.committed();
    if (!agreed.next_voters) return false;
    // R8: the lease is counted among the new voters alone from the moment this is sent.
    if (in_force(rule::new_voters_answer_first) &&
        !rounds_.majority_answered_lately(*agreed.next_voters))
        return true;
    // R30: the guard may still have the deadline of a longer lease, which the new voters never
    // granted.
    if (guard_.may_outlast(rounds_.lease_end().value_or(now_))) return true;
    cluster_state next = agreed;
    next.voters = *next.next_voters;
    next.next_voters.reset();
    out_.say(severity::notice, "voters",
             fmt::format("the voters are now {}", quoted_names(next, next.voters)));
    rounds_.propose(std::move(next), {});
    return true;
}

// R26: true when the value says where the promotion left the parent's timeline, and for which.
bool leader::list_fork() {
    if (rounds_.has_fork()) return true;
    if (!rounds_.is_writable()) return false;
    const wal_position& fork = primary_.fork();
    cluster_state next = *rounds_.committed();
    rounds_.list_fork(true);
    if (fork.end.valid() && !next.timelines.empty() &&
        (next.timelines.back().fork != fork.end || next.timelines.back().parent != fork.timeline ||
         next.last_timeline() < primary_.timeline())) {
        next.timelines.back().timeline = std::max(next.last_timeline(), primary_.timeline());
        next.timelines.back().fork = fork.end;
        next.timelines.back().parent = fork.timeline;
        rounds_.propose(std::move(next), {});
        return false;
    }
    rounds_.send_round_to_all();  // "writable": the others may follow now
    return true;
}

// --- the end of a pause (R34): the guard is armed before the value without it leaves ------------

// A pause ends only with a majority, and a forced quorum needs a node that does not lead.
bool leader::abandon_pause(std::uint64_t request) {
    if (!reign_.goes_on() || !reign_.is_unenforced() || rounds_.lease_end().value_or(now_) > now_)
        return false;
    reign_.stop("an operator resumed the cluster by force, and no majority is reachable",
                now_ + rounds_.margin());
    out_.put(reply{request, {}});
    return true;
}

void leader::end_pause(std::uint64_t request) {
    const auto refuse = [&](const std::string& why, const std::string& hint = "") {
        out_.put(
            reply{request, error{errc::refused, fmt::format("cannot resume: {}", why), "", hint}});
    };
    if (!rounds_.committed()->paused) return out_.put(reply{request, {}});
    const auto end = rounds_.lease_end();
    if (!end || *end - now_ < rounds_.least_lease())
        return refuse("a majority of the voters is unreachable",
                      "See \"replctl cluster show\" for the unreachable nodes.");
    if (postgres_.foreign() && server_.state != server_state::stopped)
        return refuse(fmt::format("on the primary, {}", *postgres_.foreign()),
                      fmt::format("Stop that server. Then put the right data directory back and "
                                  "start it, or resume to fail over to a standby.{}",
                                  server_.outdated
                                      ? " To keep this data instead, create standby.signal, start "
                                        "the server and promote it before you resume."
                                      : ""));
    if (auto unfinished = changes_.why_restore_not_done()) {
        if (request == 0)
            out_.say(severity::warning, "", unfinished->message + ": " + unfinished->detail);
        return out_.put(reply{request, std::move(*unfinished)});
    }
    // The restored history is agreed on first, and this comes after it.
    if (changes_.adopt_restored()) return reign_.wait({request, resume_cluster{}});
    const bool quiet =
        server_.state == server_state::stopped || server_.state == server_state::standby;
    if (server_.state != server_state::primary && !quiet)
        return refuse("PostgreSQL on the primary is neither writable nor stopped",
                      "If it is stuck in a shutdown, run \"replctl node service --action start\" "
                      "on the primary.");
    if (guard_.exists() && in_force(rule::guard_armed_first))
        return pause_.end(request,
                          guard_.arm(*end - rounds_.guard_margin(), rounds_.guard_margin()));
    pause_.end(request, 0);
    end_pause_armed(true);
}

void leader::end_pause_armed(bool ok) {
    if (!ok || !rounds_.committed() || !rounds_.committed()->paused || rounds_.proposal())
        return out_.put(reply{
            pause_.end_answered(),
            error{errc::refused,
                  "cannot resume: the guard is not responding, or another change intervened"}});
    pause_.write_end(now_ + rounds_.committed()->settings.lease_duration / 4 +
                     out_.speeds().for_own_disk());
}

void leader::finish_end_of_pause() {
    const auto progress = pause_.ending();
    if (progress == pause_record::progress::none) return;
    if (!rounds_.committed() || !rounds_.committed()->paused || rounds_.proposal())
        return go_on_paused("Another change intervened.");
    if (progress == pause_record::progress::late)
        return go_on_paused("Writing to the state directory timed out.");
    if (progress == pause_record::progress::waits) return;
    const std::uint64_t request = pause_.end_answered();
    if (server_.state != server_state::primary) reign_.expect_return();
    cluster_state next = *rounds_.committed();
    next.paused.reset();
    out_.say(severity::notice, "resumed", "automatic failover resumed");
    rounds_.propose(std::move(next), {request});
}

void leader::go_on_paused(const std::string& why) {
    const std::uint64_t request = pause_.end_answered();
    if (rounds_.committed() && rounds_.committed()->paused) pause_.go_on(*rounds_.committed());
    out_.put(reply{request, error{errc::io, "cannot resume; the cluster is still paused", why}});
}

void leader::fail_to_write(const std::string& why) {
    if (pause_.ending() != pause_record::progress::none)
        go_on_paused(fmt::format("Could not write to the state directory: {}.", why));
}

}  // namespace repld
