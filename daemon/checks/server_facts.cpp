#include "checks/server_facts.hpp"

#include "checks/setting_checks.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/server/replay_conflicts.hpp"

namespace repld {

using json = nlohmann::json;

namespace {

// `next_start`: the values of the settings of setting_checks after the next start of PostgreSQL;
// `copied`: those of them that a clone takes along, since their file lies in the data directory.
constexpr const char* facts_question = R"(
WITH file AS (SELECT DISTINCT ON (name) name, setting, sourcefile FROM pg_file_settings
  WHERE name = ANY ($1::text[]) ORDER BY name, seqno DESC)
SELECT json_build_object(
  'next_start', (SELECT json_object_agg(s.name, CASE
      WHEN s.source IN ('command line', 'environment variable') THEN s.setting
      ELSE coalesce(f.setting, s.boot_val) END)
     FROM pg_settings s LEFT JOIN file f ON f.name = s.name WHERE s.name = ANY ($1::text[])),
  'copied', (SELECT coalesce(json_object_agg(name, setting), '{}') FROM file
     WHERE starts_with(sourcefile, current_setting('data_directory') || '/')),
  'in_recovery', pg_is_in_recovery(),
  'server_version', current_setting('server_version_num')::int,
  'data_directory', current_setting('data_directory'),
  'limits', (SELECT json_object_agg(name, setting::bigint) FROM pg_settings WHERE name IN
    ('max_connections', 'max_worker_processes', 'max_wal_senders', 'max_prepared_transactions',
     'max_locks_per_transaction', 'max_replication_slots')),
  'wal_log_hints', current_setting('wal_log_hints') = 'on',
  'data_checksums', current_setting('data_checksums') = 'on',
  'apply_delay_ms', (SELECT setting::bigint FROM pg_settings
     WHERE name = 'recovery_min_apply_delay'),
  'replay_paused', CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END,
  'replay_bytes_behind', CASE WHEN pg_is_in_recovery() THEN
     greatest(pg_wal_lsn_diff(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()), 0)::bigint END,
  'sessions', (SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'
     AND pid <> pg_backend_pid()),
  'long_transactions', (SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'
     AND xact_start < clock_timestamp() - interval '1 minute'),
  'longest_seconds', (SELECT max(extract(epoch FROM clock_timestamp() - xact_start))::float8
     FROM pg_stat_activity WHERE backend_type = 'client backend'),
  'prepared', (SELECT count(*) FROM pg_prepared_xacts),
  'backups', (SELECT count(*) FROM pg_stat_progress_basebackup),
  'archive_mode', current_setting('archive_mode'),
  'archive_failing', (SELECT last_failed_time IS NOT NULL AND
     (last_archived_time IS NULL OR last_failed_time > last_archived_time) AND
     last_failed_wal || '.ready' IN (SELECT name FROM pg_ls_archive_statusdir())
     FROM pg_stat_archiver),
  'archive_failed_wal', (SELECT last_failed_wal FROM pg_stat_archiver),
  'archive_ready', CASE WHEN current_setting('archive_mode') = 'off' THEN 0 ELSE
     (SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') END,
  'slots', (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'type', slot_type,
     'active', active, 'status', wal_status, 'failover', to_jsonb(s)->'failover',
     'kept', pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
        ELSE pg_current_wal_lsn() END, restart_lsn)::bigint,
     'synced', to_jsonb(s)->'synced' = 'true' AND NOT temporary)), '[]')
     FROM pg_replication_slots s WHERE slot_name <> 'repld_rewind'),
  'rewind_slot', (SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'repld_rewind'),
  'senders', (SELECT coalesce(json_agg(json_build_object('name', application_name, 'state', state,
     'lag_bytes', CASE WHEN pg_is_in_recovery() THEN NULL ELSE
        pg_wal_lsn_diff(pg_current_wal_lsn(), flush_lsn)::bigint END)), '[]')
     FROM pg_stat_replication)
)::text AS facts)";

}  // namespace

task<result<json>> ask_server_facts(std::string conninfo, duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    auto opened = co_await postgres::connection::open(std::move(conninfo), limit);
    if (!opened) co_return opened.error();
    std::string names;
    for (const std::string& name : judged_settings()) names += (names.empty() ? "{" : ",") + name;
    std::vector<std::optional<std::string>> parameters{names + "}"};
    const auto rows = co_await (*opened)->query(facts_question, std::move(parameters),
                                                deadline - platform::boot_now());
    if (!rows) co_return rows.error();
    json facts = json::parse(rows->text(0, "facts"), nullptr, false);
    if (!facts.is_object())
        co_return error{errc::protocol, "could not read what PostgreSQL says of itself"};
    if (!flag_in(facts, "in_recovery")) co_return facts;
    // On a standby: the sessions that a promotion would end.
    const auto held = co_await (*opened)->query(std::string(postgres::replay_conflicts_sql()), {},
                                                deadline - platform::boot_now());
    json sessions = json::array();
    for (std::size_t row = 0; held && row < held->size(); ++row)
        sessions.push_back(postgres::describe_conflict(*held, row));
    facts["replay_held_by"] = std::move(sessions);
    co_return facts;
}

std::optional<double> number_in(const json& facts, const char* key) {
    if (!facts.is_object()) return std::nullopt;
    const auto found = facts.find(key);
    if (found == facts.end() || !found->is_number()) return std::nullopt;
    return found->get<double>();
}

bool flag_in(const json& facts, const char* key) {
    if (!facts.is_object()) return false;
    const auto found = facts.find(key);
    return found != facts.end() && found->is_boolean() && found->get<bool>();
}

const json& member_of(const json& body, const char* key) {
    static const json none;
    if (!body.is_object()) return none;
    const auto found = body.find(key);
    return found == body.end() ? none : *found;
}

std::string text_in(const json& facts, const char* key) {
    if (!facts.is_object()) return {};
    const auto found = facts.find(key);
    return found != facts.end() && found->is_string() ? found->get<std::string>() : std::string();
}

bool has_synced_slot(const json& facts, const std::string& name) {
    if (!facts.is_object() || !facts.contains("slots")) return false;
    for (const json& slot : facts["slots"])
        if (text_in(slot, "name") == name)
            return flag_in(slot, "synced") && text_in(slot, "status") != "lost";
    return false;
}

}  // namespace repld
