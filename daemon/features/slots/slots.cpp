#include "features/slots/slots.hpp"

#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <charconv>

#include "async/delay.hpp"
#include "features/slots/slot_sentry.hpp"
#include "features/slots/stranded_receivers.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/rewind/rewind_slot.hpp"
#include "postgres/server/server_controller.hpp"

namespace repld {

namespace {

constexpr duration slots_interval = std::chrono::seconds(10);
// A slot in use is never dropped; this covers the time between the clone and the first streaming.
constexpr duration joiner_patience = std::chrono::hours(24);
// After a restart of the daemon, a slot may also be that of a removed member that still streams.
constexpr duration recalled_patience = std::chrono::hours(1);  // from its last use
constexpr duration failover_interval = std::chrono::seconds(1);
constexpr duration release_limit = std::chrono::seconds(1);
constexpr duration let_go_limit = std::chrono::seconds(15);
constexpr duration drop_limit = std::chrono::seconds(5);

// Drops the slots that keep no more WAL than PostgreSQL keeps anyway. On a primary the slots of
// members stay: a member that is away needs its WAL even if a checkpoint comes before the next
// daemon. On a standby the rewind slot stays while it protects unarchived WAL, which the next
// restartpoint would remove.
constexpr const char* release_sql =
    "SELECT count(pg_catalog.pg_drop_replication_slot(slot_name))::text FROM "
    "pg_catalog.pg_replication_slots, pg_catalog.pg_control_checkpoint() c WHERE "
    "slot_type = 'physical' AND NOT active AND starts_with(slot_name, 'repld_') AND restart_lsn >= "
    "c.redo_lsn AND CASE WHEN pg_catalog.pg_is_in_recovery() THEN slot_name <> 'repld_rewind' OR "
    "pg_catalog.pg_last_wal_replay_lsn() < '{}' OR NOT EXISTS (SELECT FROM "
    "pg_catalog.pg_ls_archive_statusdir() WHERE name ~ '^[0-9A-F]+[.](ready|withheld)$') "
    "ELSE slot_name = 'repld_rewind' END";

// The slot may have been advanced since the observation. On a busy server the last checkpoint is
// itself further back than slot_retention, and a rewind slot that stands there costs nothing.
constexpr const char* drop_behind_sql =
    "SELECT count(pg_catalog.pg_drop_replication_slot(slot_name))::text FROM "
    "pg_catalog.pg_replication_slots, pg_catalog.pg_control_checkpoint() c WHERE slot_name = {} "
    "AND restart_lsn < '{}' AND (slot_name <> 'repld_rewind' OR restart_lsn < c.redo_lsn)";

const activity slot_upkeep{cause_id::slots, "maintain the replication slots",
                           "Without its slot, a standby can lose WAL that it needs."};
const activity synchronized_slots_upkeep{cause_id::slots, "update synchronized_standby_slots",
                                         "Logical subscribers may wait for a former member."};
const activity standby_settings{cause_id::settings, "apply the standby settings of repld.yaml"};

void clear_upkeep(health_monitor& health) {
    for (const activity* each : {&slot_upkeep, &synchronized_slots_upkeep, &standby_settings})
        health.clear(*each);
}

bool is_own_slot(const postgres::slot_facts& slot) {
    return is_repld_slot(slot.name) && !is_helper_slot(slot.name);
}

// A standby keeps the WAL that it has not replayed, with or without slots.
lsn retained_until(const postgres::observation& seen) {
    return seen.in_recovery ? seen.replay : seen.wal_end;
}

bool exceeds_retention(const postgres::slot_facts& slot, const postgres::observation& seen,
                       std::uint64_t bytes) {
    return is_own_slot(slot) && !slot.active && slot.restart.valid() &&
           retained_until(seen).value > slot.restart.value &&
           retained_until(seen).value - slot.restart.value > bytes;
}

const char* consequence_of_losing(const postgres::slot_facts& slot) {
    return slot.name == postgres::rewind_slot
               ? "until the standbys catch up, this node may need a re-clone instead of a rewind"
               : "its standby must be re-cloned if it needs that WAL";
}

}  // namespace

slot_keeper::slot_keeper(const node_services& services)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server),
      store_(services),
      follower_(services, store_),
      holder_(services, store_),
      promotion_(services, store_, follower_, holder_),
      publisher_(services, store_),
      limits_(services, store_, follower_.copies()) {}

