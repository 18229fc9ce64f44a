#include "features/metadata/metadata.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>

#include "node/event_message.hpp"
#include "platform/files.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "schema/cluster_objects.hpp"
#include "schema/event_reader.hpp"
#include "server/inspect/json_access.hpp"

namespace repld {

namespace {

// Rows of monitoring_history are for curves over days: one a second is enough, however short the
// heartbeat's interval is.
constexpr duration history_interval_least = std::chrono::seconds(1);
// After a promotion: clients connect again at that moment.
constexpr duration clients_first = std::chrono::milliseconds(300);
// By then the previous primary has handed over its last events, and clients have reconnected.
constexpr duration reachability_after = std::chrono::seconds(2);
const activity metadata_writing{cause_id::metadata, "write the metadata schema",
                                "Dashboards and \"replctl cluster event\" are stale until this is "
                                "fixed. Rewinds and clones also need its database."};

constexpr const char* saved_events_name = "events.json";  // in the state directory
constexpr std::size_t saved_events_bytes_max = std::size_t{16} << 20U;
constexpr duration saved_events_limit = std::chrono::milliseconds(500);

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

schema::cluster_row describe_cluster_row(const cluster_state& state, const node_status& own) {
    // After a lease the primary may have been replaced.
    schema::cluster_row row{.paused = state.paused.has_value(),
                            .stale_after = state.settings.lease_duration};
    if (!own.commits) return row;
    row.commits_possible = own.commits->empty();
    if (!own.commits->empty())
        row.commit_obstacle = api::encode(own.commits->front().cause).get<std::string>();
    return row;
}

}  // namespace

metadata_keeper::metadata_keeper(const node_services& services, const status_board& board,
                                 loss_verdicts if_lost)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server),
      board_(board),
      if_lost_(std::move(if_lost)),
      writer_(options_for(host_.config)) {}

void metadata_keeper::receive(node_id from, const json& body) {
    if (!cluster_.leads()) return;
    schema::event_row row = decode_event(from, body);
    events_.history.add_remote(row);
    save_if_slot_report(row);
    writer_.add_event(std::move(row));
}

// This report is the only warning for some consumers, so it must outlast a power cut. The pending
// events, such as the promotion, explain it.
void metadata_keeper::save_if_slot_report(const schema::event_row& report) {
    if (report.event != "slot_failover") return;
    const auto add = [this](const schema::event_row& row) {
        json encoded = encode_event(row);
        if (std::find(saved_.begin(), saved_.end(), encoded) == saved_.end())
            saved_.push_back(std::move(encoded));
    };
    for (const schema::event_row& row : events_.history.pending()) add(row);
    add(report);
    host_.spawn(store_saved_events());
}

task<void> metadata_keeper::save_events() {
    if (!cluster_.is_member()) co_return;
    // A write in progress may still commit its events, which the next daemon would then repeat.
    left_to_next_ = true;
    const auto idle = [this] { return !writing_; };
    co_await cluster_.changes.until(idle, platform::boot_now() + saved_events_limit);
    hand_over_events();
    left_to_next_ = !events_.history.pending().empty();
    if (!left_to_next_ && saved_.empty() && !store_failed_) co_return;
    saved_.clear();
    for (const schema::event_row& row : events_.history.pending())
        saved_.push_back(encode_event(row));
    co_await store_saved_events();
}

// Without events there is no file.
task<void> metadata_keeper::store_saved_events() {
    const json saved{{"version", 1}, {"events", saved_}};
    std::function<result<void>()> store =
        [file = host_.config.paths.state / saved_events_name, empty = saved_.empty(),
         text = saved.dump(-1, ' ', false, json::error_handler_t::replace)] {
            return empty ? platform::remove_file_durably(file)
                         : platform::write_file_durably(file, text, S_IRUSR | S_IWUSR);
        };
    const auto done = co_await host_.disk.run(std::move(store), saved_events_limit);
    if (!done && !store_failed_)
        events_.log.warning(fmt::format("could not save recent events: {}", done.error().message));
    store_failed_ = !done;
}

// The file stays until they are written, as this daemon may end before that, too.
task<void> metadata_keeper::load_saved_events() {
    std::function<result<std::string>()> read = [file =
                                                     host_.config.paths.state / saved_events_name] {
        return platform::read_file(file, saved_events_bytes_max);
    };
    const auto text = co_await host_.disk.run(std::move(read), saved_events_limit);
    events_.history.subscribe([this](const schema::event_row& row) { save_if_slot_report(row); });
    const json saved = json::parse(text.value_or(""), nullptr, false);
    if (member_of(saved, "version") != 1) co_return;
    auto& pending = events_.history.pending();
    std::ptrdiff_t at = 0;
    for (const json& row : member_of(saved, "events")) {
        pending.insert(pending.begin() + at++, decode_event(cluster_.id(), row));
        saved_.push_back(row);
    }
}

void metadata_keeper::add_jobs(scheduler& jobs) {
    job_ = jobs.add({.name = "metadata",
                     .runs_in = situation::any,
                     .interval = [this] { return cluster_.interval(); },
                     .never_late = true,
                     .prepare = [this] { return load_saved_events(); },
                     .run = [this, &jobs] { return update(jobs.now()); }});
}

