// The part of a lost-rows script that runs its statements: temporary objects of one session.
#pragma once

namespace repld::lost_rows {

// Before the statements. Placeholder: the cluster's system identifier.
inline constexpr const char* script_cluster_check = R"(DO $$ BEGIN
  IF (SELECT system_identifier FROM pg_control_system()) <> {} THEN
    RAISE 'this server does not belong to the cluster that lost the rows'
      USING HINT = 'Check PGHOST and PGPORT. Nothing was changed.';
  END IF;
END $$;
)";

// Each line is loaded as it is: a script contains no control character.
inline constexpr const char* script_loader = R"(BEGIN; SET LOCAL session_replication_role = replica;
CREATE TEMP TABLE script (n bigint GENERATED ALWAYS AS IDENTITY, line text);
ALTER TABLE pg_temp.script ALTER line SET STORAGE EXTERNAL;
COPY pg_temp.script (line) FROM STDIN (FORMAT csv, QUOTE E'\x01', DELIMITER E'\x02');
)";

// Foreign keys and deferrable constraints are off with the triggers. Each of these queries finds a
// violation by one change: $1 is the new version's ctid, and $2 the old version.
inline constexpr const char* script_checks = R"(CREATE TEMP TABLE checks AS
WITH RECURSIVE tree (top, rel) AS (
  SELECT oid, oid FROM pg_class WHERE relkind IN ('r', 'p')
  UNION ALL
  SELECT top, inhrelid FROM tree JOIN pg_inherits ON inhparent = rel
    JOIN pg_class c ON c.oid = inhrelid AND c.relispartition),
tables (oid, source) AS (
  SELECT oid, concat(CASE relkind WHEN 'r' THEN 'ONLY ' END, oid::regclass) FROM pg_class),
operators (oid, name) AS (
  SELECT oid, format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname) FROM pg_operator),
fk AS (
  SELECT conname, conrelid, confrelid, child.source AS child, parent.source AS parent, k.*,
    to_jsonb(c) ->> 'conperiod' = 'true' AS temporal
  FROM pg_constraint c JOIN tables child ON child.oid = conrelid
    JOIN tables parent ON parent.oid = confrelid, LATERAL (
    SELECT string_agg(format('c.%I', ca.attname), ', ') AS columns,
      string_agg(format('p.%I %s c.%I%s', pa.attname, pf.name, ca.attname,
        CASE WHEN ca.attcollation <> pa.attcollation AND 0 NOT IN (ca.attcollation, pa.attcollation)
          THEN ' COLLATE ' || pa.attcollation::regcollation END), ' AND ') AS matches,
      string_agg(format('p.%1$I %2$s q.%1$I', pa.attname, pp.name), ' AND ') AS same_key
    FROM generate_subscripts(conkey, 1) k
      JOIN pg_attribute ca ON ca.attrelid = conrelid AND ca.attnum = conkey[k]
      JOIN pg_attribute pa ON pa.attrelid = confrelid AND pa.attnum = confkey[k]
      JOIN operators pf ON pf.oid = conpfeqop[k] JOIN operators pp ON pp.oid = conppeqop[k]) k
  WHERE contype = 'f' AND conparentid = 0
    AND to_jsonb(c) ->> 'conenforced' IS DISTINCT FROM 'false')
SELECT rel, conname, false AS locks, CASE WHEN temporal THEN 'SELECT' ELSE format(
  'SELECT FROM ONLY %1$s c WHERE c.ctid = $1 AND num_nulls(%2$s) = 0 AND ROW(%2$s)::text '
  'IS DISTINCT FROM (SELECT ROW(%2$s)::text FROM unnest(ARRAY[$2::%1$s]) c) '
  'AND NOT EXISTS (SELECT FROM %3$s p WHERE %4$s FOR KEY SHARE)',
  rel::regclass, columns, parent, matches) END AS query
FROM fk JOIN tree ON top = conrelid
UNION ALL
SELECT rel, conname, false, CASE WHEN temporal THEN 'SELECT WHERE $2 IS NOT NULL' ELSE format(
  'SELECT FROM unnest(ARRAY[$2::%s]) p WHERE CASE WHEN $2 IS NULL THEN false '
  'WHEN EXISTS (SELECT FROM %s q WHERE %s) THEN false '
  'ELSE EXISTS (SELECT FROM %s c WHERE %s) END',
  rel::regclass, parent, same_key, child, matches) END
