#include "postgres/server/observe/sql.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/gate/gate_setting.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>

#include <nlohmann/json.hpp>

namespace repld::postgres {
namespace {

using json = nlohmann::json;

// It reads only functions, no table and no view that reads one: it must also answer while a session
// has a lock on pg_authid or pg_database for minutes. Every function that a server refuses in the
// other role is in a CASE. A promotion between the first and a later column can still make
// pg_is_wal_replay_paused() fail; the caller then asks again. A session's wait event is newer
// than its other columns, so one that seems idle is not waiting in the statement that it shows.
// The system identifier is read once for each postmaster: pg_control_system() waits for a lock that
// is held across fsyncs.
// A walreceiver says "streaming" before its upstream has looked for the WAL. A stream begins at the
// start of a segment, so if this server has replayed past that, a working stream delivers
// something.
constexpr const char* statement = R"(
WITH r AS MATERIALIZED (SELECT pg_is_in_recovery() AS rec),
  everybody AS MATERIALIZED (SELECT * FROM pg_stat_get_activity(NULL))
SELECT r.rec AS in_recovery,
  current_setting('server_version_num') AS server_version,
  CASE WHEN r.rec THEN pg_last_wal_receive_lsn() END AS receive,
  CASE WHEN r.rec THEN pg_last_wal_replay_lsn() END AS replay,
  CASE WHEN r.rec THEN pg_is_wal_replay_paused() END AS paused,
  CASE WHEN r.rec THEN extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp())
    END AS replay_age,
  CASE WHEN NOT r.rec THEN pg_current_wal_flush_lsn() END AS flush,
  CASE WHEN NOT r.rec THEN pg_current_wal_insert_lsn() END AS insert,
  CASE WHEN NOT r.rec THEN pg_walfile_name(pg_current_wal_insert_lsn()) END AS wal_file,
  NOT r.rec AND EXISTS (SELECT FROM everybody a WHERE a.wait_event_type = 'IO' AND
    lower(a.wait_event) IN ('walwrite', 'walsync', 'walinitwrite', 'walinitsync')) AS writes_wal,
  w.pid AS walreceiver, w.received_tli,
  CASE WHEN w.status = 'streaming' AND coalesce(w.written_lsn, '0/0') <= w.receive_start_lsn AND
    w.receive_start_lsn < pg_last_wal_replay_lsn() THEN 'starting' ELSE w.status
    END AS walreceiver_status,
  w.sender_host, w.sender_port,
  s.pid AS startup, s.wait_event AS startup_wait,
  current_setting('primary_conninfo') AS primary_conninfo,
  current_setting('primary_slot_name') AS primary_slot_name,
  current_setting('restore_command') AS restore_command, pg_conf_load_time() AS loaded_at,
  current_setting('archive_mode') AS archive_mode,
  extract(epoch FROM pg_postmaster_start_time())::text AS started_at,
  current_setting('recovery_min_apply_delay') AS apply_delay,
  current_setting('recovery_target_timeline') AS target_timeline,
  current_setting('recovery_target') || current_setting('recovery_target_name') ||
    current_setting('recovery_target_time') || current_setting('recovery_target_xid') ||
    current_setting('recovery_target_lsn') AS target,
  current_setting('synchronous_standby_names') AS synchronous_standby_names,
  current_setting('wal_level') AS wal_level,
  current_setting('wal_log_hints') AS wal_log_hints,
  current_setting('data_checksums') AS data_checksums,
  current_setting('max_wal_senders') AS max_wal_senders,
  current_setting('max_replication_slots') AS max_replication_slots,
  coalesce(current_setting('max_active_replication_origins', true),
    current_setting('max_replication_slots')) AS origin_limit,
  current_setting('config_file') AS config_file,
  pg_size_bytes(current_setting('wal_segment_size')) AS wal_segment_size,
  CASE WHEN extract(epoch FROM pg_postmaster_start_time())::text = $1 THEN $2
    ELSE (SELECT system_identifier FROM pg_control_system()) END AS system_identifier,
  (SELECT json_agg(json_build_object('pid', p.pid, 'name', c.application_name,
      'state', p.state, 'address', c.client_addr, 'sent', p.sent_lsn, 'flush', p.flush_lsn,
      'replay', p.replay_lsn, 'sync_state', p.sync_state, 'priority', p.sync_priority,
      'reply', p.reply_time, 'logical', c.datid IS NOT NULL))
    FROM pg_stat_get_wal_senders() p JOIN everybody c ON c.pid = p.pid
    WHERE p.pid <> pg_backend_pid()) AS senders,
  (SELECT json_agg(json_build_object('name', l.slot_name, 'active', l.active,
      'physical', l.slot_type = 'physical', 'restart', l.restart_lsn, 'status', l.wal_status,
      'holds_rows', coalesce(l.xmin, l.catalog_xmin) IS NOT NULL))
    FROM pg_get_replication_slots() l) AS slots,
  CASE WHEN NOT r.rec AND current_setting('synchronous_standby_names') <> '' THEN
    (SELECT json_agg(json_build_object('pid', c.pid,
        'session', c.pid || '@' || extract(epoch FROM c.backend_start),
        'statement', concat(extract(epoch FROM c.query_start), '/', c.backend_xid),
        'user', c.usesysid::text,
        'database', c.datid::text, 'application', c.application_name,
        'ms', least(extract(epoch FROM clock_timestamp() - c.query_start) * 1000, 1e9)::int))
      FROM everybody c WHERE c.wait_event_type = 'IPC' AND c.wait_event = 'SyncRep'
        AND coalesce(c.state, '') NOT LIKE 'idle%' AND c.pid <> pg_backend_pid())
    END AS sync_waits
FROM r LEFT JOIN pg_stat_get_wal_receiver() w ON r.rec AND w.pid IS NOT NULL
  LEFT JOIN LATERAL (SELECT a.pid, a.wait_event FROM everybody a
    WHERE r.rec AND a.backend_type = 'startup' LIMIT 1) s ON true)";

