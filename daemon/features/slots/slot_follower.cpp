#include "features/slots/slot_follower.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "async/delay.hpp"
#include "core/units.hpp"
#include "core/upstream.hpp"
#include "features/slots/slot_outcome.hpp"
#include "features/slots/slot_reports.hpp"
#include "node/limits.hpp"
#include "protocol/base64.hpp"

namespace repld {

namespace {

using namespace std::chrono_literals;

// Creating a logical slot waits for the transactions that run on the primary.
constexpr duration seed_limit = 1h;
// Each advance decodes the WAL from restart_lsn again, so it gets a tenth of the time at most.
constexpr duration advance_interval = 1500ms;
constexpr int advance_duty_divisor = 10;
// Create, advance, advance again, verify.
constexpr int passes_per_report = 4;
// A catalog rewrite adds mapping files without moving any slot.
constexpr duration restage_interval = 5s;
constexpr duration advance_interval_max = 15s;
constexpr duration conflict_poll_interval = 200ms;
constexpr duration plugin_check_interval = 30s;
// Less than the time after which the primary releases the rows that it held for this node.
constexpr duration evidence_lifetime = 30s;
constexpr const char* orphans_source = "orphaned slots";
// The sync worker sleeps for up to 30 s, and is restarted every 10 s (slotsync.c).
constexpr duration sync_worker_patience = 60s;
constexpr const char* stalled_sync_source = "slot synchronization";

std::size_t count_data_nodes(const cluster_state& state) {
    return static_cast<std::size_t>(
        std::ranges::count(state.members, node_role::data, &member::role));
}

bool is_logical_advance(const slot_action& step) {
    return step.what == slot_action::kind::advance && !step.database.empty();
}

// The next start loads them. The primary may drop a slot before the first plan, and a copy that is
// not recorded would then hold back VACUUM for good. Slots that exist may be somebody else's.
task<void> record_staged_copies(slot_store& store, postgres::local_server& server,
                                std::map<std::string, lsn> staged) {
    std::erase_if(staged, [&](const auto& each) { return store.record().owns(each.first); });
    if (staged.empty()) co_return;
    std::function<result<std::vector<postgres::slot_state>>()> list =
        [directory = server.settings().data_directory] {
            return result<std::vector<postgres::slot_state>>(postgres::list_slots(directory));
        };
    const auto present = co_await server.read_disk(std::move(list), look_limit);
    if (!present) co_return;
    for (const postgres::slot_state& slot : *present) staged.erase(slot.name);
    slot_record record = store.record();
    for (const auto& [name, restart] : staged) record.copies.insert(name);
    co_await store.save(std::move(record));
}

}  // namespace

slot_follower::slot_follower(const node_services& services, slot_store& store)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server),
      store_(store),
      session_(services.host) {}

void slot_follower::add_commands(command_table& table) {
    // Only the primary may drop slots or stage files on this server.
    table.add<api::sync_slots_request>(
        [this](api::sync_slots_request request, const request_context& context) {
            request.primary = context.from;
            return sync(std::move(request));
        });
}

unsigned slot_follower::readiness() const {
    const auto& present = server_->last().slots;
    // After a restart, or on a former primary, nothing is proven. A slot still beats none.
    if (!copies_.report)
        return static_cast<unsigned>(std::ranges::count_if(
            present, [this](const auto& slot) { return store_.record().owns(slot.name); }));
    unsigned score = 0;
    for (const auto& [name, state] : copies_.plan.states) {
        // The plan dates from the primary's last report, and a clone may have come since.
        if (std::ranges::find(present, name, &postgres::slot_facts::name) == present.end() &&
            !copies_.evidence.staged.contains(name))
            continue;
        if (state == copy_state::ready)
            score += 2;
        else if (store_.record().copies.contains(name))
            score += 1;
    }
    return score;
}

postgres::slots_to_load slot_follower::slots_to_load() const {
    const bool wanted = cluster_.is_member() && cluster_.state()->settings.slot_failover &&
                        !host_.joining() && !host_.upgrading();
    postgres::slots_to_load load = wanted ? copies_.staged : postgres::slots_to_load{};
    const slot_record& record = store_.record();
    // The slots that it had as the primary may be their consumers' only ones.
    for (const std::string& name : record.copies)
        if (!record.left.contains(name) && !record.lost.contains(name)) load.copies.insert(name);
    load.manages_sync_worker = record.sets_parameters;
    return load;
}

