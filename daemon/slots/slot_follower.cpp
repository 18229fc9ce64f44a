#include "slots/slot_follower.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/units.hpp"
#include "core/upstream.hpp"
#include "postgres/server/server_files.hpp"
#include "protocol/base64.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

using namespace std::chrono_literals;

constexpr duration slot_action_limit = 60s;
// Creating a logical slot waits for the transactions that run on the primary.
constexpr duration seed_limit = 1h;
// Each advance decodes the WAL from restart_lsn again, so it gets a tenth of the time at most.
constexpr duration advance_interval = 1500ms;
constexpr int advance_duty_divisor = 10;
// Create, advance, advance again, verify.
constexpr int passes_per_report = 4;
// A catalog rewrite adds mapping files without moving any slot.
constexpr duration restage_interval = 5s;
// Clients wait for these.
constexpr duration restartpoint_limit = 5s;
constexpr duration former_primary_limit = 1s;
constexpr duration promotion_advance_limit = 2s;
// A restart replays the WAL since the last restartpoint. Beyond this, availability comes first.
constexpr std::int64_t promotion_replay_bytes_max = std::int64_t{1} << 30U;
constexpr duration absent_member_patience = 30s;
constexpr const char* orphans_source = "orphaned slots";

// Why a restart would be a risk; empty: it would not. pg_file_settings also shows a
// change that is pending a restart as an error. A pg_hba.conf line that has a type is not fatal.
constexpr const char* restart_risk_sql = R"(
SELECT CASE
  WHEN pg_last_wal_replay_lsn() - redo_lsn > {} THEN 'recovery could take too long'
  WHEN EXISTS (SELECT FROM pg_file_settings f WHERE error IS NOT NULL AND NOT EXISTS (
      SELECT FROM pg_settings s WHERE s.name = f.name
        AND s.source IN ('command line', 'override')))
    THEN 'the configuration has an error or a change that is pending a restart'
  WHEN EXISTS (SELECT FROM pg_hba_file_rules() WHERE error IS NOT NULL AND type IS NULL)
    THEN 'pg_hba.conf has an error'
  ELSE '' END
FROM pg_control_checkpoint())";

// With restore_command, recovery may still reach the consumer's position.
constexpr const char* drop_overtaken_sql = R"(
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
WHERE slot_name = {} AND NOT active AND pg_is_in_recovery()
  AND current_setting('restore_command') = ''
  AND '{}' > greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()))";

std::int64_t clock_ms() {
    return std::chrono::duration_cast<std::chrono::milliseconds>(
               platform::boot_now().time_since_epoch())
        .count();
}

std::size_t count_data_nodes(const cluster_state& state) {
    return static_cast<std::size_t>(
        std::ranges::count(state.members, node_role::data, &member::role));
}

bool is_logical_advance(const slot_action& step) {
    return step.what == slot_action::kind::advance && !step.database.empty();
}

// Of a server that was the primary. Nothing: it may still write, or that is not known yet.
task<std::optional<wal_position>> final_wal_end(server_service& server) {
    const server_state state = server.last().core.state;
    if (state == server_state::standby) co_return server.last().core.position;
    // Without the lease it only starts as a standby.
    if (state != server_state::stopped && state != server_state::starting) co_return std::nullopt;
    const auto end = co_await server.instance().end_of_written_wal(former_primary_limit);
    if (!end) co_return std::nullopt;
    co_return *end;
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
    // Only the primary may drop slots, stage files or restart this server.
    table.add<api::sync_slots_request>(
        [this](api::sync_slots_request request, const request_context& context) {
            request.primary = context.from;
            return sync(std::move(request));
        });
    table.add<api::load_slots_request>(
        [this](const api::load_slots_request&,
               const request_context& context) -> task<result<api::no_fields>> {
            if (context.from != cluster_.leader())
                co_return error{errc::refused, "the sender is not this node's primary"};
            co_return co_await restart_to_load();
        });
    table.add<api::final_slots_request>(&slot_follower::final_position, this);
}