lsn position(const row_set& rows, std::string_view column) {
    const auto text = rows.at(0, column);
    return text ? parse_lsn(*text).value_or(lsn{}) : lsn{};
}

template <class T>
T number(const row_set& rows, std::string_view column) {
    T value{};
    const std::string text = rows.text(0, column);
    const auto read = std::from_chars(text.data(), text.data() + text.size(), value);
    return read.ec == std::errc() ? value : T{};
}

std::string text_of(const json& row, const char* key) {
    const auto at = row.find(key);
    return at != row.end() && at->is_string() ? at->get<std::string>() : std::string();
}

lsn position_of(const json& row, const char* key) {
    return parse_lsn(text_of(row, key)).value_or(lsn{});
}

int integer_of(const json& row, const char* key) {
    const auto at = row.find(key);
    return at != row.end() && at->is_number_integer() ? at->get<int>() : 0;
}

bool flag_of(const json& row, const char* key) {
    const auto at = row.find(key);
    return at != row.end() && at->is_boolean() && at->get<bool>();
}

result<json> rows_of(const row_set& rows, std::string_view column) {
    const auto text = rows.at(0, column);
    if (!text) return json::array();
    json parsed = json::parse(*text, nullptr, false);
    if (!parsed.is_array()) {
        return error{errc::protocol,
                     fmt::format(R"(could not parse column "{}" of the query result)", column)};
    }
    return parsed;
}

void read_slots(const json& slots, observation& seen) {
    for (const auto& row : slots) {
        if (!row.is_object()) continue;
        slot_facts s;
        s.name = text_of(row, "name");
        s.active = flag_of(row, "active");
        s.physical = flag_of(row, "physical");
        s.restart = position_of(row, "restart");
        s.wal_status = text_of(row, "status");
        s.holds_rows = flag_of(row, "holds_rows");
        seen.slots.push_back(std::move(s));
    }
}

void read_settings(const row_set& rows, observation& seen) {
    session_parameters& read = seen.parameters.emplace();
    seen.primary_conninfo = rows.text(0, "primary_conninfo");
    seen.primary_slot_name = rows.text(0, "primary_slot_name");
    read.restore_command = users_command(rows.text(0, "restore_command"));
    read.gated = is_gated(rows.text(0, "restore_command"));
    seen.loaded_at = rows.text(0, "loaded_at");
    seen.started_at = rows.text(0, "started_at");
    seen.config_file = rows.text(0, "config_file");
    read.archive_mode = rows.text(0, "archive_mode");
    read.apply_delay = rows.text(0, "apply_delay");
    if (seen.in_recovery && read.apply_delay != "0")
        seen.core.held_back =
            fmt::format("replay is delayed by {} (recovery_min_apply_delay)", read.apply_delay);
    const std::string target = rows.text(0, "target_timeline");
    seen.core.keeps_timeline = seen.in_recovery && !target.empty() && target != "latest";
    seen.has_recovery_target = seen.in_recovery && !rows.text(0, "target").empty();
    seen.synchronous_standby_names = rows.text(0, "synchronous_standby_names");
    read.wal_level = rows.text(0, "wal_level");
    read.wal_log_hints = rows.text(0, "wal_log_hints") == "on";
    read.data_checksums = rows.text(0, "data_checksums") == "on";
    read.max_wal_senders = number<int>(rows, "max_wal_senders");
    read.max_replication_slots = number<int>(rows, "max_replication_slots");
    read.origin_limit = number<int>(rows, "origin_limit");
    seen.wal_segment_size = number<std::uint64_t>(rows, "wal_segment_size");
    // SQL has it as a signed bigint.
    seen.system_identifier =
        static_cast<std::uint64_t>(number<std::int64_t>(rows, "system_identifier"));
}

