#include "features/slots/slot_access.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>

#include "api/codec.hpp"
#include "features/slots/standby_gate.hpp"
#include "platform/files.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld {

namespace {

using postgres::quote_literal;

constexpr duration slot_statement_limit = std::chrono::seconds(5);
constexpr const char* slot_record_file = "slot-copies";  // in the state directory
constexpr std::size_t slot_record_bytes_max = std::size_t{4} * 1024 * 1024;
const activity slot_recording{cause_id::slots, "record the copies of replication slots",
                              "Replication slots are not copied to this node until it can."};
const activity slot_parameters{cause_id::slots, "set the parameters for slot synchronization"};

// The join yields one row even without slots. Some columns only exist in later versions. A
// walsender of this daemon, as in clear_feedback(), is no consumer.
std::string slots_query(int version) {
    const bool has_sync = version >= slot_sync_version;
    return fmt::format(
        "SELECT s.slot_name, s.database, s.datoid, s.plugin, s.restart_lsn, s.confirmed_flush_lsn, "
        "s.catalog_xmin, s.active, s.temporary, {} AS two_phase, "
        "{} AS failover, {} AS synced, s.wal_status = 'lost' OR {} AS invalid, "
        "r.application_name || ' (' || coalesce(host(r.client_addr), 'local') || ')' AS consumer, "
        "g.* FROM (SELECT pg_is_in_recovery() AS in_recovery, CASE WHEN pg_is_in_recovery() THEN "
        "pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END AS wal_end, "
        "pg_size_bytes(current_setting('wal_segment_size')) AS segment_size, "
        "current_setting('max_replication_slots') AS max_slots, "
        "current_setting('wal_level') = 'logical' AS logical_wal, "
        "current_setting('hot_standby_feedback') = 'on' AS feedback, "
        "current_setting('sync_replication_slots', true) = 'on' AS sync_worker, "
        "current_setting('synchronized_standby_slots', true) AS synchronized OFFSET 0) g "
        "LEFT JOIN (pg_replication_slots s LEFT JOIN pg_stat_replication r ON r.pid = "
        "s.active_pid AND r.application_name <> current_setting('application_name')) ON true "
        "ORDER BY 1",
        version >= 140000 ? "s.two_phase" : "false", has_sync ? "s.failover" : "false",
        has_sync ? "s.synced" : "false",
        version >= standby_decoding_version ? "s.conflicting" : "false");
}

// LOGICAL_REWRITE_FORMAT in rewriteheap.h.
constexpr const char* mappings_sql =
    "SELECT replace(split_part(name, '-', 4), '_', '/') AS lsn, "
    "sum((pg_stat_file('pg_logical/mappings/' || name, true)).size) AS bytes "
    "FROM pg_ls_dir('pg_logical/mappings') name WHERE name LIKE 'map-%' GROUP BY 1";

slot_info slot_in_row(const postgres::row_set& rows, std::size_t i) {
    return {.name = rows.text(i, "slot_name"),
            .database = rows.text(i, "database"),
            .database_oid = static_cast<std::uint32_t>(rows.number(i, "datoid").value_or(0)),
            .plugin = rows.text(i, "plugin"),
            .restart = parse_lsn(rows.text(i, "restart_lsn")).value_or(lsn{}),
            .confirmed = parse_lsn(rows.text(i, "confirmed_flush_lsn")).value_or(lsn{}),
            .catalog_xmin = static_cast<std::uint32_t>(rows.number(i, "catalog_xmin").value_or(0)),
            .active = rows.flag(i, "active"),
            .two_phase = rows.flag(i, "two_phase"),
            .failover = rows.flag(i, "failover"),
            .synced = rows.flag(i, "synced"),
            .temporary = rows.flag(i, "temporary"),
            .invalid = rows.flag(i, "invalid"),
            .consumer = rows.text(i, "consumer")};
}

std::string function_call(const slot_action& step) {
    const std::string slot = quote_literal(step.slot);
    switch (step.what) {
        case slot_action::kind::drop: return fmt::format("pg_drop_replication_slot({})", slot);
        case slot_action::kind::create_physical:
            return fmt::format("pg_create_physical_replication_slot({}, true)", slot);
        case slot_action::kind::create_seed: break;
        case slot_action::kind::copy:
            return fmt::format("pg_copy_logical_replication_slot({}, {}, false, {})",
                               quote_literal(step.source), slot, quote_literal(step.plugin));
        case slot_action::kind::advance:
            return fmt::format("pg_replication_slot_advance({}, '{}')", slot, to_string(step.to));
    }
    return {};
}

task<result<std::unique_ptr<postgres::connection>>> open_local(const host_service& host,
                                                               std::string database,
                                                               bool replication) {
    auto target = postgres::conninfo::parse(host.conninfo.own_session());
    if (!target) co_return target.error();
    if (target->entries().empty()) co_return error{errc::unreachable, "PostgreSQL is not running"};
    if (!database.empty()) target->set("dbname", database);
    if (replication) target->set("replication", "database");
    co_return co_await postgres::connection::open(target->to_string(), slot_statement_limit);
}

task<result<void>> run_replication_command(const host_service& host, std::string database,
                                           std::string command, duration limit) {
    const auto opened = co_await open_local(host, std::move(database), true);
    if (!opened) co_return opened.error();
    const auto done = co_await (*opened)->query_simple(std::move(command), limit);
    if (!done) co_return done.error();
    co_return result<void>{};
}

// Only recent minor versions have the parameter. A value for a role or database is not judged.
constexpr const char* allowed_plugins_sql =
    "SELECT current_setting('output_plugin_libraries', true) AS allowed WHERE NOT EXISTS (SELECT "
    "FROM pg_db_role_setting WHERE setconfig::text LIKE '%output_plugin_libraries=%')";

}  // namespace

