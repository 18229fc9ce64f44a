// Grants: accept and heartbeat as a voter sees them, and closed ballots (R3, R4, R6, R10, R18).
#include <algorithm>
#include <utility>

#include "core/assert.hpp"
#include "core/node/voter.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

// A later round comes by itself.
constexpr duration refused_counts = std::chrono::seconds(1);

}  // namespace

// The source of the rewind or copy under way has lost its lease, so its server is stopped or about
// to be. If the source's host is gone, the copying notices that only after many seconds, but
// `leader` may need this node's promise now. False if this node counts for S: interrupted, it would
// have no position, and an election in synchronous mode may need that more than the promise.
bool voter::rejoins_in_vain(node_id leader) const {
    if (postgres_.doing<rejoin_server>() == nullptr) return false;
    const cluster_state* s = durable_.state();
    if (s != nullptr && s->sync && s->sync->members.contains(config_.id)) return false;
    const node_id source = postgres_.pointed_at_by_task();
    return source != 0 && source != leader && !lease_granted();
}

// R4: true when the promise equals `to` now (though maybe not on disk yet).
bool voter::raise_promise(const message_received& cause, const ballot& to, nonce attempt,
                          nonce token) {
    const node_id leader = to.node;
    const auto refuse = [&](std::string reason) {
        std::visit(
            [&](const auto& body) {
                using body_type = std::decay_t<decltype(body)>;
                if constexpr (std::is_same_v<body_type, accept> ||
                              std::is_same_v<body_type, heartbeat>)
                    refuse_grant(cause.from.from, to, body.round, std::move(reason));
            },
            cause.body);
        return false;
    };
    if (auto refusal = refuse_ballot(to, token)) return refuse(std::move(*refusal));
    if (to == durable_.promise.to) {
        if (attempt != durable_.promise.attempt && in_force(rule::equal_ballot_other_attempt))
            return refuse("it has promised another attempt of that ballot");
        return true;
    }
    if (leader != config_.id) {
        if (auto refusal = refuse_server()) {
            refused_ = {cause, now_};
            return refuse(std::move(*refusal));
        }
        const bool in_vain = rejoins_in_vain(leader);
        if (in_force(rule::no_thaw) && postgres_.pointed_at_by_task() != 0 &&
            postgres_.pointed_at_by_task() != leader && !in_vain)
            return refuse("its PostgreSQL is being pointed at " +
                          durable_.name_of(postgres_.pointed_at_by_task()));
        if (in_vain || postgres_.must_freeze(leader)) {
            if (promise_work_) {
                refused_ = {cause, now_};
                return false;
            }
            if (postgres_.is_busy() && !in_vain && !freezes_early())
                return refuse("its PostgreSQL is busy");
            standing_.give_way();
            freeze_for(cause, to);
            return false;
        }
    }
    if (!in_force(rule::heartbeat_raises_promise) && std::holds_alternative<heartbeat>(cause.body))
        return true;
    record_promise(to, attempt);
    standing_.give_way();
    return true;
}

// After a look at the own server, or its freeze. The leader asks again only with its next
// heartbeat.
void voter::hear_refused() {
    if (!refused_ || refuse_server()) return;
    const auto [cause, at] = *std::exchange(refused_, std::nullopt);
    if (now_ - at > refused_counts) return;
    if (const auto* value = std::get_if<accept>(&cause.body)) hear(cause.from, *value);
    if (const auto* beat = std::get_if<heartbeat>(&cause.body)) hear(cause.from, *beat);
}

void voter::hear(const envelope& from, const accept& m) {
    REPLD_ASSERT(m.under.node == from.from);
    if (!raise_promise({from, m}, m.under, m.attempt, m.token)) return;
    if (in_force(rule::rounds_only_go_up) && last_round_.first == m.under &&
        m.round <= last_round_.second)
        return;
    const accepted_value offered{m.under, m.value};
    if (durable_.accepted && in_force(rule::version_order) &&
        offered.older_than(*durable_.accepted))
        return refuse_grant(from.from, m.under, m.round,
                            "it has accepted version " +
                                std::to_string(durable_.accepted->value.version) + " already");
    last_round_ = {m.under, m.round};
    accept_value(m);
    note_contact(from, m.under, m.report, 0);
    grant(from.from, m.under, m.round, m.token, now_, accepted_sequence_);
}

