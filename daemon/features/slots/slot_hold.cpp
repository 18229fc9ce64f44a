#include "features/slots/slot_hold.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "async/delay.hpp"
#include "features/slots/hold_plan.hpp"
#include "features/slots/slot_sentry.hpp"
#include "node/limits.hpp"

namespace repld {

namespace {

const activity slot_holding{cause_id::slots, "lock out the consumers that may skip changes",
                            "Stop the consumers that \"replctl cluster slots\" names."};

// Argument: the slot's name as a literal.
constexpr const char* placeholder_sql =
    "SELECT pg_create_physical_replication_slot({0}) WHERE NOT EXISTS (SELECT FROM "
    "pg_replication_slots WHERE slot_name = {0})";

std::string copy_slot_sql(const std::string& from, const std::string& to) {
    return fmt::format("SELECT pg_copy_logical_replication_slot({}, {})",
                       postgres::quote_literal(from), postgres::quote_literal(to));
}

task<result<postgres::row_set>> reserve_name(slot_session& session, const std::string& name) {
    return session.query(fmt::format(placeholder_sql, postgres::quote_literal(name)), "",
                         look_limit);
}

std::string resynchronize_hint(const std::string& name) {
    return fmt::format(
        "Run SELECT pg_drop_replication_slot('{}') on the primary, and resynchronize "
        "the consumer.",
        name);
}

// Any of these steps may have been done, by an earlier attempt or by hand.
task<result<void>> release_slot(slot_session& session, std::string name, api::slot_risk risk) {
    const auto local = co_await session.read();
    if (!local) co_return local.error();
    const slot_info* const held = risk.no_copy ? nullptr : find_slot(local->slots, held_name(name));
    const slot_info* const present = find_slot(local->slots, name);
    const bool is_locked = present != nullptr && !present->is_logical();
    if (is_locked && (held == nullptr || held->invalid))
        co_return error{errc::refused,
                        fmt::format(R"(the consumer of slot "{}" cannot resume)", name),
                        "Its position is no longer kept.", resynchronize_hint(name)};
    if (is_locked || (present == nullptr && held != nullptr && !held->invalid)) {
        std::string sql = copy_slot_sql(held->name, name);
        const auto restored = co_await replace_slot(session, name, std::move(sql), held->database);
        if (!restored) {
            static_cast<void>(co_await lock_out(session, name));
            co_return restored.error();
        }
    }
    if (held != nullptr) {
        const auto dropped = co_await session.drop_in_use(held->name);
        if (!dropped) co_return dropped;
    }
    const auto vacated = co_await vacate_slot(session, name);
    if (!vacated || !risk.failover || present == nullptr || is_locked || present->failover)
        co_return vacated;
    co_return co_await session.enable_failover(*present);
}

// What the primary has of a consumer's slot.
struct hold_state {
    bool has_placeholder = false;
    bool has_copy = false;
    bool is_occupied = false;
};

diagnostic risk_warning(const std::string& name, const api::slot_risk& risk, hold_state is) {
    std::string text =
        risk.lost ? fmt::format(R"(slot "{}" was lost in the failover at {}, and a new one would )"
                                "skip changes without an error",
                                name, to_string(risk.fork))
                  : fmt::format(R"(the consumer of slot "{}" may be ahead since the failover at )"
                                "{}, and then skips changes without an error",
                                name, to_string(risk.fork));
    const std::string command = fmt::format(R"("replctl cluster slots --acknowledge {}")", name);
    const std::string if_wrong =
        fmt::format("If the consumer's position is {}beyond {}",
                    risk.starts.valid() ? fmt::format("before {} or ", to_string(risk.starts)) : "",
                    to_string(risk.fork));
    std::string hint;
    if (is.has_placeholder && is.has_copy) {
        text +=
            fmt::format(R"(; it is locked out, and slot "{}" retains its WAL)", held_name(name));
        hint = fmt::format("{}, resynchronize it. Then run {}.", if_wrong, command);
    } else if (is.has_placeholder) {
        text += "; the consumer cannot resume";
        hint = fmt::format(R"({} Until then, "cluster slots --acknowledge {}" is refused.)",
                           resynchronize_hint(name), name);
    } else if (risk.lost) {
        hint = fmt::format("Stop the consumer, run {}, and resynchronize it.", command);
    } else if (is.is_occupied) {
        text += "; it is locked out, and its slot retains its WAL";
        hint = fmt::format("{}, stop it now and resynchronize it afterwards. Run {}.", if_wrong,
                           command);
    } else {
        hint = fmt::format(
            "Compare the consumer's data with the primary's, or resynchronize it. Then run {}.",
            command);
    }
    return {std::move(text), std::move(hint), cause_id::slots};
}

task<result<void>> swap_slot(slot_session& session, slot_info slot) {
    std::string sql = copy_slot_sql(slot.name, held_name(slot.name));
    const auto copied = co_await session.query(std::move(sql), slot.database, slot_action_limit);
    if (!copied) co_return copied.error();
    co_return co_await lock_out(session, slot.name);
}

}  // namespace

// PostgreSQL cannot do that atomically, so a consumer that creates a missing slot may take the name
// in between. That creation waits for the transaction that is open here, and is cancelled before it
// can deliver anything.
task<result<void>> replace_slot(slot_session& session, std::string name, std::string create_sql,
                                std::string database) {
    constexpr duration retry_interval = std::chrono::milliseconds(2);
    constexpr std::string_view duplicate_object = "42710";
    constexpr std::string_view object_in_use = "55006";
    slot_session barrier(session.host());
    const std::string begin_sql =
        "BEGIN; SET LOCAL idle_in_transaction_session_timeout = '1min'; SELECT "
        "pg_current_xact_id()";
    // If this fails, the consumer is merely not delayed.
    static_cast<void>(co_await barrier.query(begin_sql, database, look_limit));
    const std::string sql = fmt::format(
        "SELECT pg_terminate_backend(active_pid) {0} AND active; "
        "SELECT pg_drop_replication_slot(slot_name) {0} AND NOT active; {1}",
        "FROM pg_replication_slots WHERE slot_name = " + postgres::quote_literal(name), create_sql);
    const boot_time deadline = platform::boot_now() + slot_action_limit;
    for (;;) {
        const auto replaced = co_await session.query(sql, database, slot_action_limit);
        if (replaced) co_return result<void>{};
        const std::string& sqlstate = replaced.error().sqlstate;
        if ((sqlstate != duplicate_object && sqlstate != object_in_use) ||
            platform::boot_now() >= deadline)
            co_return replaced.error();
        co_await async::delay(retry_interval);
    }
}

task<result<void>> lock_out(slot_session& session, const std::string& name) {
    const std::string any_database;
    return replace_slot(session, name,
                        fmt::format("SELECT pg_create_physical_replication_slot({})",
                                    postgres::quote_literal(name)),
                        any_database);
}

void slot_holder::add_commands(command_table& table) {
    table.add<api::acknowledge_slots_request>(&slot_holder::acknowledge, this);
}

task<void> slot_holder::prepare(slot_session& session, server_slots local, slot_names names) {
    slot_names present;
    slot_names free;
    for (const std::string& name : names) {
        const slot_info* const slot = find_slot(local.slots, name);
        if (slot == nullptr)
            free.insert(name);
        else if (slot->is_logical() && !slot->invalid && !slot->temporary)
            present.insert(name);
    }
    // What fails here, enforce() does after the promotion.
    may_have_sentries_ = true;
    static_cast<void>(co_await occupy_slots(session, std::move(present)));
    slot_record record = store_.record();
    record.copies.insert(free.begin(), free.end());
    const bool saved = co_await store_.save(std::move(record));
    if (!saved) co_return;
    for (const std::string& name : free) static_cast<void>(co_await reserve_name(session, name));
}

task<void> slot_holder::enforce() {
    const slot_record& record = store_.record();
    const bool has_work =
        (may_have_sentries_ && !(record.logical.empty() && record.at_risk.empty())) ||
        std::ranges::any_of(record.at_risk, [](const auto& each) { return each.second.in_place; });
    if (!has_work) node_.events.health.clear(slot_holding);
    if (!has_work || *changing_) co_return;
    {
        const busy_scope busy(changing_);
        slot_session session(node_.host);
        const auto done = co_await enforce_in(session);
        node_.events.health.report(slot_holding, done);
    }
    node_.cluster.changes.notify();
}

task<result<void>> slot_holder::enforce_in(slot_session& session) {
    const auto local = co_await session.read();
    if (!local) co_return local.error();
    if (local->in_recovery) co_return result<void>{};
    hold_plan plan = plan_holds(store_.record(), *local);
    may_have_sentries_ = true;
    const auto occupied = co_await occupy_slots(session, plan.occupy);
    if (!occupied) co_return occupied.error();
    occupied_ = *occupied;
    // If this node is replaced before its next survey, it still has to drop these slots.
    slot_record record = store_.record();
    record.left.insert(plan.reserve.begin(), plan.reserve.end());
    for (const std::string& name : plan.swap) {
        record.left.insert(held_name(name));
        record.at_risk[name].no_copy = false;
    }
    const bool saved = co_await store_.save(std::move(record));
    if (!saved) plan.swap.clear();
    result<void> done;
    for (const std::string& name : plan.reserve) {
        const auto reserved = co_await reserve_name(session, name);
        if (!reserved) done = reserved.error();
        if (reserved && !reserved->empty()) plan.settled.insert(name);
    }
    for (const std::string& name : plan.swap) {
        const auto swapped = co_await swap_slot(session, *find_slot(local->slots, name));
        if (swapped)
            plan.settled.insert(name);
        else
            done = swapped.error();
    }
    record = store_.record();
    for (const std::string& name : plan.settled) {
        record.at_risk[name].in_place = false;
        plan.occupy.erase(name);
    }
    co_await store_.save(std::move(record));
    if (!plan.settled.empty()) co_await node_.server->observe();  // for the warning
    const auto vacated = co_await vacate_other_slots(session, plan.occupy);
    if (!vacated) co_return vacated;
    may_have_sentries_ = !plan.occupy.empty();
    co_return done;
}

task<void> slot_holder::stand_down() {
    node_.events.health.clear(slot_holding);
    const slot_record& record = store_.record();
    if (!may_have_sentries_ || (record.logical.empty() && record.at_risk.empty()) ||
        node_.server->last().core.state != server_state::standby)
        co_return;
    slot_session session(node_.host);
    // The node may have been elected since.
    const auto local = co_await session.read();
    if (!local || !local->in_recovery || node_.cluster.leads()) co_return;
    const slot_names none;
    const auto vacated = co_await vacate_other_slots(session, none);
    if (vacated && !node_.cluster.leads()) may_have_sentries_ = false;
}

void slot_holder::warn() const {
    std::vector<diagnostic> found;
    const auto has_slot = [this](const std::string& name, bool physical) {
        return std::ranges::any_of(node_.server->last().slots, [&](const auto& slot) {
            return slot.name == name && slot.physical == physical && slot.wal_status != "lost";
        });
    };
    for (const auto& [name, risk] : store_.record().at_risk) {
        if (!node_.cluster.leads()) break;
        const hold_state is{.has_placeholder = risk.held && has_slot(name, true),
                            .has_copy = !risk.no_copy && has_slot(held_name(name), false),
                            .is_occupied = risk.in_place && occupied_.contains(name)};
        found.push_back(risk_warning(name, risk, is));
    }
    node_.events.health.set("slot consumers", std::move(found));
}

task<result<api::acknowledge_slots_response>> slot_holder::acknowledge(
    api::acknowledge_slots_request request, const request_context& call) {
    const bool loaded = co_await store_.load();
    const auto is_idle = [this] { return !*changing_; };
    co_await node_.cluster.changes.until(is_idle, platform::boot_now() + look_limit);
    if (!loaded || *changing_ || !store_.record().expected.empty() ||
        !node_.cluster.view().writable)
        co_return error{errc::unreachable, "the primary is not ready", "", "Try again."};
    for (const std::string& name : request.slots)
        if (!store_.record().at_risk.contains(name))
            co_return error{errc::refused,
                            fmt::format(R"(slot "{}" needs no acknowledgement)", name), "",
                            R"("replctl cluster show" names the slots that do.)"};
    const busy_scope busy(changing_);
    slot_session session(node_.host);
    for (const std::string& name : request.slots) {
        const auto risk = store_.record().at_risk.find(name);
        if (risk != store_.record().at_risk.end() && risk->second.held) {
            const auto released = co_await release_slot(session, name, risk->second);
            if (!released) co_return released.error();
        }
        slot_record record = store_.record();
        record.at_risk.erase(name);
        const bool saved = co_await store_.save(std::move(record));
        if (!saved) co_return error{errc::io, "could not record the acknowledgement"};
        node_.events.record(
            {severity::notice, "slot_acknowledged",
             fmt::format(R"({} acknowledged that the consumer of slot "{}" may have been ahead)",
                         call.by, name)});
    }
    warn();
    co_return api::acknowledge_slots_response{std::move(request.slots)};
}

}  // namespace repld
