#include "core/node/fencing.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace repld {

namespace {

constexpr duration fence_command_limit = std::chrono::seconds(60);
constexpr duration fence_command_retry = std::chrono::seconds(10);
constexpr const char* resumed = "an operator resumed the cluster";

}  // namespace

fencing::fencing(const node_config& config, outbox& out, standing& role, const own_server& postgres,
                 others& heard, voter& votes, const rounds& rounds)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(heard),
      voter_(votes),
      rounds_(rounds) {}

void fencing::run(const ballot& closed) {
    pending_ = now_ + fence_command_limit;
    out_.say(severity::warning, "fence_command",
             fmt::format("running fence_command against {}, which a majority cannot reach",
                         durable_.name_of(closed.node)));
    out_.put(run_fence_command{closed});
}

void fencing::time_passes() {
    if (pending_ && now_ >= *pending_) done({{}, false, "timed out"});
}

bool fencing::resume(std::uint64_t request, bool by_force) {
    const node_id paused = standing_.leads() ? 0 : others_.paused_leader();
    const bool dissolves =
        paused != 0 && others_.newest().value.paused && others_.newest().value.paused->dissolves;
    if (dissolves && paused != config_.id && by_force && in_force(rule::dissolve_agreed))
        out_.put(
            reply{request, error{errc::refused, "cannot resume: the cluster is being dissolved",
                                 "Its primary may be running without repld.",
                                 "Run \"replctl cluster dissolve\" on the primary's host, and then "
                                 "with --force on the others."}});
    else if (paused == config_.id)
        resume_here(request, by_force);
    else if (paused != 0 && by_force)
        resume_by_force(request);
    else
        return false;
    return true;
}

// The leader's rounds do not arrive although its lease runs. If a majority says the same, a
// fence_command is useful.
bool fencing::may_fence() const {
    return config_.has_fence_command && !pending_ && now_ >= not_before_ &&
           voter_.lease_granted() && voter_.lease()->to.node != config_.id &&
           !others_.leader_claims() && durable_.state() != nullptr &&
           durable_.state()->leader == voter_.lease()->to.node && !durable_.state()->paused;
}

void fencing::done(const fence_command_done& e) {
    if (!pending_) return;
    pending_.reset();
    not_before_ = now_ + fence_command_retry;
    if (!e.ok) {
        out_.say(severity::error, "fence_command_failed",
                 fmt::format("fence_command failed; waiting for the lease to expire: {}", e.text));
        return;
    }
    announce(e.closed, false);
}

// A voter records it and drops that ballot's lease only.
void fencing::hear(const envelope& from, const fenced& m) {
    if (m.closed.none() || m.closed.node == config_.id) return;
    if (m.by_person) others_.pass_pause(m.closed);
    voter_.close(m.closed, text_of(m.closed, from.from, m.by_person));
}

void fencing::announce(const ballot& closed, bool by_person) {
    voter_.close(closed, text_of(closed, config_.id, by_person));
    out_.post_all(rounds_.everybody(), fenced{closed, by_person}, out_.last_write());
}

std::string fencing::text_of(const ballot& closed, node_id by, bool by_person) const {
    if (by == closed.node)
        return fmt::format("{} released its lease: {}", durable_.name_of(by), resumed);
    if (by_person)
        return fmt::format("an operator on {} declared {} fenced", durable_.name_of(by),
                           durable_.name_of(closed.node));
    return fmt::format("{} fenced {} with fence_command", durable_.name_of(by),
                       durable_.name_of(closed.node));
}

// --- past a pause (R34) --------------------------------------------------------------------------

// R34: this daemon's own server was the paused primary and is not writable any more. So no person
// has to confirm that it is fenced. Only this host may have the writes of the pause (R35).
void fencing::resume_here(std::uint64_t id, bool by_force) {
    if (server_.state != server_state::standby && server_.state != server_state::stopped)
        return out_.put(reply{id, error{errc::refused, "cannot resume",
                                        "The state of PostgreSQL on this node is not known yet."}});
    if (server_.state == server_state::stopped && !server_.left && !durable_.state()->sync &&
        !postgres_.holds_nothing() && !by_force)
        return out_.put(reply{
            id, error{errc::refused, "cannot resume: the end of the primary's WAL is not known",
                      "Another node could be promoted without the latest writes.",
                      "Run \"replctl node service --action start\" on the primary. If its data is "
                      "lost, run \"replctl cluster resume --force\" there."}});
    const term_number term = std::max(durable_.own_term, durable_.accepted->under.term);
    const ballot closed{std::max(term, others_.paused_term_of(config_.id)), config_.id};
    others_.pass_pause(closed);
    voter_.note_closed(closed);
    const auto written = out_.write();
    // The node that is elected need not be this one.
    if (server_.left)
        out_.post_all(rounds_.everybody(), release{closed, 0, server_.left, resumed, true},
                      written);
    out_.post_all(rounds_.everybody(), fenced{closed, true}, written);
    voter_.drop_closed_lease(resumed);
    standing_.wait({});
    out_.say(severity::notice, "resumed", "automatic failover resumed; electing a primary");
    out_.when_durable(written, reply{id, {}});
}

// R34: a person says that the old primary is fenced; from then on this node may be elected although
// the agreed value says pause.
void fencing::resume_by_force(std::uint64_t id) {
    if (config_.role != node_role::data)
        return out_.put(reply{
            id, error{errc::refused, "this node is a witness",
                      "The node that resumes becomes the primary.", "Run it on a data node."}});
    const node_id old = others_.paused_leader();
    if (others_.leader_claims())
        return out_.put(
            reply{id, error{errc::refused,
                            fmt::format("the primary {} is still reachable", durable_.name_of(old)),
                            "", "Resume without --force."}});
    term_number term = std::max(durable_.promise.to.term, durable_.accepted->under.term);
    if (others_.leader() && others_.leader()->leader == old)
        term = std::max(term, others_.leader()->under.term);
    // This node may have missed the last ballots of that leader.
    term = std::max(term, others_.paused_term_of(old));
    if (const accepted_value& newest = others_.newest();
        newest.value.paused && newest.under.node == old)
        term = std::max(term, newest.under.term);
    announce({term, old}, true);
    others_.pass_pause({term, old});
    standing_.wait({});
    out_.say(severity::warning, "resume_forced",
             fmt::format("an operator declared {} fenced; this node may now be elected",
                         durable_.name_of(old)));
    out_.put(reply{id, {}});
}

}  // namespace repld
