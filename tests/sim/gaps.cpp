// R20, R25: a standby with a torn record receives the next timeline without its beginning. This is
// the daemon's gap_watch; the stream itself is in streaming.cpp.
#include "world.hpp"

namespace repld::sim {

bool world::may_skip(const host& h) const {
    const cluster_state* known = h.pg.torn && h.daemon.core ? h.daemon.core->state() : nullptr;
    return known != nullptr && known->sync &&
           wal_.at(h.pg.place.branch).number < known->last_timeline();
}

bool world::withholds_name(const host& h) const {
    return may_skip(h) && !weak(weakness::name_not_withheld);
}

void world::see_gap(const host& h, server_observation& seen) const {
    constexpr duration fork_patience = std::chrono::seconds(2);
    const server_model& pg = h.pg;
    seen.withholds = pg.torn && !pg.under_own_name && pg.receiver != nothing;
    if (pg.is != condition::standby || pg.skipped_at == never) return;
    seen.confirmed_past_gap = may_skip(h) && pg.upstream != 0 && pg.under_own_name;
    if (now_ - pg.skipped_at > fork_patience) seen.start_again = "it is stuck at a torn record";
}

// It reads the disk beside the looks, so it may come some of them later.
void world::check_stream_name(host& h) {
    if (h.pg.torn && h.pg.upstream != 0 && h.pg.under_own_name == withholds_name(h) &&
        h.chance.per_thousand(500))
        feed(h, operator_request{0, change_server{.what = change_server::kind::reconnect,
                                                  .upstream = h.pg.upstream}});
}

}  // namespace repld::sim
