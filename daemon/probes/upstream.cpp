#include "probes/upstream.hpp"

#include "async/spawn.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/rewind/rewind_slot.hpp"
#include "postgres/server/upstream_wal.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

const activity upstream_queries{"upstream", "query the upstream server",
                                "See \"replctl doctor\" for the connections between the nodes."};

}  // namespace

upstream_probe::upstream_probe(local_node& here, foreign_slot_keeper& foreign_slots)
    : here_(here), foreign_slots_(foreign_slots), timer_(here.loop) {}

void upstream_probe::forget_failure() {
    here_.health.clear(upstream_queries);
}

// A standby that does not stream may need WAL that is gone. An archive may still have it.
task<void> upstream_probe::look_for_needed_wal(postgres::connection& upstream, node_id id) {
    const postgres::observation seen = here_.server->last();
    if (seen.core.streaming || !seen.wal_end.valid() || !seen.restore_command.empty() ||
        seen.wal_segment_size == 0)
        co_return here_.server->needs_lost_wal(0);
    const auto lacks = co_await postgres::lacks_wal(upstream, seen.wal_end, seen.wal_segment_size,
                                                    std::chrono::seconds(2));
    if (lacks) here_.server->needs_lost_wal(*lacks ? id : 0);
}

task<void> upstream_probe::ask(postgres::connection& upstream, node_id id) {
    const auto answered = co_await upstream.query("SELECT 1", {}, std::chrono::seconds(2));
    here_.health.report(upstream_queries, answered);
    answers_ = answered.has_value();
    co_await look_for_needed_wal(upstream, id);
    co_await drop_replaced_slots(upstream, id);
    co_await foreign_slots_.move(upstream, id);
}

task<void> upstream_probe::run() {
    std::unique_ptr<postgres::connection> to_upstream;
    node_id connected_to = 0;
    while (!here_.stopped) {
        const node_id upstream = here_.server->last().core.upstream;
        const bool stops = here_.state() != nullptr && here_.state()->switchover &&
                           here_.state()->switchover->from == upstream;
        const bool wanted = here_.server->last().core.state == server_state::standby &&
                            upstream != 0 && upstream != UINT32_MAX && !here_.joining.under_way() &&
                            !stops;
        if (here_.server->last().core.state == server_state::primary)
            co_await foreign_slots_.remember();
        if (!wanted || upstream != connected_to) {
            to_upstream.reset();
            connected_to = wanted ? upstream : 0;
            answers_ = false;
            here_.health.clear(upstream_queries);
        }
        if (wanted) {
            if (!to_upstream || !to_upstream->usable()) {
                auto opened = co_await postgres::connection::open(here_.conninfo.upstream(upstream),
                                                                  std::chrono::seconds(2));
                if (opened)
                    to_upstream = std::move(*opened);
                else
                    here_.health.failed(upstream_queries, opened.error());
            }
            if (to_upstream && to_upstream->usable())
                co_await ask(*to_upstream, upstream);
            else
                answers_ = false;
        }
        const auto pause = std::max<duration>(here_.interval(), std::chrono::seconds(1));
        co_await here_.beat.within(timer_, pause);
    }
}

}  // namespace repld
