#include "core/node.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/node/hung_server.hpp"
#include "core/spans.hpp"

namespace repld {

node::node(node_config config, durable_state durable, boot_time now)
    : config_(std::move(config)),
      out_(config_, std::move(durable), now),
      standing_(out_),
      guard_(config_, out_),
      postgres_(config_, out_),
      others_(out_),
      voter_(config_, out_, standing_, postgres_, others_, guard_),
      pause_(out_),
      rounds_(config_, out_, standing_, postgres_, guard_, voter_, pause_),
      reign_(config_, out_, standing_, postgres_, others_, guard_, voter_, pause_, rounds_),
      identity_(config_, out_, standing_, postgres_, others_, voter_, rounds_, reign_),
      eras_(out_, standing_, others_, rounds_, reign_),
      leaving_(out_, standing_, postgres_, guard_, rounds_, reign_),
      leader_(config_, out_, standing_, postgres_, others_, guard_, voter_, identity_, pause_,
              rounds_, reign_, leaving_),
      fencing_(config_, out_, standing_, postgres_, others_, voter_, rounds_),
      objection_(config_, out_),
      eligibility_(config_, out_, standing_, postgres_, others_, voter_, leaving_, objection_),
      successor_(out_, standing_, postgres_, others_, voter_, leaving_, eligibility_),
      mandate_(config_, out_, standing_, others_, voter_, identity_, eligibility_),
      election_(config_, out_, standing_, postgres_, others_, guard_, voter_, rounds_, leader_,
                fencing_, objection_, eligibility_, successor_, mandate_, leaving_),
      keeper_(config_, out_, standing_, postgres_, others_, guard_, voter_, identity_, leaving_,
              leader_, successor_),
      requests_(config_, out_, standing_, postgres_, others_, voter_, identity_, leaving_),
      entry_(config_, out_, standing_, postgres_, others_, voter_, identity_, leader_) {}

std::vector<action> node::start(boot_time now) {
    out_.begin(now);
    if (identity_.is_copy()) {
        out_.say(severity::error, "node_unadmitted",
                 "the state directory was copied from another machine; this node will not vote or "
                 "become primary");
    } else {
        identity_.start();
        leader_.take_over();
        if (durable().grant_max > duration::zero())
            out_.say(severity::info, "",
                     fmt::format("not voting in elections for {}, in case a lease granted before "
                                 "this start is still valid",
                                 describe_duration(durable().grant_max)));
    }
    if (config_.role == node_role::data) out_.put(observe_now{});
    return out_.take();
}

std::vector<action> node::step(boot_time now, const event& e) {
    out_.begin(now);
    std::visit([this](const auto& what) { handle(what); }, e);
    drain();
    if (identity_.is_copy()) {
        begin_requested();
        keeper_.fence_if_writable();  // a copy must not stay writable beside the original
    } else {
        time_passes();
    }
    drain();
    requests_.note_replacement();
    return out_.take();
}

void node::drain() {
    // A node's messages to itself answer each other a few times at most (accept, then its grant).
    for (int handled = 0; handled < 64; ++handled) {
        const auto mine = out_.take_own();
        if (!mine) return;
        hand_on(*mine);
    }
}

void node::time_passes() {
    out_.time_passes();
    identity_.time_passes();
    eras_.time_passes();
    fencing_.time_passes();
    objection_.time_passes();
    if (standing_.leads())
        leader_.time_passes();
    else
        election_.time_passes();
    answer_put_off();
    begin_requested();
    keeper_.time_passes();
}

void node::begin_requested() {
    if (requests_.is_waiting()) requests_.begin_next(may_start(out_.now()));
}

boot_time node::next_deadline() const {
    alarm next(out_.now(), config_.sleep_max);
    out_.wake(next);
    standing_.wake(next);
    postgres_.wake(next);
    voter_.wake(next);
    identity_.wake(next);
    fencing_.wake(next);
    objection_.wake(next);
    if (standing_.leads()) leader_.wake(next);
    election_.wake(next);
    keeper_.wake(next);
    requests_.wake(next);
    return next.first();
}

// --- messages -----------------------------------------------------------------------------------

void node::handle(const message_received& e) {
    if (identity_.is_copy() || !durable().in_cluster() || durable().is_dissolved()) return;
    if (!identity_.admits(e.from, e.body)) return;
    others_.hear(e.from.from);
    pace& speeds = out_.speeds();
    speeds.note_write(e.from.from, replay_time_of(e.from.write_ms));
    if (const auto* m = std::get_if<prevote_answer>(&e.body))
        speeds.note_opinion(e.from.from, m->attempt);
    if (const auto* m = std::get_if<promise_answer>(&e.body); m != nullptr && m->promised)
        speeds.note_promise(e.from.from, m->attempt);
    message_received admitted = e;
    if (eras_.admits(admitted)) hand_on(admitted);
}

namespace {

template <class... Handlers>
struct by_kind : Handlers... {
    using Handlers::operator()...;
};
template <class... Handlers>
by_kind(Handlers...) -> by_kind<Handlers...>;

}  // namespace

void node::hand_on(const message_received& m) {
    const envelope& from = m.from;
    std::visit(by_kind{
                   [&](const prevote_request& body) {
                       if (!election_.put_off(m)) {
                           if (eligibility_.answer(from, body)) successor_.expect_prepare();
                       } else if (standing_.is_asked() && out_.write_age() >= pace::slow_answer) {
                           // R53: the envelope shows why a switchover's target is late.
                           out_.post(from.from, handover_answer{});
                       }
                   },
                   [&](const prevote_answer& body) { election_.hear(from, body); },
                   [&](const prepare& body) { voter_.hear(from, body); },
                   [&](const promise_answer& body) {
                       if (standing_.leads())
                           leader_.hear(from, body);
                       else
                           election_.hear(from, body);
                   },
                   [&](const accept& body) {
                       if (body.under.node != from.from || body.value.leader != from.from) return;
                       hear_leader(body.under);
                       voter_.hear(from, body);
                   },
                   [&](const heartbeat& body) {
                       if (body.under.node != from.from) return;
                       if (durable().accepted) hear_leader(body.under);
                       voter_.hear(from, body);
                   },
                   [&](const grant_answer& body) { leader_.hear(from, body); },
                   [&](const release& body) { election_.hear(from, body); },
                   [&](const fenced& body) { fencing_.hear(from, body); },
                   [&](const handover_question& body) { successor_.hear(from, body); },
                   [&](const handover_answer& body) { leader_.hear(from, body); },
                   [&](const readmit_request& body) { identity_.hear(from, body); },
                   [&](const readmit_answer& body) { identity_.hear(from, body); },
                   [&](const upstream_question& body) { keeper_.hear(from, body); },
                   [&](const upstream_answer& body) { keeper_.hear(from, body); },
                   [&](const postmaster_lost& body) { successor_.hear(from, body); },
                   [](const era_notice&) {},
               },
               m.body);
}

void node::handle(const link_opened& e) {
    leader_.hear(e);
}

void node::handle(const link_measured& e) {
    if (!e.round_trip) return out_.speeds().forget(e.peer);
    out_.speeds().note_round_trip(e.peer, *e.round_trip);
}

void node::handle(const cluster_continued& e) {
    if (identity_.is_copy() || state() == nullptr || durable().has_left()) return;
    if (e.era.era != durable().era()) return eras_.hear(e.era);
    if (e.newest.under.node != config_.id) leader_.hear_claim(e.newest.under);  // R11
    if (!e.members.contains(config_.id)) others_.hear_removal(e.newest);
}

void node::answer_put_off() {
    for (const auto& question : election_.take_put_off()) hand_on(question);
}

void node::hear_leader(const ballot& under) {
    if (under.node == config_.id || durable().is_closed(under)) return;
    others_.hear_claim(under);
    leader_.hear_claim(under);
}

// --- disk and guard -----------------------------------------------------------------------------

void node::handle(const disk_done& e) {
    for (const action& lost : out_.hear(e)) give_up(lost, e.reason);
    if (!e.ok && standing_.leads()) leader_.fail_to_write(e.reason);
}

// Ends the wait for an action that is never carried out, because the write before it failed.
void node::give_up(const action& what, const std::string& why) {
    if (const auto* t = std::get_if<run_server_task>(&what))
        handle(server_task_done{t->task, false,
                                fmt::format("could not write to the state directory: {}", why),
                                std::nullopt, true});
    else if (const auto* r = std::get_if<reply>(&what))
        out_.put(reply{r->request, error{errc::io, "could not write to the state directory", why}});
}

void node::handle(const guard_done& e) {
    const auto answer = guard_.hear(e, standing_.leads());
    if (answer && standing_.leads()) leader_.hear_guard(e, answer->armed_until.has_value());
}

// --- the own server -----------------------------------------------------------------------------

void node::handle(const server_seen& e) {
    postgres_.see(e.seen, standing_.leads());
    keeper_.look();
    election_.look();
    successor_.look();
    if (!postgres_.is_busy()) voter_.take_waiting();
    voter_.hear_refused();
    if (standing_.leads()) leader_.look();
}

void node::handle(const server_task_done& e) {
    const auto ended = postgres_.end(e);
    if (!ended) return;
    server_task_done done = e;
    if (done.position && state() != nullptr)
        done.position = by_history(*state(), postgres_.seen().ancestors, *done.position);
    if ((postgres_.strayed() && !standing_.leads()) || postgres_.foreign()) done.position.reset();
    // A new connection string for the same upstream is no news to the keeper.
    if (requests_.ended(e) && std::holds_alternative<follow_upstream>(*ended))
        return voter_.take_waiting();
    hand_on(*ended, done);
}

void node::hand_on(const server_task& ended, const server_task_done& e) {
    std::visit(by_kind{
                   [&](const freeze_server&) { cut_off(ended, e); },
                   [&](const salvage_wal&) {
                       if (!election_.caught_up(ended, e)) cut_off(ended, e);
                   },
                   [&](const catch_up&) { election_.caught_up(ended, e); },
                   [&](const fence_server&) {
                       postgres_.note_unlogged(e.keeps_unlogged);
                       if (standing_.leads())
                           reign_.stopped(e);
                       else
                           keeper_.ended(ended, e);
                   },
                   [&](const start_standby&) { keeper_.ended(ended, e); },
                   [&](const rejoin_server&) { keeper_.ended(ended, e); },
                   [&](const verify_wal&) { keeper_.ended(ended, e); },
                   [&](const follow_upstream&) {
                       keeper_.ended(ended, e);
                       voter_.take_waiting();
                   },
                   [&](const shut_down_server&) {
                       postgres_.change();
                       out_.put(observe_now{});
                   },
                   [&](const start_primary&) { out_.put(observe_now{}); },
                   [&](const lend_server&) { out_.put(observe_now{}); },
                   [&](const auto&) { leader_.ended(ended, e); },
               },
               ended);
}

// Frozen (R14): for a copy, a promise, the own candidacy or a successor.
void node::cut_off(const server_task& how, const server_task_done& e) {
    if (keeper_.is_freezing(e.task)) return keeper_.frozen(e);
    if (election_.is_freezing(e.task)) {
        election_.frozen(how, e);
        return voter_.take_waiting();
    }
    if (voter_.is_freezing(e.task)) {
        if (const auto again = voter_.frozen(e)) hand_on(*again);
        if (e.ok) voter_.hear_refused();
    } else if (e.ok) {
        postgres_.freeze_early(e.position);
    }
    voter_.take_waiting();
}

// --- people -------------------------------------------------------------------------------------

void node::handle(const operator_request& e) {
    const std::uint64_t id = e.request;
    std::visit(by_kind{
                   [&](const create_cluster& r) { entry_.request(id, r); },
                   [&](const enter_cluster& r) { entry_.request(id, r); },
                   [&](const adopt_node&) { identity_.adopt(id); },
                   [&](const dissolve_membership&) { reign_.dissolve(id); },
                   [&](const stand_for_election& r) { mandate_.request(id, r); },
                   [&](const acknowledge_failovers& r) { mandate_.request(id, r); },
                   [&](const force_quorum& r) { mandate_.request(id, r); },
                   [&](const rejoin_now& r) { keeper_.request(id, r); },
                   [&](const change_server& r) { requests_.request(id, r); },
                   [&](const step_down& r) {
                       const bool led = standing_.leads();
                       voter_.announce_stop(r.host_ends);
                       leaving_.request(id, r);
                       if (!led) keeper_.finish_leaving();
                   },
                   [&](const resume_cluster& r) {
                       if (r.newest && r.newest->value.paused) others_.hear_pause(r.newest->under);
                       if (!fencing_.resume(id, r.force)) leader_.request(e);
                   },
                   [&](const auto&) { leader_.request(e); },
               },
               e.what);
}

// The view of a node for people.

node_view node::view() const {
    node_view v;
    v.promised = durable().promise.to;
    v.state_written = out_.disk_ok() && !out_.disk_hangs();
    if (state() != nullptr) {
        v.voters = state()->voters.size();
        v.removed = !durable().other_era && others_.says_removed(config_.id);
        v.failovers_lately = standing_.failovers_lately();
        v.failovers_rest = standing_.failovers_rest();
    }
    const std::string& told = postgres_.explanation();
    const std::string note = told.empty() ? std::string() : "; " + told;
    if (!durable().in_cluster() || durable().has_left() || identity_.is_copy()) {
        v.role = election_role::idle;
        if (!durable().in_cluster())
            v.state = "not in a cluster yet" + note;
        else if (durable().has_left())
            v.state = fmt::format("has left cluster \"{}\"{}", durable().cluster, note);
        else
            v.state = "its state directory was copied from another machine";
        return v;
    }
    if (standing_.leads()) {
        leader_.show(v);
        return v;
    }
    if (state() != nullptr) v.awaited = election_.awaited();
    v.role = standing_.stands() ? election_role::candidate : election_role::follower;
    if (voter_.lease_granted()) {
        v.leader = voter_.lease()->to.node;
        v.lease_left = voter_.lease()->until - out_.now();
        v.has_quorum = true;
    }
    if (v.leader == 0 && others_.leader_claims()) v.leader = others_.claims();
    const std::optional<contact>& followed = others_.leader();
    v.writable = followed && v.leader == followed->leader && followed->report.writable;
    if (config_.role == node_role::data) {
        if (const auto why = eligibility_.why_not_candidate()) v.why_not_candidate = *why;
        if (!v.why_not_candidate.empty())
            v.why_not_successor = eligibility_.why_not_candidate(true).value_or("");
        keeper_.show(v);
    }

    // The trouble of a follower's server says more than that it follows.
    const bool following =
        v.leader != 0 && voter_.lease_granted() && out_.disk_ok() && !durable().went_back;
    v.follows = following && told.empty();
    v.state = following && !told.empty() && !durable().other_era ? told : state_text(v) + note;
    return v;
}

// The sentence for a node that does not lead.
std::string node::state_text(const node_view& v) const {
    if (durable().other_era) return describe_other_era(durable());
    if (durable().went_back)
        return "its state directory is outdated; not voting until it is readmitted";
    if (!out_.disk_ok()) return "its state directory is not writable; not voting";
    if (v.leader != 0 && !voter_.lease_granted())
        return fmt::format("recently started; waiting before granting the lease to {}",
                           durable().name_of(v.leader));
    if (v.leader != 0) return fmt::format("following {}", durable().name_of(v.leader));
    if (!standing_.reason().empty()) return standing_.reason();
    return "no primary is known";
}

node_report node::report() const {
    node_report r;
    r.accepted = durable().accepted;
    r.other_era = durable().other_era;
    r.other_era_answers = others_.later_era_answers();
    r.written = durable().written;
    r.confirmed = durable().confirmed.last;
    r.lease_runs = standing_.leads() || voter_.lease_granted() || others_.leader_claims();
    r.went_back = durable().went_back;
    if (r.accepted) r.pause_overridden = others_.overrides_pause();
    const bool awaits_kill = !standing_.leads() && votes_after_kill(postgres_, others_, durable());
    if (identity_.is_copy())
        r.cannot_vote = "its state directory was copied from another machine";
    else if (!out_.disk_ok())
        r.cannot_vote = "its state directory is not writable";
    else if (!awaits_kill)
        r.cannot_vote = voter_.refuse_server().value_or("");
    if (config_.role != node_role::data) return r;
    const server_observation& seen = postgres_.seen();
    const bool resumes = r.accepted && postgres_.awaits_lease(others_.newest().value);
    if ((seen.state == server_state::standby && !postgres_.strayed()) || resumes)
        r.position = seen.position;
    r.ancestors = seen.ancestors;
    r.leads_without_primary =
        standing_.leads() && reign_.is_unenforced() && rounds_.sent_value().paused->work == 0 &&
        (seen.state == server_state::stopped || seen.state == server_state::standby);
    r.settled = postgres_.own_worth();
    r.holds_nothing = postgres_.holds_nothing();
    r.abstains = voter_.may_abstain() && (seen.state == server_state::stopped || awaits_kill ||
                                          postgres_.doing<start_standby>() != nullptr);
    if (!r.position) r.held = postgres_.held();
    const cluster_state* s = durable().state();
    const bool will_serve =
        s != nullptr && !s->sync && s->leader == config_.id && !seen.left && postgres_.recovers();
    const bool hangs = seen.state == server_state::starting && postgres_.is_out_of_order();
    r.held_is_read = r.held && r.abstains && !hangs && (awaits_kill || postgres_.stored_position());
    r.serves_held =
        r.held && (eligibility_.unsent() || will_serve || (r.held_is_read && !awaits_kill));
    r.shrunk_from = postgres_.shrunk_from();
    r.salvage_failed = !standing_.is_asked() &&
                       (!standing_.fetches() || (others_.unsent() && others_.unsent()->tried));
    r.unsure = postgres_.is_unsure();
    r.origin = durable().origin;
    r.strayed = seen.strayed;
    r.why_not_candidate = eligibility_.why_not_candidate().value_or("");
    return r;
}

start_verdict node::may_start(boot_time now) const {
    start_verdict verdict = may_start_as_primary(now);
    if (verdict.as_it_is || state() == nullptr || postgres_.doing<start_standby>() != nullptr)
        return verdict;
    verdict.stays_down = standing_.leads()
                             ? postgres_.seen().keeps_unlogged && in_force(rule::unlogged_kept)
                             : postgres_.awaits_lease(others_.newest().value);
    return verdict;
}

start_verdict node::may_start_as_primary(boot_time now) const {
    const auto no = [](std::string why) { return start_verdict{false, std::move(why), {}}; };
    if (!durable().in_cluster()) return no("this node is not in a cluster yet");
    if (identity_.is_copy())
        return no("the state directory of this node was copied from another machine");
    if (leaving_.is_ending()) return no("repld is shutting down on this node");
    if (!standing_.leads())
        return no(fmt::format("this node does not hold the lease: {}", view().state));
    return leader_.may_start(now);
}

}  // namespace repld
