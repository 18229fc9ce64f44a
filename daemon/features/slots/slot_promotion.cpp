#include "features/slots/slot_promotion.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "features/slots/hold_plan.hpp"
#include "features/slots/slot_sentry.hpp"
#include "node/limits.hpp"
#include "postgres/server/server_controller.hpp"
#include "postgres/server/server_files.hpp"

namespace repld {

namespace {

using namespace std::chrono_literals;

// Clients wait for these.
constexpr duration restartpoint_limit = 5s;
constexpr duration promotion_stop_limit = 10s;  // there is no primary meanwhile
constexpr duration former_primary_limit = 1s;
constexpr duration promotion_advance_limit = 2s;
// A restart replays the WAL since the last restartpoint. Beyond this, availability comes first.
constexpr std::int64_t promotion_replay_bytes_max = std::int64_t{1} << 30U;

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
WHERE slot_name = {} AND slot_type = 'logical' AND NOT active AND pg_is_in_recovery()
  AND current_setting('restore_command') = ''
  AND '{}' > greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()))";

// Clients are connected already, and may have created the slot again or begun to read it.
constexpr const char* drop_synced_sql = R"(
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
WHERE slot_name = {} AND synced AND NOT active)";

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

bool is_same_segment(lsn a, lsn b, const postgres::observation& seen) {
    return seen.wal_segment_size != 0 &&
           a.value / seen.wal_segment_size == b.value / seen.wal_segment_size;
}

// See promotion_facts::unserved_before.
lsn unserved_before(const cluster_state& state, const postgres::observation& seen) {
    if (state.timelines.size() < 2 || !seen.has_archiving()) return {};
    const lsn earlier = (state.timelines.end() - 2)->fork;
    return is_same_segment(earlier, state.timelines.back().fork, seen) ? earlier : lsn{};
}

}  // namespace

void slot_promotion::add_commands(command_table& table) {
    table.add<api::load_slots_request>(
        [this](const api::load_slots_request&,
               const request_context& context) -> task<result<api::no_fields>> {
            const bool from_leader = co_await cluster_.is_leader(context.from);
            if (!from_leader)
                co_return error{errc::refused, "the sender is not this node's primary"};
            co_return co_await restart_to_load();
        });
    table.add<api::final_slots_request>(&slot_promotion::final_position, this);
}

// From the answer to restart_risk_sql. Empty: there is none.
std::string slot_promotion::restart_risk(const result<std::string>& answer) {
    std::string risk = answer ? *answer : answer.error().message;
    if (!risk.empty())
        events_.log.warning(
            fmt::format("not restarting PostgreSQL to load replication slots: {}", risk));
    return risk;
}

// Replay writes the mapping files of a catalog rewrite, and without a logical slot the next
// restartpoint removes them all (CheckPointLogicalRewriteHeap()). They may be newer than the staged
// ones.
task<void> slot_promotion::stage_own_mappings() {
    auto read = async::job(postgres::read_slot_files, server_->instance().settings().data_directory,
                           slot_names{});
    const auto mappings = co_await host_.disk.run(std::move(read), look_limit);
    if (!mappings || copies_.staged.files.empty()) co_return;
    for (const auto& [path, bytes] : *mappings)
        if (std::string& staged = copies_.staged.files[path]; staged.size() < bytes.size())
            staged += bytes.substr(staged.size());
}

task<result<api::no_fields>> slot_promotion::restart_to_load() {
    std::string sql = fmt::format(restart_risk_sql, INT64_MAX);
    const auto answer = co_await server_->instance().query_value(std::move(sql), look_limit);
    const std::string risk = restart_risk(answer);
    if (!risk.empty())
        co_return error{errc::refused, fmt::format("the standby cannot be restarted: {}", risk)};
    co_await stage_own_mappings();
    co_await announce_restart();
    result<void> stopped;
    if (server_->last().core.state != server_state::standby || !server_->doing().empty() ||
        cluster_.leads() || cluster_.state()->paused) {
        stopped = error{errc::refused, "the standby cannot be restarted now"};
    } else {
        events_.record({severity::notice, "restart",
                        "restarting PostgreSQL to load replication slots before the switchover"});
        stopped = co_await server_->stop(postgres::stop_mode::fast, start_limit, true);
    }
    if (!stopped) {
        cancel_restart();
        co_return stopped.error();
    }
    // Nobody waits for the reply: the caller watches the server come up.
    cluster_.feed(operator_request{0, change_server{change_server::kind::start_standby}});
    co_return api::no_fields{};
}

