#include "schema/migrations.hpp"

#include <spdlog/fmt/fmt.h>

#include <optional>
#include <utility>

namespace repld::schema {

namespace {

constexpr const char* version_1 = R"sql(
CREATE SCHEMA IF NOT EXISTS repld;

CREATE TABLE repld.version (version integer NOT NULL);
CREATE UNIQUE INDEX version_has_one_row ON repld.version ((true));
COMMENT ON TABLE repld.version IS 'version of this schema; repld migrates it';

CREATE TABLE repld.nodes (
    node_id integer PRIMARY KEY,
    node_name text NOT NULL,
    role text NOT NULL,
    active boolean NOT NULL,
    voter boolean NOT NULL,
    location text NOT NULL,
    priority integer NOT NULL,
    upstream_node_id integer,
    address text NOT NULL,
    conninfo text NOT NULL,
    slot_name text
);
COMMENT ON TABLE repld.nodes IS 'members of the cluster, as the quorum agreed; a copy for people';

CREATE TABLE repld.status (
    node_id integer PRIMARY KEY,
    role text NOT NULL,
    state text NOT NULL,
    upstream_node_id integer,
    timeline bigint,
    receive_lsn pg_lsn,
    replay_lsn pg_lsn,
    lag_bytes bigint,
    lag_seconds double precision,
    term bigint NOT NULL,
    last_seen timestamp with time zone,
    reason text NOT NULL
) WITH (fillfactor = 50);
COMMENT ON TABLE repld.status IS 'what the leader last knew of each member';

CREATE TABLE repld.events (
    id bigserial PRIMARY KEY,
    event_time timestamp with time zone NOT NULL DEFAULT now(),
    node_id integer NOT NULL,
    event text NOT NULL,
    successful boolean NOT NULL,
    details text NOT NULL,
    evidence jsonb,
    source bigint,
    source_number bigint,
    UNIQUE (source, source_number)
);
CREATE INDEX events_by_node ON repld.events (node_id, id);
CREATE INDEX events_by_time ON repld.events (event_time);
COMMENT ON COLUMN repld.events.source IS 'with source_number: tells the same event sent twice';

CREATE TABLE repld.monitoring_history (
    primary_node_id integer NOT NULL,
    standby_node_id integer NOT NULL,
    last_monitor_time timestamp with time zone NOT NULL,
    last_apply_time timestamp with time zone,
    last_wal_primary_location pg_lsn NOT NULL,
    last_wal_standby_location pg_lsn,
    replication_lag bigint NOT NULL,
    apply_lag bigint NOT NULL
);
CREATE INDEX monitoring_history_by_time
    ON repld.monitoring_history (last_monitor_time, standby_node_id);

CREATE VIEW repld.replication_status AS
WITH latest_primary AS (
    SELECT node_id, receive_lsn
    FROM repld.status
    WHERE role = 'primary'
    ORDER BY term DESC, last_seen DESC NULLS LAST
    LIMIT 1
), member AS (
    SELECT n.node_id, n.node_name, n.role, n.active, n.role = 'standby' AS replicates, s.last_seen,
           s.receive_lsn, s.replay_lsn, s.lag_seconds
    FROM repld.nodes n
    JOIN repld.status s ON s.node_id = n.node_id
    WHERE n.role <> 'primary'
)
SELECT l.node_id AS primary_node_id,
       m.node_id AS standby_node_id,
       m.node_name AS standby_name,
       m.role AS node_type,
       m.active,
       m.last_seen AS last_monitor_time,
       CASE WHEN m.replicates THEN l.receive_lsn END AS last_wal_primary_location,
       CASE WHEN m.replicates THEN m.receive_lsn END AS last_wal_standby_location,
       CASE WHEN m.replicates
            THEN pg_size_pretty(greatest(l.receive_lsn - m.receive_lsn, 0)) END AS replication_lag,
       CASE WHEN m.replicates
            THEN m.lag_seconds * interval '1 second' END AS replication_time_lag,
       CASE WHEN m.replicates
            THEN pg_size_pretty(greatest(m.receive_lsn - m.replay_lsn, 0)) END AS apply_lag,
       greatest(now() - m.last_seen, interval '0') AS communication_time_lag
FROM member m
LEFT JOIN latest_primary l ON true;
COMMENT ON VIEW repld.replication_status IS 'the columns of repmgr.replication_status';

GRANT USAGE ON SCHEMA repld TO pg_monitor;
GRANT SELECT ON repld.version, repld.nodes, repld.status, repld.events, repld.monitoring_history,
                repld.replication_status TO pg_monitor;
)sql";

constexpr const char* autovacuum_has_no_options =
    "SELECT 1 FROM pg_catalog.pg_class c WHERE c.oid = pg_catalog.to_regclass('repld.status') AND "
    "NOT EXISTS (SELECT 1 FROM pg_catalog.unnest(c.reloptions) AS o(option) "
    "WHERE pg_catalog.starts_with(o.option, 'autovacuum'))";
// One implicit transaction: a failure leaves none open. By default the table is analysed each 50
// updates, which writes more WAL than the updates. Its dead rows go without a vacuum, but for those
// that an old snapshot has kept.
constexpr const char* set_autovacuum_options =
    "SET LOCAL lock_timeout = '100ms'; "
    "ALTER TABLE repld.status SET (autovacuum_analyze_threshold = 1000000, "
    "autovacuum_vacuum_threshold = 1000)";

// All additions are made in one transaction. An older dump replaces only this view.
constexpr const char* additions_exist =
    "SELECT 1 FROM pg_catalog.pg_attribute WHERE attname = 'stale' AND attrelid = "
    "pg_catalog.to_regclass('repld.replication_status') AND "
    "pg_catalog.to_regprocedure('repld.clear_if_lost()') IS NULL";

// Releases up to 0.6 have left a trigger that cleared these columns.
constexpr const char* added_columns = R"sql(
SET LOCAL lock_timeout = '100ms';
DROP FUNCTION IF EXISTS repld.clear_if_lost() CASCADE;
ALTER TABLE repld.status
    ADD COLUMN IF NOT EXISTS if_lost text,
    ADD COLUMN IF NOT EXISTS paused boolean,
    ADD COLUMN IF NOT EXISTS commits_possible boolean,
    ADD COLUMN IF NOT EXISTS commit_obstacle text,
    ADD COLUMN IF NOT EXISTS stale_after interval;
COMMENT ON COLUMN repld.status.if_lost IS 'verdict of "replctl cluster whatif" for this host';
)sql";

