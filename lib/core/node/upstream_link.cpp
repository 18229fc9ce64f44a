#include "core/node/upstream_link.hpp"

#include <algorithm>

#include "core/assert.hpp"

namespace repld {

upstream_link::upstream_link(const node_config& config, outbox& out, const standing& role,
                             const own_server& postgres, const others& heard, const voter& votes)
    : config_(config),
      out_(out),
      now_(out.now()),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(heard),
      leader_(heard.leader()),
      voter_(votes) {}

value_mark upstream_link::own_mark() const {
    if (!durable_.accepted) return {};
    return {durable_.accepted->under, durable_.accepted->value.version};
}

void upstream_link::time_passes() {
    if (config_.role != node_role::data || durable_.state() == nullptr || standing_.leads()) return;
    const node_id wished = wished_upstream(*durable_.state(), config_.id);
    watch_.watch(wished);
    if (others_.leader_to_follow() == 0) return;
    if (leader_under_ != leader_->under) {
        leader_under_ = leader_->under;
        leader_since_ = now_;
        ask_again_ = now_;
    }
    if (!leader_->report.lacks_standbys)
        needed_since_.reset();
    else if (!needed_since_)
        needed_since_ = now_;
    if (wished == 0) return;
    watch_.see(server_.upstream == wished, server_.streaming, now_);
    if (now_ < ask_again_) return;
    // A standby that waits for its upstream asks more often.
    const duration interval = ask_interval_of(durable_.state()->settings);
    const bool waits = server_.state == server_state::standby && server_.upstream == 0;
    ask_again_ = now_ + (waits ? interval / 8 : interval);
    out_.post(wished, upstream_question{});
}

upstream_choice upstream_link::choose() const {
    REPLD_ASSERT(leader_ && durable_.state() != nullptr);
    const cluster_state& s = *durable_.state();
    upstream_view view{s, own_mark(), config_.id};
    view.leader = leader_->leader;
    view.leader_since = leader_since_;
    view.leader_alive = others_.leader_claims() && others_.claims() == leader_->leader;
    view.present = server_.upstream;
    // R56: it has to stream from the primary well within degrade_delay.
    const duration patience = std::min(patience_of(s.settings), s.settings.degrade_delay / 5);
    view.needed_there = needed_since_ && now_ - *needed_since_ >= patience;
    view.now = now_;
    return choose_upstream(view, watch_);
}

// PostgreSQL follows a promoted upstream at once. This daemon may hear of the new leader up to a
// lease later, while its grant to the old one runs. Until then the server must not be rewound to
// the old leader's history. If the old leader still leads after that, a person has promoted the
// upstream.
bool upstream_link::ahead_of_the_news() const {
    return is_ahead() &&
           leader_->at <= ahead_since_.value_or(now_) + durable_.state()->settings.lease_duration;
}

bool upstream_link::is_ahead() const {
    return server_.upstream != 0 && server_.upstream != leader_->leader && server_.position &&
           server_.position->timeline > durable_.state()->last_timeline();
}

void upstream_link::await_news(bool waits) {
    if (server_.position && !is_ahead()) ahead_since_.reset();
    if (waits && !ahead_since_) ahead_since_ = now_;
}

void upstream_link::hear(const envelope& from, const upstream_answer& m) {
    if (from.from != watch_.wished() || !durable_.accepted) return;
    watch_.hear(m, own_mark(), patience_of(durable_.state()->settings), now_);
}

// --- for the standbys that stream from here -----------------------------------------------------

void upstream_link::hear(const envelope& from, const upstream_question&) {
    const auto why_not = why_not_settled();
    const upstream_answer answer{own_mark(), !why_not, why_not.value_or("")};
    out_.post(from.from, answer, voter_.newest_write());
}

// Why this server does not certainly hand on the leader's WAL; nothing: it does. A node that hears
// "settled" relies on two facts: this node never leads under a ballot below the one that it names
// (R4), and one and the same value defines all upstreams between here and the leader.
std::optional<std::string> upstream_link::why_not_settled() const {
    if (config_.role != node_role::data) return "it is a witness";
    if (standing_.leads()) return "it is the primary";
    if (standing_.stands()) return "it is a candidate in an election";
    if (durable_.went_back || !out_.disk_ok()) return "it is not voting";
    const node_id leader = others_.leader_to_follow();
    if (leader == 0) return "it has no primary to follow";
    if (!others_.knows_its_value()) return "it has not received the latest cluster state yet";
    if (durable_.promise.to < leader_->under) return "it is not voting yet";
    const cluster_state* s = durable_.state();
    if (postgres_.is_busy() || voter_.is_promising())
        return "an operation on its PostgreSQL server is in progress";
    if (server_.state != server_state::standby) return "it is not running as a standby";
    if (!server_.streaming) return "it is not streaming";
    if (!server_.position || server_.position->timeline != s->last_timeline())
        return "it is not on the timeline of the primary yet";
    if (postgres_.unproven()) return "its WAL has not been verified against the primary yet";
    if (server_.upstream == leader) return std::nullopt;
    if (server_.upstream == wished_upstream(*s, config_.id) &&
        watch_.wished() == server_.upstream && watch_.settled_by(own_mark()))
        return std::nullopt;
    return "its own upstream may not be following the primary";
}

}  // namespace repld