void slot_keeper::add_commands(command_table& table) {
    publisher_.add_commands(table);
    holder_.add_commands(table);
    if (server_ == nullptr) return;
    follower_.add_commands(table);
    promotion_.add_commands(table);
}

task<void> slot_keeper::follow_role() {
    // A start needs to know the copies, also while there is no primary.
    if (cluster_.is_member()) co_await store_.load();
    if (!cluster_.leads()) publisher_.reset();
    holder_.warn();
}

// A standby keeps its copies up to date when the primary's reports arrive, not here.
task<void> slot_keeper::run_failover() {
    const auto is_serving = [this] {
        return failover_job_.may_run() && cluster_.is_member() && cluster_.leads() &&
               !host_.leaving() && !cluster_.state()->switchover &&
               server_->last().core.state == server_state::primary &&
               !server_->last().in_recovery && !server_->last().by_files &&
               !server_->last().core.outdated;  // the standbys would drop the slots that it lacks
    };
    co_await follow_role();
    if (is_serving()) co_await promotion_.finish_promotion();
    if (is_serving() && store_.record().expected.empty()) co_await holder_.enforce();
    if (!cluster_.leads()) co_await holder_.stand_down();
    if (is_serving()) co_await publisher_.publish();
    holder_.warn();
    if (is_serving()) co_await promotion_.leave_fork_segment();
    if (!failover_job_.may_run() || cluster_.state() == nullptr) co_return;
    if (cluster_.is_member())
        co_await limits_.enforce();
    else
        co_await follower_.drop_copies();
}

void slot_keeper::add_jobs(scheduler& jobs) {
    failover_job_ = jobs.add({.name = "slot failover",
                              .runs_in = all_but(situation::join | situation::upgrade),
                              .interval = every(failover_interval),
                              .run = [this] { return run_failover(); },
                              .otherwise = [this] { return follow_role(); }});
    add_stranded_receivers_job(jobs, {cluster_, peers_, events_, host_, server_});
    const auto interval = [this] {
        const bool waits = failed_ || (cluster_.state() != nullptr && !is_up());
        return waits ? duration(std::chrono::seconds(1)) : slots_interval;
    };
    const auto note_role = [this] {
        may_have_joiners_ = cluster_.is_member() && cluster_.state()->leader == cluster_.id();
    };
    // At its end the daemon lets slots go (release()): they must not come back.
    upkeep_job_ = jobs.add({.name = "slot upkeep",
                            .runs_in = all_but(situation::join | situation::switchover |
                                               situation::shutdown | situation::election),
                            .interval = interval,
                            .never_late = true,
                            .prepare = at_once(note_role),
                            .run = [this] { return keep_up(); },
                            .otherwise = at_once([this] { clear_upkeep(events_.health); })});
}

bool slot_keeper::is_up() const {
    const auto server = server_->last().core.state;
    return server == server_state::primary || server == server_state::standby;
}

task<void> slot_keeper::keep_up() {
    const bool left = cluster_.durable().has_left();
    if (left && server_->last().core.state == server_state::standby &&
        !server_->last().core.marked.empty())
        co_await let_server_go();
    const cluster_state* s = cluster_.state();
    if (s == nullptr || !is_up() || !upkeep_job_.may_run()) co_return clear_upkeep(events_.health);
    if (left) {
        const auto dropped = co_await drop_left();
        failed_ = !dropped;
        co_return events_.health.report(slot_upkeep, dropped);
    }
    if (std::exchange(may_have_joiners_, false) && s->leader == cluster_.id()) recall_joiners();
    co_await maintain(*s);
}

// A slot protects the WAL that its member has not received. On a primary an unused slot stays where
// it is, unless its member gets WAL from another standby, or has yet to replay what it has.
std::map<std::string, lsn> slot_keeper::received_positions(const cluster_state& s) const {
    const postgres::observation& seen = server_->last();
    std::map<std::string, lsn> positions;
    for (const member& m : s.members) {
        const node_status* const other = peers_.status(m.id);
        if (other == nullptr || !other->receive.valid()) continue;
        const bool elsewhere =
            seen.core.state == server_state::standby ||
            (other->streaming && other->upstream != 0 && other->upstream != cluster_.id());
        const bool on_branch =
            locate(s, {other->timeline, other->receive}).is == lineage::relation::on_branch;
        const bool holds_back = (other->replay_held || other->replay_paused) && on_branch;
        // A delayed standby may still replay an earlier timeline.
        const bool continues =
            other->timeline == seen.timeline || (on_branch && other->timeline > seen.timeline);
        if (holds_back || (elsewhere && continues))
            positions[postgres::slot_name(m.id)] = other->receive;
    }
    return positions;
}