// A standby's clock may differ from the primary's, so each difference is taken on one clock: the
// time since the last message on its own, the rest on the sender's. Without a walreceiver it cannot
// tell how old its rows are, and its own clock gives an estimate.
//
// It is a function so that any reader of the views may see the walreceiver, and so that pg_upgrade
// finds no dependency on a system view.
constexpr const char* added_function = R"sql(
CREATE OR REPLACE FUNCTION repld.row_age(written timestamp with time zone,
                                         OUT age interval, OUT reliable boolean)
    LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
SELECT CASE WHEN a.age >= interval '0' THEN a.age END,
       a.age >= interval '0' AND (r.pid IS NOT NULL OR NOT pg_is_in_recovery())
FROM (SELECT 1) AS one
LEFT JOIN pg_stat_wal_receiver r ON r.status = 'streaming',
LATERAL (SELECT coalesce(
    clock_timestamp() - r.last_msg_receipt_time
        + (r.last_msg_send_time - least(written, r.latest_end_time)),
    clock_timestamp() - written) AS age) AS a
$$;
GRANT EXECUTE ON FUNCTION repld.row_age TO PUBLIC;
)sql";

// The primary's own row is written in every interval, so it dates all others. A row that claims a
// reachable member and is much older than that one is nobody's: a dump has brought it in.
constexpr const char* added_views = R"sql(
CREATE OR REPLACE VIEW repld.cluster_status AS
SELECT p.node_id AS primary_node_id,
       n.node_name AS primary_name,
       p.term,
       p.last_seen AS updated_at,
       a.age,
       f.fresh IS NOT TRUE AS stale,
       CASE WHEN f.fresh THEN p.paused END AS paused,
       CASE WHEN f.fresh THEN p.commits_possible END AS commits_possible,
       CASE WHEN f.fresh THEN p.commit_obstacle END AS commit_obstacle,
       CASE WHEN f.fresh THEN p.if_lost = 'automatic' END AS failover_possible
FROM (SELECT 1) AS one
LEFT JOIN (SELECT node_id, term, last_seen, if_lost, paused, commits_possible, commit_obstacle,
                  stale_after
           FROM repld.status WHERE role = 'primary'
           ORDER BY last_seen DESC NULLS LAST LIMIT 1) AS p ON true
LEFT JOIN repld.nodes n ON n.node_id = p.node_id
LEFT JOIN repld.row_age(p.last_seen) AS a ON true,
LATERAL (SELECT a.reliable AND a.age <= coalesce(p.stale_after, interval '10 s') AS fresh) AS f;
COMMENT ON VIEW repld.cluster_status IS 'one row: the state of the cluster, and its age';