unsigned slot_follower::readiness() const {
    unsigned score = 0;
    for (const auto& [name, state] : plan_.states) {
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
    return wanted ? staged_ : postgres::slots_to_load{};
}

// --- following the primary ----------------------------------------------------------------------

bool slot_follower::holds_anything() const {
    return store_.record() != slot_record{} || !seeding_.empty() ||
           std::ranges::any_of(server_->last().slots,
                               [](const auto& slot) { return is_helper_slot(slot.name); });
}

// A standby that does not stream may be about to be rewound, which removes its slots.
slot_names slot_follower::wanted_files() const {
    if (server_->last().core.streaming || !report_) return plan_.from_files;
    slot_names names;
    for (const slot_info& slot : report_->slots)
        if (slot.is_logical() && !slot.excluded) names.insert(slot.name);
    return names;
}

void slot_follower::accept(api::sync_slots_request report) {
    if (!report.files.empty()) {
        staged_.files.clear();
        staged_at_ = platform::boot_now();
        staged_wal_end_ = report.wal_end.end;
    }
    for (const auto& [path, text] : std::exchange(report.files, {}))
        if (auto bytes = protocol::from_base64(text)) staged_.files[path] = std::move(*bytes);
    evidence_.staged.clear();
    std::erase_if(staged_.files, [&](const auto& file) {
        const auto state = postgres::parse_slot_state(file.second);
        if (!state) return false;
        const slot_info* slot = find_slot(report.slots, state->name);
        if (slot == nullptr || slot->excluded || !slot->is_logical()) return true;
        evidence_.staged[state->name] = state->restart;
        return false;
    });
    if (evidence_.staged.empty()) staged_.files.clear();
    report_ = std::move(report);
}

api::sync_slots_response slot_follower::response() const {
    api::sync_slots_response answer{.copies = plan_.states,
                                    .wants_snapshot = plan_.wants_snapshot,
                                    .idle = !holds_anything(),
                                    .clock_ms = clock_ms()};
    for (auto& [name, state] : answer.copies) {
        const slot_info* slot = report_ ? find_slot(report_->slots, name) : nullptr;
        auto failure = failures_.find(name);
        if (failure == failures_.end() && slot != nullptr && state == copy_state::creating)
            failure = failures_.find(slot->is_logical() && !plan_.from_files.contains(name)
                                         ? seed_name(*slot)
                                         : staged_wal_slot);
        if (failure == failures_.end()) continue;
        state = copy_state::failed;
        answer.failure = failure->second;
    }
    if (report_)
        for (const std::string& name : report_->dropped)
            if (store_.record().owns(name)) answer.not_dropped.insert(name);
    slot_names names = wanted_files();
    const bool outdated = std::ranges::any_of(names, [this](const std::string& name) {
        const slot_info* slot = report_ ? find_slot(report_->slots, name) : nullptr;
        return slot != nullptr &&
               (!evidence_.staged.contains(name) || evidence_.staged.at(name) != slot->restart);
    });
    const bool may_lack_mappings = report_ && report_->wal_end.end != staged_wal_end_ &&
                                   platform::boot_now() - staged_at_ >= restage_interval;
    if (outdated || may_lack_mappings) answer.wants_files = std::move(names);
    return answer;
}

task<result<api::sync_slots_response>> slot_follower::sync(api::sync_slots_request request) {
    const bool loaded = co_await store_.load();
    if (!loaded) co_return error{errc::io, "could not read the record of slot copies"};
    if (request.slots.empty() && request.dropped.empty() && !report_ && !holds_anything())
        co_return response();
    if (request.primary != cluster_.leader() || cluster_.leads() || !cluster_.is_member())
        co_return error{errc::refused, "the sender is not this node's primary"};
    accept(request);
    request.files.clear();
    // No primary has a copy of an excluded slot, so its absence there does not mean it was dropped.
    for (const std::string& name : store_.record().left)
        if (is_excluded(cluster_.state()->settings.slot_exclude, name)) request.lost.insert(name);
    if (!*following_) co_await follow(std::move(request));
    if (report_ && report_->slots.empty() && !holds_anything() && !*following_) {
        report_.reset();
        session_.close();
    }
    co_return response();
}

copy_plan slot_follower::plan_for(const api::sync_slots_request& report,
                                  const server_slots& local) {
    const postgres::observation& seen = server_->last();
    // A rewind may have replaced the slots.
    if (std::exchange(evidence_postmaster_, seen.postmaster) != seen.postmaster) {
        evidence_.readable.clear();
        evidence_.guarded.clear();
        advances_.clear();
    }
    const cluster_state& state = *cluster_.state();
    staged_.wal_segment_size = local.wal_segment_size;
    const std::size_t data_nodes = count_data_nodes(state);
    // One more for staged_wal_slot. A server without logical WAL would refuse to start.
    staged_.capacity =
        local.logical_wal ? local.max_slots - std::min(local.max_slots, data_nodes + 1) : 0;
    // Not the current upstream: a cascading standby falls back to the primary at times.
    const bool cascaded = wished_upstream(state, cluster_.id()) != 0;
    return plan_copies({.primary = report,
                        .local = local,
                        .record = store_.record(),
                        .evidence = evidence_,
                        .enabled = state.settings.slot_failover && cluster_.is_member(),
                        .streaming = seen.core.streaming,
                        .cascaded = cascaded,
                        .fork = state.timelines.empty() ? lsn{} : state.timelines.back().fork,
                        .data_nodes = data_nodes,
                        .retention_bytes = state.settings.slot_retention_bytes});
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
        if (usable) local = co_await session_.read();
        if (cluster_.leads() || cluster_.state() == nullptr) co_return;
        if (!local || !local->in_recovery) {
            plan_ = {};
            co_return;
        }
        plan_ = plan_for(report, *local);
        evidence_.guarded = plan_.guarded;
        std::vector<slot_outcome> lost;
        for (const std::string& name : plan_.newly_lost)
            lost.push_back({name, slot_outcome::kind::lost});
        if (!lost.empty()) events_.record(failover_event(lost));
        const bool recorded = co_await store_.save(plan_.record);
        if (!recorded) break;
        std::vector<slot_action> steps;
        for (const slot_action& step : plan_.actions)
            if (pass < passes_per_report && is_due(step, may_decode) &&
                (attempted.insert(step.slot).second || !failures_.contains(step.slot)))
                steps.push_back(step);
        if (steps.empty()) {
            report_orphans(*local);
            const bool synchronizes = cluster_.is_member() &&
                                      cluster_.state()->settings.slot_failover &&
                                      std::ranges::any_of(report.slots, &slot_info::failover);
            // The list takes effect at the moment of a promotion.
            report.synchronized.erase(postgres::slot_name(cluster_.id()));
            if (synchronizes || plan_.wants_sync_worker)
                co_await store_.set_parameters(*local, report.synchronized,
                                               plan_.wants_sync_worker);
            else
                co_await store_.reset_parameters(*local);
            break;
        }
        decoded = decoded || std::ranges::any_of(steps, is_logical_advance);
        for (slot_action& step : steps) co_await apply(std::move(step));
    }
    std::erase_if(failures_, [this](const auto& failure) {
        return std::ranges::count(plan_.actions, failure.first, &slot_action::slot) == 0;
    });
    std::erase_if(advances_, [this](const auto& each) {
        return !plan_.states.contains(each.first) && !is_helper_slot(each.first);
    });
    session_.leave_database();
    const duration took = platform::boot_now() - begun;
    if (decoded) next_advance_ = begun + std::max(advance_interval, took * advance_duty_divisor);
}