task<result<void>> clear_feedback(const host_service& host, std::string slot, lsn position) {
    const std::string any_database;
    const auto opened = co_await open_local(host, any_database, true);
    if (!opened) co_return opened.error();
    // On a standby, PostgreSQL 13 and 14 refuse START_REPLICATION without it.
    const auto identified =
        co_await (*opened)->query_simple("IDENTIFY_SYSTEM", slot_statement_limit);
    if (!identified) co_return identified.error();
    co_return co_await (*opened)->send_empty_feedback(std::move(slot), to_string(position),
                                                      slot_statement_limit);
}

task<result<void>> run_detached(const host_service& host, std::string application_name,
                                std::string sql) {
    const std::string any_database;
    const auto opened = co_await open_local(host, any_database, false);
    if (!opened) co_return opened.error();
    std::string settings = "SET client_min_messages = error; SET application_name = " +
                           quote_literal(application_name);
    if ((*opened)->server_version() >= 140000)
        settings += "; SET client_connection_check_interval = 0";
    const auto set = co_await (*opened)->query_simple(std::move(settings), slot_statement_limit);
    if (!set) co_return set.error();
    co_return co_await (*opened)->send_and_close(std::move(sql), slot_statement_limit);
}

// In a new session, because a library stays loaded.
task<result<bool>> loads_plugin(const host_service& host, std::string plugin) {
    const std::string any_database;
    const auto opened = co_await open_local(host, any_database, false);
    if (!opened) co_return opened.error();
    const auto rows = co_await (*opened)->query_simple(allowed_plugins_sql, slot_statement_limit);
    if (!rows) co_return rows.error();
    if (!rows->empty() && rows->at(0, "allowed") &&
        !listed_slots(rows->text(0, "allowed")).contains(plugin))
        co_return false;
    std::string load = "LOAD " + quote_literal(plugin);
    const auto loaded = co_await (*opened)->query_simple(std::move(load), slot_statement_limit);
    if (!loaded && !(*opened)->usable()) co_return loaded.error();
    co_return loaded.has_value();
}

task<result<postgres::row_set>> slot_session::query(std::string sql, std::string database,
                                                    duration limit) {
    if (!connection_ || !connection_->usable() || (!database.empty() && database != database_)) {
        close();
        auto opened = co_await open_local(host_, database, false);
        if (!opened) co_return std::move(opened).error();
        connection_ = std::move(*opened);
        database_ = std::move(database);
    }
    co_return co_await connection_->query_simple(std::move(sql), limit);
}

task<result<server_slots>> slot_session::read() {
    const std::string any_database;
    const std::string nothing = "SELECT";
    // The server may have been restarted since the last statement.
    auto rows = co_await query(nothing, any_database, slot_statement_limit);
    if (!rows) rows = co_await query(nothing, any_database, slot_statement_limit);
    if (!rows) co_return std::move(rows).error();
    server_slots server;
    server.version = connection_->server_version();
    rows = co_await query(slots_query(server.version), any_database, slot_statement_limit);
    if (!rows) co_return std::move(rows).error();
    server.in_recovery = rows->flag(0, "in_recovery");
    server.wal_end = parse_lsn(rows->text(0, "wal_end")).value_or(lsn{});
    server.wal_segment_size =
        static_cast<std::uint64_t>(rows->number(0, "segment_size").value_or(0));
    server.max_slots = static_cast<std::size_t>(rows->number(0, "max_slots").value_or(0));
    server.logical_wal = rows->flag(0, "logical_wal");
    server.feedback = rows->flag(0, "feedback");
    server.sync_worker = rows->flag(0, "sync_worker");
    server.synchronized = rows->text(0, "synchronized");
    for (std::size_t i = 0; i < rows->size(); ++i)
        if (rows->at(i, "slot_name")) server.slots.push_back(slot_in_row(*rows, i));
    if (std::ranges::none_of(server.slots, &slot_info::is_logical)) co_return server;
    const std::string listing = mappings_sql;
    rows = co_await query(listing, any_database, slot_statement_limit);
    if (!rows) co_return std::move(rows).error();
    for (std::size_t i = 0; i < rows->size(); ++i)
        server.mappings[rows->text(i, "lsn")] =
            static_cast<std::uint64_t>(rows->number(i, "bytes").value_or(0));
    co_return server;
}

