// Unlogged tables (R58). Their rows survive only a clean shutdown and a start as the primary.
#include "world.hpp"

namespace repld::sim {

void world::fill_unlogged(bool must_survive) {
    has_unlogged_ = true;
    expects_unlogged_ = must_survive;
    for (host& h : hosts_) h.pg.unlogged_rows = h.pg.is == condition::primary;
}

// The server has become writable, and clients fill the tables again.
void world::open_unlogged(host& h) {
    if (expects_unlogged_ && !h.pg.unlogged_rows)
        find(checker::p2_lost_write, h.name + " accepts writes with empty unlogged tables");
    h.pg.unlogged_rows = has_unlogged_;
}

bool world::keeps_unlogged(const host& h) const {
    const cluster_state* const known = h.daemon.core ? h.daemon.core->state() : nullptr;
    if (!h.pg.unlogged_rows || known == nullptr) return false;
    if (h.pg.is == condition::stopped) return h.pg.shut_down && known->leader == h.id;
    return h.daemon.leads && h.pg.runs();
}

// The start check. Without a daemon that has seen the server, it goes by the files.
bool world::start_is_refused(host& h) {
    const cluster_state* const stored = h.disk.content.state();
    if (!h.pg.unlogged_rows || !h.pg.shut_down || stored == nullptr || stored->leader != h.id ||
        !in_force(rule::unlogged_kept))
        return false;
    if (!h.daemon.core || h.daemon.core->server().state == server_state::unknown) return true;
    const start_verdict verdict = h.daemon.core->may_start(clock(h));
    return verdict.stays_down || (verdict.as_it_is && h.pg.standby_signal);
}

}  // namespace repld::sim
