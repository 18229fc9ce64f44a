// A row is read as ROW(columns)::text, which calls only the output functions of the types: no cast
// can be defined on the type record, and only a superuser can define an output function.
#include "features/lost_rows/table_reader.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/lost_values.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld::lost {
namespace {

using postgres::quote_identifier;
using postgres::quote_literal;
using postgres::row_set;

// Of one answer. It is encoded on the event loop, which also renews the lease.
constexpr std::uint64_t answer_bytes_max = std::uint64_t{1} << 20U;
constexpr std::uint32_t first_normal_xid = 3;
constexpr std::uint32_t first_normal_oid = 16384;

// A transaction that was open at the end of the WAL holds its exclusive locks for ever. Constraint
// exclusion would evaluate check constraints.
constexpr const char* reader_settings =
    "SET default_transaction_read_only = on; SET lock_timeout = '1s'; "
    "SET constraint_exclusion = off; SET enable_tidscan = on; SET enable_seqscan = off; "
    "SET max_parallel_workers_per_gather = 0; SET client_encoding = ";

// The cases are in the order of api::relation_kind.
constexpr const char* identify_sql = R"(
SELECT c.oid, n.nspname, c.relname, pg_partition_root(c.oid)::oid AS root,
  CASE WHEN c.oid IS NULL THEN 0
    WHEN c.relkind NOT IN ('r', 'm') OR (n.nspname = 'repld' AND {})
      OR c.oid IN ('pg_statistic'::regclass, 'pg_statistic_ext_data'::regclass) THEN 1
    WHEN c.oid IN ('pg_largeobject'::regclass, 'pg_largeobject_metadata'::regclass) THEN 5
    WHEN n.nspname = 'pg_catalog' THEN 4
    WHEN c.relkind = 'm' OR a.amhandler <> 'heap_tableam_handler'::regproc THEN 3
    ELSE 2 END AS kind
FROM (VALUES {}) f(position, tablespace, number)
  LEFT JOIN pg_class c ON c.oid = pg_filenode_relation(f.tablespace::oid, f.number::oid)
  LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
  LEFT JOIN pg_am a ON a.oid = c.relam
ORDER BY f.position)";

// For any query on a table the planner simplifies the expressions of its indexes and statistics,
// and so may call their functions. One that returns any type, such as hstore's populate_record,
// may check a domain's constraints.
constexpr const char* untrusted_function_sql = R"(
  (SELECT min(p.proname::text)
   FROM (SELECT 'pg_class'::regclass, indexrelid FROM pg_index WHERE indrelid = c.oid
         UNION ALL
         SELECT 'pg_statistic_ext'::regclass, oid FROM pg_statistic_ext WHERE stxrelid = c.oid
        ) e(catalog, id)
     JOIN pg_depend d ON d.classid = e.catalog AND d.objid = e.id
     LEFT JOIN pg_operator o ON d.refclassid = 'pg_operator'::regclass AND o.oid = d.refobjid
     JOIN pg_proc p ON p.oid = CASE WHEN d.refclassid = 'pg_proc'::regclass THEN d.refobjid
                                    ELSE o.oprcode::oid END
     JOIN pg_roles r ON r.oid = p.proowner
     JOIN pg_language l ON l.oid = p.prolang
   WHERE (NOT r.rolsuper AND l.lanname NOT IN ('c', 'internal'))
     OR p.prorettype = 'anyelement'::regtype))";

constexpr const char* table_sql = R"(
SELECT n.nspname, c.relname, coalesce(pg_partition_root(c.oid)::oid, c.oid) AS root,
  EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND NOT indimmediate) AS deferrable,
  {} AS untrusted
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.oid = {} AND c.relkind = 'r')";