task<void> slot_follower::apply(slot_action step) {
    if (step.what != slot_action::kind::advance) {
        evidence_.readable.erase(step.slot);
        evidence_.guarded.erase(step.slot);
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
        if (is_logical_advance(step)) evidence_.readable.insert(step.slot);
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
    failures_[step.slot] = trouble_of(done.error()).text;
    evidence_.readable.erase(step.slot);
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
    std::vector<host_trouble> found;
    for (const slot_info& slot : local.slots) {
        if (!plan_.orphans.contains(slot.name)) continue;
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
             "slots"});
    }
    // This standby's feedback passes on the last xmin of a member that once streamed from it.
    for (const member& m : cluster_.state()->members) {
        const slot_info* slot = find_slot(local.slots, postgres::slot_name(m.id));
        if (slot != nullptr && slot->holds_xmin && !slot->active && local.feedback &&
            peers_.silence(m.id).value_or(duration::max()) > absent_member_patience)
            found.push_back({fmt::format(R"(slot "{}" on this standby holds back VACUUM on the )"
                                         R"(primary while "{}" is unreachable)",
                                         slot->name, m.name),
                             "Bring the node back or unregister it.", "slots"});
    }
    events_.health.set(orphans_source, std::move(found));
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

// --- restarts and promotions --------------------------------------------------------------------

