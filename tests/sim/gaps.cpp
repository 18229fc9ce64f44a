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

void world::see_gap(host& h, server_observation& seen) const {
    constexpr duration fork_patience = std::chrono::seconds(2);
    const server_model& pg = h.pg;
    seen.withholds =
        h.arranged.withholds || (pg.torn && !pg.under_own_name && pg.receiver != nothing);
    if (pg.is != condition::standby) return;
    const bool withheld_before = h.daemon.withheld_in == h.daemon.serial;
    const bool withheld = pg.upstream != 0 ? !pg.under_own_name : withheld_before;
    h.daemon.withheld_in = withheld ? h.daemon.serial : nothing;
    if (pg.skipped_at == never) return;
    seen.confirmed_past_gap = !withheld || !withheld_before;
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