// A table without a key counts only once rows of it have been updated or deleted.
constexpr const char* unsaved_tables_sql = R"(
SELECT format('%I.%s (%s)', current_database(), c.oid::regclass, reason) AS item
FROM pg_class c JOIN pg_am m ON m.oid = c.relam, LATERAL (SELECT CASE
  WHEN m.amhandler <> 'heap_tableam_handler'::regproc THEN 'its access method is not heap'
  WHEN {} IS NOT NULL THEN 'an index calls a function that no superuser owns'
  WHEN pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid) > 0 AND NOT EXISTS (
    SELECT FROM pg_index i WHERE indrelid = c.oid AND indisunique AND indisvalid
      AND indpred IS NULL AND indexprs IS NULL AND NOT EXISTS (
        SELECT FROM pg_attribute WHERE attrelid = c.oid AND NOT attnotnull
          AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1])))
    THEN 'updates and deletes, because it has no key' END OFFSET 0) r(reason)
WHERE c.relkind = 'r' AND c.relpersistence = 'p' AND c.oid >= 16384 AND reason IS NOT NULL
  AND c.relnamespace::regnamespace::text <> 'repld'
ORDER BY 1)";

// The amounts are read in the session's C locale, and printed in that of the database.
constexpr const char* money_format_sql = R"(
SELECT '0'::money AS zero, '92233720368547758.07'::money AS highest,
  '-92233720368547758.07'::money AS lowest, set_config('lc_monetary', reset_val, true)
FROM pg_settings WHERE name = 'lc_monetary')";

// The types whose input function no owner has written, and domains over them.
constexpr const char* comparable_types_sql = R"(
SELECT t.oid, format('%s.%I', b.typnamespace::regnamespace, b.typname) AS name,
  b.oid < 10000 AS built_in
FROM pg_type t JOIN pg_type b ON b.oid = coalesce(nullif(t.typbasetype, 0), t.oid)
WHERE t.oid < 10000 OR (b.typtype = 'b' AND b.typelem = 0))";

constexpr const char* columns_sql = R"(
SELECT a.attname, a.attnum, a.atttypid, a.attgenerated <> '' AS generated,
  coalesce((SELECT min(s.seqrelid::regclass::text)
   FROM pg_attribute o
     JOIN pg_depend d ON d.refclassid = 'pg_class'::regclass AND d.refobjid = o.attrelid
       AND d.refobjsubid = o.attnum AND d.classid = 'pg_class'::regclass
     JOIN pg_sequence s ON s.seqrelid = d.objid AND s.seqincrement > 0
   WHERE o.attrelid = {1} AND o.attname = a.attname),
  (SELECT min(s.seqrelid::regclass::text)
   FROM pg_attrdef f
     JOIN pg_attribute o ON o.attrelid = f.adrelid AND o.attnum = f.adnum
     JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = f.oid
     JOIN pg_sequence s ON s.seqrelid = d.refobjid AND s.seqincrement > 0
     JOIN pg_class q ON q.oid = s.seqrelid
   WHERE f.adrelid IN ({0}, {1}) AND o.attname = a.attname
     AND q.relowner = (SELECT relowner FROM pg_class WHERE oid = a.attrelid)
     AND pg_get_expr(f.adbin, f.adrelid)
       = format('nextval(%L::regclass)', q.oid::regclass))) AS sequence
FROM pg_attribute a
WHERE a.attrelid = {0} AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated <> 'v'
ORDER BY a.attnum)";

// One row for each column of each key; a key that identifies every row comes first. An implicit
// cast by the owner of an enum or composite type would win over a polymorphic operator.
constexpr const char* keys_sql = R"(
SELECT i.indexrelid AS id, a.attnum, bool_and(a.attnotnull) OVER whole AS identifies,
  CASE WHEN a.atttypid >= 16384 AND (SELECT typtype FROM pg_type WHERE oid = c.opcintype) = 'p'
    THEN ''
    WHEN n.nspname = 'pg_catalog' THEN o.oprname::text
    ELSE format('OPERATOR(%I.%s)', n.nspname, o.oprname) END AS equals
FROM pg_index i
  CROSS JOIN generate_series(0, i.indnkeyatts - 1) k
  JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[k]
  JOIN pg_opclass c ON c.oid = i.indclass[k]
  JOIN pg_amop m ON m.amopfamily = c.opcfamily AND m.amopstrategy = 3
    AND m.amoplefttype = c.opcintype AND m.amoprighttype = c.opcintype
  JOIN pg_operator o ON o.oid = m.amopopr
  JOIN pg_namespace n ON n.oid = o.oprnamespace
