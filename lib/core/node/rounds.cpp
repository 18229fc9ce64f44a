#include "core/node/rounds.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/few_rounds.hpp"
#include "core/placement.hpp"
#include "core/quorum.hpp"
#include "core/sync_set.hpp"
#include "core/upstream.hpp"

namespace repld {

namespace {

constexpr duration resend_interval = std::chrono::milliseconds(100);
// For so much of an interval a round that left some out waits for a majority.
constexpr int patience_share = 10;

}  // namespace

rounds::rounds(const node_config& config, outbox& out, const standing& role,
               const own_server& postgres, const guard_watch& guard, const voter& votes,
               pause_record& pause)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      server_(postgres.seen()),
      guard_(guard),
      voter_(votes),
      pause_(pause) {}

void rounds::begin(const ballot& under, nonce attempt, cluster_state first_value) {
    under_ = under;
    attempt_ = attempt;
    lease_ = {};
    reports_.clear();
    lease_.begin(now_);
    committed_.reset();
    proposal_ = std::move(first_value);
    requests_.clear();
    left_out_.clear();
    next_round_ = {};
    may_stop_.clear();
    failing_.clear();
    confirmed_ = {};
    leads_ = writable_ = fork_listed_ = verified_ = false;
}

void rounds::renew(const ballot& under, nonce attempt, cluster_state first_value) {
    lease_.begin(now_, lease_end().value_or(lease_.carried()));
    under_ = under;
    attempt_ = attempt;
    proposal_ = std::move(first_value);
    left_out_.clear();
}

void rounds::wake(alarm& next) const {
    next.at(next_round_);
    if (!left_out_.empty()) next.at(left_out_until_);
    next.at(lease_.patience());
    if (const auto end = lease_end()) next.at(*end - margin());
}

// --- the value -----------------------------------------------------------------------------------

const cluster_state& rounds::sent_value() const {
    if (proposal_) return *proposal_;
    if (committed_) return *committed_;
    return durable_.accepted->value;
}

std::vector<node_id> rounds::everybody() const {
    std::vector<node_id> ids;
    const auto add = [&](const cluster_state& s) {
        for (const member& m : s.members)
            if (std::find(ids.begin(), ids.end(), m.id) == ids.end()) ids.push_back(m.id);
    };
    if (durable_.state() != nullptr) add(*durable_.state());
    if (standing_.leads() && committed_) add(*committed_);
    if (standing_.leads() && proposal_) add(*proposal_);
    return ids;
}

void rounds::propose(cluster_state next, std::vector<std::uint64_t> requests) {
    next.version = committed_->version + 1;
    proposal_ = std::move(next);
    requests_ = std::move(requests);
    send_round_to_all();
}

void rounds::leave_open(const std::string& why) {
    for (const std::uint64_t id : requests_)
        out_.put(reply{
            id, error{errc::timed_out, "the primary stepped down before the change was committed",
                      why, "Run \"replctl cluster show\" to see whether it took effect."}});
}

void rounds::check_committed() {
    if (!standing_.leads() || !proposal_) return;
    const auto accepted = [this](node_id id) {
        return lease_.accepted(id, under_) >= proposal_->version ? ballot_answer::yes
                                                                 : ballot_answer::none;
    };
    if (count_votes(*proposal_, accepted) != tally::won) return;
    const bool first = !committed_;
    const bool same_pause =
        first ? pause_.since() != boot_time{} : committed_->paused == proposal_->paused;
    committed_ = std::move(proposal_);
    proposal_.reset();
    // The time of a repeated pause counts from the beginning. Otherwise a shorter one would end at
    // once.
    if (committed_->paused && !same_pause) pause_.count();
    pause_.note(*committed_);
    // The person may stop the server as soon as the command returns. So it returns only when the
    // lease is not enforced any more.
    for (const std::uint64_t id : requests_)
        out_.when_durable(committed_->paused ? pause_.write() : 0, reply{id, {}});
    requests_.clear();
    if (first)
        out_.say(severity::debug, "",
                 fmt::format("committed version {} of the cluster state in term {}",
                             committed_->version, under_.term));
    send_round_to_all();  // followers learn at once that it is committed
}

// --- rounds --------------------------------------------------------------------------------------

bool rounds::hear(node_id from, const grant_answer& m) {
    lease_.hear(from, m, now_);
    reports_[from] = {replay_time_of(m.replay_ms),
                      m.position,
                      m.slot_readiness,
                      m.fit,
                      m.shown,
                      m.stops,
                      m.strayed,
                      m.cannot_promise,
                      m.operation_runs,
                      m.withholds,
                      m.lost,
                      m.is_standby,
                      m.cannot_confirm};
    if (!m.stops) may_stop_.erase(from);
    if (!left_out_.empty() && majority_answered_at() >= lease_.sent_at()) left_out_.clear();
    // A node that refuses gets the value again with the next round, not at once: it would refuse
    // again.
    if (m.granted) return m.accepted_under != under_ || m.version < sent_value().version;
    return m.version == 0 && m.promised_to <= under_;
}

void rounds::send_extra(node_id to) {
    if (to != config_.id && lease_.may_send_extra(to, now_)) send_round({to});
}

void rounds::send_round_to_all() {
    plan_next_round();
    left_out_.clear();
    send_round(everybody());
}

void rounds::send_next_round_at(boot_time when) {
    next_round_ = when;
    next_to_all_ = true;
}

void rounds::send_next_round_by(boot_time when) {
    if (when < next_round_) send_next_round_at(when);
}

void rounds::send_due_round() {
    const bool spares = !next_to_all_ && has_majority_without_them();
    plan_next_round();
    std::vector<node_id> to = everybody();
    const auto others = std::stable_partition(
        to.begin(), to.end(), [&](node_id id) { return !spares || !can_leave_out(id); });
    left_out_.assign(others, to.end());
    to.erase(others, to.end());
    next_to_all_ = false;
    if (!left_out_.empty())
        left_out_until_ = now_ + sent_value().settings.heartbeat_interval / patience_share;
    send_round(to);
}

void rounds::ask_left_out() {
    if (left_out_.empty() || now_ < left_out_until_) return;
    send_round(std::exchange(left_out_, {}));
}

bool rounds::can_leave_out(node_id id) const {
    const auto answered = lease_.answered_at(id);
    const cluster_settings& settings = sent_value().settings;
    return lease_.wants_few_rounds(id) && lease_.accepted(id, under_) >= sent_value().version &&
           answered &&
           now_ - *answered < few_rounds_interval(settings) - settings.heartbeat_interval / 2;
}

bool rounds::has_majority_without_them() const {
    if (proposal_ || !committed_ || is_patient()) return false;
    const auto answer = [this](node_id id) {
        const bool counts = !lease_.wants_few_rounds(id) && lease_.answered_at(id) &&
                            *lease_.answered_at(id) >= lease_.sent_at();
        return counts ? ballot_answer::yes : ballot_answer::none;
    };
    return count_votes(*committed_, answer) == tally::won;
}

void rounds::plan_next_round() {
    const auto& settings = sent_value().settings;
    duration interval = settings.heartbeat_interval;
    if (proposal_) interval = std::min(resend_interval, interval);
    // A majority that comes back shortly before the lease ends is to be heard in time.
    if (now_ - majority_answered_at() > settings.heartbeat_interval * 3 / 2)
        interval = std::min(interval, settings.heartbeat_interval / 4);
    next_round_ = now_ + interval;
}

void rounds::send_round(const std::vector<node_id>& to) {
    const round_number round = lease_.send(now_);
    const leader_report about = report();
    // R11: the lease goes on while the promise to the next ballot is being written.
    if (durable_.promise.to <= under_) ballot_write_ = voter_.promise_write();
    const std::uint64_t after = ballot_write_;
    const version_number agreed = committed_ ? committed_->version : 0;
    const cluster_state& newest = sent_value();
    for (const node_id id : to) {
        // A node that has not accepted the newest value gets that; so a heartbeat never is the
        // first that a voter hears of a ballot. Without R4 (the mutant) it is.
        const bool lacks = lease_.accepted(id, under_) < newest.version;
        if (lacks && (proposal_ || in_force(rule::heartbeat_raises_promise)))
            out_.post(id, accept{under_, attempt_, round, guard_.token(), newest, about}, after);
        else
            out_.post(id,
                      heartbeat{under_, attempt_, round, guard_.token(), agreed, lease_.voided(id),
                                about},
                      after);
    }
}

// --- the lease -----------------------------------------------------------------------------------

std::optional<boot_time> rounds::lease_end() const {
    if (!standing_.leads() || (!proposal_ && !committed_)) return std::nullopt;
    return lease_.end(sent_value(), config_.id, now_);
}

// While a change of the timings is under way the lease is still counted with the old durations, and
// the margin must fit the smaller lease.
duration rounds::margin() const {
    duration least = duration::max();
    if (committed_) least = std::min(least, committed_->settings.demote_margin());
    if (proposal_) least = std::min(least, proposal_->settings.demote_margin());
    return least;
}

boot_time rounds::majority_answered_at() const {
    if (!proposal_ && !committed_) return since();
    return lease_.majority_answered_at(sent_value());
}

bool rounds::answered_lately(node_id id) const {
    if (!standing_.leads()) return false;
    const auto answered = lease_.answered_at(id);
    // The last round, or the one before it while the last is still under way.
    const duration interval = sent_value().settings.heartbeat_interval;
    const bool rested = lease_.wants_few_rounds(id) && now_ < left_out_until_ + 2 * interval;
    const duration between = rested ? few_rounds_interval(sent_value().settings) : interval;
    return answered && now_ - *answered < between + interval + interval / 2;
}

bool rounds::majority_answered_lately(const voter_set& voters) const {
    return count_votes(voters, [this](node_id id) {
               return answered_lately(id) ? ballot_answer::yes : ballot_answer::none;
           }) == tally::won;
}

void rounds::distrust_lease() {
    const auto end = lease_end();
    // One heartbeat interval for an answer. After a jump of the clock the old end of the lease is
    // no longer certain, but must not be exceeded either.
    boot_time patience = now_ + sent_value().settings.heartbeat_interval;
    if (end) patience = std::min(patience, *end);
    lease_.distrust(now_, patience);
}

// --- its server ----------------------------------------------------------------------------------

leader_report rounds::report() const {
    leader_report r;
    r.writable = leads_ && writable_ && fork_listed_;
    if (server_.position) r.end = *server_.position;
    r.lacks_standbys = lacks_standbys();
    r.verified = verified_;
    r.committed = committed_ && !proposal_;
    r.may_stop = may_stop_;
    r.confirmed = confirmed_;
    r.archived = server_.archive.newest;
    r.keeps_unlogged = server_.keeps_unlogged;
    return r;
}

rounds::standby_report rounds::report_of(node_id id) const {
    const auto found = reports_.find(id);
    return found == reports_.end() ? standby_report{} : found->second;
}

bool rounds::others_can_elect(bool with_own_vote) const {
    const auto promises = [&](node_id id) {
        const bool yes =
            id == config_.id ? with_own_vote : answered_lately(id) && !report_of(id).cannot_promise;
        return yes ? ballot_answer::yes : ballot_answer::none;
    };
    const auto counts = [&](node_id id) {
        return data_counts(id) ? promises(id) : ballot_answer::none;
    };
    const cluster_state& value = sent_value();
    return count_votes(value, promises) == tally::won &&
           (!value.sync || count_sync(*value.sync, counts) == tally::won);
}

bool rounds::stops_cost_majority() const {
    const auto stays = [this](node_id id) {
        return answered_lately(id) && !report_of(id).stops ? ballot_answer::yes
                                                           : ballot_answer::none;
    };
    const auto stops = [this](const auto& entry) {
        return entry.second.stops && answered_lately(entry.first);
    };
    return std::any_of(reports_.begin(), reports_.end(), stops) &&
           count_votes(sent_value(), stays) != tally::won;
}

void rounds::confirm_stops() {
    for (const auto& [id, report] : reports_)
        if (report.stops && may_stop_.insert(id).second) send_round({id});
}

void rounds::see_failing(node_set standbys) {
    const bool lacked = lacks_standbys();
    failing_ = std::move(standbys);
    if (!lacked && lacks_standbys()) send_next_round_by(now_);
}

bool rounds::data_counts(node_id id) const {
    if (!in_force(rule::void_in_s)) return true;
    const nonce voided = lease_.voided(id);
    if (voided == 0) return true;
    if (!committed_ || !committed_->sync) return true;
    const auto known = committed_->sync->readmitted.find(id);
    return known != committed_->sync->readmitted.end() && known->second == voided;
}

// R27: fewer members of S stream from it than must confirm a commit, or none of them may lead. A
// standby with another upstream could help.
bool rounds::lacks_standbys() const {
    if (!standing_.leads() || !committed_ || !committed_->sync || !writable_) return false;
    const cluster_state& agreed = *committed_;
    unsigned confirming = 0;
    bool can_lead = false;
    // R45: the standby that takes over has to outlast the primary's location.
    const auto could_take_over = [&](const member& m) {
        return m.priority > 0 &&
               (agreed.settings.survive == failure_domain::host || is_remote(agreed, m));
    };
    for (const auto& s : server_.standbys) {
        // PostgreSQL shows the walsender of a host that lost power for a while.
        if (!agreed.sync->members.contains(s.id) || !data_counts(s.id) || !answered_lately(s.id) ||
            failing_.contains(s.id))
            continue;
        ++confirming;
        const member* m = agreed.find(s.id);
        can_lead = can_lead || (m != nullptr && could_take_over(*m));
    }
    const bool one_could =
        std::any_of(agreed.members.begin(), agreed.members.end(), [&](const member& m) {
            return could_take_over(m) && m.may_be_synchronous() &&
                   wished_upstream(agreed, m.id) != 0;
        });
    return confirming < agreed.settings.synchronous || (!can_lead && one_could);
}

}  // namespace repld