// Such a standby would only notice at the end of its delay.
void slot_keeper::report_overrun_delays(const cluster_state& s) {
    const postgres::observation& seen = server_->last();
    std::vector<diagnostic> found;
    for (const member& m : s.members) {
        const node_status* const other = peers_.status(m.id);
        if (!cluster_.leads() || other == nullptr || !other->awaits_delay() ||
            !other->receive.valid())
            continue;
        if (other->archive && seen.has_restore_command()) continue;
        const auto slot =
            std::ranges::find(seen.slots, postgres::slot_name(m.id), &postgres::slot_facts::name);
        if (slot == seen.slots.end() ||
            slot->restart.value <= other->receive.value + seen.wal_segment_size)
            continue;
        found.push_back(
            {.text = fmt::format("the slot of delayed standby \"{}\" no longer retains the WAL "
                                 "that it needs after its delay",
                                 m.name),
             .hint =
                 "Re-clone it if that WAL is gone. Raise slot_retention to the WAL that is written "
                 "during the delay, or give it a WAL archive.",
             .check = cause_id::slots,
             .severity = severity_level::problem});
    }
    events_.health.set("delayed standbys", std::move(found));
}

task<void> slot_keeper::maintain(cluster_state s) {
    const auto server = server_->last().core.state;
    if (server == server_state::primary) host_.spawn(server_->checkpoint_timeline());
    // A slot may only look that far behind, because its member's last status is a heartbeat old.
    for (const member& m : s.members) {
        const auto exceeds = [&](const postgres::slot_facts& slot) {
            return slot.name == postgres::slot_name(m.id) &&
                   exceeds_retention(slot, server_->last(), s.settings.slot_retention_bytes);
        };
        if (peers_.is_linked(m.id) && std::ranges::any_of(server_->last().slots, exceeds))
            co_await peers_.refresh_status(m.id, release_limit);
    }
    for (auto& [id, joiner] : joiners_)
        for (const postgres::slot_facts& slot : server_->last().slots)
            if (!joiner.identity && slot.active && slot.name == postgres::slot_name(id))
                joiner.until = platform::boot_now() + recalled_patience;
    std::map<std::string, lsn> advance = received_positions(s);
    co_await forget_synchronized();
    const postgres::observation before = server_->last();
    std::vector<std::string> names = wanted();
    std::vector<std::string> tried = names;
    auto done = co_await server_->instance().ensure_slots(std::move(names), std::move(advance));
    const bool dropped = co_await enforce_retention(s.settings.slot_retention_bytes);
    if (dropped) done = co_await server_->instance().ensure_slots(wanted());
    tried_ = std::move(tried);
    tried_in_ = before.postmaster;
    if (done) report_lost(before);
    report_overrun_delays(s);
    if (!server_->busy()) co_await apply_standby_settings();
    failed_ = !done;
    events_.health.report(slot_upkeep, done);
}

// The slot keeps the WAL from now on, so that the clone can follow however long it takes.
task<result<void>> slot_keeper::make_for(node_id joiner, nonce identity) {
    joiners_[joiner] = {platform::boot_now() + joiner_patience, identity};
    co_return co_await server_->instance().ensure_slots(wanted());
}

// The slot is the only record of a host that the previous daemon has admitted.
void slot_keeper::recall_joiners() {
    for (const postgres::slot_facts& slot : server_->last().slots) {
        node_id id = 0;
        const char* const end = slot.name.data() + slot.name.size();
        std::from_chars(slot.name.data() + slot.name.rfind('_') + 1, end, id);
        if (slot.name == postgres::slot_name(id) && cluster_.state()->find(id) == nullptr)
            joiners_.try_emplace(id, admitted_host{platform::boot_now() + recalled_patience});
    }
}

task<result<void>> slot_keeper::drop_for(node_id joiner, nonce identity) {
    const auto kept = joiners_.find(joiner);
    if (kept == joiners_.end() || kept->second.identity.value_or(identity) != identity)
        co_return result<void>{};
    joiners_.erase(kept);
    co_return co_await server_->instance().ensure_slots(wanted());
}