WHERE i.indrelid = {} AND i.indisunique AND NOT i.indisexclusion AND i.indisvalid
  AND i.indpred IS NULL AND i.indexprs IS NULL
WINDOW whole AS (PARTITION BY i.indexrelid)
ORDER BY i.indisprimary DESC, identifies DESC, i.indexrelid, k)";

constexpr const char* references_sql = R"(
SELECT c.oid AS id, c.conkey[k] AS attnum, a.attname,
  coalesce(pg_partition_root(c.confrelid)::oid, c.confrelid) AS parent
FROM pg_constraint c
  CROSS JOIN generate_subscripts(c.conkey, 1) k
  JOIN pg_attribute a ON a.attrelid = c.confrelid AND a.attnum = c.confkey[k]
WHERE c.conrelid = {} AND c.contype = 'f'
ORDER BY c.oid, k)";

// The temporary server cannot write, and nothing can change its catalogs.
constexpr const char* private_server_sql =
    "SELECT pg_is_in_recovery() AND current_setting('listen_addresses') = '' AS private";

// On a live server an owner can add an index, or put a view in the table's place, after table_sql
// has run. So the query is planned and run as a new role without privileges, in a SECURITY DEFINER
// function, where the role cannot be changed. The superuser's view gives that role the result
// regardless of row security. session_replication_role keeps ordinary event triggers from firing.
constexpr const char* unprivileged_sql = R"(
BEGIN READ WRITE;
SET LOCAL session_replication_role = replica; SET LOCAL check_function_bodies = off;
CREATE ROLE repld_lost_{0};
CREATE TEMP VIEW lost_rows AS {2};
GRANT SELECT ON pg_temp.lost_rows TO repld_lost_{0};
CREATE FUNCTION pg_temp.lost_rows() RETURNS TABLE ({1})
  LANGUAGE sql SECURITY DEFINER AS 'TABLE pg_temp.lost_rows';
ALTER FUNCTION pg_temp.lost_rows() OWNER TO repld_lost_{0};
SET TRANSACTION READ ONLY; {3}
SELECT * FROM pg_temp.lost_rows())";

// `setup`: statements that run just before it, in the same transaction.
task<result<row_set>> query_table_after(postgres::connection& session, std::string setup,
                                        const char* columns, std::string sql, boot_time deadline) {
    const auto server =
        co_await session.query_simple(private_server_sql, postgres::until(deadline));
    if (!server) co_return server.error();
    if (server->flag(0, "private"))
        co_return co_await session.query_simple(setup + sql, postgres::until(deadline));
    std::string script =
        fmt::format(fmt::runtime(unprivileged_sql), session.backend_pid(), columns, sql, setup);
    auto rows = co_await session.query_simple(std::move(script), postgres::until(deadline));
    // Also discards the settings, cursors and deferred triggers that an owner's code has left.
    const auto undone = co_await session.query_simple("ROLLBACK", postgres::until(deadline));
    if (rows && !undone) co_return undone.error();
    co_return rows;
}

// Runs a query on a user's table. `columns`: the names and types of its result.
task<result<row_set>> query_table(postgres::connection& session, const char* columns,
                                  std::string sql, boot_time deadline) {
    const std::string nothing;
    auto rows = co_await query_table_after(session, nothing, columns, sql, deadline);
    // The planner inlines the functions of an index, which may rely on search_path.
    if (rows || !rows.error().sqlstate.starts_with("42")) co_return rows;
    std::string widen =
        fmt::format("SELECT set_config('search_path', ({}), true);", api::function_path_sql);
    co_return co_await query_table_after(session, std::move(widen), columns, sql, deadline);
}

std::uint32_t number32(const row_set& rows, std::size_t row, std::string_view column) {
    return static_cast<std::uint32_t>(rows.number(row, column).value_or(0));
}