bool slot_follower::holds_anything() const {
    return store_.record() != slot_record{} || !seeding_.empty() ||
           std::ranges::any_of(server_->last().slots,
                               [](const auto& slot) { return is_helper_slot(slot.name); });
}

// A standby that does not stream may be about to be rewound, which removes its slots.
slot_names slot_follower::wanted_files() const {
    if (!server_->instance().settings().file_edits()) return {};
    if (server_->last().core.streaming || !copies_.report) return copies_.plan.from_files;
    slot_names names;
    for (const slot_info& slot : copies_.report->slots)
        if (slot.is_logical() && !slot.excluded) names.insert(slot.name);
    return names;
}

void slot_follower::accept(api::sync_slots_request report) {
    if (!report.files.empty()) {
        copies_.staged.files.clear();
        staged_at_ = platform::boot_now();
        staged_wal_end_ = report.wal_end.end;
    }
    for (const auto& [path, text] : std::exchange(report.files, {}))
        if (auto bytes = protocol::from_base64(text))
            copies_.staged.files[path] = std::move(*bytes);
    if (!server_->instance().settings().file_edits()) copies_.staged.files.clear();
    copies_.evidence.staged.clear();
    std::erase_if(copies_.staged.files, [&](const auto& file) {
        const auto state = postgres::parse_slot_state(file.second);
        if (!state) return false;
        const slot_info* slot = find_slot(report.slots, state->name);
        if (slot == nullptr || slot->excluded || !slot->is_logical()) return true;
        copies_.evidence.staged[state->name] = state->restart;
        return false;
    });
    if (copies_.evidence.staged.empty()) copies_.staged.files.clear();
    copies_.report = std::move(report);
}

api::sync_slots_response slot_follower::response() const {
    api::sync_slots_response answer{.copies = copies_.plan.states,
                                    .wants_snapshot = copies_.plan.wants_snapshot,
                                    .idle = !holds_anything(),
                                    .clock_ms = monotonic_ms()};
    for (auto& [name, state] : answer.copies) {
        const slot_info* slot = copies_.report ? find_slot(copies_.report->slots, name) : nullptr;
        auto failure = failures_.find(name);
        if (failure == failures_.end() && slot != nullptr && state == copy_state::creating)
            failure = failures_.find(slot->is_logical() && !copies_.plan.from_files.contains(name)
                                         ? seed_name(*slot)
                                         : staged_wal_slot);
        if (failure == failures_.end()) continue;
        state = copy_state::failed;
        answer.failure = failure->second;
    }
    if (copies_.report)
        for (const std::string& name : copies_.report->dropped)
            if (store_.record().owns(name) || copies_.plan.synced.contains(name))
                answer.not_dropped.insert(name);
    slot_names names = wanted_files();
    const bool outdated = std::ranges::any_of(names, [this](const std::string& name) {
        const slot_info* slot = copies_.report ? find_slot(copies_.report->slots, name) : nullptr;
        return slot != nullptr && (!copies_.evidence.staged.contains(name) ||
                                   copies_.evidence.staged.at(name) != slot->restart);
    });
    const bool may_lack_mappings = copies_.report &&
                                   copies_.report->wal_end.end != staged_wal_end_ &&
                                   platform::boot_now() - staged_at_ >= restage_interval;
    if (outdated || may_lack_mappings) answer.wants_files = std::move(names);
    return answer;
}

task<result<api::sync_slots_response>> slot_follower::sync(api::sync_slots_request request) {
    const bool loaded = co_await store_.load();
    if (!loaded) co_return error{errc::io, "could not read the record of slot copies"};
    if (request.slots.empty() && request.dropped.empty() && request.at_risk.empty() &&
        !copies_.report && !holds_anything())
        co_return response();
    if (request.primary != cluster_.leader() || cluster_.leads() || !cluster_.is_member())
        co_return error{errc::refused, "the sender is not this node's primary"};
    accept(request);
    request.files.clear();
    // No primary has a copy of an excluded slot, so its absence there does not mean it was dropped.
    for (const std::string& name : store_.record().left)
        if (is_excluded(cluster_.state()->settings.slot_exclude, name)) request.lost.insert(name);
    for (const std::string& name : store_.record().copies)
        if (is_excluded(cluster_.state()->settings.slot_exclude, name))
            request.dropped.insert(name);
    if (!*following_) co_await follow(std::move(request));
    if (copies_.report && copies_.report->slots.empty() && !holds_anything() && !*following_) {
        copies_.report.reset();
        session_.close();
    }
    api::sync_slots_response answer = response();
    answer.lost = std::exchange(newly_lost_, {});
    co_return answer;
}