task<void> slot_keeper::forget_synchronized() {
    // A clone inherits its own name from its source. A name without a slot may be that of a standby
    // which has yet to join, and stays.
    std::vector<std::string> unused{postgres::slot_name(cluster_.id())};
    const std::vector<std::string> names = wanted();
    for (const postgres::slot_facts& slot : server_->last().slots)
        if (is_own_slot(slot) && std::ranges::count(names, slot.name) == 0)
            unused.push_back(slot.name);
    const auto taken = co_await server_->instance().forget_synchronized_slots(std::move(unused));
    events_.health.report(synchronized_slots_upkeep, taken);
    if (!taken || taken->empty()) co_return;
    events_.record({severity::notice,
                    "synchronized_slots_changed",
                    fmt::format("removed {} from synchronized_standby_slots because no standby "
                                "will use it and logical consumers would wait forever",
                                fmt::join(*taken, ", ")),
                    {}});
}

// Applies repld.yaml to a server that was started with other settings. A task that is under way may
// have changed them for a while.
task<void> slot_keeper::apply_standby_settings() {
    const auto kept = co_await server_->instance().keep_settings();
    events_.health.report(standby_settings, kept);
}

std::vector<std::string> slot_keeper::wanted() const {
    std::vector<std::string> names;
    for (const member& m : cluster_.state()->members)
        if (m.role == node_role::data && m.id != cluster_.id())
            names.push_back(postgres::slot_name(m.id));
    for (const auto& [id, asking] : joiners_)
        if (platform::boot_now() < asking.until && cluster_.state()->find(id) == nullptr)
            names.push_back(postgres::slot_name(id));
    names.emplace_back(postgres::rewind_slot);
    return names;
}

void slot_keeper::annotate(api::server_facts& facts) const {
    facts.slots_coming = coming();
    for (api::slot_facts& slot : facts.slots) {
        slot.is_copy = is_helper_slot(slot.name) || store_.record().copies.contains(slot.name);
        slot.is_polled = publisher_.is_polled(slot.name);
    }
}

// The slots that it has not tried to create in the running server yet.
std::vector<std::string> slot_keeper::coming() const {
    if (cluster_.state() == nullptr) return {};
    std::vector<std::string> names = wanted();
    if (tried_in_ == server_->last().postmaster)
        std::erase_if(names, [this](const std::string& name) {
            return std::find(tried_.begin(), tried_.end(), name) != tried_.end();
        });
    return names;
}

// A member that is away for too long must not fill the disk: its slot is dropped, and created again
// by ensure_slots(). True if one was dropped.
task<bool> slot_keeper::enforce_retention(std::uint64_t bytes) {
    const postgres::observation seen = server_->last();
    const lsn end = retained_until(seen);
    bool dropped = false;
    for (const postgres::slot_facts& slot : seen.slots) {
        if (!exceeds_retention(slot, seen, bytes)) continue;
        std::string drop = fmt::format(drop_behind_sql, postgres::quote_literal(slot.name),
                                       to_string(lsn{end.value - bytes}));
        const auto gone = co_await server_->instance().query_value(std::move(drop), drop_limit,
                                                                   postgres::disk_wait::possible);
        if (gone && *gone == "0") continue;
        dropped = dropped || gone.has_value();
        const activity dropping{cause_id::slots,
                                fmt::format("drop slot \"{}\" (slot_retention)", slot.name),
                                "Its WAL may fill the disk.", true};
        events_.health.report(dropping, gone);
        events_.record({gone ? severity::warning : severity::error, "slot_dropped",
                        gone ? fmt::format(R"(dropped slot "{}" because it retained more WAL than )"
                                           "slot_retention; {}",
                                           slot.name, consequence_of_losing(slot))
                             : fmt::format(R"(could not drop slot "{}": {})", slot.name,
                                           gone.error().message)});
    }
    co_return dropped;
}

// After ensure_slots(), which has created them again.
void slot_keeper::report_lost(const postgres::observation& before) {
    for (const postgres::slot_facts& slot : before.slots) {
        if (slot.wal_status != "lost" || slot.active || !is_own_slot(slot)) continue;
        events_.record({severity::warning, "slot_renewed",
                        fmt::format(R"(recreated slot "{}" because it had lost its WAL )"
                                    "(max_slot_wal_keep_size or idle_replication_slot_timeout); {}",
                                    slot.name, consequence_of_losing(slot))});
    }
}