void voter::accept_value(const accept& m) {
    if (durable_.accepted && durable_.accepted->under == m.under &&
        durable_.accepted->value.version == m.value.version && durable_.era() == m.value.era())
        return;
    const node_id before = durable_.accepted ? durable_.accepted->value.leader : 0;
    const auto& plan = durable_.accepted ? durable_.accepted->value.switchover : std::nullopt;
    const bool planned = plan && plan->to == m.value.leader;
    if (before != 0 && before != m.value.leader && !planned) standing_.count_failover();
    adopt({m.under, m.value});
    postgres_.hear_value();
    if (!m.value.paused) {
        out_.change().pause_committed = 0;
        others_.hear_no_pause(m.under);
    }
    tell_failover_limit(before);
    // R6: the duration of the next grant, on disk with the value that brings it.
    out_.change().grant_max = std::max(durable_.grant_max, m.value.settings.lease_duration);
    keep_token(m.under.node, m.token);
    accepted_sequence_ = out_.write();
}

void voter::adopt(const accepted_value& next) {
    durable_state& kept = out_.change();
    if (const era_id era = next.value.era(); kept.accepted && kept.era() != era) {  // R41
        if (kept.other_era) kept.other_era->era.erase(unknown_era);
        if (kept.other_era && includes(era, kept.other_era->era)) kept.other_era.reset();
        kept.written.reset();
        others_.forget_era();
        postgres_.enter_era(next.value);
    }
    kept.accepted = next;
}

// R9: true if the token has to reach the disk before the grant leaves. The first value under a
// ballot brings it there, so a heartbeat seldom finds another one.
bool voter::keep_token(node_id leader, nonce token) {
    const nonce kept = leader == config_.id ? 0 : token;
    if (durable_.promise.token == kept) return false;
    out_.change().promise.token = kept;
    return true;
}

// Told by the leader after the last permitted failover, so that people know it before they need the
// next one.
void voter::tell_failover_limit(node_id leader_before) {
    const cluster_state& value = durable_.accepted->value;
    if (value.leader != config_.id || leader_before == config_.id) return;
    const duration rest = standing_.failovers_rest();
    if (rest == duration::zero()) return;
    out_.say(severity::warning, "failover_limit",
             "no automatic failover for the next " +
                 format_duration(std::chrono::ceil<std::chrono::seconds>(rest)) + ": there were " +
                 std::to_string(value.settings.failover_limit.count) + " within " +
                 format_duration(value.settings.failover_limit.window) +
                 " (failover_limit); \"replctl cluster resume --acknowledge\" allows it at once");
}

void voter::hear(const envelope& from, const heartbeat& m) {
    REPLD_ASSERT(m.under.node == from.from);
    if (!durable_.accepted) return refuse_grant(from.from, m.under, m.round, "it has no value yet");
    if (!raise_promise({from, m}, m.under, m.attempt, m.token)) return;
    if (in_force(rule::rounds_only_go_up) && last_round_.first == m.under &&
        m.round <= last_round_.second)
        return;
    last_round_ = {m.under, m.round};
    note_contact(from, m.under, m.report, m.version);
    if (durable_.accepted->under == m.under && durable_.accepted->value.version <= m.version)
        postgres_.forget_void(durable_.accepted->value, m.voided);
    grant(from.from, m.under, m.round, m.token, now_, promise_sequence_);
}

duration voter::granted_figure() const {
    return durable_.state() != nullptr ? durable_.state()->settings.lease_duration
                                       : duration::zero();
}

void voter::grant(node_id leader, const ballot& under, round_number round, nonce token,
                  boot_time received, std::uint64_t after) {
    const duration figure = granted_figure();
    if (keep_token(leader, token)) promise_sequence_ = out_.write();
    if (figure >= durable_.grant_max) {
        larger_until_ = received + figure;
        if (figure > durable_.grant_max) {
            out_.change().grant_max = figure;
            after = out_.write();
        }
    } else if (now_ >= larger_until_ || !in_force(rule::larger_figure_kept)) {
        out_.change().grant_max = figure;  // R6: all grants of the longer duration have run out
        out_.write_later();
    }
    boot_time until = received + figure;
    // R6: a grant of the longer duration is not shortened.
    if (lease_granted() && grant_->to.node == under.node && in_force(rule::larger_figure_kept))
        until = std::max(until, grant_->until);
    grant_ = grant_record{under, token, until};
    grant_answer answer;
    fill_grant(answer, under, round);
    answer.granted = true;
    answer.figure = figure;
    out_.post(leader, answer, std::max({after, promise_sequence_, accepted_sequence_}));
}