copy_plan slot_follower::plan_for(const api::sync_slots_request& report,
                                  const server_slots& local) {
    const postgres::observation& seen = server_->last();
    // A rewind may have replaced the slots.
    if (std::exchange(evidence_postmaster_, seen.postmaster) != seen.postmaster) {
        copies_.evidence.readable.clear();
        copies_.evidence.guarded.clear();
        advances_.clear();
    }
    const boot_time now = platform::boot_now();
    if (now - std::exchange(planned_at_, now) > evidence_lifetime) copies_.evidence.guarded.clear();
    copies_.feedback = local.feedback;
    const cluster_state& state = *cluster_.state();
    copies_.staged.wal_segment_size = local.wal_segment_size;
    const std::size_t data_nodes = count_data_nodes(state);
    // One more for staged_wal_slot. A server without logical WAL would refuse to start.
    copies_.staged.capacity =
        local.logical_wal ? local.max_slots - std::min(local.max_slots, data_nodes + 1) : 0;
    // Not the current upstream: a cascading standby falls back to the primary at times.
    const bool cascaded = wished_upstream(state, cluster_.id()) != 0;
    return plan_copies({.primary = report,
                        .local = local,
                        .record = store_.record(),
                        .evidence = copies_.evidence,
                        .enabled = state.settings.slot_failover && cluster_.is_member(),
                        .streaming = seen.core.streaming,
                        .cascaded = cascaded,
                        .fork = state.timelines.empty() ? lsn{} : state.timelines.back().fork,
                        .data_nodes = data_nodes,
                        .retention_bytes = state.settings.slot_retention_bytes,
                        .free_bytes = copies_.free_bytes,
                        .file_edits = state.settings.file_edits});
}

bool slot_follower::is_due(const slot_action& step, bool may_decode) {
    if (step.what == slot_action::kind::create_seed) return !seeding_.contains(step.slot);
    if (!is_logical_advance(step)) return true;
    last_advance& last = advances_[step.slot];
    const bool is_new = last.times == 0;
    const bool is_settled = last.to == step.to && last.times >= 2 && !failures_.contains(step.slot);
    if (is_settled || (!may_decode && !is_new)) return false;
    last = {step.to, last.to == step.to ? last.times + 1 : 1};
    return true;
}

task<void> slot_follower::follow(api::sync_slots_request report) {
    const busy_scope busy(following_);
    const boot_time begun = platform::boot_now();
    const bool may_decode = report.urgent || begun >= next_advance_;
    bool decoded = false;
    slot_names attempted;
    for (int pass = 1; pass <= passes_per_report; ++pass) {
        const bool usable = server_->last().core.state == server_state::standby &&
                            !host_.joining() && !host_.upgrading();
        result<server_slots> local = error{errc::refused, "PostgreSQL is not a standby"};
        if (usable && pass == 1) co_await check_plugins(report);
        if (usable) local = co_await session_.read();
        if (cluster_.leads() || cluster_.state() == nullptr) co_return;
        if (!local || !local->in_recovery) {
            copies_.plan = {};
            report_stalled_sync();
            co_await record_staged_copies(store_, server_->instance(), copies_.evidence.staged);
            co_return;
        }
        copies_.plan = plan_for(report, *local);
        copies_.evidence.guarded = copies_.plan.guarded;
        for (const std::string& name : copies_.plan.current) copies_.current_at[name] = planned_at_;
        std::vector<slot_outcome> lost;
        for (const std::string& name : copies_.plan.newly_lost) {
            lost.push_back({name, slot_outcome::kind::lost});
            const slot_info* const slot = find_slot(local->slots, name);
            if ((slot != nullptr && slot->is_logical()) || store_.record().logical.contains(name))
                newly_lost_.insert(name);
        }
        if (!lost.empty()) events_.record(failover_event(lost));
        const bool recorded = co_await store_.save(copies_.plan.record);
        if (!recorded) break;
        std::vector<slot_action> steps;
        for (const slot_action& step : copies_.plan.actions)
            if (pass < passes_per_report && is_due(step, may_decode) &&
                (attempted.insert(step.slot).second || !failures_.contains(step.slot)))
                steps.push_back(step);
        if (steps.empty()) {
            report_orphans(*local);
            report_stalled_sync();
            const bool synchronizes = cluster_.is_member() &&
                                      cluster_.state()->settings.slot_failover &&
                                      std::ranges::any_of(report.slots, &slot_info::failover);
            // The list takes effect at the moment of a promotion.
            report.synchronized.erase(postgres::slot_name(cluster_.id()));
            if (synchronizes || copies_.plan.manages_sync_worker)
                co_await store_.set_parameters(*local, report.synchronized,
                                               copies_.plan.wants_sync_worker);
            else
                co_await store_.reset_parameters(*local);
            break;
        }
        decoded = decoded || std::ranges::any_of(steps, is_logical_advance);
        if (decoded && !std::exchange(yielding_, true)) host_.spawn(yield_to_replay());
        for (slot_action& step : steps) co_await apply(std::move(step));
    }
    std::erase_if(failures_, [this](const auto& failure) {
        return std::ranges::count(copies_.plan.actions, failure.first, &slot_action::slot) == 0;
    });
    const auto is_gone = [this](const auto& each) {
        return !copies_.plan.states.contains(each.first) && !is_helper_slot(each.first);
    };
    std::erase_if(advances_, is_gone);
    std::erase_if(copies_.current_at, is_gone);
    session_.leave_database();
    const duration took = platform::boot_now() - begun;
    if (decoded)
        next_advance_ = begun + std::clamp(took * advance_duty_divisor, advance_interval,
                                           took + advance_interval_max);
}

