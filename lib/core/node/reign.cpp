#include "core/node/reign.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/assert.hpp"
#include "core/quorum.hpp"

namespace repld {

namespace {

constexpr std::size_t waiting_changes_max = 64;
// From the death of the postmaster until another server is writable, with some time to spare.
constexpr duration next_primary_limit = std::chrono::milliseconds(400);

}  // namespace

reign::reign(const node_config& config, outbox& out, standing& role, own_server& postgres,
             others& heard, guard_watch& guard, voter& votes, pause_record& pause, rounds& rounds)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(heard),
      guard_(guard),
      voter_(votes),
      pause_(pause),
      rounds_(rounds) {}

void reign::begin(phase at, const ballot& under, nonce attempt, cluster_state first_value) {
    rounds_.begin(under, attempt, std::move(first_value));
    enter(at);
    reclaiming_ = returns_ = false;
    unconfirmed_until_ = fence_again_ = {};
    stop_reason_.clear();
    pause_.begin();
}

void reign::enter(phase next) {
    at_ = next;
    rounds_.lead(next == phase::leading);
    if (next == phase::electing)
        standing_.be_elected();
    else
        standing_.lead();
}

void reign::reclaim(boot_time carried_lease) {
    reclaiming_ = true;
    rounds_.carry_lease(carried_lease);
}

void reign::wake(alarm& next) const {
    next.at(fence_again_);
    if (reclaiming_) next.at(unconfirmed_until_ - rounds_.margin());
}

void reign::stop(const std::string& why, boot_time deadline) {
    if (!goes_on()) return;
    if (pause_.is_ending())
        out_.put(reply{pause_.end_answered(),
                       error{errc::unreachable, "the primary is stepping down", why}});
    if (is(phase::electing) && server_.state == server_state::standby) return end(why);
    enter(phase::stopping);
    stop_reason_ = why;
    postgres_.explain("fenced: " + why);
    out_.say(severity::warning, "fence", fmt::format("fencing the primary: {}", why),
             {{"ballot", to_string(rounds_.under())},
              {"timeline", std::to_string(rounds_.sent_value().last_timeline())}});
    // A server that lives still sends WAL to its standbys while it is stopped.
    if (server_.state == server_state::orphaned && postgres_.doing<restart_server>() == nullptr) {
        out_.post_all(rounds_.everybody(), postmaster_lost{rounds_.under()});
        // Crash recovery takes much of the disk and the CPUs. Where hosts share them, the promotion
        // that clients wait for goes first.
        if (others_can_lead()) postgres_.stay_down(next_primary_limit);
    }
    postgres_.run(fence_server{deadline, why});
}

// Without this node and its server, and by themselves. In synchronous mode the next primary may
// need this server for its first commit.
bool reign::others_can_lead() const {
    const cluster_state& value = rounds_.sent_value();
    if (value.sync || value.settings.failover == failover_mode::manual ||
        standing_.failovers_rest() > duration::zero())
        return false;
    const auto answers = [this](node_id id) {
        return id != config_.id && rounds_.answered_lately(id) ? ballot_answer::yes
                                                               : ballot_answer::none;
    };
    return count_votes(value, answers) == tally::won &&
           std::any_of(value.members.begin(), value.members.end(), [&](const member& m) {
               return m.electable() && answers(m.id) == ballot_answer::yes;
           });
}

void reign::stopped(const server_task_done& e) {
    if (!is(phase::stopping)) return;
    if (!e.ok) {
        // Never released while anything may still write: try again until it is certain.
        out_.say(severity::error, "fence_failed",
                 fmt::format("could not stop PostgreSQL: {}", e.text));
        fence_again_ = now_ + std::chrono::milliseconds(20);
        return;
    }
    postgres_.stop_for_good(e.position);
    const bool is_own = e.position && durable_.state() != nullptr &&
                        e.position->timeline == durable_.state()->last_timeline();
    end(stop_reason_, 0, is_own ? e.position : std::nullopt);
}

void reign::stop_again() {
    if (!is(phase::stopping) || fence_again_ == boot_time{} || now_ < fence_again_) return;
    fence_again_ = {};
    postgres_.run(fence_server{now_, stop_reason_});
}

void reign::end(std::string why, node_id successor, std::optional<wal_position> wal_end) {
    const ballot closed{std::max(rounds_.under().term, durable_.own_term), config_.id};
    // R51: a release would make the others prepare for an election.
    const auto voters = durable_.is_dissolved() ? std::vector<node_id>() : rounds_.everybody();
    rounds_.leave_open(why);
    voter_.note_closed(closed);
    voter_.drop_closed_lease(why);
    others_.forget_leader();
    guard_.renew_token();
    // R58: an older copy of the data must not continue this timeline.
    if (server_.keeps_unlogged && wal_end && durable_.written)
        out_.change().written->end = std::max(durable_.written->end, *wal_end);
    const auto written = out_.write();
    guard_.disarm_for_good();
    // R36: after a planned stop the standbys wait for this server if they lack WAL.
    const bool returns = host_ends_ || (returns_ && wal_end) ||
                         (successor == 0 && server_.shutting_down.contains(config_.id));
    // R58. A server that has kept its role has had its time, or has failed to start.
    const bool awaited = (host_ends_ || server_.shutting_down.contains(config_.id)) &&
                         successor == 0 && server_.keeps_unlogged && !server_.keeps_role;
    const release released{closed, successor, wal_end, why, returns, awaited};
    for (const node_id id : voters)
        if (id != config_.id) guard_.when_disarmed(written, send{id, {}, released});
    for (const auto& request : waiting_)
        out_.put(reply{request.request, error{errc::unreachable, "the primary stepped down", why}});
    waiting_.clear();
    standing_.follow();
    standing_.wait(std::chrono::milliseconds(successor != 0 ? 900 : 300) +
                   (successor != 0 ? out_.speeds().for_own_disk() : duration::zero()) +
                   out_.jitter(std::chrono::milliseconds(200)));
    standing_.explain(why);
    out_.say(severity::notice, "released",
             fmt::format("released the lease of term {}: {}", closed.term, why));
}

// No other node has accepted anything or could, so this node's own write is the commit. Afterwards
// this node counts as one that has left.
void reign::forget_members() {
    durable_state& kept = out_.change();
    cluster_state& last = kept.accepted->value;
    ++last.version;
    last.leader = 0;
    last.members.clear();
    last.paused.reset();
    last.planned.reset();
    kept.pause_committed = 0;
    out_.say(severity::notice, "node_removed",
             fmt::format("cluster \"{}\" was dissolved", durable_.cluster));
}

void reign::dissolve(std::uint64_t request) {
    const cluster_state* const known = durable_.state();
    if (known == nullptr || durable_.has_left()) return out_.put(reply{request, {}});
    const auto refuse = [&](const char* why) {
        out_.put(reply{request, error{errc::refused, "cannot dissolve the cluster", why}});
    };
    // A server that may be writable is released only once no other can be elected.
    const bool agreed = known->paused && known->paused->dissolves && durable_.pause_committed != 0;
    const bool harmless =
        config_.role == node_role::witness || (!leads() && server_.state == server_state::standby);
    if (!harmless && !agreed && in_force(rule::dissolve_agreed))
        return refuse("The members have not agreed on it.");
    if (leads() &&
        (!is(phase::leading) || !rounds_.committed() || rounds_.proposal() || pause_.is_ending()))
        return refuse("Another change is in progress.");
    if (leads()) return end_cluster(request);
    if (!server_.marked.empty()) return refuse("The data directory is still marked.");
    forget_members();
    others_.forget_leader();
    standing_.follow();
    out_.when_durable(out_.write(), reply{request, {}});
}

void reign::end_cluster(std::uint64_t request) {
    REPLD_ASSERT(rounds_.committed() && !rounds_.proposal());
    const auto refuse = [&](const std::string& why, const std::string& hint) {
        out_.put(reply{request, error{errc::refused, "cannot dissolve the cluster", why, hint}});
    };
    if (!is_unenforced() || guard_.is_armed())
        return refuse("The cluster is not paused.", "Run \"replctl cluster pause\" first.");
    if (!server_.marked.empty())
        return refuse(
            fmt::format("The data directory is still marked as belonging to {}.", server_.marked),
            "");
    forget_members();
    end("the cluster was dissolved");
    guard_.when_disarmed(out_.last_write(), reply{request, {}});
}

bool reign::guard_covers_lease() const {
    const auto end = rounds_.lease_end();
    return guard_.is_armed() && !guard_.has_failed() && end &&
           *guard_.armed() <= *end - rounds_.guard_margin();
}

bool reign::is_unenforced() const {
    // The guard came armed from the previous daemon. This node's own state is no reason to disarm
    // it.
    if (reclaiming_ && (rounds_.is_carried() || unconfirmed_until_ != boot_time{})) return false;
    return rounds_.sent_value().paused && pause_.in_effect();
}

// --- requests for another value ------------------------------------------------------------------

bool reign::may_change(std::uint64_t id, const decltype(operator_request::what)& what) {
    if (!is(phase::leading) || reclaiming_) {
        out_.put(reply{id, error{errc::refused,
                                 goes_on() ? "the primary is still taking over; try again shortly"
                                           : "this node is not the leader"}});
        return false;
    }
    if (!rounds_.proposal() && rounds_.committed() && !rounds_.committed()->next_voters &&
        !pause_.is_ending())
        return true;
    if (waiting_.size() >= waiting_changes_max)
        out_.put(reply{id, error{errc::refused, "too many changes are pending"}});
    else
        wait({id, what});
    return false;
}

operator_request reign::take_waiting() {
    operator_request next = std::move(waiting_.front());
    waiting_.pop_front();
    return next;
}

}  // namespace repld