CREATE OR REPLACE VIEW repld.member_status AS
SELECT n.node_id,
       n.node_name,
       n.role,
       CASE WHEN f.fresh THEN s.state ELSE 'stale' END AS state,
       f.fresh AND n.active AS active,
       n.upstream_node_id,
       s.timeline,
       CASE WHEN f.fresh THEN s.lag_bytes END AS lag_bytes,
       CASE WHEN f.fresh THEN s.lag_seconds END AS lag_seconds,
       CASE WHEN f.fresh THEN s.if_lost END AS if_lost,
       CASE WHEN f.fresh THEN s.reason END AS reason,
       c.age + (c.updated_at - s.last_seen) AS age,
       NOT f.fresh AS stale
FROM repld.nodes n
JOIN repld.status s ON s.node_id = n.node_id
CROSS JOIN repld.cluster_status c,
LATERAL (SELECT (NOT c.stale AND CASE WHEN s.role = 'primary' THEN s.node_id = c.primary_node_id
    ELSE NOT n.active OR s.last_seen > c.updated_at - interval '1 min' END) IS TRUE AS fresh) AS f;
COMMENT ON VIEW repld.member_status IS 'a row for each member; stale values are left out';

CREATE OR REPLACE VIEW repld.replication_status AS
SELECT p.node_id AS primary_node_id,
       m.node_id AS standby_node_id,
       m.node_name AS standby_name,
       m.role AS node_type,
       m.active,
       s.last_seen AS last_monitor_time,
       CASE WHEN m.role = 'standby' THEN p.receive_lsn END AS last_wal_primary_location,
       CASE WHEN m.role = 'standby' THEN s.receive_lsn END AS last_wal_standby_location,
       CASE WHEN m.role = 'standby' AND NOT m.stale AND s.receive_lsn IS NOT NULL
            THEN pg_size_pretty(greatest(p.receive_lsn - s.receive_lsn, 0)) END AS replication_lag,
       CASE WHEN m.role = 'standby'
            THEN m.lag_seconds * interval '1 second' END AS replication_time_lag,
       CASE WHEN m.role = 'standby' AND m.active AND s.replay_lsn IS NOT NULL
            THEN pg_size_pretty(greatest(s.receive_lsn - s.replay_lsn, 0)) END AS apply_lag,
       m.age AS communication_time_lag,
       m.stale
FROM repld.member_status m
JOIN repld.status s ON s.node_id = m.node_id
LEFT JOIN repld.status p ON p.node_id = (SELECT primary_node_id FROM repld.cluster_status)
WHERE m.role <> 'primary';

GRANT SELECT ON repld.cluster_status, repld.member_status TO pg_monitor
)sql";

// Takes the advisory lock that keeps two migrations of one database apart. Its number is "repld" in
// ASCII.
constexpr const char* take_lock = "SELECT pg_catalog.pg_advisory_xact_lock(491211353188)";

task<result<void>> grant_to_reader(postgres::connection& on, std::string role, time_budget budget) {
    std::vector<std::optional<std::string>> parameters{role};
    const auto missing = co_await on.query(
        "SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = $1 AND NOT ("
        "pg_catalog.has_schema_privilege(oid, 'repld', 'USAGE') AND "
        "pg_catalog.has_table_privilege(oid, 'repld.events', 'SELECT'))",
        std::move(parameters), budget.left());
    if (!missing) co_return missing.error();
    if (missing->empty()) co_return result<void>{};
    const std::string name = postgres::quote_identifier(role);
    std::string grant = "GRANT USAGE ON SCHEMA repld TO " + name +
                        "; GRANT SELECT ON ALL TABLES IN SCHEMA repld TO " + name;
    const auto granted = co_await on.query_simple(std::move(grant), budget.left());
    co_return outcome_of(granted);
}

task<result<void>> apply(postgres::connection& on, const migration_steps& steps, int from,
                         time_budget budget) {
    for (auto n = static_cast<std::size_t>(from); n < steps.size(); ++n) {
        const auto done = co_await on.query_simple(steps[n], budget.left());
        if (!done) {
            error e = done.error();
            e.message = fmt::format(R"(could not migrate schema "repld" to version {}: {})", n + 1,
                                    e.message);
            co_return e;
        }
    }
    std::string record = "DELETE FROM repld.version; INSERT INTO repld.version (version) VALUES (" +
                         std::to_string(steps.size()) + ")";
    const auto recorded = co_await on.query_simple(std::move(record), budget.left());
    co_return outcome_of(recorded);
}

