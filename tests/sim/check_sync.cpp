// R20: q + k' >= |S u S'| for every register value that anyone may still adopt and every rule that
// is still in effect in a process of the leader's server; and no rule weaker than the agreed one.
#include <algorithm>
#include <bit>

#include "world.hpp"

namespace repld::sim {

void world::check_sync_set() {
    if (copied_ || !register_.committed() || !register_.committed()->value.sync) return;
    host* h = machine_of(register_.committed()->value.leader);
    if (h == nullptr || h->pg.is != condition::primary || !h->daemon.leads ||
        wal_.at(h->pg.place.branch).by_person)
        return;
    // A new leader's server becomes writable after this one has ceased to be.
    for (const accepted_value* value : register_.adoptable()) {
        if (!value->value.sync) continue;
        const synchronous_set& set = *value->value.sync;
        std::uint64_t members = 0;
        for (const node_id id : set.members) members |= std::uint64_t{1} << (id - 1);
        const auto fits = [&](std::uint64_t names, unsigned needed) {
            return set.quorum + needed >= static_cast<unsigned>(std::popcount(members | names));
        };
        const auto bad = [&](const std::string& who, std::uint64_t names, unsigned needed) {
            std::string list;
            for (node_id id = 1; id <= machines_max; ++id)
                if ((names >> (id - 1)) & 1U) list += " n" + std::to_string(id);
            std::string all;
            for (const node_id id : set.members) all += " n" + std::to_string(id);
            find(checker::invariant_sync_set,
                 who + " of " + h->name + " acknowledges with " + std::to_string(needed) + " of {" +
                     list + " } while version " + std::to_string(value->value.version) +
                     " says S = {" + all + " }, q = " + std::to_string(set.quorum));
        };
        if (!h->pg.commits_wait && !fits(0, 0)) return bad("the checkpointer", 0, 0);
        if (!h->pg.commits_wait) continue;
        for (const std::uint32_t i : h->pg.senders) {
            const wal_stream& s = streams_[i];
            if (s.live && s.copy.has(s.name) && !fits(s.copy.names, s.copy.needed))
                return bad("the walsender of n" + std::to_string(s.name), s.copy.names,
                           s.copy.needed);
        }
    }
}

// Commits wait for fewer standbys than before, or than the register names, only after an event
// has said so, and before the promotion only with q = |S|. A single node has nothing to announce.
void world::check_rule(host& h, const commit_rule& rule) {
    if (rule.hold || copied_ || !register_.committed()) return;
    const cluster_state& value = register_.committed()->value;
    const unsigned before = std::exchange(h.daemon.needed, rule.needed);
    if (!value.sync || value.leader != h.id || !value.has_standby()) return;
    const auto standbys = static_cast<unsigned>(value.sync->members.size() - 1);
    const bool promoted = h.pg.is == condition::primary;
    const unsigned least =
        std::min(value.settings.synchronous, std::max(standbys, promoted ? before : 0));
    if (rule.needed >= value.settings.synchronous) h.daemon.is_degraded = false;
    if (rule.needed < least && !(h.daemon.is_degraded && (promoted || value.sync->slack() == 0)))
        find(checker::invariant_sync_set,
             h.name + " lets commits wait for " + std::to_string(rule.needed) +
                 " standbys instead of " + std::to_string(least) + ", unannounced");
}

}  // namespace repld::sim
