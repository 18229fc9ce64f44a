#include "core/upstream.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/rules.hpp"
#include "core/units.hpp"

namespace repld {

namespace {

constexpr duration ask_interval_max = std::chrono::seconds(1);
constexpr duration patience_least = std::chrono::seconds(1);
// An upstream that was given up must be steady for this long before it is followed again. Doubled
// after each further failure.
constexpr duration steady_first = std::chrono::seconds(2);
constexpr unsigned doublings_max = 7;
// After this long without a failure an upstream is fully trusted again.
constexpr duration forgiven_after = std::chrono::minutes(10);

}  // namespace

node_id wished_upstream(const cluster_state& state, node_id id) {
    const member* own = state.find(id);
    if (own == nullptr || own->upstream == 0 || own->upstream == id ||
        own->upstream == state.leader)
        return 0;
    const member* wished = state.find(own->upstream);
    const bool serves = wished != nullptr && wished->role == node_role::data && !wished->leaving &&
                        !wished->drained;
    return serves ? wished->id : 0;
}

std::optional<error> wish_conflict(const cluster_state& state, node_id id, node_id upstream) {
    if (upstream == 0) return std::nullopt;
    const std::string whole = fmt::format("cannot make {} stream from {}", quoted_name(&state, id),
                                          quoted_name(&state, upstream));
    const member* wished = state.find(upstream);
    if (wished == nullptr)
        return error{errc::refused, whole, "It is not a member.", "See \"replctl cluster show\"."};
    if (wished->role != node_role::data)
        return error{errc::refused, whole, "It is a witness and has no PostgreSQL.",
                     "Name a data node."};
    if (wished->leaving) return error{errc::refused, whole, "It is being removed.", ""};
    std::string way = quoted_name(&state, id);
    const member* next = wished;
    for (std::size_t steps = 0; next != nullptr && steps <= state.members.size(); ++steps) {
        way += " from " + quoted_name(&state, next->id);
        if (next->id == id)
            return error{errc::refused, whole,
                         fmt::format("That would create a replication loop: {}.", way),
                         "Give one of them another upstream first."};
        next = state.find(next->upstream);
    }
    return std::nullopt;
}

duration ask_interval_of(const cluster_settings& settings) {
    return std::min(settings.heartbeat_interval, ask_interval_max);
}

duration patience_of(const cluster_settings& settings) {
    return std::max(3 * ask_interval_of(settings), patience_least);
}

void upstream_watch::watch(node_id wished) {
    if (wished == wished_) return;
    *this = upstream_watch{};
    wished_ = wished;
}

void upstream_watch::hear(const upstream_answer& answer, const value_mark& own, duration patience,
                          boot_time now) {
    const bool silent = !heard_ || now - *heard_ > patience;
    heard_ = now;
    reason_ = answer.reason;
    const bool same = answer.by == own;
    if (!answer.settled) {
        steady_since_ = now;
        return;
    }
    if (silent) steady_since_ = now;
    // One of the two nodes has not heard of the newest value yet. The answer counts neither for nor
    // against the upstream.
    if (!same && in_force(rule::upstream_settled)) {
        reason_ = "it has a different version of the cluster state";
        return;
    }
    settled_ = now;
    by_ = own;
}

void upstream_watch::see(bool pointed_there, bool streaming, boot_time now) {
    if (!pointed_there || streaming)
        dry_.reset();
    else if (!dry_)
        dry_ = now;
}

void upstream_watch::give_up(boot_time now) {
    given_up_ = given_up_lately(now) ? given_up_ + 1 : 1;
    given_up_at_ = now;
    steady_since_ = now;
    dry_.reset();
}

bool upstream_watch::given_up_lately(boot_time now) const {
    return given_up_ > 0 && now - given_up_at_ <= forgiven_after;
}

bool upstream_watch::trusted(const value_mark& own, boot_time now, duration patience) const {
    if (!settled_by(own) || settled_ != heard_ || now - *settled_ > patience) return false;
    if (!given_up_lately(now)) return true;
    const duration steady = steady_first * (1U << std::min(given_up_ - 1, doublings_max));
    return now - steady_since_ >= steady;
}

upstream_choice choose_upstream(const upstream_view& v, const upstream_watch& watch) {
    const node_id wished = wished_upstream(v.state, v.self);
    if (wished == 0 || wished != watch.wished()) return {v.leader, ""};
    const std::string name = quoted_name(&v.state, wished);
    const auto primary = [&](const std::string& why, bool failed) {
        return upstream_choice{
            v.leader, fmt::format("not streaming from its configured upstream {}: {}", name, why),
            failed};
    };
    // R21 counts only standbys that stream from the primary itself.
    if (v.state.sync && v.state.sync->members.contains(v.self) &&
        in_force(rule::synchronous_streams_directly))
        return primary("synchronous standbys stream from the primary", false);
    if (v.needed_there) return primary("the primary has too few synchronous standbys", false);
    const duration patience = patience_of(v.state.settings);
    upstream_choice as_wished{wished, ""};
    if (!in_force(rule::upstream_settled)) return as_wished;
    const std::string silence = "it is unreachable";
    const bool answers = watch.answered_since(v.now - patience);
    const std::string why_not = !answers                 ? silence
                                : watch.reason().empty() ? "it has not been stable for long enough"
                                                         : watch.reason();
    const bool new_leader = v.now - v.leader_since < patience;
    if (v.present == wished) {
        // A silent primary sends no WAL either. After the next election it shows whether this
        // upstream follows the new leader.
        if (!v.leader_alive) return as_wished;
        // A short interruption is no reason to leave it.
        if (watch.dry_since(v.now - 2 * patience)) return primary("it is not sending WAL", true);
        if (new_leader || watch.settled_since(v.now - patience)) return as_wished;
        return primary(why_not, true);
    }
    if (watch.trusted(v.own, v.now, patience)) return as_wished;
    // After a failover the wished upstream needs a moment to follow the new leader.
    if (v.present != v.leader && new_leader && !watch.given_up_lately(v.now) &&
        (answers || watch.never_heard()))
        return {0,
                fmt::format("waiting for {} to follow {}", name, quoted_name(&v.state, v.leader))};
    return primary(why_not, true);
}

}  // namespace repld
