#include "features/probes/upstream.hpp"

#include "postgres/server/observe/upstream_wal.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld {

namespace {

constexpr duration upstream_limit = std::chrono::seconds(2);
const activity upstream_queries{
    cause_id::upstream, "query the upstream server",
    "Run \"replctl doctor\" to test the connections between the nodes."};

}  // namespace

upstream_probe::upstream_probe(const node_services& services, foreign_slot_keeper& foreign_slots,
                               std::function<void(node_id)> on_missing_wal)
    : cluster_(services.cluster),
      events_(services.events),
      host_(services.host),
      server_(services.server),
      foreign_slots_(foreign_slots),
      on_missing_wal_(std::move(on_missing_wal)) {}

void upstream_probe::forget_failure() {
    events_.health.clear(upstream_queries);
}

// A standby that does not stream may need WAL that is gone. An archive may still have it.
task<void> upstream_probe::check_needed_wal(postgres::connection& upstream, node_id id) {
    const postgres::observation seen = server_->last();
    const bool reads_archive =
        !seen.lacks_restore_command() &&
        (!cluster_.is_member() ||
         cluster_.state()->tainted < std::max<timeline_id>(seen.timeline, 1));
    if (seen.core.streaming || !seen.wal_end.valid() || reads_archive || seen.wal_segment_size == 0)
        co_return on_missing_wal_(0);
    const auto lacks =
        co_await postgres::lacks_wal(upstream, seen.wal_end, seen.wal_segment_size, upstream_limit);
    if (lacks) on_missing_wal_(*lacks ? id : 0);
}

task<void> upstream_probe::ask(postgres::connection& upstream, node_id id) {
    const auto answered = co_await upstream.query("SELECT 1", {}, upstream_limit);
    events_.health.report(upstream_queries, answered);
    answers_ = answered.has_value();
    co_await check_needed_wal(upstream, id);
    co_await foreign_slots_.follow(upstream, id);
}

void upstream_probe::add_jobs(scheduler& jobs) {
    job_ = jobs.add(
        {.name = "upstream probe",
         .runs_in = situation::any,
         .interval =
             [this] { return std::max<duration>(cluster_.interval(), std::chrono::seconds(1)); },
         .never_late = true,
         .run = [this] { return probe(); }});
}

task<void> upstream_probe::probe() {
    const node_id upstream = server_->last().core.upstream;
    const bool stops = cluster_.state() != nullptr && cluster_.state()->switchover &&
                       cluster_.state()->switchover->from == upstream;
    const bool wanted = server_->last().core.state == server_state::standby && upstream != 0 &&
                        upstream != UINT32_MAX && !host_.joining() && !stops;
    if (server_->last().core.state == server_state::primary) co_await foreign_slots_.remember();
    if (!wanted || upstream != connected_to_) {
        session_.reset();
        connected_to_ = wanted ? upstream : 0;
        answers_ = false;
        events_.health.clear(upstream_queries);
    }
    if (wanted) {
        if (!session_ || !session_->usable()) {
            auto opened = co_await postgres::connection::open(host_.conninfo.upstream(upstream),
                                                              upstream_limit);
            if (opened)
                session_ = std::move(*opened);
            else
                events_.health.failed(upstream_queries, opened.error());
            // Commits that wait for this standby may hold every connection, and it may need a
            // clone.
            if (!opened && opened.error().kind == error_kind::too_many_connections &&
                !server_->last().core.streaming) {
                const auto brief = co_await postgres::open_source(host_.conninfo.upstream(upstream),
                                                                  upstream_limit);
                if (brief) co_await check_needed_wal(**brief, upstream);
            }
        }
        if (session_ && session_->usable())
            co_await ask(*session_, upstream);
        else
            answers_ = false;
    }
}

}  // namespace repld