task<void> metadata_keeper::update(boot_time now) {
    if (left_to_next_) co_return;
    const bool leads_writable =
        cluster_.leads() && cluster_.view().writable && cluster_.state() != nullptr;
    if (leads_writable && !led_) writes_from_ = now + clients_first;
    if (leads_writable && (!led_ || failed_))
        writer_.reach(host_.conninfo.metadata(), cluster_.state()->data_identifier());
    led_ = leads_writable;
    if (!leads_writable) events_.health.clear(metadata_writing);
    if (!cluster_.leads()) reachability_.reset();
    if (leads_writable && now < writes_from_) co_return job_.wake(writes_from_ - now);
    // A stop waits for every session, and costs clients its time.
    if (leads_writable && !cluster_.state()->switchover) {
        writing_ = true;
        co_await write();
        writing_ = false;
        if (left_to_next_) cluster_.changes.notify();
    } else {
        hand_over_events();
    }
    const bool delivered = events_.history.pending().empty() && writer_.waiting_events() == 0;
    const bool obsolete = !saved_.empty() && (delivered || !cluster_.is_member());
    if (obsolete) saved_.clear();
    if (obsolete || store_failed_) co_await store_saved_events();
}

task<result<void>> metadata_keeper::recreate_database() {
    schema::cluster_objects objects;
    objects.local_conninfo = host_.conninfo.own_session();
    objects.role = host_.conninfo.remote_role();
    if (const auto own = postgres::conninfo::parse(host_.config.postgres->conninfo))
        objects.database = own->get("dbname").value_or(objects.database);
    const auto made = co_await schema::recreate_database(
        objects, cluster_.state()->data_identifier(), database_check_limit, create_database_limit);
    if (!made) co_return made.error();
    if (*made)
        events_.record({severity::warning,
                        "",
                        fmt::format("repld's schema in database \"{}\" was missing and has been "
                                    "recreated; earlier events and history are lost",
                                    objects.database),
                        {}});
    co_return result<void>{};
}

// The table shows which losses have been reported already. If it cannot be read, a loss is reported
// twice rather than not at all.
task<void> metadata_keeper::resume_reachability() {
    std::vector<schema::event_row> earlier;
    auto opened =
        co_await postgres::connection::open(host_.conninfo.metadata(), database_check_limit);
    const std::array names{reachability_tracker::unreachable_event,
                           reachability_tracker::reachable_event};
    for (const char* name : names) {
        if (!opened) break;
        schema::event_filter filter;
        filter.event = name;
        filter.all = true;
        const auto rows =
            co_await schema::read_events(**opened, std::move(filter), database_check_limit);
        if (rows) earlier.insert(earlier.end(), rows->begin(), rows->end());
    }
    reachability_.emplace(std::move(earlier));
}

void metadata_keeper::report_reachability(const std::vector<schema::node_row>& nodes,
                                          boot_time now) {
    if (!reachability_) return;
    node_set rebooting;
    for (const schema::node_row& n : nodes)
        if (board_.last(n.id).shutting_down) rebooting.insert(n.id);
    for (const note& change : reachability_->update(nodes, rebooting, now)) events_.record(change);
}

task<void> metadata_keeper::write() {
    if (!reachability_ && cluster_.view().leading_for >= reachability_after)
        co_await resume_reachability();
    // Before the writer connects, which would create the schema without pg_rewind's grants.
    result<void> recreated;
    if (!writer_.is_connected() && !server_->last().by_files)
        recreated = co_await recreate_database();
    if (cluster_.state() == nullptr) co_return;
    const boot_time now = platform::boot_now();
    auto rows = board_.snapshot(*cluster_.state(), cluster_.id(), now);
    report_reachability(rows.nodes, now);
    auto& events = events_.history.pending();
    while (!events.empty()) {
        writer_.add_event(std::move(events.front()));
        events.pop_front();
    }
    const cluster_settings& settings = cluster_.state()->settings;
    rows.if_lost = if_lost_();
    rows.cluster = describe_cluster_row(*cluster_.state(), peers_.own_status());
    if (settings.history) rows.history_kept = settings.history_retention;
    // A write that a change has caused adds no row to the series.
    if (settings.history && now >= next_history_) {
        rows.history = board_.history(*cluster_.state(), cluster_.id(), now);
        // The next write may come a little earlier than an interval.
        next_history_ =
            now + std::max<duration>(cluster_.interval(), history_interval_least) * 3 / 4;
    }
    const auto written = co_await writer_.write(
        cluster_.id(), std::move(rows),
        std::max<duration>(2 * cluster_.interval(), std::chrono::seconds(2)) +
            2 * cluster_.core().speeds().write_time());
    failed_ = !written;
    events_.health.report(metadata_writing, written || recreated ? written : recreated);
}

// Events of this node reach the schema through the leader.
void metadata_keeper::hand_over_events() {
    writer_.disconnect();
    auto& events = events_.history.pending();
    auto waiting = writer_.take_events();
    events.insert(events.begin(), std::make_move_iterator(waiting.begin()),
                  std::make_move_iterator(waiting.end()));
    const node_view v = cluster_.view();
    if (v.leader == 0 || v.leader == cluster_.id() || !v.writable) return;
    events_.history.hand_over([&](const schema::event_row& row) {
        return peers_.send(v.leader, json{{"event", encode_event(row)}});
    });
}

}  // namespace repld