// Splits rows by their column "id", and translates "attnum" to positions in the table's columns.
// A group with a virtual generated column, which the table does not list, is left out.
struct column_group {
    std::size_t first_row = 0;
    std::vector<std::size_t> columns{};
    std::vector<api::db_text> texts{};
};
std::vector<column_group> column_groups(const row_set& rows, const api::lost_table& table,
                                        std::string_view text_column) {
    std::vector<column_group> groups;
    for (std::size_t i = 0; i < rows.size(); ++i) {
        if (i == 0 || rows.text(i, "id") != rows.text(i - 1, "id")) groups.push_back({i});
        groups.back().texts.push_back({rows.text(i, text_column)});
        for (std::size_t position = 0; position < table.columns.size(); ++position)
            if (table.columns[position].number == rows.number(i, "attnum"))
                groups.back().columns.push_back(position);
    }
    std::erase_if(groups, [](const auto& g) { return g.columns.size() != g.texts.size(); });
    return groups;
}

const api::lost_column* column_named(const api::lost_table& table, const api::db_text& name) {
    const auto found = std::find_if(table.columns.begin(), table.columns.end(),
                                    [&](const auto& column) { return column.name == name; });
    return found == table.columns.end() ? nullptr : &*found;
}

std::string from_clause(const api::lost_table& table) {
    return fmt::format("ONLY {}.{} t", quote_identifier(table.name.schema.bytes),
                       quote_identifier(table.name.table.bytes));
}

// The record literal as bytes in the client encoding.
std::string row_bytes(const std::vector<api::db_text>& columns) {
    std::string list;
    for (const api::db_text& name : columns)
        list += fmt::format("{}t.{}", list.empty() ? "" : ", ", quote_identifier(name.bytes));
    return fmt::format("textsend(ROW({})::text)", list);
}

std::string tid_text(std::uint64_t tuple) {
    return fmt::format("({},{})", tuple >> 16U, tuple & 0xFFFFU);
}

std::string tid_condition(std::span<const std::uint64_t> tuples) {
    std::string list;
    for (const std::uint64_t tuple : tuples)
        list += fmt::format("{}\"{}\"", list.empty() ? "" : ",", tid_text(tuple));
    return fmt::format("t.ctid = ANY ('{{{}}}'::tid[])", list);
}

std::map<std::string, std::size_t> index_by_ctid(const row_set& rows) {
    std::map<std::string, std::size_t> index;
    for (std::size_t i = 0; i < rows.size(); ++i) index[rows.text(i, "ctid")] = i;
    return index;
}

// How many of the first tuples fit into one answer.
std::size_t fitting_tuples(const std::vector<std::uint64_t>& tuples, const row_set& sizes) {
    const auto index = index_by_ctid(sizes);
    std::uint64_t total = 0;
    for (std::size_t i = 0; i < tuples.size(); ++i) {
        if (const auto row = index.find(tid_text(tuples[i])); row != index.end())
            total += number32(sizes, row->second, "size");
        if (total > answer_bytes_max) return std::max<std::size_t>(i, 1);
    }
    return tuples.size();
}

// The input function or an implicit cast of any other type may run its owner's code, so such a
// column is compared as text, without its index. `equals`: the key's operator; empty: not known.
std::string key_condition(const api::lost_column& column, std::size_t position,
                          const std::string& equals, const row_set& comparable_types) {
    const std::string name = quote_identifier(column.name.bytes);
    for (std::size_t i = 0; i < comparable_types.size(); ++i) {
        if (number32(comparable_types, i, "oid") != column.type) continue;
        const bool built_in = comparable_types.flag(i, "built_in");
        if (built_in || !equals.empty())
            return fmt::format("t.{0}::{3} {1} k.v{2}::{3}", name, built_in ? "=" : equals,
                               position, comparable_types.text(i, "name"));
    }
    return fmt::format("format('%s', t.{}) = k.v{} COLLATE \"C\"", name, position);
}

std::string equality_operator(const api::lost_table& table, const api::lost_column& column) {
    for (const api::lost_key& key : table.keys)
        for (std::size_t i = 0; i < key.columns.size(); ++i)
            if (&table.columns[key.columns[i]] == &column) return key.equals[i].bytes;
    return {};
}