// Empty: there is none.
task<std::string> slot_follower::restart_risk(std::int64_t replay_bytes_max) {
    std::string sql = fmt::format(restart_risk_sql, replay_bytes_max);
    const auto answer = co_await server_->instance().query_value(std::move(sql), look_limit);
    std::string risk = answer ? *answer : answer.error().message;
    if (!risk.empty())
        events_.log.warning(
            fmt::format("not restarting PostgreSQL to load replication slots: {}", risk));
    co_return risk;
}

// Replay writes the mapping files of a catalog rewrite, and without a logical slot the next
// restartpoint removes them all (CheckPointLogicalRewriteHeap()). They may be newer than the staged
// ones.
task<void> slot_follower::stage_own_mappings() {
    auto read = async::job(postgres::read_slot_files, server_->instance().settings().data_directory,
                           slot_names{});
    const auto mappings = co_await host_.disk.run(std::move(read), look_limit);
    if (!mappings || staged_.files.empty()) co_return;
    for (const auto& [path, bytes] : *mappings)
        if (std::string& staged = staged_.files[path]; staged.size() < bytes.size()) staged = bytes;
}

task<result<api::no_fields>> slot_follower::restart_to_load() {
    const std::string risk = co_await restart_risk(INT64_MAX);
    if (!risk.empty())
        co_return error{errc::refused, fmt::format("the standby cannot be restarted: {}", risk)};
    co_await stage_own_mappings();
    if (server_->last().core.state != server_state::standby || server_->busy() ||
        cluster_.leads() || cluster_.state()->paused)
        co_return error{errc::refused, "the standby cannot be restarted now"};
    events_.record({severity::notice, "restart",
                    "restarting PostgreSQL to load replication slots before the switchover"});
    server_->instance().start_by_restart();
    const auto stopped = co_await server_->instance().stop(postgres::stop_mode::fast, start_limit);
    if (!stopped) co_return stopped.error();
    server_->expect_no_restart();
    co_await server_->observe();
    // Refused if the core has already begun to start it.
    const rejoin_now order;
    static_cast<void>(co_await cluster_.request(order, commit_limit));
    co_return api::no_fields{};
}

task<result<api::final_slots_response>> slot_follower::final_position(
    api::final_slots_request request) {
    const boot_time deadline = platform::boot_now() + former_primary_limit / 2;
    std::optional<wal_position> end;
    for (;;) {
        // A slot stays in `left` until this node follows another primary.
        if (cluster_.leads() || store_.record().left.empty())
            co_return error{errc::refused, "this node is not the former primary"};
        end = co_await final_wal_end(*server_);
        if (end) break;
        if (platform::boot_now() >= deadline)
            co_return error{errc::refused, "PostgreSQL may still be running as a primary"};
        server_->observe_soon();
        co_await cluster_.changes.next(deadline);
    }
    std::function<result<api::final_slots_response>()> read =
        [directory = server_->instance().settings().data_directory, wal_end = *end,
         names = std::move(request.slots)] {
            api::final_slots_response answer{wal_end};
            for (const std::string& name : names)
                if (const auto state = postgres::read_slot_state(directory, name))
                    answer.catalog_xmin[name] = state->catalog_xmin;
            return result<api::final_slots_response>(std::move(answer));
        };
    co_return co_await host_.disk.run(std::move(read), former_primary_limit);
}

// Before the promotion: afterwards a rewind may replace that node's WAL.
task<void> slot_follower::ask_former_primary() {
    if (!report_) co_return;
    const node_id former = report_->primary;
    const auto silence = peers_.silence(former);
    if (!silence || *silence > cluster_.interval() * 2) co_return;
    api::final_slots_request request;
    for (const auto& [name, state] : plan_.states)
        if (state != copy_state::ready) request.slots.insert(name);
    auto answer = co_await peers_.call(former, request, former_primary_limit);
    if (answer) former_ = std::move(*answer);
}

