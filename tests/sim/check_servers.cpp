// What may never be done to a server, and what must happen to each in the end.
#include "postgres/server/control/start_plan.hpp"
#include "world.hpp"

namespace repld::sim {

// The product's own answer, which the daemon and the start check share.
bool world::may_start(const host& h) const {
    postgres::directory_facts facts;
    if (h.pg.half_rewound && !weak(weakness::rewind_marker_ignored)) facts.rewind_marker = "marker";
    return !postgres::why_not_start(facts);
}

void world::check_start(const host& h) {
    if (h.pg.half_rewound) find(checker::half_rewound, h.name + " starts half-rewound data");
}

// R18: after a promise, a standby must not confirm commits of an earlier leader.
void world::check_repointing(const host& pointed) {
    const host* up = machine_of(pointed.pg.upstream);
    if (copied_ || up == nullptr || !pointed.pg.under_own_name) return;
    const durable_state& theirs = up->disk.content;
    const ballot own = pointed.disk.content.promise.to;
    if (up->pg.is == condition::primary && theirs.promise.to.node == up->id &&
        theirs.promise.to < own && own.node != up->id && !theirs.went_back)
        find(checker::repointed, pointed.name + ", which has promised " + to_string(own) +
                                     ", is pointed at the primary of " +
                                     to_string(theirs.promise.to));
}

// Judges each node by itself, so a reason for an operator elsewhere excuses nobody.
void world::check_rejoined() {
    const host* leader = nullptr;
    for (const host& h : hosts_)
        if (!h.is_copy && holds_lease(h) && h.pg.is == condition::primary) leader = &h;
    if (leader == nullptr || copied_ || seems_paused() ||
        now_ - leader->pg.writable_since < what_.patience / 2)
        return;
    const cluster_state& value = register_.committed()->value;
    for (const member& m : value.members) {
        const host* h = machine_of(m.id);
        if (m.role != node_role::data || m.drained || m.leaving || h == nullptr || h == leader ||
            !h->daemon.core || h->daemon.core->state() == nullptr || h->pg.receiver != nothing)
            continue;
        const durable_state& kept = h->daemon.core->durable();
        const bool is_usable = h->pg.is != condition::absent && h->pg.strayed == 0 &&
                               !went_by_hand(*h) && !needs_clone(*h, *leader);
        const bool is_forbidden = kept.old_era_data || kept.other_era ||
                                  (value.settings.rejoin == rejoin_policy::follow &&
                                   !wal_.contains(leader->pg.place, h->pg.place));
        if (is_usable && !is_forbidden)
            return find(checker::not_rejoined, h->name + " has usable data and does not rejoin: " +
                                                   h->daemon.core->view().state);
    }
}

}  // namespace repld::sim
