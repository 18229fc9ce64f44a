#include "doctor/doctor_facts.hpp"

#include <optional>
#include <vector>

#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/server/server_reload_errors.hpp"
#include "schema/cluster_objects.hpp"

namespace repld {

using json = nlohmann::json;

namespace {

constexpr const char* doctor_question = R"(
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
  'repmgr_roles', (SELECT coalesce(json_agg(rolname), '[]') FROM pg_roles
     WHERE rolname = 'repmgr' AND rolsuper AND rolcanlogin),
  'repmgr_preloaded', current_setting('shared_preload_libraries') ~ '\mrepmgr\M',
  'tablespaces', (SELECT coalesce(json_agg(spcname), '[]') FROM pg_tablespace
     WHERE spcname NOT IN ('pg_default', 'pg_global')),
  'pending_restart', (SELECT coalesce(json_agg(name), '[]') FROM pg_settings
     WHERE pending_restart),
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
     OR (name = 'wal_keep_size' AND setting = '1048577')
     OR (name = 'restore_command' AND setting = 'false'
         AND (pg_stat_file('repld.restore_command', true)).size IS NOT NULL)),
)";

std::string array_text(const std::vector<std::string>& values) {
    std::string text = "{";
    for (const std::string& value : values)
        text += (text.size() > 1 ? "," : "") + ("\"" + value + "\"");
    return text + "}";
}

}  // namespace

std::string file_errors_sql() {
    return R"(
  'hba_errors', CASE WHEN (pg_stat_file(current_setting('hba_file'), true)).size IS NULL
     THEN '["the file is not there"]' ELSE
     (SELECT coalesce(json_agg('line ' || line_number || ': ' || error), '[]')
     FROM pg_catalog.pg_hba_file_rules() WHERE error IS NOT NULL) END,
  'file_errors', (SELECT coalesce(json_agg(concat_ws(': ',
       nullif(e->>'file', '') || ':' || (e->>'line'), nullif(e->>'name', ''), e->>'reason')), '[]')
     FROM json_array_elements()" +
           postgres::config_errors_sql() + ") e)";
}

task<result<json>> ask_doctor_facts(std::string conninfo, std::string role, duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    auto opened = co_await postgres::connection::open(std::move(conninfo), limit);
    if (!opened) co_return opened.error();
    std::vector<std::optional<std::string>> parameters{std::move(role),
                                                       array_text(schema::rewind_functions())};
    std::string sql = doctor_question + file_errors_sql() + ")::text AS facts";
    const auto rows = co_await (*opened)->query(std::move(sql), std::move(parameters),
                                                deadline - platform::boot_now());
    if (!rows) co_return rows.error();
    json facts = json::parse(rows->text(0, "facts"), nullptr, false);
    if (!facts.is_object())
        co_return error{errc::protocol, "could not read what PostgreSQL says of itself"};
    co_return facts;
}

}  // namespace repld