task<result<void>> slot_follower::prepare_promotion() {
    former_.reset();
    if (!report_ || report_->slots.empty()) co_return result<void>{};
    // The former primary's lease is over, so it has stopped serving by now.
    was_synchronized_ = clock_ms() < report_->synchronized_until_ms;
    co_await ask_former_primary();
    const bool loads = std::ranges::any_of(plan_.from_files, [this](const std::string& name) {
        return evidence_.staged.contains(name) &&
               plan_.states.at(name) != copy_state::waiting_for_consumer;
    });
    const std::optional<wal_position> position = server_->last().core.position;
    if (loads) {
        const auto loaded = co_await load_before_promotion();
        if (!loaded) co_return loaded;
    }
    if (position) co_await drop_overtaken_copies(position->end);
    co_return result<void>{};
}

// A consumer that is ahead could use its slot, and skip changes, before finish_promotion() runs.
task<void> slot_follower::drop_overtaken_copies(lsn wal_end) {
    if (!report_) co_return;
    slot_session session(host_);
    const std::string any_database;
    const std::vector<slot_info> slots = report_->slots;
    const boot_time deadline = platform::boot_now() + promotion_advance_limit;
    for (const slot_info& slot : slots) {
        const duration left = deadline - platform::boot_now();
        if (!slot.is_logical() || slot.confirmed <= wal_end ||
            !store_.record().copies.contains(slot.name) || left <= duration::zero())
            continue;
        std::string sql = fmt::format(drop_overtaken_sql, postgres::quote_literal(slot.name),
                                      to_string(slot.confirmed));
        // If this fails, finish_promotion() drops it.
        static_cast<void>(co_await session.query(std::move(sql), any_database, left));
    }
}

task<result<void>> slot_follower::load_before_promotion() {
    postgres::local_server& server = server_->instance();
    const std::string risk = co_await restart_risk(promotion_replay_bytes_max);
    if (!risk.empty()) co_return result<void>{};
    co_await stage_own_mappings();
    // A fast shutdown waits for its restartpoint however long that takes. After this one it has
    // nothing left to write.
    slot_session session(host_);
    const std::string restartpoint = "CHECKPOINT";
    const std::string any_database;
    const auto flushed = co_await session.query(restartpoint, any_database, restartpoint_limit);
    session.close();
    const auto mode = flushed ? postgres::stop_mode::fast : postgres::stop_mode::immediate;
    events_.record({severity::notice, "restart",
                    "restarting PostgreSQL to load replication slots before the promotion"});
    evidence_.staged.clear();  // if this fails, the next attempt promotes without a restart
    const auto stopped = co_await server.stop(mode, start_limit);
    if (!stopped) {
        // The promotion checks that the server is still a running standby.
        events_.log.warning(fmt::format("could not stop PostgreSQL to load replication slots: {}",
                                        stopped.error().message));
        co_return result<void>{};
    }
    const auto started = co_await server.start_as_standby(start_limit);
    if (!started) co_return started;
    co_await advance_loaded_copies();
    co_return result<void>{};
}

// The position in a state file is older than the one that the consumer has confirmed.
task<void> slot_follower::advance_loaded_copies() {
    slot_session session(host_);
    const auto local = co_await session.read();
    if (!local || !report_) co_return;
    const boot_time deadline = platform::boot_now() + promotion_advance_limit;
    const std::vector<slot_info> slots = report_->slots;
    for (const slot_info& slot : slots) {
        const slot_info* copy = find_slot(local->slots, slot.name);
        const duration left = deadline - platform::boot_now();
        if (copy == nullptr || !plan_.from_files.contains(slot.name) || left <= duration::zero())
            continue;
        slot_action step{.what = slot_action::kind::advance,
                         .slot = slot.name,
                         .database = slot.database,
                         .to = std::max(slot.confirmed, copy->confirmed)};
        const auto advanced = co_await session.run(std::move(step), true, left);
        if (advanced) evidence_.readable.insert(slot.name);
    }
}

