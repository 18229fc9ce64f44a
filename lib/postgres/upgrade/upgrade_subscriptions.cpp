#include "postgres/upgrade/upgrade_subscriptions.hpp"

#include <spdlog/fmt/fmt.h>

#include <utility>

#include "postgres/client/connection.hpp"

namespace repld::postgres {
namespace {

constexpr duration subscription_state_limit = std::chrono::minutes(2);

constexpr const char* subscriber_databases_question = R"(
SELECT DISTINCT d.datname FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid)";

// pg_upgrade preserves the OIDs of tables, but not those of subscriptions, after which their
// origins are named. Where it has carried the state over itself, these statements change nothing.
constexpr const char* subscription_script_question = R"(
WITH own AS (SELECT oid, subname, subenabled,
    format('FROM pg_subscription s WHERE subname = %L AND subdbid = '
      '(SELECT oid FROM pg_database WHERE datname = current_database())', subname) AS successor
  FROM pg_subscription
  WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database()))
SELECT format('INSERT INTO pg_subscription_rel (srsubid, srrelid, srsubstate, srsublsn) '
    'SELECT s.oid, %L::regclass, %L, %L %s AND NOT EXISTS '
    '(SELECT FROM pg_subscription_rel WHERE srsubid = s.oid AND srrelid = %1$L::regclass)',
    srrelid::regclass, srsubstate, srsublsn, successor) AS statement
  FROM own JOIN pg_subscription_rel ON srsubid = own.oid
UNION ALL
SELECT format('SELECT pg_replication_origin_advance(''pg_'' || s.oid, %L) %s',
    remote_lsn, successor)
  FROM own JOIN pg_replication_origin_status ON external_id = 'pg_' || own.oid
  WHERE remote_lsn <> '0/0'
UNION ALL
SELECT format('ALTER SUBSCRIPTION %I ENABLE', subname) FROM own WHERE subenabled)";

// Those of pglogical and other replication tools.
constexpr const char* origin_script_question = R"(
SELECT format('SELECT pg_replication_origin_create(%1$L) '
    'WHERE pg_replication_origin_oid(%1$L) IS NULL', roname) ||
  CASE WHEN remote_lsn <> '0/0'
    THEN format('; SELECT pg_replication_origin_advance(%L, %L)', roname, remote_lsn) ELSE ''
  END AS statement
FROM pg_replication_origin LEFT JOIN pg_replication_origin_status ON local_id = roident
WHERE roname !~ '^pg_' ORDER BY roident)";

task<result<row_set>> query_private(const private_server& server, std::string database,
                                    std::string sql) {
    auto opened = co_await connection::open(server.conninfo(database), subscription_state_limit);
    if (!opened) co_return opened.error();
    co_return co_await (*opened)->query_simple(std::move(sql), subscription_state_limit);
}

task<result<void>> add_script(const private_server& old, std::string database, std::string question,
                              std::vector<subscription_script>& scripts) {
    const auto rows = co_await query_private(old, database, std::move(question));
    if (!rows) co_return rows.error();
    std::string sql;
    for (std::size_t row = 0; row < rows->size(); ++row)
        sql += rows->text(row, "statement") + ";\n";
    if (!sql.empty()) scripts.push_back({std::move(database), std::move(sql)});
    co_return result<void>();
}

task<result<void>> read_scripts(const private_server& old,
                                std::vector<subscription_script>& scripts) {
    const std::string any_database = "template1";
    const std::string list = subscriber_databases_question;
    const std::string unsynchronized = unsynchronized_tables_question;
    const std::string subscriptions = subscription_script_question;
    const std::string origins = origin_script_question;
    const auto databases = co_await query_private(old, any_database, list);
    if (!databases) co_return databases.error();
    for (std::size_t row = 0; row < databases->size(); ++row) {
        const std::string database = databases->text(row, "datname");
        const auto copying = co_await query_private(old, database, unsynchronized);
        if (!copying) co_return copying.error();
        if (!copying->empty())
            co_return error{errc::refused,
                            fmt::format("subscription {} has not finished its initial copy",
                                        copying->text(0, "name"))};
        const auto added = co_await add_script(old, database, subscriptions, scripts);
        if (!added) co_return added;
    }
    co_return co_await add_script(old, any_database, origins, scripts);
}

}  // namespace

task<result<std::vector<subscription_script>>> save_subscriptions(private_server old) {
    std::vector<subscription_script> scripts;
    const std::string no_options;
    auto done = co_await start_for_upgrade(old, no_options);
    if (!done) co_return done.error();
    done = co_await read_scripts(old, scripts);
    const auto stopped = co_await stop_private(old);
    if (!done) co_return done.error();
    if (!stopped) co_return stopped.error();
    co_return scripts;
}

task<result<void>> restore_subscriptions(private_server fresh,
                                         std::vector<subscription_script> scripts) {
    const std::string no_options;
    auto done = co_await start_for_upgrade(fresh, no_options);
    if (!done) co_return done;
    for (const subscription_script& script : scripts) {
        const auto ran = co_await query_private(fresh, script.database, script.sql);
        if (ran) continue;
        done = error{
            errc::postgres,
            fmt::format("could not restore the subscriptions of database \"{}\"", script.database),
            fmt::format("{}: {}", ran.error().message, ran.error().detail)};
        break;
    }
    const auto stopped = co_await stop_private(fresh);
    if (!done) co_return done;
    co_return stopped;
}

}  // namespace repld::postgres
