#include "policy/switchover_basis.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/sync_set.hpp"
#include "core/units.hpp"
#include "policy/preconditions.hpp"
#include "policy/verdicts.hpp"

namespace repld {

namespace {

class basis_checkup {
public:
    basis_checkup(const switchover_basis& view, std::vector<finding>& found)
        : v_(view),
          state_(*view.state),
          to_(name(view.to)),
          from_(name(view.from)),
          found_(found) {}

    bool all() {
        cluster();
        return target();
    }

private:
    [[nodiscard]] std::string name(node_id id) const { return quoted_name(&state_, id); }

    void add(cause_id check, finding::verdict is, std::string text, std::string hint = {}) {
        found_.push_back({check, is, std::move(text), std::move(hint)});
    }

    void cluster() {
        if (state_.paused)
            found_.push_back(refusal_in_pause(*state_.paused));
        else
            add(cause_id::pause, finding::verdict::good, "the cluster is not paused");
        if (state_.switchover)
            add(cause_id::operation, finding::verdict::refused,
                fmt::format("a switchover to {} is in progress (operation {})",
                            name(state_.switchover->to), state_.switchover->id),
                "Try again when it has finished; see \"replctl cluster show\".");
        else
            add(cause_id::operation, finding::verdict::good, "no other operation is running");
        if (v_.from_writable && !v_.commits.empty())
            add(cause_id::primary, finding::verdict::warning,
                fmt::format("on {}, {}", from_, v_.commits.front().text));
        else
            add(cause_id::primary,
                v_.from_writable ? finding::verdict::good : finding::verdict::refused,
                from_ + (v_.from_writable ? " is writable" : " is not writable"));
        const std::size_t voters = state_.voters.size();
        add(cause_id::quorum,
            2 * v_.voters_reached > voters ? finding::verdict::good : finding::verdict::refused,
            fmt::format("{} of {} voters are reachable", v_.voters_reached, voters));
    }

    void add(cause_id check, finding::verdict is, const api::obstacle& found) {
        add(check, is, fmt::format("{} cannot take over: {}", to_, found.text), found.hint);
    }

    bool refuses_for(api::obstacle_cause cause, cause_id check) {
        const api::obstacles all = agreed_obstacles(state_, v_.to);
        const auto found = std::ranges::find(all, cause, &api::obstacle::cause);
        if (found != all.end()) add(check, finding::verdict::refused, *found);
        return found != all.end();
    }

    // What only the target knows. This node's view of the cluster state and of the stream is newer.
    void takeover() {
        using enum api::obstacle_cause;
        if (!v_.takeover) return;  // it has not reported as a standby yet
        for (const api::obstacle& each : *v_.takeover)
            if (each.cause == needs_restart ||
                (!each.partial && (!each.check.empty() || each.cause == other)))
                add(cause_id::takeover,
                    each.cause == disk_full ? finding::verdict::blocked : finding::verdict::refused,
                    each);
    }

    // False: no further check makes sense.
    bool target() {
        const auto refuse = [&](const std::string& why, const std::string& hint = {}) {
            add(cause_id::target, finding::verdict::refused, why, hint);
            return false;
        };
        const member* m = state_.find(v_.to);
        if (m == nullptr) return refuse("it is not a member");
        if (m->role != node_role::data) return refuse(fmt::format("{} is a witness", to_));
        if (v_.to == v_.from) return refuse(fmt::format("{} is already the primary", to_));
        using enum api::obstacle_cause;
        if (refuses_for(leaving, cause_id::target) || refuses_for(drained, cause_id::target))
            return false;
        if (!v_.to_reachable)
            return refuse(fmt::format("{} is unreachable", to_), "See \"replctl cluster show\".");
        add(cause_id::target, finding::verdict::good,
            fmt::format("{} is a reachable data node", to_));
        if (!refuses_for(priority, cause_id::priority))
            add(cause_id::priority, finding::verdict::good,
                fmt::format("the priority of {} is {}", to_, m->priority));
        streaming();
        takeover();
        if (v_.to_replay_paused)
            found_.push_back(needs_first({cause_id::replay, finding::verdict::refused,
                                          fmt::format("replay is paused on {}", to_)},
                                         api::invocation::of("standby replay resume", m->name)));
        if (state_.sync) synchronous(*state_.sync, *m);
        return true;
    }

    void synchronous(const synchronous_set& set, const member& target) {
        if (!with_successor(set, target))
            refuses_for(api::obstacle_cause::not_synchronous, cause_id::synchronous);
        else
            add(cause_id::synchronous, finding::verdict::good,
                set.members.contains(target.id)
                    ? fmt::format("{} is a synchronous standby", to_)
                    : fmt::format("{} will receive all commits before it is promoted", to_));
    }

    void streaming() {
        if (!v_.standbys_known)
            add(cause_id::streaming,
                v_.to_streaming ? finding::verdict::blocked : finding::verdict::refused,
                fmt::format("could not ask PostgreSQL on {} whether {} is streaming", from_, to_),
                v_.to_streaming ? "It reports that it is; use --force to rely on that."
                                : "See \"replctl doctor\".");
        else if (!v_.to_streaming)
            add(cause_id::streaming, finding::verdict::refused,
                fmt::format("{} is not streaming from the primary", to_));
        else if (v_.lag_bytes > state_.settings.max_lag_bytes)
            add(cause_id::streaming, finding::verdict::refused,
                fmt::format("{} is {} behind, more than max_lag ({})", to_,
                            rounded_size(v_.lag_bytes), format_size(state_.settings.max_lag_bytes)),
                "Wait until it has caught up.");
        else
            add(cause_id::streaming, finding::verdict::good,
                fmt::format("{} is streaming and is {} behind", to_, rounded_size(v_.lag_bytes)));
    }

    const switchover_basis& v_;
    const cluster_state& state_;
    const std::string to_;  // quoted names
    const std::string from_;
    std::vector<finding>& found_;
};

}  // namespace

bool check_switchover_basis(const switchover_basis& basis, std::vector<finding>& found) {
    return basis_checkup(basis, found).all();
}

std::string rounded_size(std::uint64_t bytes) {
    constexpr std::uint64_t unit = std::uint64_t{1024} * 1024;
    return bytes < unit ? format_size(bytes) : fmt::format("{}MB", bytes / unit);
}

}  // namespace repld