// Creates the slots for which a seed stood in, and restores the flag that a copy lacks.
task<void> slot_follower::complete_copies(slot_session& session, server_slots local,
                                          promotion_facts& facts) {
    if (!facts.report) co_return;
    const std::vector<slot_info> slots = facts.report->slots;
    for (const slot_info& slot : slots) {
        if (!slot.is_logical() || slot.excluded || slot.confirmed > facts.fork.end) continue;
        const slot_info* copy = find_slot(local.slots, slot.name);
        const slot_info* source = find_source(local, store_.record(), slot);
        // Only a seed: a consumer may be advancing any other slot by now.
        if (copy == nullptr && source != nullptr && is_helper_slot(source->name) &&
            !slot.two_phase) {
            slot_action step{
                slot_action::kind::copy, slot.name, slot.database, source->name, slot.plugin,
                slot.confirmed};
            auto done = co_await session.run(step, false, slot_action_limit);
            if (!done) continue;
            slot_record record = store_.record();
            record.copies.insert(slot.name);
            co_await store_.save(std::move(record));
            step.what = slot_action::kind::advance;
            done = co_await session.run(step, false, slot_action_limit);
            if (done) facts.readable.insert(slot.name);
        } else if (copy == nullptr || copy->failover || !store_.record().owns(slot.name)) {
            continue;
        }
        if (!slot.failover) continue;
        const auto enabled = co_await session.enable_failover(slot);
        if (!enabled)
            events_.log.warning(fmt::format(R"(could not set failover = true for slot "{}": {})",
                                            slot.name, enabled.error().message));
    }
}

task<void> slot_follower::finish_promotion() {
    const bool loaded = co_await store_.load();
    if (!loaded || (store_.record().expected.empty() && !report_)) co_return;
    slot_session session(host_);
    auto local = co_await session.read();
    const timeline_id timeline = server_->last().timeline;
    const cluster_state* state = cluster_.state();
    if (!local || local->in_recovery || state == nullptr || state->last_timeline() != timeline)
        co_return;
    const timeline_id parent = state->timelines.back().parent;
    const bool enabled = state->settings.slot_failover;
    const auto fork =
        co_await host_.disk.run(async::job(postgres::timeline_begin,
                                           server_->instance().settings().data_directory, timeline),
                                look_limit);
    if (!fork && fork.error().code == errc::timed_out) co_return;
    promotion_facts facts{report_,       plan_.states,      evidence_.readable,
                          former_,       was_synchronized_, {parent, fork.value_or(lsn{})},
                          local->version};
    if (!fork) facts.report.reset();  // no position can be compared
    slot_names names = store_.record().expected;
    if (report_) names = expected_slots(*report_);
    const auto is_settled = [&](const slot_info& slot) {
        const slot_info* copy = find_slot(local->slots, slot.name);
        return copy != nullptr && copy->failover == slot.failover;
    };
    if (enabled && report_ && !std::ranges::all_of(report_->slots, is_settled)) {
        co_await complete_copies(session, *local, facts);
        local = co_await session.read();
        if (!local) co_return;
    }
    std::vector<slot_outcome> outcomes;
    slot_record record = store_.record();
    for (const std::string& name : names) {
        const slot_info* copy = find_slot(local->slots, name);
        const bool ours = enabled && (record.owns(name) || (copy != nullptr && copy->synced));
        // drop_overtaken_copies() has dropped it already.
        const slot_info* original = facts.report ? find_slot(facts.report->slots, name) : nullptr;
        if (copy == nullptr && ours && original != nullptr && original->confirmed > facts.fork.end)
            copy = original;
        if (copy != nullptr && original != nullptr && copy->is_logical() &&
            !has_mappings(*facts.report, *local, *original, *copy))
            facts.states[name] = copy_state::waiting_for_consumer;
        slot_outcome outcome = judge_slot(name, copy, ours, facts);
        // The publisher tells the standbys when a slot in `left` has gone.
        (outcome.is == slot_outcome::kind::lost ? record.lost : record.left).insert(name);
        if (outcome.drop) {
            const auto dropped = co_await session.drop_in_use(name);
            outcome.drop = dropped.has_value();
        }
        outcomes.push_back(std::move(outcome));
    }
    if (!outcomes.empty()) events_.record(failover_event(outcomes));
    report_.reset();
    former_.reset();
    was_synchronized_ = false;
    plan_ = {};
    evidence_ = {};
    staged_.files.clear();
    if (!*following_) session_.close();
    events_.health.set(orphans_source, {});
    record.expected.clear();
    co_await store_.save(std::move(record));
}

}  // namespace repld
