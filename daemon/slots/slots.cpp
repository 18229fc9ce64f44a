#include "slots/slots.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <functional>

#include "async/spawn.hpp"
#include "core/units.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/rewind/rewind_slot.hpp"
#include "postgres/server/upstream_wal.hpp"
#include "runtime/local_node.hpp"
#include "slots/other_slots.hpp"

namespace repld {

namespace {

constexpr duration slots_interval = std::chrono::seconds(10);
// A slot in use is never dropped; this covers the time between the clone and the first streaming.
constexpr duration joiner_patience = std::chrono::hours(24);
constexpr duration release_limit = std::chrono::seconds(1);

// Drops the slots that keep no more WAL than PostgreSQL keeps anyway. On a primary the slots of
// members stay: a member that is away needs its WAL even if a checkpoint comes before the next
// daemon.
constexpr const char* release_sql =
    "SELECT count(pg_catalog.pg_drop_replication_slot(slot_name))::text FROM "
    "pg_catalog.pg_replication_slots, pg_catalog.pg_control_checkpoint() c WHERE "
    "slot_type = 'physical' AND NOT active AND starts_with(slot_name, 'repld_') AND restart_lsn >= "
    "c.redo_lsn AND (pg_catalog.pg_is_in_recovery() OR slot_name = 'repld_rewind')";

const activity slot_upkeep{"slots", "keep the replication slots",
                           "Without its slot a standby may lose WAL that it needs."};
const activity synchronized_slots_upkeep{"slots", "update synchronized_standby_slots",
                                         "Logical subscribers may wait for a former member."};
const activity standby_settings{"settings", "apply the standby settings of repld.yaml"};

}  // namespace

slot_keeper::slot_keeper(local_node& here) : here_(here), timer_(here.loop) {}

task<void> slot_keeper::run() {
    while (!here_.stopped) {
        const auto server = here_.server->last().core.state;
        // At its end the daemon lets slots go (release()): they must not come back.
        const bool up =
            !here_.leaving && (server == server_state::primary || server == server_state::standby);
        const bool joins = here_.joining.under_way();
        const bool left = here_.core.core().durable().has_left() && !joins;
        if (left && server == server_state::standby && !here_.server->last().core.marked.empty())
            co_await let_server_go();
        const cluster_state* s = here_.state();
        if (s != nullptr && up && !left && !joins && !s->switchover) {
            co_await keep(*s);
        } else if (s != nullptr && up && s->find(here_.config.node.id) == nullptr && !joins) {
            const auto dropped = co_await drop_left();
            failed_ = !dropped;
            here_.health.report(slot_upkeep, dropped);
        } else {
            here_.health.clear(slot_upkeep);
            here_.health.clear(synchronized_slots_upkeep);
            here_.health.clear(standby_settings);
        }
        const bool waits = failed_ || (s != nullptr && !up);
        timer_.expires_after(waits ? duration(std::chrono::seconds(1)) : slots_interval);
        co_await timer_.async_wait(as_result);
    }
}

task<void> slot_keeper::keep(cluster_state s) {
    const auto server = here_.server->last().core.state;
    if (server == server_state::primary)
        async::spawn(here_.loop.get_executor(), here_.server->checkpoint_timeline());
    co_await give_up(s.settings.slot_retention_bytes);
    // On a primary an unused slot waits for its member, unless that member gets its WAL from
    // another standby.
    const auto elsewhere = [&](const node_status& other) {
        return server == server_state::standby ||
               (other.streaming && other.upstream != 0 && other.upstream != here_.config.node.id);
    };
    std::map<std::string, lsn> advance;
    for (const member& m : s.members)
        if (const node_status* other = here_.board.find(m.id);
            other != nullptr && other->replay.valid() && elsewhere(*other) &&
            other->timeline == here_.server->last().timeline)
            advance[postgres::slot_name(m.id)] = other->replay;
    co_await forget_synchronized();
    const postgres::observation before = here_.server->last();
    std::vector<std::string> names = wanted();
    std::vector<std::string> tried = names;
    const auto done =
        co_await here_.server->server().ensure_slots(std::move(names), std::move(advance));
    tried_ = std::move(tried);
    tried_in_ = before.postmaster;
    if (done) tell_lost(before);
    if (here_.server->doing().empty()) co_await keep_standby_settings();
    failed_ = !done;
    here_.health.report(slot_upkeep, done);
}

// The slot keeps the WAL from now on, so that the clone can follow however long it takes.
task<result<void>> slot_keeper::make_for(node_id joiner, nonce identity) {
    joiners_[joiner] = {platform::boot_now() + joiner_patience, identity};
    co_return co_await here_.server->server().ensure_slots(wanted());
}

task<result<void>> slot_keeper::drop_for(node_id joiner, nonce identity) {
    const auto kept = joiners_.find(joiner);
    if (kept == joiners_.end() || kept->second.identity != identity) co_return result<void>{};
    joiners_.erase(kept);
    co_return co_await here_.server->server().ensure_slots(wanted());
}

task<void> slot_keeper::forget_synchronized() {
    std::vector<std::string> known = wanted();
    known.push_back(postgres::slot_name(here_.config.node.id));
    const auto taken = co_await here_.server->server().forget_synchronized_slots(std::move(known));
    here_.health.report(synchronized_slots_upkeep, taken);
    if (!taken || taken->empty()) co_return;
    std::string names;
    for (const std::string& name : *taken) names += (names.empty() ? "" : ", ") + name;
    note n{severity::notice, "synchronized_slots_changed", "", {}};
    n.text = "took " + names +
             " out of synchronized_standby_slots: its node is no member any more, and logical "
             "subscribers would wait for it";
    here_.tell(n);
}

// Applies repld.yaml to a server that was started with other settings. A task that is under way may
// have changed them for a while.
task<void> slot_keeper::keep_standby_settings() {
    const auto kept = co_await here_.server->server().keep_settings();
    here_.health.report(standby_settings, kept);
}

std::vector<std::string> slot_keeper::wanted() const {
    std::vector<std::string> names;
    for (const member& m : here_.state()->members)
        if (m.role == node_role::data && m.id != here_.config.node.id)
            names.push_back(postgres::slot_name(m.id));
    for (const auto& [id, asking] : joiners_)
        if (platform::boot_now() < asking.until && here_.state()->find(id) == nullptr)
            names.push_back(postgres::slot_name(id));
    names.emplace_back(postgres::rewind_slot);
    return names;
}

std::vector<std::string> slot_keeper::coming() const {
    if (here_.state() == nullptr) return {};
    std::vector<std::string> names = wanted();
    if (tried_in_ == here_.server->last().postmaster)
        std::erase_if(names, [this](const std::string& name) {
            return std::find(tried_.begin(), tried_.end(), name) != tried_.end();
        });
    return names;
}

// A member that is away for too long must not fill the disk: its slot is dropped, and made anew at
// the present position by ensure_slots().
task<void> slot_keeper::give_up(std::uint64_t bytes) {
    const postgres::observation seen = here_.server->last();
    for (const postgres::slot_facts& slot : seen.slots) {
        const bool ours = slot.name.rfind("repld_", 0) == 0;
        if (!ours || slot.active || !slot.restart.valid() ||
            seen.wal_end.value < slot.restart.value ||
            seen.wal_end.value - slot.restart.value <= bytes)
            continue;
        const auto gone = co_await here_.server->server().query_value(
            "SELECT pg_catalog.pg_drop_replication_slot(" + postgres::quote_literal(slot.name) +
                ")::text",
            std::chrono::seconds(5));
        const activity dropping{"slots", "drop slot \"" + slot.name + "\" (slot_retention)",
                                "Its WAL may fill the disk.", true};
        here_.health.report(dropping, gone);
        note n{gone ? severity::warning : severity::error, "slot_dropped", "", {}};
        const bool own = slot.name == postgres::rewind_slot;
        n.text = gone ? "dropped slot \"" + slot.name +
                            "\", which kept more WAL than slot_retention; " +
                            (own ? "if this node has to be rewound before the others catch up, it "
                                   "may have to be cloned instead"
                                 : "its node must be cloned again if it needs that WAL")
                      : "could not drop slot \"" + slot.name + "\": " + gone.error().message;
        here_.tell(n);
    }
}

// After ensure_slots(), which has made them anew.
void slot_keeper::tell_lost(const postgres::observation& before) {
    for (const postgres::slot_facts& slot : before.slots) {
        if (slot.wal_status != "lost" || slot.active || slot.name.rfind("repld_", 0) != 0) continue;
        note n{severity::warning, "slot_renewed", "", {}};
        n.text = "slot \"" + slot.name +
                 "\" had lost its WAL (max_slot_wal_keep_size or idle_replication_slot_timeout) "
                 "and was made anew";
        if (slot.name != postgres::rewind_slot)
            n.text += "; its node must be cloned again if it needs that WAL";
        here_.tell(n);
    }
}

task<void> slot_keeper::release() {
    if (!here_.server || here_.state() == nullptr) co_return;
    if (is_let_go()) {
        const auto dropped = co_await drop_left();
        if (!dropped) here_.log.info("replication slots stay: " + dropped.error().message);
        co_return;
    }
    const auto released = co_await here_.server->server().query_value(release_sql, release_limit);
    if (!released) here_.log.info("replication slots stay: " + released.error().message);
}

}  // namespace repld
