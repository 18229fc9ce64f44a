#include "core/node/preference.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/promises.hpp"
#include "core/spans.hpp"
#include "core/units.hpp"

namespace repld {

// This node and the others that have answered and could lead, the best first.
std::vector<contender> preference::contenders(const candidacy& c,
                                              const cluster_state& known) const {
    const auto refuses = [&](node_id id) {
        return turned_away_by(id, server_.cannot_follow, c.opinions);
    };
    std::vector<contender> all{{config_.id, locate(known, c.position).counts, server_.replay_time,
                                refuses(config_.id), server_.slot_readiness, server_.fit}};
    for (const auto& [id, o] : c.opinions)
        if (could_lead(known, id, o) && o.position)
            all.push_back({id, measured(known, o.position, o.settled, o.ancestors),
                           replay_time_of(o.replay_ms), refuses(id), o.slot_readiness, o.fit});
    return ranked(*durable_.state(), std::move(all));
}

// R37: why another node that has answered goes first; nothing: none does.
std::optional<std::string> preference::better_candidate(const candidacy& c) const {
    if (standing_.waives_missing_wal()) return ahead_of_forced(c);
    const cluster_state known = c.newest(durable_).value;
    const contender me{config_.id, locate(known, c.position).counts, server_.replay_time};
    const std::vector<contender> all = contenders(c, known);
    if (all.empty() || all.front().id == me.id) return std::nullopt;
    const contender& best = all.front();
    if (best.position > me.position)
        return fmt::format("{} has more WAL ({}; this node has {})", durable_.name_of(best.id),
                           to_string(best.position), to_string(me.position));
    // Of two equal nodes the preferred one goes first. Safety does not depend on that, so the
    // other one waits only for a while.
    if (!standing_.is_polite()) return std::nullopt;
    if (is_much_sooner(known.settings, best.replay_time, me.replay_time))
        return fmt::format(
            "{} would be writable sooner (this node needs about {} of replay)",
            durable_.name_of(best.id),
            describe_duration(std::chrono::ceil<std::chrono::seconds>(me.replay_time)));
    return fmt::format("{} is preferred", durable_.name_of(best.id));
}

// R39: a forced quorum gives up the WAL of the lost nodes, not that of the remaining ones.
std::optional<std::string> preference::ahead_of_forced(const candidacy& c) const {
    if (!mandate_.forces_quorum()) return std::nullopt;
    const cluster_state known = mandate_.without_lost(c.newest(durable_).value);
    const wal_position mine = measured(known, c.position, postgres_.own_worth(), server_.ancestors);
    for (const auto& [id, o] : c.opinions) {
        const member* other = known.find(id);
        if (other == nullptr || other->role != node_role::data) continue;
        if (!o.position && !o.unsure && !known.is_out_of_service(id))
            return fmt::format("the WAL position of {} is unknown", durable_.name_of(id));
        // It was promoted by hand, and does not know yet that it has strayed (R26).
        if (shows_unproven(known, id, o) && o.origin.source == 0) continue;
        if (o.can_serve && measured(known, o.position, o.settled, o.ancestors) > mine)
            return fmt::format("{} has more WAL", durable_.name_of(id));
    }
    return std::nullopt;
}

// R35: the last primary has WAL that cannot be fetched yet. One late answer does not end the wait.
bool preference::awaits_recovery(const candidacy& c) const {
    const cluster_state& known = others_.newest().value;
    if (known.sync || known.leader == config_.id || standing_.waives_missing_wal()) return false;
    const auto is_fetchable = [&](const std::optional<wal_position>& end) {
        return end && end->timeline == c.position.timeline;
    };
    if (const auto o = c.opinions.find(known.leader); o != c.opinions.end())
        return o->second.recovers && !is_fetchable(o->second.unsent);
    const auto& unsent = others_.unsent();
    return others_.expects_wal() &&
           !(unsent && unsent->at == known.leader && is_fetchable(unsent->end));
}

// R35: its answer would tell of WAL to fetch or to wait for, and is likely to come.
bool preference::misses_last_primary(const candidacy& c, const cluster_state& known) const {
    if (known.sync || known.leader == config_.id || c.opinions.contains(known.leader)) return false;
    if (awaits_recovery(c)) return true;
    if ((others_.unsent() && others_.unsent()->at == known.leader) ||
        durable_.is_closed(others_.newest().under))
        return false;
    if (others_.silent_for(known.leader)) return !others_.fell_silent_as_leader(known.leader);
    return out_.now() - *c.majority_since < opinion_grace;
}

// R16, for a manual promotion in asynchronous mode: after an outage of several hosts a data
// node with more WAL may be back in a moment. The last primary is waited for only while it
// recovers (R35).
std::optional<std::string> preference::worth_waiting_for(const candidacy& c) const {
    const cluster_state& known = *durable_.state();
    if (awaits_recovery(c))
        return fmt::format("waiting for the WAL of {}",
                           durable_.name_of(others_.newest().value.leader));
    if (!standing_.is_patient() || known.sync || eligibility_.known_loss() == 0)
        return std::nullopt;
    for (const member& m : known.members)
        if (m.role == node_role::data && m.id != config_.id && m.id != known.leader &&
            !c.opinions.contains(m.id))
            return fmt::format("waiting for {}, which may have {} of WAL that this node lacks",
                               durable_.name_of(m.id), format_size(eligibility_.known_loss()));
    return std::nullopt;
}

}  // namespace repld
