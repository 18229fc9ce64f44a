#include "features/slots/slot_publisher.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>

#include "async/delay.hpp"
#include "core/units.hpp"
#include "core/upstream.hpp"
#include "features/slots/hold_plan.hpp"
#include "features/slots/slot_reports.hpp"
#include "node/limits.hpp"
#include "policy/advice.hpp"
#include "postgres/datadir/slot_files.hpp"
#include "protocol/base64.hpp"

namespace repld {

namespace {

using namespace std::chrono_literals;

constexpr duration refresh_limit = 3s;
constexpr duration answer_lifetime = 10s;
constexpr duration idle_after = 5s;
constexpr duration idle_interval = 4s;
// Table synchronization creates slots that live for seconds. They are not worth a restart.
constexpr duration slot_age_for_restart = 5s;
constexpr duration snapshot_interval = 2s;
// The sync worker of an idle standby sleeps for up to 30 s (slotsync.c).
constexpr duration switchover_wait_limit = 40s;
constexpr duration switchover_poll_interval = 250ms;
constexpr duration transient_patience = 60s;
// Beyond this they are not kept for a node that is away, which then reports its copies as lost.
constexpr std::size_t dropped_slots_max = 1000;
constexpr const char* readiness_source = "slot readiness";
const activity slot_survey{cause_id::slots, "read the replication slots",
                           "Their copies on the standbys do not advance."};
const activity slot_file_reading{cause_id::slots, "read the files of the logical slots"};

// repmgr's slots served the standbys that repld has adopted.
bool is_foreign_slot(std::string_view name) {
    return !is_repld_slot(name) && !name.starts_with("repmgr_slot_");
}

// The observation does not say whether a slot is temporary.
bool is_base_backup_slot(const postgres::slot_facts& slot) {
    constexpr std::string_view prefix = "pg_basebackup_";
    return slot.physical && slot.active && slot.name.starts_with(prefix) &&
           slot.name.find_first_not_of("0123456789", prefix.size()) == std::string::npos;
}

bool is_standby_member(const member& m, node_id primary) {
    return m.role == node_role::data && m.id != primary;
}

}  // namespace

slot_publisher::slot_publisher(const node_services& services, slot_store& store)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server),
      store_(store),
      session_(services.host) {}

void slot_publisher::add_commands(command_table& table) {
    table.add<api::slots_request>(&slot_publisher::list, this);
}

void slot_publisher::reset() {
    if (term_ == 0 || *publishing_) return;
    term_ = 0;
    surveyed_at_ = {};
    local_ = {};
    slots_.clear();
    first_seen_.clear();
    idle_since_.clear();
    polled_at_.clear();
    standbys_.clear();
    gate_ = {};
    synchronized_.clear();
    session_.close();
    events_.health.set(readiness_source, {});
    events_.health.clear(slot_survey);
}

// --- the periodic round -------------------------------------------------------------------------

bool slot_publisher::has_work() const {
    return store_.record() != slot_record{} ||
           std::ranges::any_of(server_->last().slots, [](const postgres::slot_facts& slot) {
               return (is_foreign_slot(slot.name) && !is_base_backup_slot(slot)) ||
                      is_helper_slot(slot.name);
           });
}

// Not with failover slots: the promise about synchronized_standby_slots has to be renewed.
bool slot_publisher::is_idle() const {
    const boot_time now = platform::boot_now();
    return now - surveyed_at_ < idle_interval && now - changed_at_ > idle_after &&
           server_->last().wal_end == observed_wal_end_ && server_->last().slots == observed_ &&
           std::ranges::none_of(slots_, &slot_info::failover);
}

// A standby drops a copy only when it is told to: a slot that is merely missing here may never have
// reached this node before its promotion.
slot_names slot_publisher::dropped_slots(const slot_names& present) const {
    const cluster_state& state = *cluster_.state();
    const slot_record& record = store_.record();
    slot_names dropped = record.dropped;
    const bool is_full = dropped.size() > dropped_slots_max;
    std::erase_if(dropped, [&](const std::string& name) {
        return present.contains(name) || is_excluded(state.settings.slot_exclude, name) ||
               std::ranges::all_of(state.members, [&](const member& m) {
                   const auto peer = standbys_.find(m.id);
                   return !is_standby_member(m, cluster_.id()) ||
                          (is_full && !peers_.is_linked(m.id)) ||
                          (peer != standbys_.end() && peer->second.dropped.contains(name));
               });
    });
    if (!state.settings.slot_failover) return dropped;
    for (const std::string& name : record.left)
        if (!present.contains(name) && !record.lost.contains(name) &&
            !is_excluded(state.settings.slot_exclude, name))
            dropped.insert(name);
    return dropped;
}