task<result<void>> slot_session::run(slot_action step, bool on_standby, duration limit) {
    // The creation waits for replay. The SQL function would hold a snapshot meanwhile, for which
    // replay waits in turn.
    if (step.what == slot_action::kind::create_seed) {
        std::string command =
            fmt::format("CREATE_REPLICATION_SLOT {} LOGICAL pgoutput NOEXPORT_SNAPSHOT", step.slot);
        co_return co_await run_replication_command(host_, step.database, std::move(command), limit);
    }
    std::string sql =
        fmt::format("SELECT {} WHERE pg_is_in_recovery() = {}", function_call(step), on_standby);
    const auto rows = co_await query(std::move(sql), step.database, limit);
    if (!rows) co_return rows.error();
    if (rows->empty()) co_return error{errc::refused, "the server has changed its role"};
    co_return result<void>{};
}

task<result<void>> slot_session::drop_in_use(std::string slot) {
    const std::string any_database;
    const std::string sql = fmt::format(
        "SELECT pg_terminate_backend(active_pid), pg_sleep(0.05) {0} AND active; "
        "SELECT pg_drop_replication_slot(slot_name) {0}",
        fmt::format("FROM pg_replication_slots WHERE slot_name = {}", quote_literal(slot)));
    const boot_time deadline = platform::boot_now() + slot_statement_limit;
    for (;;) {
        const auto dropped = co_await query(sql, any_database, slot_statement_limit);
        if (dropped) co_return result<void>{};
        constexpr std::string_view object_in_use = "55006";
        if (dropped.error().sqlstate != object_in_use || platform::boot_now() >= deadline)
            co_return dropped.error();
    }
}

// No SQL function does this.
task<result<void>> slot_session::enable_failover(slot_info slot) {
    return run_replication_command(host_, slot.database,
                                   fmt::format("ALTER_REPLICATION_SLOT {} (FAILOVER true)",
                                               postgres::quote_identifier(slot.name)),
                                   slot_statement_limit);
}

task<bool> slot_store::load() {
    if (durable_) co_return true;
    std::function<result<slot_record>()> read = [file = host_.config.paths.state /
                                                        slot_record_file]() -> result<slot_record> {
        const auto text = platform::read_file(file, slot_record_bytes_max);
        if (!text && text.error().code != errc::refused) return text.error();
        // Without the record repld owns no slot, which is the safe side.
        const auto stored =
            api::decode<slot_record>(json::parse(text.value_or(""), nullptr, false));
        return stored && stored->version == slot_record::current_version ? *stored : slot_record{};
    };
    const auto stored = co_await host_.disk.run(std::move(read), slot_statement_limit);
    events_.health.report(slot_recording, stored);
    if (stored && !durable_) durable_ = record_ = *stored;
    co_return stored.has_value();
}

task<bool> slot_store::save(slot_record record) {
    record_ = record;
    if (durable_ == record) co_return true;
    std::function<result<void>()> write = [file = host_.config.paths.state / slot_record_file,
                                           text = api::encode(record).dump()] {
        return platform::write_file_durably(file, text, S_IRUSR | S_IWUSR);
    };
    const auto written = co_await host_.disk.run(std::move(write), slot_statement_limit);
    events_.health.report(slot_recording, written);
    if (written) durable_ = std::move(record);
    co_return written.has_value();
}

task<bool> slot_store::set_parameters(server_slots current, slot_names synchronized,
                                      std::optional<bool> sync_worker) {
    postgres::setting_changes values;
    if (auto list = with_own_slots(current.synchronized, synchronized))
        values["synchronized_standby_slots"] = std::move(list);
    if (sync_worker && *sync_worker != current.sync_worker)
        values["sync_replication_slots"] = *sync_worker ? "on" : "off";
    // Also if nothing changes: a clone inherits the values, and must reset them one day.
    slot_record next = record_;
    next.sets_parameters = true;
    const bool recorded = co_await save(std::move(next));
    if (!recorded || values.empty()) co_return recorded;
    const auto changed = co_await server_->instance().change_settings(std::move(values));
    events_.health.report(slot_parameters, changed);
    co_return changed.has_value();
}

task<void> slot_store::reset_parameters(server_slots current) {
    if (!record_.sets_parameters) co_return;
    const slot_names none;
    const std::string others =
        with_own_slots(current.synchronized, none).value_or(current.synchronized);
    postgres::setting_changes values;
    values["sync_replication_slots"] = std::nullopt;
    values["synchronized_standby_slots"] = std::nullopt;
    if (!others.empty()) values["synchronized_standby_slots"] = others;
    const auto changed = co_await server_->instance().change_settings(std::move(values));
    events_.health.report(slot_parameters, changed);
    if (!changed) co_return;
    slot_record next = record_;
    next.sets_parameters = false;
    co_await save(std::move(next));
}

}  // namespace repld
