#include "core/node/server_requests.hpp"

#include <spdlog/fmt/fmt.h>

#include <utility>

#include "core/assert.hpp"

namespace repld {

namespace {

// For the task under way, or an election.
constexpr duration turn_patience = std::chrono::seconds(10);

error cannot_change(std::string why) {
    return {errc::refused, "cannot change PostgreSQL on this node now", std::move(why),
            "See \"replctl daemon status\"."};
}

}  // namespace

server_requests::server_requests(const node_config& config, outbox& out, standing& role,
                                 own_server& postgres, const others& heard, const voter& votes,
                                 const identity& identity, const leaving& leaving)
    : config_(config),
      out_(out),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(heard),
      voter_(votes),
      identity_(identity),
      leaving_(leaving) {}

void server_requests::request(std::uint64_t id, const change_server& r) {
    if (config_.role != node_role::data)
        return out_.put(reply{id, error{errc::refused, "a witness has no PostgreSQL"}});
    waiting_.push_back({id, r, out_.now() + turn_patience});
}

void server_requests::wake(alarm& next) const {
    if (!waiting_.empty()) next.at(waiting_.front().gives_up);
}

void server_requests::begin_next(const start_verdict& lease) {
    note_replacement();
    for (auto it = waiting_.begin(); it != waiting_.end();) {
        const bool joins = it->what.what == change_server::kind::start_standby &&
                           postgres_.doing<start_standby>() != nullptr;
        decision next = joins ? decision{} : decide(it->what, lease);
        if (next.task) {
            if (std::holds_alternative<start_standby>(*next.task)) standing_.give_way();
            postgres_.run(std::move(*next.task));
            note_replacement();
        }
        if (next.task || joins) {
            running_.push_back(it->id);
            task_ = postgres_.task();
            stops_ = it->what.what == change_server::kind::stop;
        } else if (next.answer) {
            out_.put(reply{it->id, std::move(*next.answer)});
        } else if (out_.now() >= it->gives_up) {
            out_.put(reply{it->id, cannot_change("An election or another operation on PostgreSQL "
                                                 "is in progress, or it is not responding.")});
        } else {
            ++it;
            continue;
        }
        it = waiting_.erase(it);
    }
}

// A start can take hours, and so can a rewind or a clone.
bool server_requests::may_interrupt_to_stop() const {
    return postgres_.doing<start_standby>() != nullptr ||
           postgres_.doing<start_primary>() != nullptr ||
           postgres_.doing<restart_server>() != nullptr ||
           postgres_.doing<shut_down_server>() != nullptr ||
           (leaving_.is_ending() && (postgres_.doing<rejoin_server>() != nullptr ||
                                     postgres_.doing<lend_server>() != nullptr));
}

server_requests::decision server_requests::decide(const change_server& r,
                                                  const start_verdict& lease) const {
    using kind = change_server::kind;
    const auto refuse = [](const char* why) { return decision{{}, cannot_change(why)}; };
    const auto done = [] { return decision{{}, result<void>()}; };
    if (r.what == kind::stop)
        return !postgres_.is_busy() || may_interrupt_to_stop() ? decision{r.stop} : decision{};
    if (postgres_.is_busy() || voter_.is_promising() || standing_.stands()) return {};
    const server_state state = server_.state;
    const bool runs = state == server_state::starting || state == server_state::standby ||
                      state == server_state::primary;
    switch (r.what) {
        case kind::stop: break;
        case kind::start_standby:
            if (state == server_state::standby) return done();
            if (runs) return refuse("It is already running.");
            if (state != server_state::stopped || standing_.leads()) return {};
            return {start_standby{others_.leader_to_follow()}};
        case kind::start_primary:
            if (auto why = why_not_primary(r, lease)) return {{}, std::move(*why)};
            if (runs) return refuse("It is already running.");
            return state == server_state::orphaned ? decision{} : decision{start_primary{}};
        case kind::detach:
            // R34: for its next start.
            if (state == server_state::stopped && server_.paused_primary == wal_match::awaited)
                return {freeze_server{}};
            if (state != server_state::standby || standing_.leads())
                return refuse("It is not running as a standby.");
            return {freeze_server{}};
        case kind::reconnect:
            // R18: it may have been frozen for a promise since the feature looked.
            if (state != server_state::standby || standing_.leads() ||
                (server_.upstream != r.upstream && in_force(rule::reconnect_checked)))
                return done();
            return {follow_upstream{r.upstream}};
        case kind::borrow:
            if (durable_.in_cluster() && !durable_.has_left() && !server_.borrowed)
                return refuse("It belongs to a member of the cluster.");
            return {lend_server{r.loan}};
    }
    return {};
}

// R32: the one precondition for a start as the primary that a feature asks for.
std::optional<error> server_requests::why_not_primary(const change_server& r,
                                                      const start_verdict& lease) const {
    const bool is_member = durable_.in_cluster() && !durable_.has_left();
    if (is_member ? lease.as_it_is : server_.marked.empty()) return std::nullopt;
    // R34: this daemon was started during the pause, and leads again once the server is up.
    const cluster_state* known = durable_.state();
    const bool other_leads = (voter_.lease_granted() && voter_.lease()->to.node != config_.id) ||
                             (others_.leader_claims() && others_.claims() != config_.id);
    if (r.pause_confirmed && is_member && known != nullptr && known->paused &&
        known->leader == config_.id && !other_leads && !durable_.went_back && !identity_.is_copy())
        return std::nullopt;
    if (!in_force(rule::primary_start_checked)) return std::nullopt;
    return error{errc::needs_person, "PostgreSQL is stopped on this node",
                 fmt::format("It may not start as the primary: {}.", lease.reason),
                 "See \"replctl cluster show\"."};
}

void server_requests::note_replacement() {
    if (running_.empty() || task_ == postgres_.task()) return;
    if (stops_ && (postgres_.doing<fence_server>() != nullptr ||
                   postgres_.doing<shut_down_server>() != nullptr)) {
        task_ = postgres_.task();
        return;
    }
    if (stops_ &&
        (server_.state == server_state::stopped || server_.state == server_state::orphaned))
        return answer_running({});
    const auto* fence = postgres_.doing<fence_server>();
    answer_running(error{errc::needs_person, "the operation on PostgreSQL was interrupted",
                         fence != nullptr ? fmt::format("It had to be fenced: {}.", fence->why)
                                          : "Another operation has taken its place.",
                         "See \"replctl cluster show\"."});
}

bool server_requests::ended(const server_task_done& e) {
    if (running_.empty() || e.task != task_) return false;
    REPLD_ASSERT(!postgres_.is_busy());
    answer_running(e.ok ? result<void>() : e.failure.value_or(error{errc::io, e.text}));
    return true;
}

void server_requests::answer_running(const result<void>& outcome) {
    for (const std::uint64_t id : std::exchange(running_, {})) out_.put(reply{id, outcome});
}

}  // namespace repld