task<void> slot_publisher::publish() {
    if (!is_idle()) co_await publish_round(false);
}

task<void> slot_publisher::publish_round(bool urgent) {
    const bool loaded = co_await store_.load();
    // A promotion has to be reported first, so that the standbys learn which slots were lost.
    if (!loaded || *publishing_ || !store_.record().expected.empty()) co_return;
    if (const term_number term = cluster_.view().promised.term; term != term_) {
        reset();
        term_ = term;
    }
    bool surveyed = true;
    if (has_work()) {
        const busy_scope busy(publishing_);
        surveyed = co_await survey();
    } else {
        local_ = {};
        slots_.clear();
        session_.close();
    }
    changes_.notify();
    if (!surveyed || !cluster_.leads()) co_return;
    for (const member& m : cluster_.state()->members) {
        if (!is_standby_member(m, cluster_.id())) continue;
        standby& peer = standbys_[m.id];
        if (!slots_.empty() || !store_.record().dropped.empty() || !store_.record().at_risk.empty())
            peer.answer.idle = false;
        if (peer.asked || peer.answer.idle || !peers_.is_linked(m.id)) continue;
        peer.asked = true;
        host_.spawn(send(m.id, report_for(m.id, urgent)));
    }
    std::vector<diagnostic> found;
    if (!slots_.empty()) {
        warn_of_standbys(found);
        warn_of_idle_slots(found);
    }
    events_.health.set(readiness_source, std::move(found));
}

task<bool> slot_publisher::survey() {
    auto read = co_await session_.read();
    events_.health.report(slot_survey, read);
    if (!read || read->in_recovery || !cluster_.leads()) co_return false;
    surveyed_at_ = platform::boot_now();
    const auto is_unchanged = [](const slot_info& a, const slot_info& b) {
        return a.name == b.name && a.restart == b.restart && a.confirmed == b.confirmed &&
               a.catalog_xmin == b.catalog_xmin;
    };
    if (read->wal_end != local_.wal_end ||
        !std::ranges::equal(read->slots, local_.slots, is_unchanged))
        changed_at_ = surveyed_at_;
    observed_ = server_->last().slots;
    observed_wal_end_ = server_->last().wal_end;
    note_polls(*read);
    local_ = std::move(*read);
    slots_.clear();
    slot_record record = store_.record();
    std::map<std::string, boot_time> first_seen;
    slot_names names;
    record.logical.clear();
    for (slot_info slot : local_.slots) {
        const bool is_being_created = slot.is_logical() && !slot.confirmed.valid();
        if (!is_foreign_slot(slot.name) || slot.temporary || is_being_created) continue;
        names.insert(slot.name);
        const auto risk = record.at_risk.find(slot.name);
        // A copy of its placeholder would replace the slot on a node that still has it.
        if (risk != record.at_risk.end() && risk->second.lost && !slot.is_logical()) {
            record.lost.insert(slot.name);
            continue;
        }
        if (risk != record.at_risk.end() && risk->second.in_place) slot.active = false;
        record.lost.erase(slot.name);
        if (first_seen_.contains(slot.name))
            first_seen[slot.name] = first_seen_.at(slot.name);
        else
            first_seen[slot.name] = record.owns(slot.name) ? boot_time{} : platform::boot_now();
        slot.excluded = is_excluded(cluster_.state()->settings.slot_exclude, slot.name);
        if (slot.is_logical() && !slot.excluded) record.logical.insert(slot.name);
        slots_.push_back(std::move(slot));
    }
    first_seen_ = std::move(first_seen);
    record.dropped = dropped_slots(names);
    record.copies.clear();
    record.left = std::move(names);
    co_await store_.save(std::move(record));
    co_await update_gate();
    co_await log_snapshot();
    const std::vector<slot_info> all = local_.slots;
    for (const slot_info& slot : all) {
        if (!is_helper_slot(slot.name) || slot.active) continue;
        slot_action removal{.slot = slot.name};
        const auto dropped = co_await session_.run(std::move(removal), false, look_limit);
        events_.health.report(slot_survey, dropped);
    }
    co_return true;
}