std::string key_values(const api::present_rows_request& wanted) {
    std::string list;
    for (std::size_t i = 0; i < wanted.values.size(); ++i) {
        list += fmt::format("{}({}", i == 0 ? "" : ",", i);
        for (const api::db_text& value : wanted.values[i]) list += "," + quote_literal(value.bytes);
        list += ')';
    }
    std::string names;
    for (std::size_t i = 0; i < wanted.key.size(); ++i) names += fmt::format(", v{}", i);
    return fmt::format("(VALUES {}) k(position{})", list, names);
}

// The digest of the row "t". It matches no saved version if a later column may have been changed.
task<result<std::string>> digest_sql(postgres::connection& session, std::uint32_t table,
                                     const api::present_rows_request& wanted, boot_time deadline) {
    std::string digest = fmt::format("encode(sha256({}), 'hex')", row_bytes(wanted.columns));
    if (!wanted.first_unshared_xid) co_return digest;
    const std::uint32_t since = *wanted.first_unshared_xid;
    std::string names;
    for (const api::db_text& name : wanted.columns)
        names += (names.empty() ? "" : ", ") + quote_literal(name.bytes);
    std::string sql = fmt::format(fmt::runtime(api::later_columns_sql), table,
                                  fmt::format("ARRAY[{}]::name[]", names));
    const auto later = co_await session.query_simple(std::move(sql), postgres::until(deadline));
    if (!later) co_return later.error();
    if (!later->at(0, "unchanged")) co_return digest;
    co_return fmt::format("CASE WHEN age(t.xmin) > age('{}'::xid) OR {} THEN {} ELSE 'changed' END",
                          since, later->text(0, "unchanged"), digest);
}

}  // namespace

task<result<row_set>> table_reader::query(std::string sql) {
    co_return co_await session_->query_simple(std::move(sql), postgres::until(deadline_));
}

task<result<void>> table_reader::connect(std::string database, bool sql_ascii) {
    session_.reset();
    postgres::conninfo target = server_;
    if (!database.empty()) target.set("dbname", database);
    auto opened =
        co_await postgres::open_for_repair(target.to_string(), postgres::until(deadline_));
    if (!opened) co_return opened.error();
    session_ = std::move(*opened);
    std::string settings = fmt::format("{}{}{}", api::row_text_settings, reader_settings,
                                       sql_ascii ? "SQL_ASCII" : "UTF8");
    const auto set = co_await query(std::move(settings));
    if (set) co_return result<void>();
    session_.reset();
    co_return set.error();
}

task<result<void>> table_reader::load_databases() {
    if (!databases_.empty()) co_return result<void>();
    // Without a conversion: a connection request must name a database by its stored bytes.
    if (auto done = co_await connect("", true); !done) co_return done;
    const auto rows = co_await query("SELECT oid, datname, encoding = 0 AS raw FROM pg_database");
    if (!rows) co_return rows.error();
    for (std::size_t i = 0; i < rows->size(); ++i)
        databases_[number32(*rows, i, "oid")] = {rows->text(i, "datname"), rows->flag(i, "raw")};
    databases_[0] = {"", true};
    co_return result<void>();
}

task<result<bool>> table_reader::use_database(std::uint32_t oid) {
    if (const auto loaded = co_await load_databases(); !loaded) co_return loaded.error();
    if (!databases_.contains(oid)) co_return false;
    if (database_ == oid && session_ && session_->usable()) co_return true;
    database_ = oid;
    const auto done = co_await connect(databases_[oid].name, databases_[oid].sql_ascii);
    if (!done) co_return done.error();
    co_return true;
}