FROM fk JOIN tree ON top = confrelid
UNION ALL
SELECT conrelid, conname, true, format(
  'SELECT FROM (SELECT %3$s FROM ONLY %1$s WHERE ctid = $1 AND %2$s) "new row", '
  'LATERAL (SELECT FROM ONLY %1$s WHERE ctid <> $1 AND %2$s AND %4$s) other',
  conrelid::regclass, coalesce(pg_get_expr(indpred, indrelid), 'true'), keys, matches)
FROM pg_constraint JOIN pg_index i ON indexrelid = conindid, LATERAL (
  SELECT string_agg(format('%s AS "key %s"', key, k), ', ') AS keys,
    string_agg(format('((%1$s) %2$s "new row"."key %3$s" '
      'OR (%4$L AND num_nulls(%1$s, "new row"."key %3$s") = 2))', key, o.name, k,
      coalesce(to_jsonb(i) ->> 'indnullsnotdistinct', 'false')), ' AND ') AS matches
  FROM generate_series(1, indnkeyatts) k, pg_get_indexdef(indexrelid, k, false) key, operators o
  WHERE o.oid = coalesce(conexclop[k], (SELECT amopopr FROM pg_opclass c JOIN pg_amop
    ON (amopfamily, amoplefttype, amoprighttype) = (opcfamily, opcintype, opcintype)
    WHERE amopstrategy = 3 AND c.oid = indclass[k - 1]))) k
WHERE contype IN ('p', 'u', 'x') AND condeferrable;
CREATE INDEX ON pg_temp.checks (rel);
)";

// ALTER SEQUENCE waits for the transactions that have taken a value, and discards the values that
// sessions have cached. So no lost id is handed out after it.
inline constexpr const char* script_sequences =
    R"(
CREATE PROCEDURE pg_temp.advance(sequence_name text, highest bigint) LANGUAGE plpgsql AS $$
DECLARE s record;
BEGIN
  SELECT seqrelid::regclass AS name, * INTO s FROM pg_sequence
  WHERE seqrelid = to_regclass(sequence_name);
  IF NOT FOUND THEN RETURN; END IF;
  SET LOCAL session_replication_role = replica;
  FOR attempt IN 1..10 LOOP
    BEGIN
      PERFORM set_config('lock_timeout', (attempt * 200)::text, true);
      EXECUTE format('ALTER SEQUENCE %s INCREMENT BY %s', s.name, s.seqincrement);
      EXECUTE format('SELECT setval($1, $2) FROM %s WHERE $2 BETWEEN last_value AND $3', s.name)
        USING s.name, highest, s.seqmax;
      RETURN;
    EXCEPTION WHEN lock_not_available THEN PERFORM pg_sleep(0.5);
    END;
  END LOOP;
  RAISE 'sequence % is in use by a long transaction', s.name
    USING HINT = 'Run this script again when that has ended. No row of this database was changed.';
END $$;
CREATE TEMP TABLE reused_ids (numbering int, id bigint, PRIMARY KEY (numbering, id));
CREATE PROCEDURE pg_temp.find_reused_ids(numbering int, table_name text, column_name name,
  lowest bigint, highest bigint, since xid) LANGUAGE plpgsql AS $$
DECLARE rel regclass := to_regclass(table_name); query text;
BEGIN
  IF rel IS NULL THEN RETURN; END IF;
  query := format('INSERT INTO pg_temp.reused_ids SELECT DISTINCT $1, t.%1$I FROM %2$s t '
    'WHERE t.%1$I BETWEEN $2 AND $3 AND ($4::text = ''0'' OR age(t.xmin) <= age($4))',
    column_name, coalesce(pg_partition_root(rel), rel));
  EXECUTE query USING numbering, lowest, highest, since;
EXCEPTION WHEN undefined_object OR undefined_function OR undefined_table THEN
  PERFORM set_config('search_path', pg_temp.function_path(), true);
  EXECUTE query USING numbering, lowest, highest, since;
END $$;
)";

// Called after an update or delete, whose lock keeps the columns as they are. No row is older than
// the transaction ID 0. Placeholders: the first unshared transaction ID, and
// api::later_columns_sql.
inline constexpr const char* script_later_columns = R"(
CREATE TEMP TABLE saved_columns (rel oid UNIQUE, names name[]);
CREATE PROCEDURE pg_temp.save_columns(text, name[]) LANGUAGE sql AS
  'INSERT INTO pg_temp.saved_columns VALUES (to_regclass($1), $2) ON CONFLICT DO NOTHING';