void slot_publisher::note_polls(const server_slots& current) {
    constexpr duration longest_poll_interval = 10min;
    std::map<std::string, boot_time> polled_at;
    for (const slot_info& slot : current.slots) {
        const slot_info* before = find_slot(slots_, slot.name);
        if (before == nullptr || !slot.is_logical() || !slot.consumer.empty() ||
            !before->consumer.empty())
            continue;
        const auto last = polled_at_.find(slot.name);
        if (slot.confirmed > before->confirmed)
            polled_at[slot.name] = surveyed_at_;
        else if (last != polled_at_.end() && surveyed_at_ - last->second < longest_poll_interval)
            polled_at.insert(*last);
    }
    polled_at_ = std::move(polled_at);
}

task<void> slot_publisher::update_gate() {
    synchronized_until_ms_.clear();
    const cluster_state& state = *cluster_.state();
    if (!state.settings.slot_failover || std::ranges::none_of(slots_, &slot_info::failover)) {
        gate_ = {};
        synchronized_.clear();
        co_await store_.reset_parameters(local_);
        co_return;
    }
    slot_names candidates;
    for (const member& m : state.members)
        if (is_standby_member(m, cluster_.id()) && m.priority > 0 && !m.leaving &&
            wished_upstream(state, m.id) == 0)
            candidates.insert(postgres::slot_name(m.id));
    synchronized_ = gate_.update(candidates, local_, state.settings, platform::boot_now());
    // Counted from a reading of the standby's clock that is certainly in the past.
    for (const auto& [id, peer] : standbys_)
        if (const duration stays = gate_.stays_for(postgres::slot_name(id));
            stays > duration::zero() && peer.answer.clock_ms != 0)
            synchronized_until_ms_[id] = peer.answer.clock_ms + state.settings.usable(stays) / 1ms;
    std::vector<note> removals;
    for (const member& m : state.members)
        if (const std::string name = postgres::slot_name(m.id);
            candidates.contains(name) && !synchronized_.contains(name) &&
            listed_slots(local_.synchronized).contains(name))
            removals.push_back(
                {severity::warning, "synchronized_slots_changed",
                 fmt::format(R"(removed "{}" from synchronized_standby_slots because )"
                             R"("{}" is not receiving WAL; logical consumers no )"
                             "longer wait for it",
                             name, m.name)});
    const std::optional<bool> unchanged;
    const bool changed = co_await store_.set_parameters(local_, synchronized_, unchanged);
    if (!changed) co_return;
    for (const note& removal : removals) events_.record(removal);
}

// A logical slot on a standby only makes progress at a running-transactions record, and the
// background writer logs one every 15 s at most.
task<void> slot_publisher::log_snapshot() {
    const boot_time now = platform::boot_now();
    const bool wanted = std::ranges::any_of(standbys_, [now](const auto& each) {
        return each.second.answer.wants_snapshot && now - each.second.answered_at < answer_lifetime;
    });
    if (!wanted || now < next_snapshot_ || local_.version < standby_decoding_version) co_return;
    next_snapshot_ = now + snapshot_interval;
    const std::string sql = "SELECT pg_log_standby_snapshot()";
    const std::string any_database;
    const auto logged = co_await session_.query(sql, any_database, look_limit);
    events_.health.report(slot_survey, logged);
}

// The feedback of a cascading standby arrives through the slot of its topmost upstream.
std::uint32_t slot_publisher::held_xmin(node_id id) const {
    for (std::size_t hops = 0; hops < cluster_.state()->members.size(); ++hops) {
        const node_status* status = peers_.status(id);
        if (status == nullptr || status->upstream == 0 || status->upstream == cluster_.id()) break;
        id = status->upstream;
    }
    const slot_info* slot = find_slot(local_.slots, postgres::slot_name(id));
    return slot != nullptr && !slot->invalid ? slot->catalog_xmin : 0;
}

