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
    AS $$BEGIN UPDATE repld.status SET if_lost = NULL WHERE if_lost IS NOT NULL; RETURN NULL; END$$;
ALTER FUNCTION repld.clear_if_lost() OWNER TO postgres;
SET default_tablespace = '';
SET default_table_access_method = heap;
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
    if_lost text
)
WITH (fillfactor='50', autovacuum_analyze_threshold='1000000', autovacuum_vacuum_threshold='1000');
ALTER TABLE repld.status OWNER TO postgres;
COMMENT ON TABLE repld.status IS 'what the leader last knew of each member';
COMMENT ON COLUMN repld.status.if_lost IS 'verdict of "replctl cluster whatif" for this host';
CREATE VIEW repld.replication_status AS
 WITH latest_primary AS (
         SELECT status.node_id,
            status.receive_lsn
           FROM repld.status
          WHERE (status.role = 'primary'::text)
          ORDER BY status.term DESC, status.last_seen DESC NULLS LAST
         LIMIT 1
        ), member AS (
         SELECT n.node_id,
            n.node_name,
            n.role,
            n.active,
            (n.role = 'standby'::text) AS replicates,
            s.last_seen,
            s.receive_lsn,
            s.replay_lsn,
            s.lag_seconds
           FROM (repld.nodes n
             JOIN repld.status s ON ((s.node_id = n.node_id)))
          WHERE (n.role <> 'primary'::text)
        )
 SELECT l.node_id AS primary_node_id,
    m.node_id AS standby_node_id,
    m.node_name AS standby_name,
    m.role AS node_type,
    m.active,
    m.last_seen AS last_monitor_time,
        CASE
            WHEN m.replicates THEN l.receive_lsn
            ELSE NULL::pg_lsn
        END AS last_wal_primary_location,
        CASE
            WHEN m.replicates THEN m.receive_lsn
            ELSE NULL::pg_lsn
        END AS last_wal_standby_location,
        CASE
            WHEN m.replicates THEN pg_size_pretty(GREATEST((l.receive_lsn - m.receive_lsn), (0)::numeric))
            ELSE NULL::text
        END AS replication_lag,
        CASE
            WHEN m.replicates THEN (m.lag_seconds * '00:00:01'::interval)
            ELSE NULL::interval
        END AS replication_time_lag,
        CASE
            WHEN m.replicates THEN pg_size_pretty(GREATEST((m.receive_lsn - m.replay_lsn), (0)::numeric))
            ELSE NULL::text
        END AS apply_lag,
    GREATEST((now() - m.last_seen), '00:00:00'::interval) AS communication_time_lag
   FROM (member m
     LEFT JOIN latest_primary l ON (true));
ALTER TABLE repld.replication_status OWNER TO postgres;
COMMENT ON VIEW repld.replication_status IS 'the columns of repmgr.replication_status';
CREATE TABLE repld.version (
    version integer NOT NULL
);
ALTER TABLE repld.version OWNER TO postgres;
COMMENT ON TABLE repld.version IS 'version of this schema; repld migrates it';
ALTER TABLE ONLY repld.events ALTER COLUMN id SET DEFAULT nextval('repld.events_id_seq'::regclass);
INSERT INTO repld.events VALUES (1, '2027-01-04 04:40:10.45972+00', 1, 'cluster_created', true, 'created cluster "main"', NULL, -6864148271553439759, 1);
INSERT INTO repld.events VALUES (2, '2027-01-04 04:40:13.539372+00', 1, 'node_join', true, 'adding node "n2" to the cluster', '{"address": "10.213.77.2:7432", "node_id": "2"}', -6864148271553439759, 2);
INSERT INTO repld.events VALUES (3, '2027-01-04 04:40:17.022372+00', 1, 'node_join', true, 'adding node "n3" to the cluster', '{"address": "10.213.77.3:7432", "node_id": "3"}', -6864148271553439759, 3);
INSERT INTO repld.events VALUES (4, '2027-01-04 04:40:17.470289+00', 1, 'voters', true, 'changing the voters to "n1", "n2", "n3"', NULL, -6864148271553439759, 4);
INSERT INTO repld.events VALUES (5, '2027-01-04 04:40:17.506802+00', 1, 'voters', true, 'the voters are now "n1", "n2", "n3"', NULL, -6864148271553439759, 5);
INSERT INTO repld.nodes VALUES (1, 'n1', 'standby', true, true, 'default', 100, 3, '10.213.77.1:7432', 'host=10.213.77.1 port=5432 user=repld dbname=repld', 'repld_1');
INSERT INTO repld.nodes VALUES (3, 'n3', 'primary', true, true, 'default', 100, NULL, '10.213.77.3:7432', 'host=10.213.77.3 port=5432 user=repld dbname=repld', 'repld_3');
INSERT INTO repld.nodes VALUES (9, 'w', 'witness', true, false, 'default', 100, NULL, '10.213.77.9:7432', '', NULL);
INSERT INTO repld.nodes VALUES (2, 'n2', 'standby', true, true, 'default', 100, 3, '10.213.77.2:7432', 'host=10.213.77.2 port=5432 user=repld dbname=repld', 'repld_2');
INSERT INTO repld.status VALUES (1, 'standby', 'running', 3, 5, '0/700B5A0', '0/700B5A0', 0, 0, 5, '2027-01-04 04:41:46.079201+00', '', 'not_needed');
INSERT INTO repld.status VALUES (2, 'standby', 'running', 3, 5, '0/700B930', '0/7003708', 32768, 5.868, 5, '2027-01-04 04:41:46.814578+00', '', 'not_needed');
INSERT INTO repld.status VALUES (3, 'primary', 'running', NULL, 5, '0/700B708', '0/700B708', 0, 0, 5, '2027-01-04 04:41:46.466416+00', '', 'automatic');
INSERT INTO repld.status VALUES (9, 'witness', 'running', NULL, NULL, NULL, NULL, NULL, NULL, 5, '2027-01-04 04:41:44.146784+00', '', 'not_needed');
INSERT INTO repld.version VALUES (1);
SELECT pg_catalog.setval('repld.events_id_seq', 160, true);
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
GRANT SELECT ON TABLE repld.events TO pg_monitor;
GRANT SELECT ON TABLE repld.monitoring_history TO pg_monitor;
GRANT SELECT ON TABLE repld.nodes TO pg_monitor;
GRANT SELECT ON TABLE repld.status TO pg_monitor;
GRANT SELECT ON TABLE repld.replication_status TO pg_monitor;
GRANT SELECT ON TABLE repld.version TO pg_monitor;