// The fields of every answer to a leader, granted or not.
void voter::fill_grant(grant_answer& answer, const ballot& under, round_number round) const {
    answer.under = under;
    answer.round = round;
    answer.promised_to = durable_.promise.to;
    answer.wants_few_rounds = config_.wants_few_rounds;
    answer.replay_ms = replay_ms_of(server_);
    if (others_.leader() && !others_.leader()->report.writable &&
        server_.state == server_state::standby && server_.held_back.empty() &&
        server_.start_again.empty() && !standing_.steps_back())
        answer.position = server_.position;
    if (in_force(rule::void_in_s)) answer.voided = durable_.voided;
    if (!durable_.accepted) return;
    answer.accepted_under = durable_.accepted->under;
    answer.version = durable_.accepted->value.version;
    answer.accepted_leader = durable_.accepted->value.leader;
}

void voter::refuse_grant(node_id leader, const ballot& under, round_number round,
                         std::string reason) {
    grant_answer answer;
    fill_grant(answer, under, round);
    answer.reason = std::move(reason);
    out_.post(leader, answer, std::max(promise_sequence_, accepted_sequence_));
}

void voter::note_contact(const envelope& from, const ballot& under, const leader_report& report,
                         version_number version) {
    const bool news = others_.follow({under, from.from, report, version, now_});
    behind_since_.reset();  // the patience of R16 begins anew with every loss of a leader
    if (report.writable) out_.change().hear_written({under, report.end});
    if (from.from == config_.id) return;
    standing_.settle();
    if (news)
        out_.say(severity::info, "",
                 "follows " + durable_.name_of(from.from) + " under ballot " + to_string(under));
}

void voter::note_closed(const ballot& closed) {
    if (durable_.is_closed(closed)) return;
    const bool was_open = !durable_.is_closed(durable_.promise.to);
    term_number& known = out_.change().closed[closed.node];
    known = std::max(known, closed.term);
    // R9: all leases that it may have forgotten belong to the node of its promise.
    if (was_open && durable_.is_closed(durable_.promise.to))
        wait_until_ = std::min(wait_until_, now_);
}

bool voter::close(const ballot& closed, const std::string& how, duration patience) {
    if (!durable_.is_closed(closed)) {
        note_closed(closed);
        out_.write_within(patience);
    }
    if (patience == duration::zero() && out_.owes_write()) out_.write();
    const bool covers =
        grant_ && (durable_.is_closed(grant_->to) ||
                   (!in_force(rule::release_names_ballot) && grant_->to.node == closed.node));
    if (covers) {
        grant_.reset();
        dropped_because_ = how;
        out_.say(severity::notice, "", how);
        standing_.wait({});
        standing_.forget_failures();
    }
    others_.forget_closed(closed);
    return covers;
}

// Another cluster begins, where this node has granted nothing.
void voter::start_over() {
    drop_promise_work();
    refused_.reset();
    grant_.reset();
    dropped_because_.clear();
    wait_until_ = larger_until_ = now_;
}

// After its readmission: a majority has told this node which promises it may have forgotten (R24).
void voter::readmit() {
    promise_sequence_ = out_.write();
    accepted_sequence_ = promise_sequence_;
}

// Drops the lease that this node granted itself, because its ballot is closed.
void voter::drop_closed_lease(const std::string& why) {
    if (!grant_ || !durable_.is_closed(grant_->to)) return;
    grant_.reset();
    dropped_because_ = "this node gave up its own lease: " + why;
}

std::string voter::end_of_lease() const {
    if (grant_) return "the lease of " + durable_.name_of(grant_->to.node) + " ran out";
    return dropped_because_.empty() ? "a start without a leader" : dropped_because_;
}

void voter::wake(alarm& next) const {
    if (grant_) next.at(grant_->until);
    next.at(wait_until_);
}

}  // namespace repld