// Advancing a slot does not load its plugin.
task<void> slot_follower::check_plugins(const api::sync_slots_request& report) {
    for (const slot_info& slot : report.slots) {
        if (!slot.is_logical() || slot.excluded) continue;
        const bool soon = report.urgent || copies_.evidence.missing_plugins.contains(slot.plugin);
        const auto checked = plugins_checked_at_.find(slot.plugin);
        if (checked != plugins_checked_at_.end() &&
            platform::boot_now() - checked->second <
                (soon ? advance_interval : plugin_check_interval))
            continue;
        const auto loads = co_await loads_plugin(host_, slot.plugin);
        if (!loads) co_return;
        plugins_checked_at_[slot.plugin] = platform::boot_now();
        if (*loads)
            copies_.evidence.missing_plugins.erase(slot.plugin);
        else
            copies_.evidence.missing_plugins.insert(slot.plugin);
    }
}

// An advance holds a snapshot while it decodes, and replay would wait for that.
task<void> slot_follower::yield_to_replay() {
    slot_session watcher(host_);
    const std::string any_database;
    co_await async::delay(conflict_poll_interval);
    while (*following_ && !host_.stopped()) {
        std::string sql = fmt::format(
            "SELECT pg_cancel_backend(a.pid) FROM pg_stat_activity a, pg_stat_activity s WHERE "
            "a.pid = {} AND a.state = 'active' AND a.query LIKE '%slot_advance%' AND "
            "s.backend_type = 'startup' AND s.wait_event = 'RecoveryConflictSnapshot'",
            session_.backend_pid());
        static_cast<void>(co_await watcher.query(std::move(sql), any_database, 1s));
        co_await async::delay(conflict_poll_interval);
    }
    yielding_ = false;
}

task<void> slot_follower::apply(slot_action step) {
    if (step.what != slot_action::kind::advance) {
        copies_.evidence.readable.erase(step.slot);
        copies_.evidence.guarded.erase(step.slot);
        advances_.erase(step.slot);
    }
    if (step.what == slot_action::kind::create_seed) {
        seeding_.insert(step.slot);
        host_.spawn(create_seed(std::move(step)));
        co_return;
    }
    const auto done = co_await session_.run(step, true, slot_action_limit);
    if (done) {
        failures_.erase(step.slot);
        if (is_logical_advance(step)) copies_.evidence.readable.insert(step.slot);
        copies_.current_at[step.slot] = platform::boot_now();
        if (step.what == slot_action::kind::drop) report_drop(step);
        co_return;
    }
    // The server is stopping or being promoted, or somebody is using the slot for a moment.
    constexpr std::string_view object_in_use = "55006";
    const std::string& sqlstate = done.error().sqlstate;
    if (sqlstate == object_in_use || sqlstate.starts_with("57P") ||
        done.error().code == errc::refused || done.error().code == errc::unreachable) {
        advances_.erase(step.slot);
        co_return;
    }
    constexpr std::string_view query_canceled = "57014";
    if (sqlstate == query_canceled) {
        advances_[step.slot].times = 1;  // not settled
        failures_[step.slot] =
            "advancing the copy would delay replay; turn hot_standby_feedback on";
        co_return;
    }
    failures_[step.slot] = trouble_of(done.error()).text;
    copies_.evidence.readable.erase(step.slot);
    constexpr std::string_view undefined_file = "58P01";
    if (!is_logical_advance(step) || sqlstate != undefined_file) co_return;
    // Its WAL is gone, so it has to be copied again.
    slot_action removal{.slot = step.slot};
    co_await apply(std::move(removal));
}