task<result<api::final_slots_response>> slot_promotion::final_position(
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
task<void> slot_promotion::ask_former_primary() {
    if (!copies_.report) co_return;
    const node_id former = copies_.report->primary;
    const auto silence = peers_.silence(former);
    if (!silence || *silence > cluster_.interval() * 2) co_return;
    api::final_slots_request request;
    for (const auto& [name, state] : copies_.plan.states)
        if (state != copy_state::ready) request.slots.insert(name);
    auto answer = co_await peers_.call(former, request, former_primary_limit);
    if (answer) former_ = std::move(*answer);
}

// A former primary still has its consumers' slots. If it is promoted before any successor has
// reported on them, nobody knows what the consumers have read meanwhile.
task<void> slot_promotion::expect_left_slots() {
    const bool loaded = co_await store_.load();
    const std::optional<wal_position> own = server_->last().core.position;
    if (!loaded || !own || cluster_.state() == nullptr) co_return;
    slot_record record = store_.record();
    const auto is_successors = [&](const timeline_entry& each) {
        return each.timeline >= own->timeline && each.by.node != cluster_.id();
    };
    if (!record.expected.empty() || record.left.empty() ||
        std::ranges::none_of(cluster_.state()->timelines, is_successors))
        co_return;
    for (const std::string& name : record.left)
        if (!is_excluded(cluster_.state()->settings.slot_exclude, name))
            record.expected.insert(name);
    for (const std::string& name : record.left) record.expected.erase(held_name(name));
    co_await store_.save(std::move(record));
}

task<result<void>> slot_promotion::prepare_promotion(postgres::server_controller& server) {
    former_.reset();
    received_ = {};
    absent_.clear();
    if (!copies_.report) co_await expect_left_slots();
    if (copies_.report && !copies_.report->slots.empty()) {
        const auto prepared = co_await prepare_copies(server);
        if (!prepared) co_return prepared;
    }
    co_await shut_out_consumers();
    co_return result<void>{};
}

task<result<void>> slot_promotion::prepare_copies(postgres::server_controller& server) {
    // A node that was elected since may have served the consumers without sending a report.
    const bool is_last_report =
        std::ranges::none_of(cluster_.state()->timelines, [this](const timeline_entry& each) {
            return each.timeline > copies_.report->wal_end.timeline &&
                   each.by.node != cluster_.id();
        });
    // The former primary's lease is over, so it has stopped serving by now.
    was_synchronized_ = is_last_report && monotonic_ms() < copies_.report->synchronized_until_ms;
    if (is_last_report) co_await ask_former_primary();
    const bool loads =
        std::ranges::any_of(copies_.plan.from_files, [this](const std::string& name) {
            return copies_.evidence.staged.contains(name) &&
                   copies_.plan.states.at(name) != copy_state::waiting_for_consumer;
        });
    const std::optional<wal_position> position = server_->last().core.position;
    if (position) received_ = position->end;
    if (loads) {
        const auto loaded = co_await load_before_promotion(server);
        if (!loaded) co_return loaded;
    }
    if (position) co_await drop_overtaken_copies(position->end);
    co_return result<void>{};
}

promotion_facts slot_promotion::facts_at(wal_position fork, int version) const {
    return {copies_.report, copies_.plan.states, copies_.evidence.readable,
            former_,        was_synchronized_,   fork,
            version};
}

// A consumer that connects first would skip changes, or create a missing slot at the present.
task<void> slot_promotion::shut_out_consumers() {
    const slot_record record = store_.record();
    slot_names names = still_held(record);
    // A primary that is promoted again has its own slots.
    const bool judges = (copies_.report || !record.expected.empty()) && !record.logical.empty() &&
                        cluster_.state()->settings.slot_hold;
    if (!judges && names.empty()) co_return;
    slot_session session(host_);
    const auto local = co_await session.read();
    if (!local) co_return;
    const wal_position end = server_->last().core.position.value_or(wal_position{});
    promotion_facts facts = facts_at(end, local->version);
    for (const std::string& name : record.logical) {
        if (!judges || is_held_copy(record, name)) continue;
        const slot_info* const copy = find_slot(local->slots, name);
        if (copy == nullptr || copy->temporary || !copy->is_logical()) absent_.insert(name);
        if (absent_.contains(name) || outcome_of(name, *local, facts).may_skip) names.insert(name);
    }
    if (!names.empty()) co_await holder_.prepare(session, *local, std::move(names));
}

// A consumer that is ahead could use its slot, and skip changes, before finish_promotion() runs.
task<void> slot_promotion::drop_overtaken_copies(lsn wal_end) {
    if (!copies_.report) co_return;
    slot_session session(host_);
    const std::string any_database;
    const std::vector<slot_info> slots = copies_.report->slots;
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

task<result<void>> slot_promotion::load_before_promotion(postgres::server_controller& server) {
    std::string sql = fmt::format(restart_risk_sql, promotion_replay_bytes_max);
    const auto answer =
        co_await server.failover_query(std::move(sql), look_limit, postgres::disk_wait::possible);
    if (!restart_risk(answer).empty()) co_return result<void>{};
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
    copies_.evidence.staged.clear();  // if this fails, the next attempt promotes without a restart
    const auto stopped = co_await server.stop(mode, promotion_stop_limit);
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
task<void> slot_promotion::advance_loaded_copies() {
    slot_session session(host_);
    const auto local = co_await session.read();
    if (!local || !copies_.report) co_return;
    const boot_time deadline = platform::boot_now() + promotion_advance_limit;
    const std::vector<slot_info> slots = copies_.report->slots;
    for (const slot_info& slot : slots) {
        const slot_info* copy = find_slot(local->slots, slot.name);
        const duration left = deadline - platform::boot_now();
        if (copy == nullptr || !copies_.plan.from_files.contains(slot.name) ||
            left <= duration::zero())
            continue;
        slot_action step{.what = slot_action::kind::advance,
                         .slot = slot.name,
                         .database = slot.database,
                         .to = std::max(slot.confirmed, copy->confirmed)};
        const auto advanced = co_await session.run(std::move(step), true, left);
        if (advanced) copies_.evidence.readable.insert(slot.name);
    }
}

// Creates the slots for which a seed stood in, and restores the flag that a copy lacks.
task<void> slot_promotion::complete_copies(slot_session& session, server_slots local,
                                           promotion_facts& facts) {
    if (!facts.report) co_return;
    const std::vector<slot_info> slots = facts.report->slots;
    for (const slot_info& slot : slots) {
        if (!slot.is_logical() || slot.excluded || slot.confirmed > facts.fork.end) continue;
        const slot_info* copy = find_slot(local.slots, slot.name);
        const slot_info* source = find_source(local, store_.record(), slot);
        // Only a seed: a consumer may be advancing any other slot by now.
        const bool is_missing =
            copy == nullptr || (!copy->is_logical() && absent_.contains(slot.name));
        if (is_missing && source != nullptr && is_helper_slot(source->name) && !slot.two_phase) {
            std::string sql = fmt::format(
                "SELECT pg_copy_logical_replication_slot({}, {}, false, {})",
                postgres::quote_literal(source->name), postgres::quote_literal(slot.name),
                postgres::quote_literal(slot.plugin));
            auto done = co_await replace_slot(session, slot.name, std::move(sql), slot.database);
            if (!done) continue;
            absent_.erase(slot.name);
            slot_record record = store_.record();
            record.copies.insert(slot.name);
            co_await store_.save(std::move(record));
            const slot_action step{.what = slot_action::kind::advance,
                                   .slot = slot.name,
                                   .database = slot.database,
                                   .to = slot.confirmed};
            done = co_await session.run(step, false, slot_action_limit);
            if (done) facts.readable.insert(slot.name);
        } else if (copy == nullptr || absent_.contains(slot.name) || copy->failover ||
                   !store_.record().owns(slot.name)) {
            continue;
        }
        if (!slot.failover) continue;
        // One that is held gets it at its release.
        if (!is_missing && cluster_.state()->settings.slot_hold &&
            (outcome_of(slot.name, local, facts).may_skip ||
             still_held(store_.record()).contains(slot.name)))
            continue;
        static_cast<void>(co_await vacate_slot(session, slot.name));
        const auto enabled = co_await session.enable_failover(slot);
        if (!enabled)
            events_.log.warning(fmt::format(R"(could not set failover = true for slot "{}": {})",
                                            slot.name, enabled.error().message));
    }
}

// Until the fork's segment is archived, a restore ends on the old timeline, perhaps in discarded
// WAL. Also, with archiving a promotion renames the last segment of the old timeline to .partial. A
// walsender reads the end of the timeline before that from the same file (WalSndSegmentOpen() in
// walsender.c), so a client that has missed two promotions in one segment could not resume.
task<void> slot_promotion::leave_fork_segment() {
    constexpr duration failover_ends_within = 2s;
    const postgres::observation& seen = server_->last();
    const cluster_state& state = *cluster_.state();
    if (state.timelines.size() < 2 || !seen.has_archiving()) co_return;
    const lsn fork = state.timelines.back().fork;
    if (!is_same_segment(fork, seen.wal_end, seen)) co_return;
    const duration leading_for = cluster_.view().leading_for;
    if (leading_for < failover_ends_within) co_return;
    // Standbys get time to follow: the rest of the segment counts against max_lag, and one that is
    // stuck at a torn record crashes if the primary passes that. A rewind or a clone may need the
    // segment in the archive.
    const bool is_patient = leading_for < 1min;
    const timeline_entry& previous = *(state.timelines.end() - 2);
    for (const member& m : state.members) {
        const node_status* const status = peers_.is_linked(m.id) ? peers_.status(m.id) : nullptr;
        if (!is_patient || status == nullptr || m.role != node_role::data || m.id == cluster_.id())
            continue;
        // It has missed both promotions, and needs this segment in the archive. WAL beyond the
        // earlier fork may be a torn record.
        if (status->timeline != 0 && status->timeline < previous.timeline &&
            unserved_before(state, seen).valid() && status->receive.valid() &&
            status->receive <= previous.fork)
            continue;
        const bool runs =
            status->state == node_status::running || status->state == node_status::starting;
        if (runs && status->replay <= fork) co_return;
    }
    // The observation may be older than the switch.
    const lsn end{(fork.value / seen.wal_segment_size + 1) * seen.wal_segment_size};
    const std::string sql = fmt::format(
        "SELECT pg_switch_wal() WHERE pg_current_wal_insert_lsn() < '{}'", to_string(end));
    slot_session session(host_);
    const std::string any_database;
    // If it fails, the next round tries again.
    static_cast<void>(co_await session.query(sql, any_database, look_limit));
}

slot_outcome slot_promotion::outcome_of(const std::string& name, const server_slots& local,
                                        promotion_facts& facts) const {
    const slot_record& record = store_.record();
    const slot_info* copy = find_slot(local.slots, name);
    const bool ours = cluster_.state()->settings.slot_failover &&
                      (record.owns(name) || (copy != nullptr && copy->synced));
    // That is a placeholder, or a slot that the consumer has just created.
    if (absent_.contains(name) ||
        (copy != nullptr && !copy->is_logical() && record.logical.contains(name)))
        copy = nullptr;
    // drop_overtaken_copies() has dropped it already.
    const slot_info* original = facts.report ? find_slot(facts.report->slots, name) : nullptr;
    if (copy == nullptr && ours && original != nullptr && original->confirmed > facts.fork.end)
        copy = original;
    if (copy != nullptr && original != nullptr && copy->is_logical() &&
        !has_mappings(*facts.report, local, *original, *copy))
        facts.states[name] = copy_state::waiting_for_consumer;
    return judge_slot(name, copy, ours, facts);
}

// Judges each slot, locks out the consumers that may skip changes, and reports that.
task<void> slot_promotion::hand_over(slot_session& session, server_slots local,
                                     promotion_facts facts, lsn fork) {
    slot_record record = store_.record();
    for (const std::string& name : still_held(record)) {
        api::slot_risk& risk = record.at_risk[name];
        risk.in_place = true;
        // This node has kept the slot that an earlier failover had lost.
        const slot_info* const slot = find_slot(local.slots, name);
        if (slot != nullptr && slot->is_logical() && !record.logical.contains(name))
            risk.lost = false;
    }
    std::vector<slot_outcome> outcomes;
    for (const std::string& name :
         copies_.report ? expected_slots(*copies_.report) : record.expected) {
        outcomes.push_back(outcome_of(name, local, facts));
        // The publisher tells the standbys when a slot in `left` has gone.
        (outcomes.back().is == slot_outcome::kind::lost ? record.lost : record.left).insert(name);
        record.dropped.erase(name);  // of an earlier slot with this name
    }
    if (facts.report)
        for (const std::string& name : facts.report->invalid)
            outcomes.push_back({name, slot_outcome::kind::lost});
    for (const slot_outcome& outcome : outcomes)
        if (outcome.may_skip || record.logical.contains(outcome.slot))
            add_risk(record, outcome, fork, cluster_.state()->settings.slot_hold);
    const slot_names held = still_held(record);
    co_await store_.save(std::move(record));
    for (slot_outcome& outcome : outcomes) {
        if (!outcome.drop) continue;
        const slot_info* const slot = find_slot(local.slots, outcome.slot);
        result<void> dropped;
        if (!held.contains(outcome.slot))
            dropped = co_await session.drop_in_use(outcome.slot);
        else if (slot != nullptr && slot->is_logical())
            dropped = co_await lock_out(session, outcome.slot);
        outcome.drop = dropped.has_value();
    }
    co_await holder_.enforce();
    if (!outcomes.empty()) events_.record(failover_event(outcomes));
}

// A primary that is promoted again after a crash has its own slots, and no copies to judge. But the
// new timeline can still strand a physical consumer, for example one that has part of a torn
// record.
void slot_promotion::judge_own_slots() {
    const postgres::observation& seen = server_->last();
    const cluster_state* const state = cluster_.state();
    if (state == nullptr || state->timelines.size() < 2 ||
        (state->timelines.end() - 2)->by.node != cluster_.id() ||
        state->last_timeline() != seen.timeline || cluster_.view().leading_for < time_to_resume ||
        std::exchange(judged_timeline_, seen.timeline) == seen.timeline)
        return;
    std::vector<slot_outcome> outcomes;
    for (const postgres::slot_facts& slot : seen.slots)
        if (slot.physical && !slot.active && !is_repld_slot(slot.name) && slot.restart.valid() &&
            slot.restart <= state->timelines.back().fork)
            outcomes.push_back({slot.name, slot_outcome::kind::absent});
    if (!outcomes.empty()) events_.record(failover_event(outcomes));
}

// They have just become ordinary slots, which would retain WAL for a consumer that is gone.
task<void> slot_promotion::drop_obsolete_copies(slot_session& session, const server_slots& local) {
    for (const slot_info& copy : local.slots) {
        if (!copies_.report || !is_obsolete_synced_copy(copy, *copies_.report)) continue;
        std::string sql = fmt::format(drop_synced_sql, postgres::quote_literal(copy.name));
        const auto dropped = co_await session.query(std::move(sql), "", look_limit);
        if (dropped && dropped->empty()) continue;
        std::string text =
            fmt::format(R"({} replication slot "{}", which the former primary no longer had{})",
                        dropped ? "dropped" : "could not drop", copy.name,
                        dropped ? "" : ": " + dropped.error().message);
        events_.record(
            {dropped ? severity::info : severity::warning, "slot_dropped", std::move(text)});
    }
}

task<void> slot_promotion::finish_promotion() {
    const bool loaded = co_await store_.load();
    if (!loaded) co_return;
    if (store_.record().expected.empty() && !copies_.report) co_return judge_own_slots();
    slot_session session(host_);
    auto local = co_await session.read();
    const timeline_id timeline = server_->last().timeline;
    const cluster_state* state = cluster_.state();
    if (!local || local->in_recovery || state == nullptr || state->last_timeline() != timeline)
        co_return;
    const timeline_id parent = state->timelines.back().parent;
    const bool enabled = state->settings.slot_failover;
    const lsn recorded_fork = state->timelines.back().fork;
    const lsn earlier_fork = unserved_before(*state, server_->last());
    const auto fork =
        co_await host_.disk.run(async::job(postgres::timeline_begin,
                                           server_->instance().settings().data_directory, timeline),
                                look_limit);
    if (!fork && fork.error().code == errc::timed_out) co_return;
    promotion_facts facts = facts_at({parent, fork.value_or(lsn{})}, local->version);
    facts.unserved_before = earlier_fork;
    facts.ends_at_boundary =
        is_segment_boundary(facts.fork.end, server_->last().wal_segment_size) ||
        (received_ > facts.fork.end &&
         !is_same_segment(received_, facts.fork.end, server_->last()));
    if (!fork) facts.report.reset();  // no position can be compared
    const auto is_settled = [&](const slot_info& slot) {
        const slot_info* copy = find_slot(local->slots, slot.name);
        return copy != nullptr && copy->failover == slot.failover && !absent_.contains(slot.name);
    };
    if (enabled && copies_.report && !std::ranges::all_of(copies_.report->slots, is_settled)) {
        co_await complete_copies(session, *local, facts);
        local = co_await session.read();
        if (!local) co_return;
    }
    co_await hand_over(session, *local, std::move(facts), fork.value_or(recorded_fork));
    if (enabled) co_await drop_obsolete_copies(session, *local);
    judged_timeline_ = timeline;
    former_.reset();
    absent_.clear();
    was_synchronized_ = false;
    follower_.forget();
    slot_record record = store_.record();
    record.expected.clear();
    co_await store_.save(std::move(record));
}

}  // namespace repld
