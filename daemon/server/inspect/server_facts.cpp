#include "server/inspect/server_facts.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/codec.hpp"
#include "node/gather.hpp"
#include "node/host.hpp"
#include "node/server.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/server/observe/replay_conflicts.hpp"
#include "postgres/server/session/reload_errors.hpp"
#include "schema/cluster_objects.hpp"
#include "server/inspect/server_checks.hpp"
#include "server/login_probe.hpp"

namespace repld {

namespace {

constexpr duration facts_limit = std::chrono::seconds(3);

// $1: checked_settings().
constexpr const char* server_facts_sql = R"(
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
  'limits', (SELECT json_object_agg(name, setting::bigint) FROM pg_settings
     WHERE name = ANY ($1::text[]) AND vartype = 'integer'),
  'wal_log_hints', current_setting('wal_log_hints') = 'on',
  'data_checksums', current_setting('data_checksums') = 'on',
  'apply_delay_ms', (SELECT setting::bigint FROM pg_settings
     WHERE name = 'recovery_min_apply_delay'),
  'replay_paused', CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END,
  'replay_bytes_behind', CASE WHEN pg_is_in_recovery() THEN
     greatest(pg_wal_lsn_diff(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()), 0)::bigint END,
  'sessions', (SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'
     AND pid <> pg_backend_pid() AND application_name <> 'repld'),
  'long_transactions', (SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'
     AND xact_start < clock_timestamp() - interval '1 minute'),
  'longest_seconds', (SELECT max(extract(epoch FROM clock_timestamp() - xact_start))::float8
     FROM pg_stat_activity WHERE backend_type = 'client backend'),
  'prepared', (SELECT count(*) FROM pg_prepared_xacts),
  'origins', (SELECT count(*) FROM pg_replication_origin),
  'backups', (SELECT count(*) FROM pg_stat_progress_basebackup) +
     num_nonnulls((pg_stat_file('backup_label', true)).size),
  'archive_mode', current_setting('archive_mode'),
  'archive_failed_wal', (SELECT last_failed_wal FROM pg_stat_archiver),
  'archive_ready', CASE WHEN current_setting('archive_mode') = 'off' THEN 0 ELSE
     (SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') END,
  'slots', (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'type', slot_type,
     'active', active, 'status', wal_status, 'failover', to_jsonb(s)->'failover',
     'kept', pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
        ELSE pg_current_wal_lsn() END, restart_lsn)::bigint,
     'stranded', coalesce(to_jsonb(s)->'synced' = 'true' AND pg_is_in_recovery() AND 'off' IN
        (current_setting('sync_replication_slots', true), current_setting('hot_standby_feedback')),
        false),
     'synced', to_jsonb(s)->'synced' = 'true' AND NOT temporary)), '[]')
     FROM pg_replication_slots s WHERE slot_name <> 'repld_rewind'),
  'rewind_slot', (SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'repld_rewind'),
  'senders', (SELECT coalesce(json_agg(json_build_object('name', application_name, 'state', state,
     'lag_bytes', CASE WHEN pg_is_in_recovery() THEN NULL ELSE
        pg_wal_lsn_diff(pg_current_wal_lsn(), flush_lsn)::bigint END)), '[]')
     FROM pg_stat_replication)
)::text AS facts)";

// $1: the remote role; $2: the functions that pg_rewind calls. file_errors_sql() completes it.
constexpr const char* config_facts_sql = R"(
SELECT pg_catalog.json_build_object(
  'version', current_setting('server_version'),
  'role', (SELECT json_build_object('login', rolcanlogin, 'replication', rolreplication,
       'superuser', rolsuper, 'monitors', pg_has_role(r.oid, 'pg_monitor', 'MEMBER'),
       'expired', coalesce(rolvaliduntil < now(), false),
       'more', (SELECT coalesce(json_agg(what), '[]') FROM (
           SELECT 'CREATEDB' AS what WHERE rolcreatedb
           UNION ALL SELECT 'CREATEROLE' WHERE rolcreaterole
           UNION ALL SELECT 'BYPASSRLS' WHERE rolbypassrls
           UNION ALL SELECT 'membership in ' || roleid::regrole FROM pg_auth_members m
             WHERE m.member = r.oid AND m.roleid <> 'pg_monitor'::regrole) AS too_much),
       'not_granted', (SELECT coalesce(json_agg(f), '[]') FROM unnest($2::text[]) AS f
           WHERE NOT has_function_privilege(r.oid, f, 'EXECUTE')))
     FROM pg_roles r WHERE rolname = $1),
  'wal_level', current_setting('wal_level'),
  'hot_standby', current_setting('hot_standby') = 'on',
  'full_page_writes', current_setting('full_page_writes') = 'on',
  'fsync', current_setting('fsync') = 'on',
  'synchronous_standby_names', current_setting('synchronous_standby_names'),
  'repmgr_roles', (SELECT coalesce(json_agg(rolname), '[]') FROM pg_roles
     WHERE rolname = 'repmgr' AND rolsuper AND rolcanlogin),
  'repmgr_preloaded', current_setting('shared_preload_libraries') ~ '\mrepmgr\M',
  'tablespaces', (SELECT coalesce(json_agg(spcname), '[]') FROM pg_tablespace
     WHERE spcname NOT IN ('pg_default', 'pg_global')),
  'pending_restart', (SELECT coalesce(json_agg(name), '[]') FROM pg_settings
     WHERE pending_restart
       AND (setting <> boot_val OR name IN (SELECT lower(f.name) FROM pg_file_settings f))),
  'subscriptions', (SELECT coalesce(json_agg(subname ORDER BY subname), '[]') FROM pg_subscription
     WHERE subenabled),
  'local_commits', (SELECT coalesce(json_agg(concat_ws(' in ', 'role ' || r.rolname,
       'database ' || d.datname, CASE WHEN setrole = 0 AND setdatabase = 0 THEN 'all roles' END)),
       '[]')
     FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole
       LEFT JOIN pg_database d ON d.oid = setdatabase
     WHERE EXISTS (SELECT FROM unnest(setconfig) c
       WHERE c ~* '^synchronous_commit=(off|false|no|0|local)$')),
  'held_settings', (SELECT coalesce(json_agg(name ORDER BY name), '[]') FROM pg_settings WHERE
     (name = 'synchronous_standby_names' AND setting ~ '_repld_hold')
     OR (name = 'wal_keep_size' AND setting = '1048577')),
)";

