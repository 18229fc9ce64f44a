#include "policy/restart_plan.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <tuple>

#include "api/codec.hpp"
#include "api/names.hpp"
#include "api/stored.hpp"
#include "policy/preconditions.hpp"
#include "policy/replay_limits.hpp"

namespace repld {

namespace {

using finding_verdict = api::finding::verdict;

struct stored_restart {
    restart_journal journal{};

    void fields(auto& field) {
        api::format_field(field, "version", 1);
        journal.fields(field);
    }
};

std::int64_t next_limit(const restart_node& node, const std::string& name) {
    std::int64_t value = node.facts.limit(name);
    for (const api::pending_parameter& each : node.next.pending)
        if (each.name == name)
            std::from_chars(each.next.data(), each.next.data() + each.next.size(), value);
    return value;
}

class restart_planner {
public:
    explicit restart_planner(const restart_view& view)
        : view_(view), state_(*view.state), primary_(view.nodes.at(view.primary)) {}

    restart_plan plan() {
        check_cluster();
        if (!primary_.unavailable.empty()) return std::move(plan_);
        for (const std::string& limit : replay_limits(primary_.facts))
            if (next_limit(primary_, limit) < primary_.facts.limit(limit))
                plan_.lowered.emplace_back(limit);
        plan_.restarts_primary = !view_.pending_only || !primary_.next.pending.empty();
        for (const node_id id : standbys()) add_standby(id, view_.nodes.at(id));
        if (plan_.restarts_primary) check_restart(view_.primary, primary_);
        for (const node_id id : view_.successors)
            if (plan_.lowered.empty() && all_could_follow(id)) plan_.candidates.push_back(id);
        return std::move(plan_);
    }

private:
    [[nodiscard]] std::string name(node_id id) const { return quoted_name(&state_, id); }
    void add(cause_id check, finding_verdict is, std::string text, std::string hint = {}) {
        plan_.findings.push_back({check, is, std::move(text), std::move(hint)});
    }

    void check_cluster() {
        if (state_.paused) plan_.findings.push_back(refusal_in_pause(*state_.paused));
        if (state_.switchover || state_.planned)
            add(cause_id::operation, finding_verdict::refused,
                "a switchover is in progress or scheduled",
                "Wait for it to finish, or run \"replctl cluster abort\".");
        for (const auto& [id, node] : view_.nodes) {
            if (node.unavailable.empty()) continue;
            const bool primary = id == view_.primary;
            add(cause_id::nodes, primary ? finding_verdict::refused : finding_verdict::blocked,
                fmt::format("cannot restart {}: {}", name(id), node.unavailable),
                primary ? "See \"replctl cluster show\"."
                        : "See \"replctl cluster show\", or use --force to skip that node.");
        }
    }

    // The one that is needed least comes first, because the first restart may fail.
    [[nodiscard]] std::vector<node_id> standbys() const {
        std::vector<node_id> ids;
        for (const auto& [id, node] : view_.nodes)
            if (id != view_.primary && node.unavailable.empty()) ids.push_back(id);
        const auto importance = [this](node_id id) {
            const restart_node& node = view_.nodes.at(id);
            const auto follows = [id](const auto& other) { return other.second.upstream == id; };
            // A delayed standby would not show whether streaming still works.
            return std::tuple(node.facts.apply_delay_ms > 0, node.upstream == view_.primary,
                              std::ranges::any_of(view_.nodes, follows), state_.find(id)->priority,
                              -std::int64_t{id});
        };
        std::ranges::sort(ids, {}, importance);
        return ids;
    }

    void add_standby(node_id id, const restart_node& node) {
        const auto is_lowered = [this](const api::pending_parameter& each) {
            return std::ranges::find(plan_.lowered, each.name) != plan_.lowered.end();
        };
        const auto exceeds_primary = [&](const std::string& limit) {
            return node.facts.limit(limit) > next_limit(primary_, limit);
        };
        const bool after = std::ranges::any_of(plan_.lowered, exceeds_primary);
        // If only lowered limits are pending, a restart before the primary's would change nothing.
        const bool before =
            !view_.pending_only || !std::ranges::all_of(node.next.pending, is_lowered);
        if (before) plan_.work.before.push_back(id);
        if (after) plan_.work.after.push_back(id);
        if (node.facts.apply_delay_ms > 0) plan_.work.delayed.insert(id);
        if (before || after) {
            check_restart(id, node);
            check_standby(id, node);
        }
        if (before || after || plan_.restarts_primary) check_limits(id, node);
    }