task<void> slot_follower::create_seed(slot_action step) {
    slot_session own(host_);
    const auto created = co_await own.run(step, true, seed_limit);
    seeding_.erase(step.slot);
    if (created)
        failures_.erase(step.slot);
    else
        failures_[step.slot] = trouble_of(created.error()).text;
}

void slot_follower::report_drop(const slot_action& step) {
    note dropped{severity::info, "slot_dropped", ""};
    switch (step.why) {
        case slot_action::cause::routine: return;
        case slot_action::cause::not_on_primary:
            dropped.text = fmt::format(
                R"(dropped replication slot "{}" because the primary has no valid slot of )"
                "that name",
                step.slot);
            break;
        case slot_action::cause::over_retention:
            dropped.level = severity::warning;
            dropped.text = fmt::format(
                R"(dropped replication slot "{}", which the primary has lost, because it retained )"
                "more WAL than slot_retention",
                step.slot);
            break;
        case slot_action::cause::replaced_by_sync:
            dropped.text = fmt::format(
                R"(dropped logical slot "{}" so that PostgreSQL can synchronize it from the )"
                "primary",
                step.slot);
            break;
    }
    events_.record(dropped);
}

// An idle physical slot harms nothing until it retains much WAL. A logical one also holds back
// VACUUM on the primary.
void slot_follower::report_orphans(const server_slots& local) {
    const std::uint64_t retention = cluster_.state()->settings.slot_retention_bytes;
    std::vector<diagnostic> found;
    for (const slot_info& slot : local.slots) {
        if (!copies_.plan.orphans.contains(slot.name)) continue;
        const bool too_much = bytes_between(slot.restart, local.wal_end) > retention;
        if (!too_much && !slot.is_logical()) continue;
        found.push_back(
            {too_much ? fmt::format(R"(replication slot "{}" has no consumer on this standby and )"
                                    "retains more WAL than slot_retention ({})",
                                    slot.name, format_size(retention))
                      : fmt::format(R"(logical slot "{}" has no consumer on this standby; it )"
                                    "retains WAL and can hold back VACUUM on the primary",
                                    slot.name),
             fmt::format("To resume its consumer, switch over to this node. Otherwise run SELECT "
                         "pg_drop_replication_slot('{}') there.",
                         slot.name),
             cause_id::slots});
    }
    events_.health.set(orphans_source, std::move(found));
}

// Judges the worker by its result: one that fails at every start looks enabled all the same.
void slot_follower::report_stalled_sync() {
    const auto before = std::exchange(awaiting_worker_since_, {});
    std::vector<diagnostic> found;
    for (const auto& waiting : copies_.plan.awaiting_worker) {
        const auto known = before.find(waiting);
        const boot_time since = known == before.end() ? planned_at_ : known->second;
        awaiting_worker_since_[waiting] = since;
        if (planned_at_ - since < sync_worker_patience) continue;
        found.push_back(
            {fmt::format(R"(PostgreSQL has stopped synchronizing replication slot "{}" to this )"
                         "standby; the copy retains WAL and can hold back VACUUM on the primary",
                         waiting.first),
             "Look for errors of the slot sync worker in that node's server log. The worker needs "
             "hot_standby_feedback, and a standby that streams from the primary.",
             cause_id::slots});
    }
    events_.health.set(stalled_sync_source, std::move(found));
}

task<void> slot_follower::drop_copies() {
    const bool loaded = co_await store_.load();
    if (!loaded || !holds_anything() || *following_) co_return;
    // Slots from its time as the primary are the operator's now.
    slot_record record = store_.record();
    record.left.clear();
    co_await store_.save(std::move(record));
    api::sync_slots_request nothing;
    accept(nothing);
    co_await follow(std::move(nothing));
    session_.close();
}

void slot_follower::forget() {
    copies_ = {};
    plugins_checked_at_.clear();
    if (!*following_) session_.close();
    events_.health.set(orphans_source, {});
    report_stalled_sync();
}

}  // namespace repld
