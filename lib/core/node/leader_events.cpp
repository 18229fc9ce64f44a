// Messages to the leader, and its work between two changes of the agreed value.
#include "core/node/leader.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

// R12: two readings cannot be taken at one instant and clocks are slewed, so a small difference is
// no jump. A jump noticed in vain costs one extra round.
constexpr duration jump_tolerance = std::chrono::milliseconds(20);

}  // namespace

// --- events -------------------------------------------------------------------------------------

void leader::hear_claim(const ballot& under) {
    // An accept or a heartbeat of a higher ballot comes from a leader that a majority promised.
    if (reign_.goes_on() && under > rounds_.under() && in_force(rule::fence_on_higher_leader))
        reign_.stop(
            durable_.name_of(under.node) + " leads under the higher ballot " + to_string(under),
            now_);
}

void leader::hear(const envelope& from, const grant_answer& m) {
    if (!reign_.goes_on()) return;
    // R11: another leader's value under a higher ballot means that this reign is over.
    if (in_force(rule::fence_on_higher_leader) && m.accepted_under > rounds_.under() &&
        m.accepted_leader != config_.id)
        return reign_.stop(durable_.name_of(from.from) + " has accepted " +
                               durable_.name_of(m.accepted_leader) +
                               " as the leader under ballot " + to_string(m.accepted_under),
                           now_);
    next_.see(m.promised_to);
    if (m.under != rounds_.under()) return;
    const bool lacks = rounds_.hear(from.from, m);
    after_answers();
    // A node that lacks the newest value gets it now, not at the next interval.
    if (lacks && reign_.goes_on()) rounds_.send_extra(from.from);
}

void leader::hear_guard(const guard_done& e, bool armed) {
    if (pause_.waits_for(e.order)) return end_pause_armed(e.ok);
    if (leaving_.waits_for(e.order)) return leaving_.hear_guard();
    if (e.ok) return primary_.promote_when_safe();
    if (reign_.is(reign::phase::electing) && armed && in_force(rule::guard_armed_first)) {
        standing_.step_back();
        reign_.stop("the guard does not answer: " + e.reason, now_);
    }
}

void leader::hear(const tick& e) {
    const auto last = std::exchange(last_tick_, std::pair(now_, e.realtime));
    if (!last || !in_force(rule::clock_jump)) return;
    const duration difference = (e.realtime - last->second) - (now_ - last->first);
    const duration apart = difference < duration::zero() ? -difference : difference;
    if (apart <= jump_tolerance || !reign_.goes_on()) return;
    rounds_.distrust_lease();
    out_.say(severity::warning, "clock_jump",
             "the clocks of this host moved apart by " + format_duration(apart) +
                 "; the lease counts again from the next answered round");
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
    if (reign_.is(reign::phase::electing)) return primary_.promote_when_safe();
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
    if (rounds_.proposal() || changes_.change_voters() || changes_.finish_removal()) return;
    rules_.keep();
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
    out_.say(severity::notice, "voters", "completes the change of voters");
    rounds_.propose(std::move(next), {});
    return true;
}

// R26: true when the value says where the promotion left the parent's timeline.
bool leader::list_fork() {
    if (rounds_.has_fork()) return true;
    if (!rounds_.is_writable()) return false;
    const wal_position& fork = primary_.fork();
    cluster_state next = *rounds_.committed();
    rounds_.list_fork(true);
    if (fork.end.valid() && !next.timelines.empty() &&
        (next.timelines.back().fork != fork.end || next.timelines.back().parent != fork.timeline)) {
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
    reign_.stop("an operator resumed the cluster by force, and no majority answers",
                now_ + rounds_.margin());
    out_.put(reply{request, {}});
    return true;
}

void leader::end_pause(std::uint64_t request) {
    const auto refuse = [&](const char* why, const char* hint = "") {
        out_.put(
            reply{request, error{errc::refused, std::string("cannot resume: ") + why, "", hint}});
    };
    if (!rounds_.committed()->paused) return out_.put(reply{request, {}});
    const auto end = rounds_.lease_end();
    const auto& settings = rounds_.committed()->settings;
    if (!end || *end - now_ < rounds_.margin() + settings.lease_duration / 4)
        return refuse("a majority of the voters does not answer",
                      "See \"replctl cluster show\" for the nodes that are missing.");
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
        return refuse("the PostgreSQL of the leader is neither writable nor stopped",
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
        return out_.put(
            reply{pause_.end_answered(),
                  error{errc::refused,
                        "cannot resume: the guard does not answer, or another change came "
                        "between"}});
    pause_.write_end(now_ + rounds_.committed()->settings.lease_duration / 4);
}

void leader::finish_end_of_pause() {
    const auto progress = pause_.ending();
    if (progress == pause_record::progress::none) return;
    if (!rounds_.committed() || !rounds_.committed()->paused || rounds_.proposal())
        return go_on_paused("another change came between");
    if (progress == pause_record::progress::late)
        return go_on_paused("the state directory is too slow");
    if (progress == pause_record::progress::waits) return;
    const std::uint64_t request = pause_.end_answered();
    cluster_state next = *rounds_.committed();
    next.paused.reset();
    out_.say(severity::notice, "resumed", "the cluster is resumed");
    rounds_.propose(std::move(next), {request});
}

void leader::go_on_paused(const std::string& why) {
    const std::uint64_t request = pause_.end_answered();
    if (rounds_.committed() && rounds_.committed()->paused) pause_.go_on(*rounds_.committed());
    out_.put(reply{request, error{errc::io, "cannot resume; the cluster is still paused", why}});
}

void leader::fail_to_write(const std::string& why) {
    if (pause_.ending() != pause_record::progress::none)
        go_on_paused("the state directory cannot be written: " + why);
}

}  // namespace repld