api::sync_slots_request slot_publisher::report_for(node_id id, bool urgent) const {
    api::sync_slots_request report{.primary = cluster_.id(),
                                   .wal_end = {cluster_.state()->last_timeline(), local_.wal_end},
                                   .lost = store_.record().lost,
                                   .dropped = store_.record().dropped,
                                   .mappings = local_.mappings,
                                   .held_xmin = held_xmin(id),
                                   .synchronized = synchronized_,
                                   .urgent = urgent,
                                   .at_risk = store_.record().at_risk};
    for (const slot_info& slot : slots_) {
        if (!slot.invalid) report.slots.push_back(slot);
        if (!slot.invalid || slot.excluded) continue;
        report.invalid.insert(slot.name);
        if (slot.is_logical()) report.invalid_logical.insert(slot.name);
        report.dropped.insert(slot.name);
    }
    if (synchronized_until_ms_.contains(id))
        report.synchronized_until_ms = synchronized_until_ms_.at(id);
    return report;
}

task<bool> slot_publisher::attach_files(api::sync_slots_request& request, slot_names wanted) {
    const boot_time now = platform::boot_now();
    std::erase_if(wanted, [&](const std::string& name) {
        const slot_info* slot = find_slot(slots_, name);
        if (slot == nullptr || !first_seen_.contains(name)) return true;
        return (local_.version >= standby_decoding_version &&
                (!slot->two_phase || slot->failover)) ||
               (!request.urgent && now - first_seen_.at(name) < slot_age_for_restart);
    });
    if (wanted.empty() || !cluster_.leads() || !cluster_.state()->settings.slot_failover)
        co_return false;
    const auto files = co_await host_.disk.run(
        async::job(postgres::read_slot_files, server_->instance().settings().data_directory,
                   std::move(wanted)),
        look_limit);
    events_.health.report(slot_file_reading, files);
    if (!files) co_return false;
    for (const auto& [path, bytes] : *files) request.files[path] = protocol::to_base64(bytes);
    co_return true;
}

task<void> slot_publisher::send(node_id id, api::sync_slots_request request) {
    const term_number term = term_;
    auto answer = co_await peers_.call(id, request);
    if (answer && !answer->wants_files.empty()) {
        const bool attached = co_await attach_files(request, answer->wants_files);
        if (attached) answer = co_await peers_.call(id, request);
    }
    if (answer && !answer->lost.empty() && cluster_.leads()) {
        const cluster_state& state = *cluster_.state();
        slot_record record = store_.record();
        for (const std::string& name : answer->lost)
            if (!record.left.contains(name) && !record.at_risk.contains(name))
                add_risk(record, {name, slot_outcome::kind::lost},
                         state.timelines.empty() ? lsn{} : state.timelines.back().fork,
                         state.settings.slot_hold);
        co_await store_.save(std::move(record));
    }
    if (term != term_) co_return;
    standby& peer = standbys_[id];
    peer.asked = false;
    peer.answer = answer ? std::move(*answer) : api::sync_slots_response{};
    peer.answered_at = platform::boot_now();
    if (!peer.answer.copies.empty() && peer.answer.copies != peer.known) {
        peer.known = peer.answer.copies;
        changed_at_ = peer.answered_at;
    }
    if (peer.answer.wants_snapshot || !peer.answer.wants_files.empty())
        changed_at_ = peer.answered_at;
    peer.dropped = answer ? std::move(request.dropped) : slot_names{};
    for (const std::string& name : peer.answer.not_dropped) peer.dropped.erase(name);
    changes_.notify();
}

// --- readiness ----------------------------------------------------------------------------------

copy_state slot_publisher::state_of(node_id id, const slot_info& slot) const {
    if (slot.excluded) return copy_state::excluded;
    if (slot.invalid) return copy_state::invalidated;
    const auto peer = standbys_.find(id);
    if (peer == standbys_.end() || !peers_.is_linked(id) ||
        platform::boot_now() - peer->second.answered_at > answer_lifetime)
        return copy_state::unknown;
    const auto& copies = peer->second.answer.copies;
    return copies.contains(slot.name) ? copies.at(slot.name) : copy_state::unknown;
}