void read_waits(const json& waits, observation& seen) {
    for (const auto& row : waits) {
        if (!row.is_object()) continue;
        sync_wait w;
        w.pid = integer_of(row, "pid");
        w.session = text_of(row, "session");
        w.statement = text_of(row, "statement");
        w.user = text_of(row, "user");
        w.database = text_of(row, "database");
        w.application = text_of(row, "application");
        seen.core.longest_commit_wait = std::max<duration>(
            seen.core.longest_commit_wait, std::chrono::milliseconds(integer_of(row, "ms")));
        seen.sync_waits.push_back(std::move(w));
    }
}

}  // namespace

std::string session_sql() {
    // A statement that meets a lock on a catalogue fails, and the session stays usable.
    return "SET lock_timeout = '500ms'; SET plan_cache_mode = force_generic_plan; "
           "PREPARE repld_observe (text, bigint) AS " +
           std::string(statement);
}

std::string observe_sql(const std::string& started_at, std::uint64_t system_identifier) {
    return fmt::format("EXECUTE repld_observe ({}, '{}')", quote_literal(started_at),
                       static_cast<std::int64_t>(system_identifier));
}

result<std::vector<sender_facts>> read_senders(const row_set& rows, std::string_view column) {
    auto list = rows_of(rows, column);
    if (!list) return std::move(list).error();
    std::vector<sender_facts> out;
    for (const auto& row : *list) {
        if (!row.is_object()) continue;
        sender_facts s;
        s.pid = integer_of(row, "pid");
        s.application_name = text_of(row, "name");
        s.state = text_of(row, "state");
        s.client_address = text_of(row, "address");
        s.sent = position_of(row, "sent");
        s.flush = position_of(row, "flush");
        s.replay = position_of(row, "replay");
        s.sync_state = text_of(row, "sync_state");
        s.sync_priority = integer_of(row, "priority");
        s.last_reply = text_of(row, "reply");
        s.logical = flag_of(row, "logical");
        out.push_back(std::move(s));
    }
    return out;
}

result<server_answer> read_answer(const row_set& rows) {
    if (rows.size() != 1 || !rows.at(0, "in_recovery")) {
        return error{errc::protocol, "unexpected result from the monitoring query",
                     fmt::format("It returned {} rows.", rows.size())};
    }
    server_answer answer;
    auto& seen = answer.seen;
    seen.in_recovery = rows.flag(0, "in_recovery");
    seen.server_version = number<int>(rows, "server_version");
    seen.receive = position(rows, "receive");
    seen.replay = position(rows, "replay");
    seen.insert = position(rows, "insert");
    seen.wal_end = seen.in_recovery ? std::max(seen.receive, seen.replay) : position(rows, "flush");
    // An idle server is up to a page header ahead of its flush position.
    constexpr std::uint64_t page_header = 40;
    seen.writes_wal =
        rows.flag(0, "writes_wal") && seen.insert.value > seen.wal_end.value + page_header;
    if (const std::string file = rows.text(0, "wal_file"); file.size() == 24) {
        std::from_chars(file.data(), file.data() + 8, seen.timeline, 16);
    }
    seen.received_timeline = number<timeline_id>(rows, "received_tli");
    seen.walreceiver = number<pid_t>(rows, "walreceiver");
    seen.walreceiver_status = rows.text(0, "walreceiver_status");
    seen.sender_host = rows.text(0, "sender_host");
    seen.sender_port = number<int>(rows, "sender_port");
    seen.replay_paused = rows.flag(0, "paused");
    seen.awaits_apply_delay = rows.text(0, "startup_wait") == "RecoveryApplyDelay";
    if (rows.at(0, "replay_age")) seen.last_replay_age_seconds = number<double>(rows, "replay_age");
    read_settings(rows, seen);

    auto senders = read_senders(rows, "senders");
    if (!senders) return std::move(senders).error();
    seen.senders = std::move(*senders);
    auto slots = rows_of(rows, "slots");
    if (!slots) return std::move(slots).error();
    read_slots(*slots, seen);
    auto waits = rows_of(rows, "sync_waits");
    if (!waits) return std::move(waits).error();
    read_waits(*waits, seen);

    answer.standby = {number<pid_t>(rows, "startup"),
                      rows.text(0, "startup_wait"),
                      seen.replay_paused,
                      seen.receive,
                      seen.replay,
                      seen.walreceiver,
                      seen.received_timeline};
    answer.config_file = rows.text(0, "config_file");
    return answer;
}

}  // namespace repld::postgres