    void check_restart(node_id id, const restart_node& node) {
        for (const std::string& obstacle : node.next.obstacles)
            add(cause_id::next_start, finding_verdict::blocked,
                fmt::format("PostgreSQL would not start on {}: {}", name(id), obstacle),
                "Correct the configuration there, or use --force.");
        std::vector<std::string> changes;
        changes.reserve(node.next.pending.size());
        for (const api::pending_parameter& each : node.next.pending)
            changes.push_back(fmt::format("{} {} -> {}", each.name, each.running, each.next));
        if (node.next.obstacles.empty())
            add(cause_id::next_start, finding_verdict::good,
                changes.empty()
                    ? fmt::format("{} has no pending changes", name(id))
                    : fmt::format("{} will change {}", name(id), fmt::join(changes, ", ")));
        if (node.facts.backups > 0)
            add(cause_id::backups, finding_verdict::blocked,
                fmt::format("a base backup of {} is running and would be terminated", name(id)),
                "Wait for it to finish, or use --force.");
    }

    void check_standby(node_id id, const restart_node& node) {
        node_set streaming;
        for (const auto& [other, its] : view_.nodes)
            if (its.upstream == view_.primary) streaming.insert(other);
        const absence_effect effect = effect_of_absence(state_, streaming, id);
        if (effect == absence_effect::degrades)
            add(cause_id::synchronous, finding_verdict::warning,
                fmt::format("commits continue {} while {} restarts",
                            state_.settings.synchronous == 1 ? "without a synchronous standby"
                                                             : "with too few synchronous standbys",
                            name(id)));
        if (effect == absence_effect::blocks) {
            add(cause_id::synchronous,
                view_.allow_degraded ? finding_verdict::warning : finding_verdict::blocked,
                fmt::format("commits would wait while {} restarts", name(id)),
                "Add another standby, or use --allow-degraded to accept that.");
            plan_.findings.back().waived_by = "--allow-degraded";
        }
        if (node.facts.replay_paused)
            plan_.findings.push_back(needs_first(
                {cause_id::replay, finding_verdict::blocked,
                 fmt::format("replay is paused on {}, and a restart would resume it", name(id))},
                api::invocation::of("standby replay resume", state_.find(id)->name)));
    }

    void check_limits(node_id id, const restart_node& node) {
        for (const std::string& limit : replay_limits(node.facts)) {
            const std::int64_t needed = next_limit(primary_, limit);
            if (next_limit(node, limit) >= needed) continue;
            add(cause_id::settings, finding_verdict::blocked,
                fmt::format("{} would be {} on {}, but a standby needs at least the primary's {}",
                            limit, next_limit(node, limit), name(id), needed),
                fmt::format("Set it on all nodes with \"replctl cluster parameter {} VALUE\".",
                            limit));
        }
    }

    // The checks of the switchover decide the rest.
    [[nodiscard]] bool all_could_follow(node_id id) const {
        const auto node = view_.nodes.find(id);
        if (node == view_.nodes.end() || !node->second.unavailable.empty()) return false;
        if (node->second.facts.apply_delay_ms > 0) return false;
        return std::ranges::all_of(
            replay_limits(node->second.facts), [&](const std::string& limit) {
                return next_limit(node->second, limit) <= next_limit(primary_, limit);
            });
    }

    const restart_view& view_;
    const cluster_state& state_;
    const restart_node& primary_;
    restart_plan plan_;
};

}  // namespace

restart_plan plan_restart(const restart_view& view) {
    return restart_planner(view).plan();
}

std::string why_not_restartable(const member& standby, const restart_node& node) {
    if (standby.drained) return "it is drained";
    if (!node.unavailable.empty()) return node.unavailable;
    const bool should_stream = node.facts.in_recovery && node.facts.apply_delay_ms == 0;
    return node.upstream == 0 && should_stream ? "it is not streaming" : "";
}

std::string encode(const restart_journal& journal) {
    return api::encode(stored_restart{journal})
               .dump(-1, ' ', false, json::error_handler_t::replace) +
           "\n";
}

result<restart_journal> decode_restart_journal(const std::string& text) {
    auto stored = api::decode_stored<stored_restart>(
        text, "could not parse the journal of a rolling restart");
    if (!stored) return stored.error();
    return std::move(stored->journal);
}

}  // namespace repld
