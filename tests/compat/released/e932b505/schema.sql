SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA repld;
ALTER SCHEMA repld OWNER TO postgres;
CREATE FUNCTION repld.clear_if_lost() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog'
    AS $$BEGIN UPDATE repld.status SET if_lost = NULL, paused = NULL, commits_possible = NULL,
            commit_obstacle = NULL, stale_after = NULL
        WHERE if_lost IS NOT NULL OR stale_after IS NOT NULL; RETURN NULL; END$$;
ALTER FUNCTION repld.clear_if_lost() OWNER TO postgres;
CREATE FUNCTION repld.row_age(written timestamp with time zone, OUT age interval, OUT reliable boolean) RETURNS record
    LANGUAGE sql STRICT SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
SELECT CASE WHEN a.age >= interval '0' THEN a.age END,
       a.age >= interval '0' AND (r.pid IS NOT NULL OR NOT pg_is_in_recovery())
FROM (SELECT 1) AS one
LEFT JOIN pg_stat_wal_receiver r ON r.status = 'streaming',
LATERAL (SELECT coalesce(
    clock_timestamp() - r.last_msg_receipt_time
        + (r.last_msg_send_time - least(written, r.latest_end_time)),
    clock_timestamp() - written) AS age) AS a
$$;
ALTER FUNCTION repld.row_age(written timestamp with time zone, OUT age interval, OUT reliable boolean) OWNER TO postgres;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE repld.nodes (
    node_id integer NOT NULL,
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
ALTER TABLE repld.nodes OWNER TO postgres;
COMMENT ON TABLE repld.nodes IS 'members of the cluster, as the quorum agreed; a copy for people';
CREATE TABLE repld.status (
    node_id integer NOT NULL,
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
    reason text NOT NULL,
    if_lost text,
    paused boolean,
    commits_possible boolean,
    commit_obstacle text,
    stale_after interval
)
WITH (fillfactor='50', autovacuum_analyze_threshold='1000000', autovacuum_vacuum_threshold='1000');
ALTER TABLE repld.status OWNER TO postgres;
COMMENT ON TABLE repld.status IS 'what the leader last knew of each member';
COMMENT ON COLUMN repld.status.if_lost IS 'verdict of "replctl cluster whatif" for this host';
CREATE VIEW repld.cluster_status AS
 SELECT p.node_id AS primary_node_id,
    n.node_name AS primary_name,
    p.term,
    p.last_seen AS updated_at,
    a.age,
    (f.fresh IS NOT TRUE) AS stale,
        CASE
            WHEN f.fresh THEN p.paused
            ELSE NULL::boolean
        END AS paused,
        CASE
            WHEN f.fresh THEN p.commits_possible
            ELSE NULL::boolean
        END AS commits_possible,
        CASE
            WHEN f.fresh THEN p.commit_obstacle
            ELSE NULL::text
        END AS commit_obstacle,
        CASE
            WHEN f.fresh THEN (p.if_lost = 'automatic'::text)
            ELSE NULL::boolean
        END AS failover_possible
   FROM (((( SELECT 1 AS "?column?") one
     LEFT JOIN ( SELECT status.node_id,
            status.term,
            status.last_seen,
            status.if_lost,
            status.paused,
            status.commits_possible,
            status.commit_obstacle,
            status.stale_after
           FROM repld.status
          WHERE (status.role = 'primary'::text)
          ORDER BY status.last_seen DESC NULLS LAST
         LIMIT 1) p ON (true))
     LEFT JOIN repld.nodes n ON ((n.node_id = p.node_id)))
     LEFT JOIN LATERAL repld.row_age(p.last_seen) a(age, reliable) ON (true)),
    LATERAL ( SELECT (a.reliable AND (a.age <= COALESCE(p.stale_after, '00:00:10'::interval))) AS fresh) f;
ALTER TABLE repld.cluster_status OWNER TO postgres;
COMMENT ON VIEW repld.cluster_status IS 'one row: the state of the cluster, and its age';
CREATE TABLE repld.events (
    id bigint NOT NULL,
    event_time timestamp with time zone DEFAULT now() NOT NULL,
    node_id integer NOT NULL,
    event text NOT NULL,
    successful boolean NOT NULL,
    details text NOT NULL,
    evidence jsonb,
    source bigint,
    source_number bigint
);
ALTER TABLE repld.events OWNER TO postgres;
COMMENT ON COLUMN repld.events.source IS 'with source_number: tells the same event sent twice';
CREATE SEQUENCE repld.events_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER TABLE repld.events_id_seq OWNER TO postgres;
ALTER SEQUENCE repld.events_id_seq OWNED BY repld.events.id;
CREATE VIEW repld.member_status AS
 SELECT n.node_id,
    n.node_name,
    n.role,
        CASE
            WHEN f.fresh THEN s.state
            ELSE 'stale'::text
        END AS state,
    (f.fresh AND n.active) AS active,
    n.upstream_node_id,
    s.timeline,
        CASE
            WHEN f.fresh THEN s.lag_bytes
            ELSE NULL::bigint
        END AS lag_bytes,
        CASE
            WHEN f.fresh THEN s.lag_seconds
            ELSE NULL::double precision
        END AS lag_seconds,
        CASE
            WHEN f.fresh THEN s.if_lost
            ELSE NULL::text
        END AS if_lost,
        CASE
            WHEN f.fresh THEN s.reason
            ELSE NULL::text
        END AS reason,
    (c.age + (c.updated_at - s.last_seen)) AS age,
    (NOT f.fresh) AS stale
   FROM ((repld.nodes n
     JOIN repld.status s ON ((s.node_id = n.node_id)))
     CROSS JOIN repld.cluster_status c),
    LATERAL ( SELECT (((NOT c.stale) AND
                CASE
                    WHEN (s.role = 'primary'::text) THEN (s.node_id = c.primary_node_id)
                    ELSE ((NOT n.active) OR (s.last_seen > (c.updated_at - '00:01:00'::interval)))
                END) IS TRUE) AS fresh) f;
ALTER TABLE repld.member_status OWNER TO postgres;
COMMENT ON VIEW repld.member_status IS 'a row for each member; stale values are left out';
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
ALTER TABLE repld.monitoring_history OWNER TO postgres;
CREATE VIEW repld.replication_status AS
 SELECT p.node_id AS primary_node_id,
    m.node_id AS standby_node_id,
    m.node_name AS standby_name,
    m.role AS node_type,
    m.active,
    s.last_seen AS last_monitor_time,
        CASE
            WHEN (m.role = 'standby'::text) THEN p.receive_lsn
            ELSE NULL::pg_lsn
        END AS last_wal_primary_location,
        CASE
            WHEN (m.role = 'standby'::text) THEN s.receive_lsn
            ELSE NULL::pg_lsn
        END AS last_wal_standby_location,
        CASE
            WHEN ((m.role = 'standby'::text) AND (NOT m.stale) AND (s.receive_lsn IS NOT NULL)) THEN pg_size_pretty(GREATEST((p.receive_lsn - s.receive_lsn), (0)::numeric))
            ELSE NULL::text
        END AS replication_lag,
        CASE
            WHEN (m.role = 'standby'::text) THEN (m.lag_seconds * '00:00:01'::interval)
            ELSE NULL::interval
        END AS replication_time_lag,
        CASE
            WHEN ((m.role = 'standby'::text) AND m.active AND (s.replay_lsn IS NOT NULL)) THEN pg_size_pretty(GREATEST((s.receive_lsn - s.replay_lsn), (0)::numeric))
            ELSE NULL::text
        END AS apply_lag,
    m.age AS communication_time_lag,
    m.stale
   FROM ((repld.member_status m
     JOIN repld.status s ON ((s.node_id = m.node_id)))
     LEFT JOIN repld.status p ON ((p.node_id = ( SELECT cluster_status.primary_node_id
           FROM repld.cluster_status))))
  WHERE (m.role <> 'primary'::text);
ALTER TABLE repld.replication_status OWNER TO postgres;
COMMENT ON VIEW repld.replication_status IS 'the columns of repmgr.replication_status';
CREATE TABLE repld.version (
    version integer NOT NULL
);
ALTER TABLE repld.version OWNER TO postgres;
COMMENT ON TABLE repld.version IS 'version of this schema; repld migrates it';
ALTER TABLE ONLY repld.events ALTER COLUMN id SET DEFAULT nextval('repld.events_id_seq'::regclass);
INSERT INTO repld.events VALUES (1, '2027-01-05 18:07:14.33426+00', 1, 'cluster_created', true, 'created cluster "main"', NULL, -4167295288968573572, 1);
INSERT INTO repld.events VALUES (2, '2027-01-05 18:07:15.932385+00', 1, 'node_join', true, 'adding node "n2" to the cluster', '{"address": "10.213.77.2:7432", "node_id": "2"}', -4167295288968573572, 2);
INSERT INTO repld.events VALUES (3, '2027-01-05 18:07:18.102011+00', 1, 'node_join', true, 'adding node "n3" to the cluster', '{"address": "10.213.77.3:7432", "node_id": "3"}', -4167295288968573572, 3);
INSERT INTO repld.events VALUES (4, '2027-01-05 18:07:18.515668+00', 1, 'voters', true, 'changing the voters to "n1", "n2", "n3"', NULL, -4167295288968573572, 4);
INSERT INTO repld.events VALUES (5, '2027-01-05 18:07:18.535223+00', 1, 'voters', true, 'the voters are now "n1", "n2", "n3"', NULL, -4167295288968573572, 5);
INSERT INTO repld.nodes VALUES (1, 'n1', 'primary', true, true, 'default', 100, NULL, '10.213.77.1:7432', 'host=10.213.77.1 port=5432 user=repld dbname=repld', 'repld_1');
INSERT INTO repld.nodes VALUES (2, 'n2', 'standby', true, true, 'default', 100, 1, '10.213.77.2:7432', 'host=10.213.77.2 port=5432 user=repld dbname=repld', 'repld_2');
INSERT INTO repld.nodes VALUES (3, 'n3', 'standby', true, true, 'default', 100, 1, '10.213.77.3:7432', 'host=10.213.77.3 port=5432 user=repld dbname=repld', 'repld_3');
INSERT INTO repld.nodes VALUES (9, 'w', 'witness', true, false, 'default', 100, NULL, '10.213.77.9:7432', '', NULL);
INSERT INTO repld.status VALUES (2, 'standby', 'starting', 1, 4, '0/7000000', '0/7000000', 29488, 0, 4, '2027-01-05 18:07:52.002145+00', '', 'not_needed', NULL, NULL, NULL, NULL);
INSERT INTO repld.status VALUES (1, 'primary', 'running', NULL, 4, '0/7007330', '0/7007330', 0, 0, 4, '2027-01-05 18:07:52.002295+00', '', 'automatic', false, true, NULL, '00:00:02');
INSERT INTO repld.status VALUES (3, 'standby', 'running', 1, 4, '0/7000000', '0/7000000', 29488, 0, 4, '2027-01-05 18:07:52.001878+00', '', 'not_needed', NULL, NULL, NULL, NULL);
INSERT INTO repld.status VALUES (9, 'witness', 'running', NULL, NULL, NULL, NULL, NULL, NULL, 4, '2027-01-05 18:07:49.29723+00', '', 'not_needed', NULL, NULL, NULL, NULL);
INSERT INTO repld.version VALUES (1);
SELECT pg_catalog.setval('repld.events_id_seq', 148, true);
ALTER TABLE ONLY repld.events
    ADD CONSTRAINT events_pkey PRIMARY KEY (id);
ALTER TABLE ONLY repld.events
    ADD CONSTRAINT events_source_source_number_key UNIQUE (source, source_number);
ALTER TABLE ONLY repld.nodes
    ADD CONSTRAINT nodes_pkey PRIMARY KEY (node_id);
ALTER TABLE ONLY repld.status
    ADD CONSTRAINT status_pkey PRIMARY KEY (node_id);
CREATE INDEX events_by_node ON repld.events USING btree (node_id, id);
CREATE INDEX events_by_time ON repld.events USING btree (event_time);
CREATE INDEX monitoring_history_by_time ON repld.monitoring_history USING btree (last_monitor_time, standby_node_id);
CREATE UNIQUE INDEX version_has_one_row ON repld.version USING btree ((true));
CREATE TRIGGER clear_if_lost AFTER INSERT ON repld.status FOR EACH STATEMENT EXECUTE FUNCTION repld.clear_if_lost();
GRANT USAGE ON SCHEMA repld TO pg_monitor;
GRANT SELECT ON TABLE repld.nodes TO pg_monitor;
GRANT SELECT ON TABLE repld.status TO pg_monitor;
GRANT SELECT ON TABLE repld.cluster_status TO pg_monitor;
GRANT SELECT ON TABLE repld.events TO pg_monitor;
GRANT SELECT ON TABLE repld.member_status TO pg_monitor;
GRANT SELECT ON TABLE repld.monitoring_history TO pg_monitor;
GRANT SELECT ON TABLE repld.replication_status TO pg_monitor;
GRANT SELECT ON TABLE repld.version TO pg_monitor;