CREATE FUNCTION pg_temp.check_later_columns(changed oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE known name[]; test text; passed boolean;
BEGIN
  IF age(current_setting('repld.old_xmin')::xid) > age('{}'::xid) THEN RETURN; END IF;
  SELECT names INTO known FROM pg_temp.saved_columns WHERE rel = changed;
  IF NOT FOUND THEN RAISE 'table % is not the one in the report', changed::regclass; END IF;
  test := ({});
  IF test IS NULL THEN RETURN; END IF;
  EXECUTE format('SELECT %s FROM unnest(ARRAY[$1::%s]) t', test, changed::regclass)
    INTO passed USING current_setting('repld.old_row');
  IF passed IS NOT TRUE THEN
    RAISE 'a row of % may have changed in a column that was added later', changed::regclass;
  END IF;
END $$;
)";

// The cost of note() makes it the last condition, so that it sees only the row that changes. Lock
// waits are shorter than deadlock_timeout: the script gives way, not the application. A long
// statement is trimmed as bytes: on text, that takes 12 bytes of memory for each character.
inline constexpr const char* script_runner =
    R"(
CREATE FUNCTION pg_temp.note(old_row text, old_xmin xid) RETURNS boolean
LANGUAGE plpgsql COST 1000000 AS $$
BEGIN
  RETURN set_config('repld.old_row', old_row, true)
    || set_config('repld.old_xmin', old_xmin::text, true) IS NOT NULL;
END $$;
CREATE FUNCTION pg_temp.apply(statements text[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  statement text; found_rows bigint; is_insert boolean; changed oid; tuple tid; c record;
  rels oid[] := '{}'; tuples tid[] := '{}'; old_rows text[] := '{}';
  charset name := getdatabaseencoding();
BEGIN
  FOREACH statement IN ARRAY statements LOOP
    is_insert := starts_with(statement, 'INSERT');
    changed := NULL;
    IF starts_with(statement, 'SELECT') THEN
      EXECUTE statement;
    ELSE
      EXECUTE concat(convert_from(btrim(convert_to(statement, charset), '; '), charset),
        CASE WHEN NOT is_insert THEN ' AND pg_temp.note(ROW(t.*)::text, t.xmin)' END,
        ' RETURNING tableoid, ctid') INTO changed, tuple;
    END IF;
    GET DIAGNOSTICS found_rows = ROW_COUNT;
    IF found_rows <> 1 THEN RAISE 'the data is not as expected by %', left(statement, 200); END IF;
    CONTINUE WHEN changed IS NULL;
    IF NOT is_insert THEN PERFORM pg_temp.check_later_columns(changed); END IF;
    CONTINUE WHEN NOT EXISTS (SELECT FROM pg_temp.checks WHERE rel = changed);
    rels := rels || changed;
    tuples := tuples || tuple;
    old_rows := old_rows || CASE WHEN NOT is_insert THEN current_setting('repld.old_row') END;
  END LOOP;
  IF cardinality(rels) = 0 THEN RETURN; END IF;
  FOR c IN SELECT DISTINCT rel::regclass FROM pg_temp.checks WHERE locks AND rel = ANY (rels) LOOP
    EXECUTE format('LOCK ONLY %s IN SHARE ROW EXCLUSIVE MODE', c.rel);
  END LOOP;
  FOR c IN SELECT * FROM unnest(rels, tuples, old_rows) r(rel, new_tuple, old_row)
      JOIN pg_temp.checks USING (rel) LOOP
    EXECUTE c.query USING c.new_tuple, c.old_row;
    GET DIAGNOSTICS found_rows = ROW_COUNT;
    IF found_rows > 0 THEN
      RAISE 'the change to % would violate constraint "%"', c.rel::regclass, c.conname;
    END IF;
  END LOOP;
END $$;
CREATE FUNCTION pg_temp.try(statements text[], waits boolean) RETURNS text LANGUAGE plpgsql AS $$
DECLARE failure text; path text; ignored text;
BEGIN
  ignored := set_config('session_replication_role', 'replica', true);
  FOR attempt IN 1..10 LOOP
    BEGIN
      ignored := set_config('search_path', coalesce(path, 'pg_catalog'), true)
        || set_config('lock_timeout', CASE WHEN waits THEN attempt * 80 ELSE 1 END::text, true);
      ignored := pg_temp.apply(statements);
      RETURN NULL;
    EXCEPTION
      WHEN lock_not_available OR deadlock_detected THEN
        IF NOT waits THEN RETURN SQLERRM; END IF;
        failure := SQLERRM; PERFORM pg_sleep(0.1);
      WHEN undefined_object OR undefined_function OR undefined_table THEN
        IF path IS NOT NULL THEN RETURN SQLERRM; END IF;
        failure := SQLERRM;
        path := coalesce(nullif(current_setting('repld.path', true), ''),
          set_config('repld.path', pg_temp.function_path(), true));
      WHEN OTHERS THEN RETURN SQLERRM;
    END;
  END LOOP;
  RETURN failure;
END $$;
)";

// The record has a digit for each group, and ALTER ROLE rewrites all settings of a role. So each
// commit writes only the digits around its groups, to the role's settings for this database. They
// are moved into the record from time to time.
inline constexpr const char* script_record = R"(
CREATE FUNCTION pg_temp.recorded(setting text) RETURNS text LANGUAGE sql AS $$
  SELECT max(split_part(c, '=', 2)) FROM pg_db_role_setting, unnest(setconfig) c
  WHERE starts_with(c, setting || '=') $$;
CREATE PROCEDURE pg_temp.record_recent(repld_role name, record_name text, start int, recent bytea,
  partly int) LANGUAGE plpgsql AS $$
BEGIN
  SET LOCAL search_path = pg_catalog; SET LOCAL lock_timeout = 0;
  EXECUTE format('ALTER ROLE %I IN DATABASE %I SET %s_recent = %L', repld_role, current_database(),
    record_name, concat_ws(':', start, rtrim(encode(recent, 'escape'), '0'), partly));
END $$;
CREATE PROCEDURE pg_temp.record_all(repld_role name, record_name text, done bytea, partly int)
LANGUAGE plpgsql AS $$
BEGIN
  SET LOCAL search_path = pg_catalog; SET LOCAL lock_timeout = 0;
  EXECUTE format('ALTER ROLE %I SET %s = %L', repld_role, record_name,
    rtrim(encode(done, 'escape'), '0'));
  IF partly > 0 THEN
    EXECUTE format('ALTER ROLE %I SET %s = %L', repld_role,
      replace(record_name, 'restored_', 'restored_partly_'), partly);
  END IF;
  IF pg_temp.recorded(record_name || '_recent') IS NOT NULL THEN
    EXECUTE format('ALTER ROLE %I IN DATABASE %I RESET %s_recent', repld_role, current_database(),
      record_name);
  END IF;
END $$;
)";

