#include "events/metadata.hpp"

#include "async/spawn.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/rewind/rewind_slot.hpp"
#include "postgres/server/upstream_wal.hpp"
#include "runtime/local_node.hpp"
#include "schema/cluster_objects.hpp"
#include "status/told_event.hpp"

namespace repld {

namespace {

// Rows of monitoring_history are for curves over days: one a second is enough, however short the
// heartbeat's interval is.
constexpr duration history_interval_least = std::chrono::seconds(1);
// After a promotion: clients connect again at that moment.
constexpr duration clients_first = std::chrono::milliseconds(300);
const activity metadata_writing{"metadata", "write the metadata schema",
                                "Dashboards and \"replctl cluster event\" are stale until this is "
                                "fixed. Rewinds and clones also need its database."};

constexpr duration database_check_limit = std::chrono::seconds(2);
// Before PostgreSQL 15, CREATE DATABASE writes a checkpoint.
constexpr duration create_database_limit = std::chrono::minutes(5);

schema::writer_options options_for(const config::host_config& config) {
    schema::writer_options writer;
    if (!config.postgres) return writer;
    if (const auto own = postgres::conninfo::parse(config.postgres->conninfo))
        writer.reader_role = own->get("user").value_or("");
    return writer;
}

}  // namespace

metadata_keeper::metadata_keeper(local_node& here)
    : here_(here), writer_(options_for(here.config)), timer_(here.loop) {}

task<void> metadata_keeper::run() {
    bool led = false;
    boot_time writes_from{};
    while (!here_.stopped) {
        const bool leads_writable =
            here_.leads() && here_.core.core().view().writable && here_.state() != nullptr;
        if (leads_writable && !led) writes_from = platform::boot_now() + clients_first;
        if (leads_writable && (!led || failed_))
            writer_.reach(here_.conninfo.metadata(), here_.state()->data_identifier());
        led = leads_writable;
        if (!leads_writable) here_.health.clear(metadata_writing);
        const duration rests = writes_from - platform::boot_now();
        if (leads_writable && rests > duration::zero()) {
            timer_.expires_after(rests);
            co_await timer_.async_wait(as_result);
            continue;
        }
        // A stop waits for every session, and costs clients its time.
        if (leads_writable && !here_.state()->switchover)
            co_await write();
        else
            hand_over_events();
        co_await here_.beat.within(timer_, here_.interval());
    }
}

task<result<void>> metadata_keeper::recreate_database() {
    schema::cluster_objects objects;
    objects.local_conninfo = here_.conninfo.own_session();
    objects.role = here_.conninfo.remote_role();
    if (const auto own = postgres::conninfo::parse(here_.config.postgres->conninfo))
        objects.database = own->get("dbname").value_or(objects.database);
    const auto made = co_await schema::recreate_database(
        objects, here_.state()->data_identifier(), database_check_limit, create_database_limit);
    if (!made) co_return made.error();
    if (*made)
        here_.tell(
            {severity::warning,
             "",
             "repld's schema in database \"" + objects.database +
                 "\" was missing and has been created again; earlier events and history are lost",
             {}});
    co_return result<void>{};
}

task<void> metadata_keeper::write() {
    // Before the writer connects, which would create the schema without pg_rewind's grants.
    result<void> recreated;
    if (!writer_.is_connected() && !here_.server->last().by_files)
        recreated = co_await recreate_database();
    if (here_.state() == nullptr) co_return;
    auto& events = here_.notes.pending();
    while (!events.empty()) {
        writer_.add_event(std::move(events.front()));
        events.pop_front();
    }
    const boot_time now = platform::boot_now();
    auto rows = here_.board.snapshot(*here_.state(), here_.config.node.id, now);
    const cluster_settings& settings = here_.state()->settings;
    if (settings.history) rows.history_kept = settings.history_retention;
    // A write that a change has caused adds no row to the series.
    if (settings.history && now >= next_history_) {
        rows.history = here_.board.history(*here_.state(), here_.config.node.id, now);
        // The next write may come a little earlier than an interval.
        next_history_ = now + std::max<duration>(here_.interval(), history_interval_least) * 3 / 4;
    }
    const auto written =
        co_await writer_.write(here_.config.node.id, std::move(rows),
                               std::max<duration>(2 * here_.interval(), std::chrono::seconds(2)));
    failed_ = !written;
    here_.health.report(metadata_writing, written || recreated ? written : recreated);
}

// Events of this node reach the schema through the leader.
void metadata_keeper::hand_over_events() {
    writer_.disconnect();
    auto& events = here_.notes.pending();
    auto waiting = writer_.take_events();
    events.insert(events.begin(), std::make_move_iterator(waiting.begin()),
                  std::make_move_iterator(waiting.end()));
    const node_view v = here_.core.core().view();
    if (v.leader == 0 || v.leader == here_.config.node.id || !v.writable) return;
    here_.notes.hand_over([&](const schema::event_row& row) {
        return here_.mesh.send(v.leader, json{{"event", encode_event(row)}});
    });
}

}  // namespace repld
