#include "features/slots/slot_hold.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "async/delay.hpp"
#include "node/limits.hpp"

namespace repld {

namespace {

constexpr const char* copy_if_missing_sql =
    "SELECT pg_copy_logical_replication_slot({0}, {1}) WHERE NOT EXISTS (SELECT FROM "
    "pg_replication_slots WHERE slot_name = {1})";

std::string copy_slot_sql(const std::string& from, const std::string& to) {
    return fmt::format(copy_if_missing_sql, postgres::quote_literal(from),
                       postgres::quote_literal(to));
}

std::string resynchronize_hint(const std::string& name) {
    return fmt::format(
        "Run SELECT pg_drop_replication_slot('{}') on the primary, and resynchronize "
        "the consumer.",
        name);
}

// Gives a slot's name to the slot that `create_sql` makes. PostgreSQL cannot do that atomically, so
// a consumer that creates a missing slot may take the name in between. That creation waits for the
// transaction that is open here, and is cancelled before it can deliver anything.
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

// Any of these steps may have been done, by an earlier attempt or by hand.
task<result<void>> release_slot(slot_session& session, std::string name) {
    const auto local = co_await session.read();
    if (!local) co_return local.error();
    const slot_info* const held = find_slot(local->slots, held_name(name));
    const slot_info* const present = find_slot(local->slots, name);
    const bool is_locked = present != nullptr && !present->is_logical();
    if (is_locked && (held == nullptr || held->invalid))
        co_return error{errc::refused,
                        fmt::format(R"(the consumer of slot "{}" cannot resume)", name),
                        "Its position is no longer kept.", resynchronize_hint(name)};
    if (is_locked || (present == nullptr && held != nullptr && !held->invalid)) {
        std::string sql =
            fmt::format("SELECT pg_copy_logical_replication_slot({}, {})",
                        postgres::quote_literal(held->name), postgres::quote_literal(name));
        const auto restored = co_await replace_slot(session, name, std::move(sql), held->database);
        if (!restored) {
            static_cast<void>(co_await lock_out(session, name));
            co_return restored.error();
        }
    }
    co_return co_await session.drop_in_use(held_name(name));
}

}  // namespace

task<void> copy_at_promotion(node_services node, std::string database,
                             std::map<std::string, std::string> names) {
    constexpr duration poll_interval = std::chrono::milliseconds(2);
    std::string sql;
    for (const auto& [source, target] : names)
        sql += copy_slot_sql(source, target) + " AND NOT pg_is_in_recovery();";
    slot_session session(node.host);
    const std::string recovers = "SELECT 1 WHERE pg_is_in_recovery()";
    while (node.cluster.leads() && !node.host.stopped()) {
        const auto rows = co_await session.query(recovers, database, look_limit);
        if (!rows) co_return;
        if (rows->empty()) break;
        co_await async::delay(poll_interval);
    }
    // If this fails, save_position() copies the slots themselves.
    static_cast<void>(co_await session.query(std::move(sql), database, look_limit));
}

task<result<bool>> save_position(slot_session& session, slot_info slot, std::string source,
                                 lsn fork) {
    const std::string held = held_name(slot.name);
    std::string sql = fmt::format(
        "{}; SELECT 1 FROM pg_replication_slots WHERE slot_name = {} AND confirmed_flush_lsn <= "
        "'{}'",
        copy_slot_sql(source, held), postgres::quote_literal(held), to_string(fork));
    const auto usable = co_await session.query(std::move(sql), slot.database, look_limit);
    if (!usable) co_return usable.error();
    // One that stays is dropped with the other helper slots, or at the acknowledgement.
    if (source != slot.name) static_cast<void>(co_await session.drop_in_use(source));
    if (usable->empty()) static_cast<void>(co_await session.drop_in_use(held));
    co_return !usable->empty();
}

task<result<void>> lock_out(slot_session& session, const std::string& name) {
    const std::string any_database;
    return replace_slot(session, name,
                        fmt::format("SELECT pg_create_physical_replication_slot({})",
                                    postgres::quote_literal(name)),
                        any_database);
}

void slot_acknowledger::add_commands(command_table& table) {
    table.add<api::acknowledge_slots_request>(&slot_acknowledger::acknowledge, this);
}

void slot_acknowledger::warn() const {
    std::vector<diagnostic> found;
    const auto has_slot = [this](const std::string& name, bool physical) {
        return std::ranges::any_of(node_.server->last().slots, [&](const auto& slot) {
            return slot.name == name && slot.physical == physical && slot.wal_status != "lost";
        });
    };
    for (const auto& [name, risk] : store_.record().at_risk) {
        if (!node_.cluster.leads()) break;
        std::string held;
        std::string check = "Compare the consumer's data with the primary's, or resynchronize it.";
        const bool is_locked = risk.held && has_slot(name, true);
        std::string then =
            fmt::format(R"(Then run "replctl cluster slots --acknowledge {}".)", name);
        if (is_locked && has_slot(held_name(name), false)) {
            held = fmt::format(R"(; it is locked out, and slot "{}" retains its WAL)",
                               held_name(name));
            check = fmt::format("If the consumer's position is beyond {}, resynchronize it.",
                                to_string(risk.fork));
        } else if (is_locked) {
            held = "; it cannot resume";
            check = resynchronize_hint(name);
            then = fmt::format(R"(Until then, "cluster slots --acknowledge {}" is refused.)", name);
        }
        found.push_back(
            {fmt::format(R"(the consumer of slot "{}" may be ahead since the failover at {}, and )"
                         "then skips changes without an error{}",
                         name, to_string(risk.fork), held),
             fmt::format("{} {}", check, then), cause_id::slots});
    }
    node_.events.health.set("slot consumers", std::move(found));
}

task<result<api::acknowledge_slots_response>> slot_acknowledger::acknowledge(
    api::acknowledge_slots_request request, const request_context& call) {
    const bool loaded = co_await store_.load();
    if (!loaded || !store_.record().expected.empty() || !node_.cluster.view().writable)
        co_return error{errc::unreachable, "the primary is not ready", "", "Try again."};
    for (const std::string& name : request.slots)
        if (!store_.record().at_risk.contains(name))
            co_return error{errc::refused,
                            fmt::format(R"(slot "{}" needs no acknowledgement)", name), "",
                            R"("replctl cluster show" names the slots that do.)"};
    slot_session session(node_.host);
    for (const std::string& name : request.slots) {
        const auto risk = store_.record().at_risk.find(name);
        if (risk != store_.record().at_risk.end() && risk->second.held) {
            const auto released = co_await release_slot(session, name);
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