std::vector<api::slot_status> slot_publisher::status() const {
    std::vector<api::slot_status> all;
    if (!cluster_.leads()) return all;
    for (const slot_info& slot : slots_) {
        api::slot_status one{.name = slot.name,
                             .type = slot.is_logical() ? "logical" : "physical",
                             .database = slot.database,
                             .plugin = slot.plugin,
                             .active = slot.active,
                             .invalid = slot.invalid,
                             .consumer = slot.consumer,
                             .lag_bytes = bytes_between(slot.position(), local_.wal_end),
                             .retained_bytes = bytes_between(slot.restart, local_.wal_end)};
        for (const member& m : cluster_.state()->members) {
            if (!is_standby_member(m, cluster_.id())) continue;
            const auto peer = standbys_.find(m.id);
            one.standbys.push_back(
                describe_copy(m.name, state_of(m.id, slot),
                              peer == standbys_.end() ? "" : peer->second.answer.failure));
            for (const auto& [name, risk] : store_.record().at_risk)
                if (risk.held && (risk.in_place ? name : held_name(name)) == slot.name)
                    describe_held_copy(one.standbys.back(), name);
            if (one.standbys.back().action)
                add_advice(one.standbys.back(), snapshot_of(cluster_, peers_));
        }
        all.push_back(std::move(one));
    }
    return all;
}

// With slot_failover off, `doctor` gives the advice. Unreachable members have their own warning.
void slot_publisher::warn_of_standbys(std::vector<diagnostic>& found) {
    if (!cluster_.state()->settings.slot_failover) return;
    const boot_time now = platform::boot_now();
    std::optional<std::vector<api::slot_status>> all;
    for (const member& m : cluster_.state()->members) {
        if (!is_standby_member(m, cluster_.id())) continue;
        std::optional<boot_time>& since = standbys_[m.id].unready_since;
        const bool is_fine =
            m.priority == 0 || !peers_.is_linked(m.id) ||
            std::ranges::all_of(slots_, [&](const slot_info& slot) {
                return slot.excluded || slot.invalid || state_of(m.id, slot) == copy_state::ready;
            });
        if (is_fine) {
            since.reset();
            continue;
        }
        if (!since) since = now;
        if (!all) all = status();
        for (const unready_slots& group : unready_on(*all, m.name)) {
            const copy_state state = group.copy.state;
            const bool may_pass = is_transient(state) || state == copy_state::unknown;
            if (state != copy_state::excluded && state != copy_state::invalidated &&
                (!may_pass || now - *since > transient_patience))
                found.push_back({.text = group.text(),
                                 .hint = group.copy.hint,
                                 .check = cause_id::slots,
                                 .action = group.copy.action});
        }
    }
}

void slot_publisher::warn_of_idle_slots(std::vector<diagnostic>& found) {
    const cluster_settings& settings = cluster_.state()->settings;
    const boot_time now = platform::boot_now();
    std::map<std::string, boot_time> idle_since;
    const auto idle_for = [&](const std::string& name) {
        const slot_info* slot = find_slot(local_.slots, name);
        if (slot != nullptr && slot->active) return duration::zero();
        return now - (idle_since[name] = idle_since_.contains(name) ? idle_since_.at(name) : now);
    };
    const bool has_failover_slots = std::ranges::any_of(slots_, &slot_info::failover);
    for (const std::string& name : listed_slots(local_.synchronized))
        if (has_failover_slots && idle_for(name) > standby_gate::patience(settings) + 3s)
            found.push_back({fmt::format(R"(logical consumers are stalled: slot "{}" in )"
                                         "synchronized_standby_slots is inactive or does not exist",
                                         name),
                             "Bring its standby back or unregister it. With slot_failover on and "
                             "strict off, repld removes absent members from the list.",
                             cause_id::slots});
    for (const slot_info& slot : slots_)
        if (!slot.invalid && settings.slot_failover && !slot.excluded &&
            bytes_between(slot.restart, local_.wal_end) > settings.slot_retention_bytes)
            found.push_back({fmt::format(R"(replication slot "{}" retains more WAL than )"
                                         "slot_retention ({})",
                                         slot.name, format_size(settings.slot_retention_bytes)),
                             fmt::format("Start its consumer, or run SELECT "
                                         "pg_drop_replication_slot('{}') on the primary.",
                                         slot.name),
                             cause_id::slots});
    for (const slot_info& slot : slots_)
        if (slot.invalid && settings.slot_failover && !slot.excluded)
            found.push_back(
                {fmt::format(
                     R"(replication slot "{}" has been invalidated, so its consumer cannot resume)",
                     slot.name),
                 invalid_slot_hint, cause_id::slots});
    idle_since_ = std::move(idle_since);
}