task<void> slot_keeper::release() {
    if (!server_ || cluster_.state() == nullptr) co_return;
    if (is_let_go()) {
        const auto dropped = co_await drop_left();
        if (!dropped)
            events_.log.info(
                fmt::format("could not drop the replication slots: {}", dropped.error().message));
        co_return;
    }
    std::string drop =
        fmt::format(release_sql, to_string(server_->instance().settings().keep_wal_from()));
    const auto released = co_await server_->instance().query_value(std::move(drop), release_limit,
                                                                   postgres::disk_wait::possible);
    if (!released)
        events_.log.info(
            fmt::format("could not drop the replication slots: {}", released.error().message));
}

// Done once: when the mark is gone, the settings are the owner's. Returns the settings that could
// not be reset.
task<std::string> slot_keeper::let_server_go() {
    if (letting_go_) {
        const auto gone = [this] { return !letting_go_; };
        co_await cluster_.changes.until(gone, platform::boot_now() + let_go_limit);
        co_return std::string();
    }
    letting_go_ = true;
    co_await follower_.drop_copies();
    borrowed_step release = [](postgres::server_controller& server) {
        return server.let_go(let_go_limit);
    };
    const auto done = co_await server_->borrow(std::move(release));
    const auto seen = co_await server_->observe();
    left_.clear();
    for (const auto& slot : seen.slots)
        if (slot.physical && is_own_slot(slot)) left_.insert(slot.name);
    letting_go_ = false;
    cluster_.changes.notify();
    const std::string& cluster = cluster_.durable().cluster;
    if (done) {
        events_.log.info(
            fmt::format("this node has left cluster \"{}\"; PostgreSQL is now a standby without an "
                        "upstream and may be promoted",
                        cluster));
        co_return std::string();
    }
    std::string wrong = done.error().message;
    for (const std::string& more : {done.error().detail, done.error().hint})
        if (!more.empty()) wrong += (wrong.ends_with('.') ? " " : ". ") + more;
    events_.log.warning(fmt::format(
        "this node has left cluster \"{}\"; could not undo all changes to PostgreSQL: {}", cluster,
        wrong));
    co_return wrong;
}

task<bool> slot_keeper::adopt_copy(std::string slot) {
    const bool loaded = co_await store_.load();
    if (!loaded) co_return false;
    slot_record record = store_.record();
    record.copies.insert(std::move(slot));
    co_return co_await store_.save(std::move(record));
}

task<result<void>> slot_keeper::end_failover() {
    slot_session session(host_);
    const boot_time deadline = platform::boot_now() + let_go_limit;
    const slot_names none;
    if (awaits_acknowledgement()) static_cast<void>(co_await vacate_other_slots(session, none));
    for (;;) {
        const auto slots = co_await session.read();
        if (!slots) co_return slots.error();
        const bool loaded = co_await store_.load();
        if (slots->in_recovery)
            co_await follower_.drop_copies();
        else
            co_await store_.reset_parameters(*slots);
        const slot_record& record = store_.record();
        if (loaded && !record.sets_parameters && (!slots->in_recovery || record.copies.empty()))
            co_return result<void>();
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out, "could not remove the copies of replication slots",
                            fmt::format("Left: {}.", fmt::join(record.copies, ", "))};
        co_await async::delay(std::chrono::milliseconds(100));
    }
}

bool slot_keeper::is_let_go() const {
    return cluster_.durable().has_left() && server_->last().core.marked.empty();
}

// No daemon moves the slots of a server that has left. Once its mark is gone, only the slots that
// were in use at that moment are repld's. All others are the owner's, even with such a name.
task<result<void>> slot_keeper::drop_left() {
    if (!is_let_go()) {
        std::vector<std::string> none;
        co_return co_await server_->instance().ensure_slots(std::move(none));
    }
    const std::set<std::string> names = left_;
    for (const std::string& name : names) {
        const auto gone = co_await server_->instance().query_value(
            "SELECT count(pg_catalog.pg_drop_replication_slot(slot_name))::text FROM "
            "pg_catalog.pg_replication_slots WHERE NOT active AND slot_name = " +
                postgres::quote_literal(name),
            drop_limit, postgres::disk_wait::possible);
        if (!gone) co_return gone.error();
        const auto& slots = server_->last().slots;
        const bool there = std::any_of(slots.begin(), slots.end(),
                                       [&](const auto& slot) { return slot.name == name; });
        if (*gone != "0" || !there) left_.erase(name);
    }
    co_return result<void>{};
}

}  // namespace repld