task<result<std::vector<api::relation_identity>>> table_reader::identify(
    std::vector<api::relation_file> files) {
    std::vector<api::relation_identity> found(files.size());
    if (files.empty()) co_return found;
    const auto exists = co_await use_database(files.front().database);
    if (!exists) co_return exists.error();
    if (!*exists) co_return found;
    std::string list;
    for (std::size_t i = 0; i < files.size(); ++i)
        list +=
            fmt::format("{}({},{},{})", i == 0 ? "" : ",", i, files[i].tablespace, files[i].number);
    const std::string database = databases_[database_].name;
    const auto rows = co_await query(
        fmt::format(fmt::runtime(identify_sql), database == metadata_database_, list));
    if (!rows) co_return rows.error();
    for (std::size_t i = 0; i < found.size(); ++i)
        found[i] = {static_cast<api::relation_kind>(number32(*rows, i, "kind")),
                    number32(*rows, i, "oid"),
                    {{database}, {rows->text(i, "nspname")}, {rows->text(i, "relname")}},
                    number32(*rows, i, "root")};
    co_return found;
}

task<result<api::lost_table>> table_reader::describe_oid(std::uint32_t oid) {
    if (oid != 0 && oid < first_normal_oid)
        co_return error{errc::refused, "the table is a system catalog"};
    const auto head =
        co_await query(fmt::format(fmt::runtime(table_sql), untrusted_function_sql, oid));
    if (!head) co_return head.error();
    if (head->empty()) co_return error{errc::refused, "the table was dropped or rewritten"};
    if (const auto function = head->at(0, "untrusted"))
        co_return error{errc::refused,
                        fmt::format("an index or statistics object calls function \"{}\", which "
                                    "may run code that no superuser owns",
                                    *function)};
    api::lost_table table;
    const database_entry& database = databases_[database_];
    table.name = {{database.name}, {head->text(0, "nspname")}, {head->text(0, "relname")}};
    table.sql_ascii = database.sql_ascii;
    table.root = number32(*head, 0, "root");
    table.deferrable = head->flag(0, "deferrable");

    const auto columns = co_await query(fmt::format(fmt::runtime(columns_sql), oid, table.root));
    if (!columns) co_return columns.error();
    for (std::size_t i = 0; i < columns->size(); ++i)
        table.columns.push_back({{columns->text(i, "attname")},
                                 static_cast<int>(number32(*columns, i, "attnum")),
                                 number32(*columns, i, "atttypid"),
                                 columns->flag(i, "generated"),
                                 {columns->text(i, "sequence")}});
    const auto keys = co_await query(fmt::format(fmt::runtime(keys_sql), oid));
    if (!keys) co_return keys.error();
    for (column_group& key : column_groups(*keys, table, "equals")) {
        if (table.keys.empty()) table.has_key = keys->flag(key.first_row, "identifies");
        table.keys.push_back({std::move(key.columns), std::move(key.texts)});
    }
    const auto references = co_await query(fmt::format(fmt::runtime(references_sql), oid));
    if (!references) co_return references.error();
    for (column_group& key : column_groups(*references, table, "attname"))
        table.references.push_back({std::move(key.columns),
                                    number32(*references, key.first_row, "parent"),
                                    std::move(key.texts)});
    co_await add_money_format(table);
    co_await add_last_ids(table);
    co_return table;
}

task<void> table_reader::add_last_ids(api::lost_table& table) {
    std::vector<std::int64_t> last(table.columns.size());
    for (std::size_t i = 0; i < last.size(); ++i) {
        if (table.columns[i].sequence.bytes.empty()) continue;
        const auto rows =
            co_await query(fmt::format("SELECT pg_sequence_last_value({}) AS last",
                                       quote_literal(table.columns[i].sequence.bytes)));
        if (!rows) co_return;
        last[i] = rows->number(0, "last").value_or(INT64_MIN);
    }
    table.last_ids = std::move(last);
}

task<void> table_reader::add_money_format(api::lost_table& table) {
    if (std::ranges::count(table.columns, api::money_type, &api::lost_column::type) == 0) co_return;
    const auto rows = co_await query(money_format_sql);
    if (rows)
        table.money = {
            {rows->text(0, "zero")}, {rows->text(0, "highest")}, {rows->text(0, "lowest")}};
}