// --- commands -----------------------------------------------------------------------------------

task<void> slot_publisher::refresh(node_id standby_id) {
    if (!has_work() || !cluster_.leads() || !cluster_.view().writable) co_return;
    const boot_time deadline = platform::boot_now() + refresh_limit;
    const auto is_quiet = [this, standby_id] {
        return !*publishing_ && std::ranges::none_of(standbys_, [&](const auto& each) {
            return each.second.asked && (standby_id == 0 || each.first == standby_id);
        });
    };
    co_await changes_.until(is_quiet, deadline);
    if (cluster_.leads()) co_await publish_round(standby_id != 0);
    co_await changes_.until(is_quiet, deadline);
}

bool slot_publisher::is_current() const {
    return !has_work() || platform::boot_now() - surveyed_at_ < answer_lifetime;
}

task<result<api::slots_response>> slot_publisher::list(api::slots_request request) {
    if (!request.cached) {
        co_await server_->observe();
        co_await refresh(0);
    }
    if (!is_current() || server_->last().core.state != server_state::primary)
        co_return error{errc::unreachable, "could not read the primary's replication slots", "",
                        "See \"replctl cluster show\"."};
    co_return api::slots_response{host_.config.node.name, cluster_.state()->settings.slot_failover,
                                  status(), store_.record().at_risk};
}

task<std::vector<promotion_concern>> slot_publisher::concerns(duration limit) {
    std::vector<promotion_concern> found;
    const api::slots_request request{.cached = true};
    api::reply<api::slots_response> answer = error{errc::unreachable, "there is no primary"};
    if (cluster_.leads())
        answer = co_await list(request);
    else if (cluster_.leader() != 0)
        answer = co_await peers_.call(cluster_.leader(), request, limit);
    if (cluster_.state() == nullptr) co_return found;
    for (const member& m : cluster_.state()->members) {
        if (answer)
            for (const unready_slots& group : unready_on(answer->slots, m.name))
                found.push_back({m.id, group.text(), group.copy.hint});
        else if (m.role == node_role::data && store_.record() != slot_record{})
            found.push_back({m.id, "its copies of the replication slots could not be checked",
                             "Run \"replctl cluster slots\"."});
    }
    co_return found;
}

bool slot_publisher::should_wait_for(node_id target) const {
    const member* m = cluster_.find(target);
    return m != nullptr && cluster_.state()->settings.slot_failover &&
           is_worth_waiting(unready_on(status(), m->name));
}

task<void> slot_publisher::wait_for(node_id target, boot_time deadline,
                                    std::function<bool(const std::string&)> proceed) {
    deadline = std::min(deadline, platform::boot_now() + switchover_wait_limit);
    slot_names restarted_for;
    while (cluster_.leads() && cluster_.find(target) != nullptr &&
           platform::boot_now() < deadline) {
        auto unready = unready_on(status(), cluster_.find(target)->name);
        // It cannot report while it restarts.
        for (unready_slots& group : unready)
            if (group.copy.state == copy_state::unknown) group.copy.state = copy_state::creating;
        if (!is_worth_waiting(unready) || !proceed(unready.front().text())) co_return;
        // A restart loads only the copies that are staged by then.
        const std::size_t loaded_before = restarted_for.size();
        for (const unready_slots& group : unready)
            if (group.copy.state == copy_state::restart_required)
                restarted_for.insert(group.names.begin(), group.names.end());
        if (restarted_for.size() > loaded_before) {
            const api::load_slots_request request;
            const auto loaded = co_await peers_.call(target, request);
            if (!loaded) co_return;
        }
        co_await async::delay(switchover_poll_interval);
        co_await refresh(target);
    }
}

void slot_publisher::check_switchover(node_id target, bool preview,
                                      std::vector<api::finding>& findings) const {
    const member* m = cluster_.find(target);
    if (m == nullptr || m->role != node_role::data || !cluster_.state()->settings.slot_failover)
        return;
    if (!is_current())
        return findings.push_back({cause_id::slots, api::finding::verdict::blocked,
                                   "could not read the primary's replication slots",
                                   "Try again, or use --force."});
    for (api::finding& found : switchover_findings(status(), m->name, preview))
        findings.push_back(std::move(found));
}

}  // namespace repld