// Small groups share a transaction, each in a subtransaction: at most 50, which PostgreSQL tracks
// in memory, and for at most 20 ms. A group that fails or would wait runs again after a commit, so
// no group waits while another one holds locks.
inline constexpr const char* script_restore = R"(
CREATE PROCEDURE pg_temp.restore(repld_role name, incident text, report text,
  transactions int[], incomplete int[],
  INOUT database text = NULL, INOUT groups_applied int = 0, INOUT skipped int = 0,
  INOUT restored_earlier int = 0, INOUT commented_out int = 0) LANGUAGE plpgsql AS $$
DECLARE
  span CONSTANT int := 4096; one CONSTANT int := ascii('1');
  next_line text; number int; statements text[]; record_name text; failure text; partly int;
  done bytea; start int := 0; recent bytea; unrecorded boolean; is_recent boolean;
  uncommitted int := 0; due timestamptz;
BEGIN
  database := current_database();
  incident := concat(incident, '_', (SELECT oid FROM pg_database WHERE datname = database), '_');
  record_name := incident || left(encode(sha256(report::bytea), 'hex'), 8);
  IF NOT pg_try_advisory_lock(hashtext(incident), 0) THEN
    RAISE 'this script is already running';
  END IF;
  SELECT format('ALTER ROLE %I%s RESET %s', repld_role,
    CASE WHEN setdatabase <> 0 THEN format(' IN DATABASE %I', database) END, split_part(c, '=', 1))
  INTO failure FROM pg_db_role_setting, unnest(setconfig) c
  WHERE starts_with(c, incident) AND NOT starts_with(c, record_name);
  IF FOUND THEN
    RAISE 'a script from another node''s report of this incident has been applied' USING HINT =
      format('Delete the groups that it restored from this one, and run %s.', failure);
  END IF;
  done := coalesce(pg_temp.recorded(record_name), '')
    || repeat('0', cardinality(transactions) + span);
  partly := coalesce(pg_temp.recorded(replace(record_name, 'restored_', 'restored_partly_')), '0');
  next_line := pg_temp.recorded(record_name || '_recent');
  unrecorded := next_line IS NOT NULL;
  IF unrecorded THEN
    start := split_part(next_line, ':', 1); partly := split_part(next_line, ':', 3);
    done := overlay(done PLACING split_part(next_line, ':', 2)::bytea FROM start + 1);
  END IF;
  recent := substr(done, start + 1, span);
  SELECT count(*) INTO commented_out FROM pg_temp.script WHERE starts_with(line, '-- BEGIN;');
  FOR next_line IN SELECT CASE WHEN starts_with(line, ' ') THEN ltrim(line) ELSE line END
    FROM pg_temp.script WHERE CASE WHEN starts_with(line, '--') THEN false
      WHEN ascii(left(line, 1)) BETWEEN ascii('A') AND ascii('Z') THEN true
      ELSE line !~ '^\s*(--|$)' END ORDER BY n
  LOOP
    IF uncommitted >= 50 OR (uncommitted > 0 AND clock_timestamp() > due) THEN
      CALL pg_temp.record_recent(repld_role, record_name, start, recent, partly);
      COMMIT; uncommitted := 0;
    END IF;
    IF (number IS NULL) <> starts_with(next_line, 'BEGIN; -- group ') THEN
      RAISE 'the groups are not intact at: %', left(next_line, 200) USING HINT =
        'Keep the BEGIN and COMMIT lines of a group as they were printed.';
    ELSIF number IS NULL THEN
      number := split_part(next_line, ' ', 4); statements := '{}';
      IF transactions[number] IS NULL THEN RAISE 'the report has no group %', number; END IF;
      is_recent := number - start BETWEEN 1 AND span;
    ELSIF NOT starts_with(next_line, 'COMMIT;') THEN
      statements := statements || next_line;
    ELSIF one = (CASE WHEN is_recent THEN get_byte(recent, number - start - 1)
        ELSE get_byte(done, number - 1) END) THEN
      restored_earlier := restored_earlier + 1; number := NULL;
    ELSIF cardinality(statements) = 0 THEN
      commented_out := commented_out + 1; number := NULL;
    ELSE
      failure := 'not tried';
      IF uncommitted > 0 AND is_recent AND cardinality(statements) <= 100 THEN
        failure := pg_temp.try(statements, false);
      END IF;
      IF failure IS NOT NULL THEN
        IF NOT is_recent THEN
          done := overlay(done PLACING recent FROM start + 1);
          IF unrecorded THEN CALL pg_temp.record_all(repld_role, record_name, done, partly); END IF;
          start := number - 1; recent := substr(done, start + 1, span); unrecorded := false;
        ELSIF uncommitted > 0 THEN
          CALL pg_temp.record_recent(repld_role, record_name, start, recent, partly);
        END IF;
        COMMIT; uncommitted := 0;
        due := clock_timestamp() + '20 ms';
        failure := pg_temp.try(statements, true);
      END IF;
      IF failure IS NULL THEN
        recent := set_byte(recent, number - start - 1, one); unrecorded := true;
        uncommitted := uncommitted + 1; groups_applied := groups_applied + 1;
        partly := partly + coalesce(incomplete[number], 0);
      ELSE
        RAISE WARNING 'skipped group %: %', number, failure; skipped := skipped + 1;
      END IF;
      number := NULL;
    END IF;
  END LOOP;
  done := overlay(done PLACING recent FROM start + 1);
  IF unrecorded THEN CALL pg_temp.record_all(repld_role, record_name, done, partly); END IF;
  COMMIT;
  IF number IS NOT NULL THEN RAISE 'group % has no COMMIT', number; END IF;
  PERFORM set_config('repld.groups', count(*)::text, false),
    set_config('repld.transactions', (coalesce(sum(size), 0) - partly)::text, false)
  FROM unnest(transactions, string_to_array(encode(done, 'escape'), NULL)) g(size, applied)
  WHERE applied = '1';
END $$;
)";

// Only psql's variables outlast the session of each database.
inline constexpr const char* script_tally =
    R"(SELECT :repld_groups + current_setting('repld.groups')::int AS groups,
  :repld_restored + current_setting('repld.transactions')::int AS restored \gset repld_
)";

// Placeholders: the number of transactions, whether the report has rows, and a hint.
inline constexpr const char* script_outcome = R"(
SET search_path = pg_catalog;
SELECT {} - :repld_restored AS remaining, {} AND :repld_groups = 0 AS failed \gset repld_
\echo 'Lost transactions:' :repld_restored 'restored,' :repld_remaining 'left'
\if :repld_failed
DO $$ BEGIN RAISE 'none of the lost rows has been restored' USING HINT = '{}'; END $$;
\endif
)";

}  // namespace repld::lost_rows
