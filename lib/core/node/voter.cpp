// Promises (R2, R4, R7, R9, R13 to R17), then grants.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/assert.hpp"
#include "core/node/voter.hpp"
#include "core/spans.hpp"

namespace repld {

namespace {

// In asynchronous mode R16 refuses a candidate within max_lag for this long only: the node that is
// ahead may be unable to lead.
constexpr duration behind_patience = std::chrono::seconds(5);
// Several requests of a paused primary, and far less than it takes to replace its data.
constexpr duration mark_lifetime = std::chrono::seconds(3);

// R25: clears the void flag if `committed` records that loss.
void take_readmission(own_server& server, node_id self, const cluster_state& committed) {
    if (!committed.sync) return;
    const auto& readmitted = committed.sync->readmitted;
    if (const auto known = readmitted.find(self); known != readmitted.end())
        server.forget_void(committed, known->second);
}

}  // namespace

voter::voter(const node_config& config, outbox& out, standing& standing, own_server& postgres,
             others& others, const guard_watch& guard)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(standing),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(others),
      guard_(guard),
      wait_until_(now_ + durable_.grant_max),
      larger_until_(wait_until_) {
    postgres_.tell_before_tasks([this] { drop_promise_work(); });
}

// --- may this ballot pass? --------------------------------------------------------------------

std::optional<std::string> voter::refuse_ballot(const ballot& b, nonce token) const {
    if (durable_.went_back)
        return "its state directory is outdated, and it has not been readmitted yet";
    if (!out_.disk_ok()) return "its state directory is not writable";
    if (in_force(rule::closed_ballots) && durable_.is_closed(b))
        return fmt::format("term {} has ended", b.term);
    if (b < durable_.promise.to)
        return fmt::format("it has already voted for {} in term {}",
                           durable_.name_of(durable_.promise.to.node), durable_.promise.to.term);
    if (b < durable_.floor)
        return fmt::format("it may already have voted in term {}", durable_.floor.term);
    if (b == durable_.promise.to) return std::nullopt;
    // R9: its grants from before its restart are forgotten.
    const bool own_and_guarded = b.node == config_.id && guard_.is_armed();
    if (in_force(rule::wait_after_start) && waits_after_start() && !own_and_guarded &&
        !held_before_start(b.node, token))
        return fmt::format("it was restarted and will not vote for another {}",
                           describe_duration(wait_until_ - now_));
    // R7
    if (in_force(rule::lease_blocks_others) && lease_granted() && grant_->to != b) {
        const bool same_holder = grant_->to.node == b.node &&
                                 ((token != 0 && token == grant_->token) || !in_force(rule::token));
        if (!same_holder)
            return fmt::format("the lease of {} is valid for another {}",
                               durable_.name_of(grant_->to.node),
                               describe_duration(grant_->until - now_));
    }
    return std::nullopt;
}

// R9: a promise passes to another node only when no lease runs (R7). So all leases that this node
// may have forgotten belong to the node of its durable promise.
bool voter::held_before_start(node_id candidate, nonce token) const {
    const promise_record& last = durable_.promise;
    return now_ < wait_until_ && candidate == last.to.node &&
           ((token != 0 && token == last.token) || !in_force(rule::token_after_start));
}

std::optional<std::string> voter::refuse_server() const {
    if (config_.role == node_role::witness || !in_force(rule::not_writable)) return std::nullopt;
    if (standing_.may_write() || (standing_.leads() && server_.state == server_state::primary))
        return "its PostgreSQL server may be writable";
    const bool starts_as_standby = postgres_.doing<start_standby>() != nullptr;
    if (starts_as_standby && server_.state != server_state::primary &&
        server_.state != server_state::orphaned)
        return std::nullopt;  // started by us with standby.signal, and not promoted since
    switch (server_.state) {
        case server_state::none:
        case server_state::stopped:
        case server_state::standby: return std::nullopt;
        case server_state::unknown:
            return server_.reason.empty()
                       ? std::string("the state of its PostgreSQL server is unknown")
                       : fmt::format("the state of its PostgreSQL server is unknown ({})",
                                     server_.reason);
        case server_state::orphaned:
            return "its postmaster has exited, but a backend may still write";
        case server_state::starting: return "its PostgreSQL server is starting";
        case server_state::primary: return "its PostgreSQL server is writable";
    }
    return "unknown server state";
}

// The holder of the lease prepares again. This node streams from its primary, which is therefore
// ahead, even if the position in the message is older than the WAL that has arrived since (R16).
bool voter::shows_token(const prepare& m) const {
    if (held_before_start(m.under.node, m.token)) return true;
    return lease_granted() && grant_->to.node == m.under.node && m.token != 0 &&
           m.token == grant_->token;
}

bool voter::is_paused_upstream(node_id candidate) const {
    const cluster_state* const value = durable_.state();
    return value != nullptr && value->paused && value->leader == candidate && server_.position &&
           server_.streaming && server_.upstream == candidate;
}

// A paused primary has no token after its daemon has restarted. It has to reach the position that
// this node had a moment ago: a standby also streams from a server whose data has gone back.
bool voter::feeds_this_node(const prepare& m) const {
    return shows_token(m) ||
           (mark_.upstream == m.under.node && now_ < mark_.until &&
            m.position.timeline == mark_.position.timeline && m.position >= mark_.position);
}

// This node may have missed a value by which its own WAL left the history (R26). The leader of that
// value had the promises of a majority and of q members of S, so no commit beyond its fork is or
// will be acknowledged. That WAL excludes this node from the lead, but must not exclude others.
wal_position voter::worth_as_shown(const wal_position& mine) const {
    const std::optional<accepted_value>& shown = others_.shown();
    if (!shown || !durable_.accepted || !durable_.accepted->older_than(*shown)) return mine;
    const auto place = locate(
        shown->value, by_history(shown->value, server_.ancestors, server_.position.value_or(mine)));
    if (place.is != lineage::relation::diverged) return mine;
    return std::min(mine, place.counts);
}

// Its data is being replaced (R25), or no election depends on it (R46).
bool voter::needs_no_position() const {
    return postgres_.holds_nothing() ||
           (durable_.is_out_of_service() && in_force(rule::votes_without_server));
}

bool voter::may_abstain() const {
    return durable_.state() != nullptr && in_force(rule::votes_without_server);
}

// R15. In synchronous mode a stopped server's WAL is no reason to refuse either: the candidate
// measures itself by the promise, and others may vouch for it (R20).
bool voter::compares_no_position() const {
    return needs_no_position() || (postgres_.is_out_of_order() && may_abstain() &&
                                   (!server_.position || durable_.state()->sync));
}

// R14: the setting cannot be written. After any other failure the state of the server is in doubt.
bool voter::does_without_freeze(const server_task_done& failed) const {
    return failed.failure && may_abstain() &&
           (failed.failure->kind == error_kind::disk_full ||
            (failed.failure->code == errc::io && postgres_.is_out_of_order()));
}

std::optional<std::string> voter::refuse_position(const wal_position& theirs,
                                                  const std::optional<waiver>& waived) {
    if (waived && waived->missing_wal) return std::nullopt;
    const member* me = durable_.self();
    if (config_.role == node_role::witness || me == nullptr || needs_no_position())
        return std::nullopt;
    // In asynchronous mode nobody vouches for an abstainer, so its last known position counts.
    const bool stays_down = compares_no_position();
    if (stays_down && (durable_.state()->sync || !postgres_.held())) return std::nullopt;
    if (!server_.position && !stays_down) {
        if (!in_force(rule::position_known)) return std::nullopt;
        return postgres_.why_no_position();
    }
    if (!in_force(rule::not_behind)) return std::nullopt;
    const auto& sync = durable_.state()->sync;
    const bool bound = sync ? sync->members.contains(config_.id) : me->priority > 0;
    if (!bound || (me->priority <= 0 && !in_force(rule::all_of_s_refuse))) return std::nullopt;
    // On a timeline that this node has never heard of, the position of the candidate counts as it
    // is.
    const wal_position mine =
        worth_as_shown(stays_down ? postgres_.worth(*postgres_.held()) : *postgres_.own_worth());
    wal_position other = postgres_.worth(theirs);
    // A value that was never committed may list that number with another fork.
    if (!other.end.valid()) other = locate(others_.newest().value, theirs).counts;
    if (!(other < mine)) {
        behind_since_.reset();
        return std::nullopt;
    }
    // In synchronous mode a candidate must not lack any WAL that a member of S holds.
    if (sync)
        return fmt::format("it is a synchronous standby with more WAL ({}) than the candidate ({})",
                           to_string(mine), to_string(other));
    if (!behind_since_) behind_since_ = now_;
    const bool within =
        mine.timeline == other.timeline &&
        mine.end.value - other.end.value <= durable_.state()->settings.max_lag_bytes;
    const duration patience = std::max(behind_patience, durable_.state()->settings.lease_duration) +
                              2 * out_.speeds().for_any_vote();
    if (within && now_ - *behind_since_ >= patience) return std::nullopt;
    return fmt::format("it has more WAL ({}) than the candidate ({})", to_string(mine),
                       to_string(other));
}

// --- prepare ----------------------------------------------------------------------------------

void voter::answer_prepare(node_id to, const prepare& m, std::optional<std::string> refusal,
                           std::uint64_t after) {
    promise_answer answer;
    answer.under = m.under;
    answer.attempt = m.attempt;
    answer.promised = !refusal;
    answer.reason = refusal.value_or("");
    answer.promised_to = durable_.promise.to;
    // R14: the position of a server that may receive more is no promise.
    if (refusal || (m.under != unfrozen_for_ && !postgres_.must_freeze(to)))
        answer.position = server_.position;
    answer.settled = postgres_.own_worth();
    answer.ancestors = server_.ancestors;
    answer.voided = in_force(rule::void_in_s) ? durable_.voided : 0;
    answer.unsure = is_unsure(answer.position);
    answer.origin = durable_.origin;
    answer.confirmed = durable_.confirmed.last;
    answer.shrunk_from = postgres_.shrunk_from();
    if (answer.promised) answer.accepted = durable_.accepted;
    out_.post(to, answer, after);
}

void voter::hear(const envelope& from, const prepare& m) {
    if (m.under.node != from.from) return;
    const bool from_upstream = is_paused_upstream(from.from);
    if (from_upstream && now_ >= mark_.until)
        mark_ = {from.from, *server_.position, now_ + mark_lifetime};
    if (m.under == durable_.promise.to && !durable_.went_back && !(m.under < durable_.floor)) {
        const bool same =
            m.attempt == durable_.promise.attempt || !in_force(rule::equal_ballot_other_attempt);
        if (same) standing_.wait_at_least(2 * promise_limit);
        answer_prepare(from.from, m,
                       same ? std::nullopt
                            : std::optional<std::string>(
                                  "it has already voted in another attempt of that term"),
                       promise_sequence_);
        return;
    }
    auto refusal = in_force(rule::lease_in_prepare) ? refuse_ballot(m.under, m.token)
                   : m.under < durable_.promise.to  ? std::optional<std::string>("term is outdated")
                                                    : std::nullopt;
    // R2: this node may have promised that very ballot, and does not know to which attempt.
    if (!refusal && m.under == durable_.floor) refusal = "it may already have voted in that term";
    // A refusal would cost the candidate its attempt, and the clients a second.
    if (!refusal && postgres_.is_about_to_vote()) return defer(from, m);
    if (!refusal) refusal = refuse_server();
    if (!refusal && server_.state == server_state::stopped && !compares_no_position() &&
        !server_.position && !(m.waived && m.waived->missing_wal) && in_force(rule::position_known))
        refusal = "its PostgreSQL server is stopped, so its WAL position is unknown";
    if (refusal) return answer_prepare(from.from, m, std::move(refusal));
    // R15: a server that hangs in its start cannot be frozen, so it has no position to promise.
    const bool hangs = server_.state == server_state::starting && compares_no_position() &&
                       postgres_.is_out_of_order();
    if (config_.role == node_role::witness || hangs || !in_force(rule::frozen)) {
        if (!feeds_this_node(m))
            if (auto behind = refuse_position(m.position, m.waived))
                return answer_prepare(from.from, m, std::move(behind));
        if (hangs) unfrozen_for_ = m.under;
        const auto written = record_promise(m.under, m.attempt);
        return answer_prepare(from.from, m, std::nullopt, written);
    }
    if (promise_work_) {
        if (m.under > promise_work_->to) defer(from, m);
        return;
    }
    // R14: the position that an early freeze tells at its end is that of a server cut off.
    const bool is_free = !postgres_.is_busy() || freezes_early();
    if (!is_free && (postgres_.doing<follow_upstream>() != nullptr ||
                     postgres_.doing<freeze_server>() != nullptr)) {
        // The task under way is not interrupted: its ALTER SYSTEM could take effect after the
        // freeze. Or the server is already being frozen, for a copy or the own candidacy.
        return defer(from, m);
    }
    if (!is_free && !rejoins_in_vain(m.under.node))
        return answer_prepare(from.from, m, "an operation on its PostgreSQL server is in progress");
    // One with less WAL would not win. A freeze for it would end this node's own candidacy, or
    // block the commits of a paused primary.
    if ((standing_.stands() || from_upstream) && !feeds_this_node(m))
        if (auto behind = refuse_position(m.position, m.waived))
            return answer_prepare(from.from, m, std::move(behind));
    if (standing_.stands()) {
        // The higher ballot goes first; R19 makes this rare.
        standing_.follow();
        standing_.wait(std::chrono::milliseconds(300) +
                       out_.jitter(std::chrono::milliseconds(200)));
    }
    freeze_for({from, m}, m.under);
}

// Ends the task under way, unless that is an early freeze.
void voter::freeze_for(message_received cause, const ballot& to) {
    if (freezes_early()) {
        promise_work_ = promise_work{std::move(cause), to, early_freeze_};
        return;
    }
    if (postgres_.doing<rejoin_server>() != nullptr)
        out_.say(severity::notice, "rejoin_given_up",
                 fmt::format("cancelling the rejoin from {}, which is no longer the primary",
                             durable_.name_of(postgres_.pointed_at_by_task())));
    promise_work_ = promise_work{std::move(cause), to, postgres_.run(freeze_server{})};
}

// The freeze of R14 has succeeded or failed. R17: everything is checked again before the write.
// Returns a leader's message that has to be handled again.
std::optional<message_received> voter::frozen(const server_task_done& e) {
    promise_work work = std::move(*promise_work_);
    promise_work_.reset();
    if (e.ok) postgres_.freeze(e.position);
    const bool goes_on = e.ok || does_without_freeze(e);
    if (goes_on) unfrozen_for_ = e.ok ? ballot{} : work.to;
    if (const auto* m = std::get_if<prepare>(&work.cause.body)) {
        const node_id candidate = work.cause.from.from;
        std::optional<std::string> refusal;
        if (!goes_on)
            refusal = fmt::format("it could not detach PostgreSQL from its upstream: {}", e.text);
        if (!refusal && in_force(rule::checked_again)) {
            if (in_force(rule::lease_in_prepare)) refusal = refuse_ballot(m->under, m->token);
            if (!refusal) refusal = refuse_server();
        }
        if (!refusal && !feeds_this_node(*m)) refusal = refuse_position(m->position, m->waived);
        if (refusal)
            answer_prepare(candidate, *m, std::move(refusal));
        else
            answer_prepare(candidate, *m, std::nullopt, record_promise(m->under, m->attempt));
    } else if (goes_on) {
        return std::move(work.cause);
    }
    return std::nullopt;
}

void voter::defer(const envelope& from, const prepare& m) {
    if (promise_waiting_ && !(m.under > waiting_ballot_)) return;
    waiting_ballot_ = m.under;
    promise_waiting_ = message_received{from, m};
}

void voter::take_waiting() {
    if (!promise_waiting_) return;
    const message_received waiting = std::move(*promise_waiting_);
    promise_waiting_.reset();
    hear(waiting.from, std::get<prepare>(waiting.body));
}

// Another task takes the place of the freeze: the promise is refused, not forgotten.
void voter::drop_promise_work() {
    if (!postgres_.is_about_to_vote()) promise_waiting_.reset();
    if (!promise_work_) return;
    const promise_work work = std::move(*promise_work_);
    promise_work_.reset();
    if (const auto* m = std::get_if<prepare>(&work.cause.body))
        answer_prepare(work.cause.from.from, *m, "its PostgreSQL server had to be stopped");
}

std::uint64_t voter::record_promise(const ballot& to, nonce attempt) {
    durable_state& kept = out_.change();
    const nonce token = to.node == kept.promise.to.node ? kept.promise.token : 0;
    kept.promise = {to, attempt, token};
    // R1: durable before the first prepare leaves, voter or not.
    if (to.node == config_.id) kept.own_term = std::max(kept.own_term, to.term);
    // R53: until that candidate has won, or repeats its request.
    if (to.node != config_.id)
        standing_.wait_at_least(std::min(out_.speeds().for_any_vote(), 2 * promise_limit));
    promise_sequence_ = out_.write();
    return promise_sequence_;
}

// Grants: accept and heartbeat as a voter sees them, and closed ballots (R3, R4, R6, R10, R18).

namespace {

// A later round comes by itself.
constexpr duration refused_counts = std::chrono::seconds(1);
// For a reload on the primary.
constexpr duration stop_patience = std::chrono::seconds(1);

}  // namespace

// The source of the rewind or copy under way has lost its lease, so its server is stopped or about
// to be. If the source's host is gone, the copying notices that only after many seconds, but
// `leader` may need this node's promise now. False if this node counts for S: interrupted, it would
// have no position, and an election in synchronous mode may need that more than the promise.
bool voter::rejoins_in_vain(node_id leader) const {
    // A start first finishes an interrupted repair, whose copying is an operation.
    const bool resumes =
        durable_.rejoining && server_.operation_runs && postgres_.doing<start_standby>() != nullptr;
    if (postgres_.doing<rejoin_server>() == nullptr && !resumes) return false;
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
            return refuse("it has already voted in another attempt of that term");
        return true;
    }
    // learn() has checked the server, which may be in the middle of its rejoin by now.
    if (leader != config_.id && !is_learner_of(to)) {
        if (auto refusal = refuse_server()) {
            refused_ = {cause, now_};
            return refuse(std::move(*refusal));
        }
        // A catch-up may last minutes, and its election is lost.
        const bool in_vain = rejoins_in_vain(leader) || postgres_.doing<catch_up>() != nullptr;
        if (in_force(rule::no_thaw) && postgres_.pointed_at_by_task() != 0 &&
            postgres_.pointed_at_by_task() != leader && !in_vain)
            return refuse(fmt::format("it is switching its upstream to {}",
                                      durable_.name_of(postgres_.pointed_at_by_task())));
        if (in_vain || (postgres_.must_freeze(leader) && to != unfrozen_for_)) {
            if (promise_work_) {
                refused_ = {cause, now_};
                return false;
            }
            if (postgres_.is_busy() && !in_vain && !freezes_early()) {
                if (server_.state == server_state::stopped) refused_ = {cause, now_};
                return refuse("an operation on its PostgreSQL server is in progress");
            }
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
    // A service manager takes a while to launch the server.
    if (server_.state == server_state::stopped && postgres_.is_busy() && postgres_.must_freeze(0))
        return;
    const auto [cause, at] = *std::exchange(refused_, std::nullopt);
    if (now_ - at > refused_counts) return;
    if (const auto* value = std::get_if<accept>(&cause.body)) hear(cause.from, *value);
    if (const auto* beat = std::get_if<heartbeat>(&cause.body)) hear(cause.from, *beat);
}

bool voter::is_learner_of(const ballot& under) const {
    return under == learned_ && under == durable_.floor && durable_.promise.to < under &&
           !durable_.is_closed(under) && !durable_.went_back;
}

// R9: while it may not vote, it follows a leader that has won without it. The floor keeps earlier
// leaders out, as a promise would (R18), but grants nothing.
void voter::learn(const envelope& from, const accept& m) {
    if (!durable_.accepted || durable_.era() != m.value.era() ||
        accepted_value{m.under, m.value}.older_than(*durable_.accepted))
        return;
    // The value that drops this node reaches it only as a proposal. By then it is no voter and not
    // in S, so it takes that value whatever keeps it from promising.
    if (m.value.find(config_.id) == nullptr) {
        if (durable_.has_left() || m.under <= durable_.promise.to || m.under < durable_.floor ||
            standing_.leads() || standing_.stands() || !out_.disk_ok())
            return;
        out_.change().floor = m.under;
        return accept_value(m);
    }
    if (!waits_after_start() || config_.role != node_role::data || !m.report.writable ||
        (!m.report.committed && in_force(rule::learns_committed_only)))
        return;
    if (!is_learner_of(m.under)) {
        const bool is_detached = !refuse_server() && !postgres_.must_freeze(from.from) &&
                                 postgres_.pointed_at_by_task() == 0 && !promise_work_;
        if (!is_detached || lease_granted() || standing_.leads() || durable_.went_back ||
            !out_.disk_ok() || durable_.is_closed(m.under) || m.under <= durable_.promise.to ||
            m.under < durable_.floor || held_before_start(from.from, m.token))
            return;
        out_.change().floor = learned_ = m.under;
    }
    accept_value(m);
    take_readmission(postgres_, config_.id, m.value);
    note_contact(from, m.under, m.report, 0);
}

void voter::hear(const envelope& from, const accept& m) {
    REPLD_ASSERT(m.under.node == from.from);
    learn(from, m);
    if (!raise_promise({from, m}, m.under, m.attempt, m.token)) return;
    if (in_force(rule::rounds_only_go_up) && last_round_.first == m.under &&
        m.round <= last_round_.second)
        return;
    const accepted_value offered{m.under, m.value};
    if (durable_.accepted && in_force(rule::version_order) &&
        offered.older_than(*durable_.accepted))
        return refuse_grant(from.from, m.under, m.round,
                            fmt::format("it already has version {} of the cluster state",
                                        durable_.accepted->value.version));
    last_round_ = {m.under, m.round};
    // R25: a later proposal shows that the value which records this node's loss is committed.
    if (const auto& last = durable_.accepted;
        last && last->under == m.under && last->value.version < m.value.version)
        take_readmission(postgres_, config_.id, last->value);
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
    if (!durable_.accepted || durable_.accepted->under != m.under ||
        durable_.era() != m.value.era())
        stored_.reset();
    else if (out_.is_durable(accepted_sequence_))
        stored_ = {durable_.accepted->value.version, durable_.grant_max};
    else if (stored_)
        stored_->grant_max = std::min(stored_->grant_max, durable_.grant_max);
    adopt({m.under, m.value});
    postgres_.hear_value();
    if (!m.value.paused) {
        out_.change().pause_committed = 0;
        others_.hear_no_pause(m.under);
    }
    tell_failover_limit(before);
    // R6: the duration of the next grant, on disk with the value that brings it.
    out_.change().grant_max = std::max(durable_.grant_max, m.value.settings.lease_duration);
    if (m.under != durable_.promise.to || keep_token(m.under.node, m.token)) stored_.reset();
    accepted_sequence_ = out_.write();
}

void voter::adopt(const accepted_value& next) {
    durable_state& kept = out_.change();
    if (const era_id era = next.value.era(); kept.accepted && kept.era() != era) {  // R41
        if (kept.other_era) kept.other_era->era.erase(unknown_era);
        if (kept.other_era && includes(era, kept.other_era->era)) kept.other_era.reset();
        kept.written.reset();
        kept.confirmed = {};
        kept.flushed = {};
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
             fmt::format(
                 "automatic failover is disabled for the next {} after {} failovers within {} "
                 "(failover_limit); run \"replctl cluster resume --acknowledge\" to enable it now",
                 describe_duration(std::chrono::ceil<std::chrono::seconds>(rest)),
                 value.settings.failover_limit.count,
                 describe_duration(value.settings.failover_limit.window)));
}

void voter::hear(const envelope& from, const heartbeat& m) {
    REPLD_ASSERT(m.under.node == from.from);
    if (!durable_.accepted)
        return refuse_grant(from.from, m.under, m.round, "it has no cluster state yet");
    if (is_learner_of(m.under)) note_contact(from, m.under, m.report, m.version);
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
    // R6: on a slow disk the lease would run out before that answer leaves.
    if (!stored_ || out_.is_durable(accepted_sequence_) || !out_.is_durable(promise_sequence_) ||
        out_.write_age() < pace::slow_answer || out_.write_age() > longest_lease ||
        !in_force(rule::grants_while_writing))
        return;
    answer.version = stored_->version;
    answer.figure = std::min(figure, stored_->grant_max);
    out_.post(leader, answer);
}

// The fields of every answer to a leader, granted or not.
void voter::fill_grant(grant_answer& answer, const ballot& under, round_number round) const {
    answer.under = under;
    answer.round = round;
    answer.promised_to = durable_.promise.to;
    answer.wants_few_rounds = config_.wants_few_rounds;
    answer.replay_ms = replay_ms_of(server_);
    answer.slot_readiness = server_.slot_readiness;
    answer.fit = server_.fit;
    answer.shown = durable_.origin.shown;
    answer.stops = stops_at_ && under.node != config_.id;
    answer.cannot_promise =
        config_.role == node_role::data && !server_.position && !needs_no_position();
    answer.operation_runs = server_.operation_runs;
    answer.withholds = server_.withholds;
    answer.is_standby = server_.state == server_state::standby;
    answer.cannot_confirm = postgres_.cannot_confirm();
    if (postgres_.strayed()) answer.strayed = server_.strayed;
    if (server_.state == server_state::standby && server_.held_back.empty() &&
        server_.start_again.empty() && !standing_.steps_back() && !postgres_.unproven())
        answer.position = server_.position;
    // R25: the leader would readmit it on a flush position beyond the gap. Its promises stay void.
    if (in_force(rule::void_in_s) && !server_.confirmed_past_gap) answer.voided = durable_.voided;
    if (!durable_.accepted) return;
    answer.accepted_under = durable_.accepted->under;
    answer.version = durable_.accepted->value.version;
    answer.accepted_leader = durable_.accepted->value.leader;
    answer.lost = unaccepted_loss(*durable_.state(), durable_.confirmed).value_or(wal_position{});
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
    behind_since_.reset();  // the wait of R16 restarts with every loss of a leader
    if (report.writable) note_written({under, report.end, report.verified, false, report.archived});
    out_.change().confirmed.hear(report.confirmed);
    if (from.from == config_.id) return;
    standing_.settle();
    // A request for promotion waives max_lag and more, but not for the loss of a later primary.
    if (report.writable) standing_.ask_until({});
    if (news)
        out_.say(
            severity::info, "",
            fmt::format("{} is the leader for term {}", durable_.name_of(from.from), under.term));
}

// A leader's own word replaces an equal record. After the announcement of a stop, the record must
// prevail over those of nodes that have heard no more than this server has received.
void voter::note_written(last_written told) {
    const bool receives_more = !host_ends_ && server_.state == server_state::standby;
    told.outlived = stops_at_ && told.under.node != config_.id && !receives_more;
    told.awaited = told.outlived && others_.leader() && others_.leader()->report.keeps_unlogged;
    if (told.outlived && server_.position && server_.position->timeline == told.end.timeline)
        told.end = std::max(told.end, *server_.position);
    const std::optional<last_written>& kept = durable_.written;
    if (kept && std::pair(told.under, told.end) < std::pair(kept->under, kept->end)) {
        if (told.under != kept->under) return;
        told.end = kept->end;
    }
    const bool is_news = told.outlived && !(kept && kept->outlived);
    out_.change().written = told;
    if (is_news) stop_sequence_ = out_.write();
}

void voter::announce_stop(bool host_ends) {
    host_ends_ = host_ends;
    stops_at_ = now_ + stop_patience;
    const std::optional<contact>& leader = others_.leader();
    if (standing_.leads() || !leader || !others_.leader_claims()) return;
    if (durable_.written) note_written(*durable_.written);
    refuse_grant(leader->leader, leader->under, 0, "its repld is stopping");
}

bool voter::may_stop() const {
    if (!stops_at_ || now_ >= *stops_at_) return true;
    if (!out_.is_durable(stop_sequence_)) return false;
    const std::optional<contact>& leader = others_.leader();
    return !leader || leader->leader == config_.id || !others_.leader_claims() ||
           durable_.state() == nullptr || leader->report.may_stop.contains(config_.id);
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
    promise_waiting_.reset();
    last_round_ = {};  // its ballots begin at term 1 again
    mark_ = {};
    learned_ = unfrozen_for_ = {};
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
    dropped_because_ = fmt::format("this node released its lease: {}", why);
}

std::string voter::end_of_lease() const {
    if (grant_) {
        const auto silent = others_.silent_for(grant_->to.node);
        if (!silent || *silent < granted_figure() / 2)
            return fmt::format("the lease of {} ran out", durable_.name_of(grant_->to.node));
        return fmt::format("the lease of {} ran out after it had been unreachable for {:.1f} s",
                           durable_.name_of(grant_->to.node),
                           std::chrono::duration<double>(*silent).count());
    }
    return dropped_because_.empty() ? "the cluster had no primary" : dropped_because_;
}

void voter::wake(alarm& next) const {
    if (grant_) next.at(grant_->until);
    next.at(wait_until_);
    if (stops_at_) next.at(*stops_at_);
}

}  // namespace repld