task<result<std::vector<std::string>>> table_reader::list_unsaved_tables() {
    constexpr std::size_t listed_max = 20;
    if (const auto used = co_await use_database(0); !used) co_return used.error();
    const auto open =
        co_await query("SELECT oid FROM pg_database WHERE datallowconn AND datconnlimit <> -2");
    if (!open) co_return open.error();
    std::vector<std::string> found;
    std::size_t more = 0;
    for (std::size_t i = 0; i < open->size(); ++i) {
        const auto used = co_await use_database(number32(*open, i, "oid"));
        if (!used) co_return used.error();
        if (!*used) continue;
        const auto rows =
            co_await query(fmt::format(fmt::runtime(unsaved_tables_sql), untrusted_function_sql));
        if (!rows) co_return rows.error();
        const std::size_t listed = std::min(rows->size(), listed_max - found.size());
        for (std::size_t row = 0; row < listed; ++row) found.push_back(rows->text(row, "item"));
        more += rows->size() - listed;
    }
    if (more > 0) found.push_back(fmt::format("{} more", more));
    co_return found;
}

task<result<api::lost_table>> table_reader::describe(api::relation_file file) {
    const auto exists = co_await use_database(file.database);
    if (!exists) co_return exists.error();
    if (!*exists) co_return error{errc::refused, "the database was dropped"};
    if (described_ && described_->first == file) co_return described_->second;
    const auto found = co_await query(fmt::format("SELECT pg_filenode_relation({}, {})::oid AS oid",
                                                  file.tablespace, file.number));
    if (!found) co_return found.error();
    auto table = co_await describe_oid(number32(*found, 0, "oid"));
    if (table) described_.emplace(file, *table);
    co_return table;
}

task<result<std::uint64_t>> table_reader::next_xid8() {
    const auto rows = co_await query("SELECT pg_snapshot_xmax(pg_current_snapshot()) AS next");
    if (!rows) co_return rows.error();
    co_return static_cast<std::uint64_t>(rows->number(0, "next").value_or(0));
}

task<result<api::row_versions_response>> table_reader::read_versions(
    const api::row_versions_request& wanted) {
    const auto table = co_await describe(wanted.file);
    if (!table) co_return table.error();
    std::vector<api::db_text> names;
    for (const api::lost_column& column : wanted.columns) {
        const api::lost_column* const here = column_named(*table, column.name);
        if (here == nullptr || here->number != column.number || here->type != column.type)
            co_return error{errc::refused, "the table has different columns on the primary"};
        names.push_back(column.name);
    }
    const std::string sizes_sql =
        fmt::format("SELECT t.ctid, length({}) AS size FROM {} WHERE {}", row_bytes(names),
                    from_clause(*table), tid_condition(wanted.tuples));
    const auto sizes = co_await query_table(*session_, "ctid tid, size int", sizes_sql, deadline_);
    if (!sizes) co_return sizes.error();
    const auto tuples = std::span(wanted.tuples).first(fitting_tuples(wanted.tuples, *sizes));
    // The table may have been rewritten or replaced since it was described.
    const std::string rows_sql = fmt::format(
        "SELECT t.ctid, t.xmin, encode(substr({}, {}, {}), 'hex') AS piece FROM {} "
        "WHERE {} AND pg_relation_filenode(t.tableoid) = {}",
        row_bytes(names), wanted.offset + 1, answer_bytes_max, from_clause(*table),
        tid_condition(tuples), wanted.file.number);
    const auto rows =
        co_await query_table(*session_, "ctid tid, xmin xid, piece text", rows_sql, deadline_);
    if (!rows) co_return rows.error();
    const auto next = co_await next_xid8();
    if (!next) co_return next.error();

    const auto is_shared = [&](std::uint32_t xmin) {
        if (!wanted.first_unshared_xid || xmin < first_normal_xid) return true;
        const std::uint32_t first = *wanted.first_unshared_xid;
        return xmin - first >= static_cast<std::uint32_t>(*next) - first;
    };
    const auto size_index = index_by_ctid(*sizes);
    const auto row_index = index_by_ctid(*rows);
    api::row_versions_response found;
    for (const std::uint64_t tuple : tuples) {
        auto& version = found.versions.emplace_back();
        const auto size = size_index.find(tid_text(tuple));
        const auto row = row_index.find(tid_text(tuple));
        if (size == size_index.end() || row == row_index.end()) continue;
        const std::uint32_t xmin = number32(*rows, row->second, "xmin");
        auto piece = api::bytes_of_hex(rows->text(row->second, "piece"));
        if (piece && is_shared(xmin))
            version = {xmin, number32(*sizes, size->second, "size"), {std::move(*piece)}};
    }
    co_return found;
}

