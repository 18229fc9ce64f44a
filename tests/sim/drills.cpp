// R26: a member leaves, is promoted for a drill, and joins again with that data.
#include "world.hpp"

namespace repld::sim {

void world::begin_drill(host& h, const fault& f) {
    if (register_.may_go(h.id)) return;
    begin_people({.kind = fault_kind::remove_node, .a = h.id});
    ask({.what = add_member{member_of(h)},
         .text = h.name + " joins again",
         .tries_max = 40,
         .clones = static_cast<std::uint8_t>(h.index + 1),
         .drill = &f,
         .given_at = now_});
}

// True: the join has judged the data. Unless it has set `o.cloned`, the operator has to replace it.
bool world::drill_goes_on(operation& o, host& h) {
    if (h.drill == nullptr) {
        if (!h.disk.content.has_left() || register_.committed()->value.find(h.id) != nullptr ||
            h.pg.is != condition::standby)
            return false;
        h.drill = o.drill;
        h.pg.upstream = 0;
        begin_promotion(h, 0, true);
    }
    const host* source = source_for_joining(h);
    if (source == nullptr || h.pg.is == condition::promoting || now_ < o.given_at + o.drill->lasts)
        return false;
    o.given_at = now_;
    // where_left() refuses a twin, and data that has left the primary's current timeline.
    const wal_place& theirs = source->pg.place;
    if (needs_clone(h, *source) || wal_.part_of(h.pg.place, theirs.branch).valid() ||
        wal_.contains(theirs, h.pg.place))
        return true;
    tell(h.name, "joins with diverged data at " + place_text(h.pg.place));
    kill_server(h);
    if (went_by_hand(h)) h.pg.place.end.value += people_.below(1U << 20U);  // its test rows
    h.pg.standby_signal = true;
    start_server(h);
    o.origin = {.proven = 1, .shown = wal_.at(h.pg.place.branch).number, .diverged = true};
    return o.cloned = true;
}

}  // namespace repld::sim
