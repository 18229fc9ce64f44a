#include "core/cluster_state.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/rules.hpp"

namespace repld {

bool cluster_state::has_standby() const {
    return std::ranges::count(members, node_role::data, &member::role) > 1;
}

const member* cluster_state::find(node_id id) const {
    const auto it =
        std::find_if(members.begin(), members.end(), [id](const member& m) { return m.id == id; });
    return it == members.end() ? nullptr : &*it;
}

const member* cluster_state::find(const std::string& name) const {
    const auto it = std::find_if(members.begin(), members.end(),
                                 [&name](const member& m) { return m.name == name; });
    return it == members.end() ? nullptr : &*it;
}

bool cluster_state::is_out_of_service(node_id id) const {
    const member* m = find(id);
    return m != nullptr && m->drained && id != leader && !(sync && sync->members.contains(id));
}

std::vector<member> cluster_state::lost_members() const {
    if (!forced) return {};
    std::vector<member> lost = forced->lost;
    std::erase_if(lost, [this](const member& gone) {
        return std::any_of(members.begin(), members.end(), [&](const member& m) {
            return m.id == gone.id || m.address == gone.address;
        });
    });
    return lost;
}

namespace {

const timeline_entry* entry_of(const cluster_state& state, timeline_id timeline) {
    const auto it = std::find_if(state.timelines.begin(), state.timelines.end(),
                                 [timeline](const auto& e) { return e.timeline == timeline; });
    return it == state.timelines.end() ? nullptr : &*it;
}

// How far `timeline` belongs to the living branch; nothing when it does not. The last timeline
// belongs to it without an end.
std::optional<lsn> end_on_branch(const cluster_state& state, timeline_id timeline) {
    lsn end{~std::uint64_t{0}};
    // Parents have lower numbers, so the walk ends.
    for (const auto* e = entry_of(state, state.last_timeline()); e != nullptr;
         e = e->parent < e->timeline ? entry_of(state, e->parent) : nullptr) {
        if (e->timeline == timeline) return end;
        end = std::min(end, e->fork);
    }
    return std::nullopt;
}

}  // namespace

bool cluster_state::gave_out(timeline_id timeline) const {
    return entry_of(*this, timeline) != nullptr;
}

std::vector<timeline_entry> living_branch(const cluster_state& state) {
    std::vector<timeline_entry> branch;
    for (auto e = state.timelines.rbegin(); e != state.timelines.rend(); ++e)
        if (branch.empty() || e->timeline == branch.back().parent) branch.push_back(*e);
    return branch;
}

bool is_dead_end(const cluster_state& state, timeline_id timeline) {
    return !state.timelines.empty() && timeline > state.timelines.front().timeline &&
           !end_on_branch(state, timeline);
}

timeline_maker maker_of(const cluster_state& state, timeline_id timeline, bool of_leader) {
    if (state.timelines.empty() || timeline <= state.timelines.front().timeline ||
        state.gave_out(timeline))
        return timeline_maker::cluster;
    return of_leader || timeline < state.last_timeline() ? timeline_maker::stranger
                                                         : timeline_maker::unknown;
}

lineage locate(const cluster_state& state, const wal_position& position) {
    using relation = lineage::relation;
    const auto* entry = entry_of(state, position.timeline);
    // A record that claims a timeline before that timeline began is no history that we know.
    if (entry == nullptr || position.end < entry->fork) return {relation::unknown_timeline, {}};
    wal_position counts = position;
    relation is = relation::on_branch;
    while (entry != nullptr) {
        if (const auto end = end_on_branch(state, entry->timeline)) {
            if (counts.end <= *end) return {is, counts};
            return {relation::diverged, {entry->timeline, *end}};
        }
        is = relation::diverged;
        counts = {entry->parent, std::min(counts.end, entry->fork)};
        entry = entry->parent < entry->timeline ? entry_of(state, entry->parent) : nullptr;
    }
    return {relation::unknown_timeline, {}};
}

bool was_never_promoted(const cluster_state& state, node_id id, const wal_position& position,
                        const std::optional<last_written>& written) {
    if (state.timelines.empty()) return false;
    const timeline_entry& last = state.timelines.back();
    return (last.by.node == id || in_force(rule::unused_fork_void)) &&
           last.parent == position.timeline && !last.restored &&
           (!written || written->end.timeline < last.timeline);
}

bool is_of_another(const cluster_state& known, node_id self, timeline_id timeline) {
    const auto* entry = entry_of(known, timeline);
    return entry != nullptr && entry->by.node != self;
}

wal_position by_history(const cluster_state& known, const std::vector<wal_position>& ancestors,
                        const wal_position& position) {
    if (known.timelines.empty()) return position;
    lsn begin{};
    for (const wal_position& ancestor : ancestors) {
        // A standby that only aimed at a timeline when it was promoted names it, without a record.
        if (std::exchange(begin, ancestor.end) == ancestor.end) continue;
        if (ancestor.timeline > known.timelines.front().timeline &&
            ancestor.timeline < known.last_timeline() && ancestor.timeline < position.timeline &&
            !known.gave_out(ancestor.timeline))
            return ancestor;
    }
    return position;
}

bool is_unproven(const cluster_state& known, node_id holder, const wal_origin& origin,
                 timeline_id timeline) {
    if (origin.diverged) return true;
    if (origin.proven == 0 || !in_force(rule::origin_proven)) return false;
    return std::any_of(known.timelines.begin(), known.timelines.end(), [&](const auto& e) {
        const bool decides = e.timeline == timeline ? e.parent != 0 && !e.restored
                                                    : e.parent == timeline && e.unproven_parent;
        return decides && e.timeline > origin.proven && e.by.node != holder &&
               e.by.node != origin.source;
    });
}

std::string quoted_name(const cluster_state* state, node_id id) {
    const member* m = state != nullptr ? state->find(id) : nullptr;
    return m != nullptr ? fmt::format("\"{}\"", m->name) : fmt::format("node {}", id);
}

std::string quoted_names(const cluster_state& state, const node_set& ids) {
    std::string text;
    for (const node_id id : ids) text += (text.empty() ? "" : ", ") + quoted_name(&state, id);
    return text;
}

}  // namespace repld