error newer_schema(int version, std::size_t known) {
    return error{
        errc::refused,
        fmt::format("schema \"repld\" has version {}, which is newer than this repld supports",
                    version),
        fmt::format("The newest supported version is {}. Nothing was written.", known),
        "Upgrade repld on this host to the version of the other hosts."};
}

}  // namespace

const migration_steps& all_migrations() {
    static const migration_steps steps{version_1};
    return steps;
}

task<result<schema_state>> look_at_schema(postgres::connection& on, time_budget budget) {
    std::vector<std::optional<std::string>> none;
    const auto found = co_await on.query(
        "SELECT pg_catalog.pg_is_in_recovery() AS standby, n.oid IS NOT NULL AS found, "
        "pg_catalog.to_regclass('repld.version') IS NOT NULL AS versioned, "
        "r.rolsuper AS trusted, r.rolname AS owner "
        "FROM (SELECT 1) AS one "
        "LEFT JOIN pg_catalog.pg_namespace n ON n.nspname = 'repld' "
        "LEFT JOIN pg_catalog.pg_roles r ON r.oid = n.nspowner",
        none, budget.left());
    if (!found) co_return found.error();
    if (found->flag(0, "standby")) {
        co_return error{errc::refused, "cannot write schema \"repld\": the server is a standby"};
    }
    if (!found->flag(0, "found")) co_return schema_state{};
    if (!found->flag(0, "trusted")) {
        co_return error{
            errc::refused,
            fmt::format("schema \"repld\" is owned by role \"{}\", which is not a superuser",
                        found->text(0, "owner")),
            "Its owner could make repld run statements with superuser privileges.",
            "Inspect the schema and run ALTER SCHEMA repld OWNER TO a superuser, or drop it."};
    }
    schema_state state{.exists = true, .version = 0};
    if (!found->flag(0, "versioned")) co_return state;
    const auto version =
        co_await on.query("SELECT version FROM repld.version", none, budget.left());
    if (!version) co_return version.error();
    const auto number = version->number(0, "version");
    if (!number || *number < 1) {
        co_return error{errc::refused, "table repld.version does not contain a valid version",
                        fmt::format("It has {} rows.", version->size()),
                        "Drop schema repld; repld will recreate it without the old events."};
    }
    state.version = static_cast<int>(*number);
    co_return state;
}

task<result<void>> migrate_schema(postgres::connection& on, const migration_steps& steps,
                                  std::string reader_role, time_budget budget) {
    auto state = co_await look_at_schema(on, budget);
    if (!state) co_return state.error();
    if (static_cast<std::size_t>(state->version) < steps.size()) {
        const auto begun = co_await begin(on, budget);
        if (!begun) co_return begun.error();
        const auto locked = co_await on.query_simple(take_lock, budget.left());
        if (!locked) co_return locked.error();
        // Somebody else may have been at work until the lock was free.
        state = co_await look_at_schema(on, budget);
        if (!state) co_return state.error();
        if (static_cast<std::size_t>(state->version) < steps.size()) {
            const auto applied = co_await apply(on, steps, state->version, budget);
            if (!applied) co_return applied.error();
        }
        const auto committed = co_await on.query_simple("COMMIT", budget.left());
        if (!committed) co_return committed.error();
    }
    if (static_cast<std::size_t>(state->version) > steps.size()) {
        co_return newer_schema(state->version, steps.size());
    }
    if (reader_role.empty()) co_return result<void>{};
    co_return co_await grant_to_reader(on, std::move(reader_role), budget);
}

task<result<void>> let_autovacuum_rest(postgres::connection& on, time_budget budget) {
    const auto unset = co_await on.query_simple(autovacuum_has_no_options, budget.left());
    if (!unset) co_return unset.error();
    if (unset->empty()) co_return result<void>{};
    const auto set = co_await on.query_simple(set_autovacuum_options, budget.left());
    if (!set && !on.usable()) co_return set.error();
    co_return result<void>{};
}

task<result<bool>> ensure_additions(postgres::connection& on, time_budget budget) {
    const auto found = co_await on.query_simple(additions_exist, budget.left());
    if (!found) co_return found.error();
    if (!found->empty()) co_return true;
    std::string sql = std::string(added_columns) + added_function + added_views;
    const auto added = co_await on.query_simple(std::move(sql), budget.left());
    if (!added && !on.usable()) co_return added.error();
    co_return added.has_value();
}

}  // namespace repld::schema