task<result<api::present_rows_response>> table_reader::find_present(
    const api::present_rows_request& wanted) {
    api::present_rows_response found;
    if (const auto loaded = co_await load_databases(); !loaded) co_return loaded.error();
    const auto database = std::find_if(databases_.begin(), databases_.end(), [&](const auto& d) {
        return d.second.name == wanted.table.database.bytes;
    });
    if (database == databases_.end()) co_return found;
    if (const auto used = co_await use_database(database->first); !used) co_return used.error();
    const auto named = co_await query(fmt::format(
        "SELECT c.oid, pg_partition_root(c.oid) AS root FROM pg_class c JOIN pg_namespace n ON "
        "n.oid = c.relnamespace "
        "WHERE n.nspname = {} AND c.relname = {} AND c.relkind = 'r'",
        quote_literal(wanted.table.schema.bytes), quote_literal(wanted.table.table.bytes)));
    if (!named) co_return named.error();
    if (named->empty()) co_return found;
    const auto table = co_await describe_oid(number32(*named, 0, "oid"));
    if (!table) co_return table.error();
    for (const api::db_text& name : wanted.columns)
        if (column_named(*table, name) == nullptr) co_return found;
    found.table_exists = true;
    if (wanted.values.empty()) co_return found;

    const auto types = co_await query(comparable_types_sql);
    if (!types) co_return types.error();
    std::string condition = "true";
    for (std::size_t i = 0; i < wanted.key.size(); ++i) {
        if (wanted.key[i] >= wanted.columns.size()) co_return error{errc::usage, "invalid key"};
        const api::lost_column& column = *column_named(*table, wanted.columns[wanted.key[i]]);
        condition += " AND " + key_condition(column, i, equality_operator(*table, column), *types);
    }
    if (wanted.written_since.value_or(0) != 0)
        condition += fmt::format(" AND age(t.xmin) <= age('{}'::xid)", *wanted.written_since);
    const std::string source = wanted.written_since && named->at(0, "root")
                                   ? named->text(0, "root") + " t"
                                   : from_clause(*table);
    const auto digest =
        co_await digest_sql(*session_, number32(*named, 0, "oid"), wanted, deadline_);
    if (!digest) co_return digest.error();
    const std::string rows_sql =
        fmt::format("SELECT k.position, {} AS digest FROM {} JOIN {} ON {}", *digest,
                    key_values(wanted), source, condition);
    const auto rows =
        co_await query_table(*session_, R"("position" int, digest text)", rows_sql, deadline_);
    if (!rows) co_return rows.error();
    found.digests.resize(wanted.values.size());
    for (std::size_t i = 0; i < rows->size(); ++i)
        found.digests.at(number32(*rows, i, "position")) = rows->text(i, "digest");
    co_return found;
}

task<result<std::vector<api::prepared_outcome>>> table_reader::outcomes(
    std::vector<std::uint32_t> xids) {
    std::vector<api::prepared_outcome> found;
    if (xids.empty()) co_return found;
    if (const auto used = co_await use_database(0); !used) co_return used.error();
    const auto next = co_await next_xid8();
    if (!next) co_return next.error();
    for (const std::uint32_t xid : xids) {
        const std::uint64_t xid8 = *next - (static_cast<std::uint32_t>(*next) - xid);
        const auto rows = co_await query(fmt::format("SELECT pg_xact_status('{}') AS s", xid8));
        if (!rows) co_return rows.error();
        if (!rows->at(0, "s")) co_return error{errc::refused, "the commit status is too old"};
        found.push_back({xid8, rows->text(0, "s") == "committed"});
    }
    co_return found;
}

}  // namespace repld::lost