std::string array_literal(const std::vector<std::string>& values) {
    return fmt::format(R"({{"{}"}})", fmt::join(values, R"(",")"));
}

template <class Facts>
result<Facts> parse_facts(const std::string& text) {
    auto facts = api::decode<Facts>(json::parse(text, nullptr, false));
    if (!facts) return error{errc::protocol, "could not parse the result of the status query"};
    return facts;
}

// Blocks on the disk.
void add_disk_facts(api::server_facts& facts, const std::filesystem::path& data_directory) {
    std::error_code failed;
    const auto space = std::filesystem::space(data_directory, failed);
    if (!failed) facts.free_bytes = space.available;
    const bool same = std::filesystem::equivalent(data_directory, facts.data_directory, failed);
    if (!failed) facts.serves_configured_directory = same;
    if (const auto foreign = postgres::find_foreign_folders(data_directory)) {
        facts.unreadable_directories = foreign->closed;
        facts.exposed_directories = foreign->exposed;
    }
}

}  // namespace

std::string file_errors_sql() {
    return R"(
  'hba_errors', CASE WHEN (pg_stat_file(current_setting('hba_file'), true)).size IS NULL
     THEN '["file does not exist"]' ELSE
     (SELECT coalesce(json_agg(concat_ws(': ', 'line ' || line_number, error)), '[]')
     FROM pg_catalog.pg_hba_file_rules() WHERE type IS NULL) END,
  'file_errors', (SELECT coalesce(json_agg(concat_ws(': ',
       nullif(e->>'file', '') || ':' || (e->>'line'), nullif(e->>'name', ''), e->>'reason')), '[]')
     FROM json_array_elements()" +
           postgres::config_errors_sql() + ") e)";
}

task<result<api::server_facts>> query_server_facts(std::string conninfo, duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    auto opened = co_await postgres::connection::open(std::move(conninfo), limit);
    if (!opened) co_return opened.error();
    std::vector<std::optional<std::string>> parameters{array_literal(checked_settings())};
    const auto rows = co_await (*opened)->query(server_facts_sql, std::move(parameters),
                                                deadline - platform::boot_now());
    if (!rows) co_return rows.error();
    auto facts = parse_facts<api::server_facts>(rows->text(0, "facts"));
    if (!facts || !facts->in_recovery) co_return facts;
    const auto held = co_await (*opened)->query(std::string(postgres::replay_conflicts_sql()), {},
                                                deadline - platform::boot_now());
    auto& sessions = facts->replay_held_by.emplace();
    for (std::size_t row = 0; held && row < held->size(); ++row)
        sessions.push_back(postgres::describe_conflict(*held, row));
    co_return facts;
}

task<api::server_facts> collect_instance_facts(const host_service& host, server_service& server) {
    auto queried = co_await query_server_facts(host.conninfo.own_session(), facts_limit);
    if (!queried) {
        const error& why = queried.error();
        api::server_facts failed;
        failed.failure =
            why.detail.empty() ? why.message : fmt::format("{}: {}", why.message, why.detail);
        failed.hint = explain_login(why).hint;
        co_return failed;
    }
    const archiving_facts archiving = co_await server.survey_archiving();
    queried->archive_failing = !archiving.stuck_on.empty();
    if (queried->archive_failing) queried->archive_failed_wal = archiving.stuck_on;
    queried->archive_path = archiving.verdict;
    const auto complete = std::make_shared<api::server_facts>(*queried);
    std::function<result<void>()> job = [complete, data = host.config.postgres->data_directory] {
        add_disk_facts(*complete, data);
        return result<void>();
    };
    const auto added = co_await server.instance().on_disk(std::move(job), facts_limit);
    co_return added ? *complete : *queried;
}

task<std::optional<api::config_facts>> collect_config_facts(const host_service& host) {
    const boot_time deadline = platform::boot_now() + facts_limit;
    std::string role = "repld";
    if (const auto own = postgres::conninfo::parse(host.config.postgres->conninfo))
        role = own->get("user").value_or(role);
    // Functions are granted per database.
    auto opened = co_await postgres::connection::open(host.conninfo.metadata(), facts_limit);
    if (!opened) co_return std::nullopt;
    std::vector<std::optional<std::string>> parameters{std::move(role),
                                                       array_literal(schema::rewind_functions())};
    std::string sql = fmt::format("{}{})::text AS facts", config_facts_sql, file_errors_sql());
    const auto rows = co_await (*opened)->query(std::move(sql), std::move(parameters),
                                                deadline - platform::boot_now());
    if (!rows) co_return std::nullopt;
    auto facts = parse_facts<api::config_facts>(rows->text(0, "facts"));
    if (!facts) co_return std::nullopt;
    co_return std::move(*facts);
}

}  // namespace repld
