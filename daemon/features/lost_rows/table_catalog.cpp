// No statement is prepared: an owner's code could replace it, even in a transaction that is rolled
// back.
#include "features/lost_rows/table_catalog.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <set>

#include "postgres/server/server_base.hpp"

namespace repld::lost {
namespace {

constexpr std::uint32_t first_normal_oid = 16384;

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

constexpr const char* tables_sql = R"(
SELECT c.oid, n.nspname, c.relname, coalesce(pg_partition_root(c.oid)::oid, c.oid) AS root,
  pg_partition_root(c.oid) AS partition_root, concat(c.relowner, ' ', n.nspowner) AS owners,
  (SELECT bool_or(NOT indimmediate) FROM pg_index WHERE indrelid = c.oid) AS deferrable,
  {} AS untrusted
FROM (VALUES {}) w(position, oid)
  LEFT JOIN pg_class c ON c.oid = w.oid AND c.relkind = 'r'
  LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
ORDER BY w.position)";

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

constexpr const char* base_types_sql = R"(
WITH RECURSIVE chain(oid, base) AS (
  SELECT oid, oid FROM unnest('{{{}}}'::oid[]) oid
  UNION ALL
  SELECT chain.oid, typbasetype FROM chain JOIN pg_type t ON t.oid = base WHERE typtype = 'd')
SELECT chain.oid, format('%s.%I', b.typnamespace::regnamespace, b.typname) AS name,
  base < 10000 AS built_in, b.typtype = 'e' AND chain.oid <> base AS enum_domain,
  base < 10000 OR b.typtype = 'e' OR (b.typtype = 'b' AND b.typelem = 0) AS safe_input,
  base >= 10000 AND b.typtype <> 'b' AND EXISTS (SELECT FROM pg_cast
    WHERE castsource = 'text'::regtype AND casttarget = base AND castmethod = 'f') AS from_text,
  base >= 10000 AND EXISTS (SELECT FROM pg_cast
    WHERE castsource = base AND castcontext = 'i' AND EXISTS (SELECT FROM pg_operator
      WHERE oprname = '=' AND casttarget IN (oprleft, oprright))) AS implicit_cast
FROM chain JOIN pg_type b ON b.oid = base WHERE b.typtype <> 'd')";

// Of the column "a" of the table "w". With outdated statistics, a join would begin with all
// sequences.
constexpr const char* sequence_sql = R"(
  coalesce((SELECT min(d.objid::regclass::text) FROM pg_depend d
   WHERE d.refclassid = 'pg_class'::regclass AND d.refobjid = w.root
     AND d.refobjsubid =
       (SELECT attnum FROM pg_attribute WHERE attrelid = w.root AND attname = a.attname)
     AND (SELECT d.classid = 'pg_class'::regclass AND seqincrement > 0 FROM pg_sequence
          WHERE seqrelid = d.objid)),
  (SELECT min((SELECT min(d.refobjid::regclass::text) FROM pg_depend d
     WHERE d.classid = 'pg_attrdef'::regclass AND d.objid = f.oid
       AND (SELECT seqincrement > 0 FROM pg_sequence WHERE seqrelid = d.refobjid)
       AND (SELECT relowner FROM pg_class WHERE oid = d.refobjid)
         = (SELECT relowner FROM pg_class WHERE oid = w.oid)
       AND pg_get_expr(f.adbin, f.adrelid) = format('nextval(%L::regclass)', d.refobjid::regclass)))
   FROM unnest(ARRAY[w.oid, w.root]) rel, LATERAL (SELECT * FROM pg_attrdef WHERE adrelid = rel
     AND adnum = (SELECT attnum FROM pg_attribute WHERE attrelid = rel AND attname = a.attname)
     OFFSET 0) f)))";

// Runs a query once for each table "w". OFFSET keeps the planner from joining whole catalogs.
constexpr const char* each_table_sql =
    "SELECT w.position, r.* FROM (VALUES {}) w(position, oid, root), LATERAL ({} OFFSET 0) r";

constexpr const char* columns_sql = R"(
SELECT a.attname, a.attnum, a.atttypid, a.attgenerated <> '' AS generated,
  a.attlen < 0 AS varying, {} AS sequence
FROM pg_attribute a
WHERE a.attrelid = w.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated <> 'v'
ORDER BY a.attnum)";

// One row for each column of each key; a key that identifies every row comes first.
constexpr const char* keys_sql = R"(
SELECT i.indexrelid AS id, a.attnum, bool_and(a.attnotnull) OVER whole AS identifies,
  (SELECT CASE WHEN t.typtype = 'p' AND a.atttypid >= 16384 THEN 'polymorphic'
     WHEN o.oprnamespace = 'pg_catalog'::regnamespace THEN o.oprname::text
     ELSE format('OPERATOR(%s.%s)', o.oprnamespace::regnamespace, o.oprname) END
   FROM pg_opclass c
     JOIN pg_type t ON t.oid = c.opcintype
     JOIN pg_amop m ON m.amopfamily = c.opcfamily AND m.amopstrategy = 3
       AND m.amoplefttype = c.opcintype AND m.amoprighttype = c.opcintype
     JOIN pg_operator o ON o.oid = m.amopopr
   WHERE c.oid = i.indclass[k]) AS equals
FROM pg_index i
  CROSS JOIN generate_series(0, i.indnkeyatts - 1) k
  JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[k]
WHERE i.indrelid = w.oid AND i.indisunique AND NOT i.indisexclusion AND i.indisvalid
  AND i.indpred IS NULL AND i.indexprs IS NULL
WINDOW whole AS (PARTITION BY i.indexrelid)
ORDER BY i.indisprimary DESC, identifies DESC, i.indexrelid, k)";

constexpr const char* references_sql = R"(
SELECT c.oid AS id, c.conkey[k] AS attnum, a.attname,
  coalesce(pg_partition_root(c.confrelid)::oid, c.confrelid) AS parent
FROM pg_constraint c
  CROSS JOIN generate_subscripts(c.conkey, 1) k
  JOIN pg_attribute a ON a.attrelid = c.confrelid AND a.attnum = c.confkey[k]
WHERE c.conrelid = w.oid AND c.contype = 'f'
ORDER BY c.oid, k)";

// The rows with one "position" and "id", with "attnum" translated to positions in that table's
// columns. A group with a virtual generated column, which the table does not list, is left out.
struct column_group {
    table_facts* of = nullptr;
    std::size_t first_row = 0;
    std::vector<std::size_t> columns{};
    std::vector<api::db_text> texts{};
};

// The operator for a key of a user's enum, array, range or composite type. An implicit cast by the
// type's owner could win over it, and then the values are compared as text.
std::string polymorphic_equals(const base_type& type) {
    if (type.has_implicit_cast) return "";
    return type.is_enum_domain ? fmt::format("::{} =", type.name) : "=";
}

class catalog_reader {
public:
    catalog_reader(postgres::connection& session, boot_time deadline)
        : session_(session), deadline_(deadline) {}

    task<result<std::vector<table_facts>>> read(const std::vector<std::string>& tables,
                                                catalog_depth depth) {
        auto done = co_await add_tables(tables);
        if (done && !readable_.empty()) {
            done = co_await add_columns(depth == catalog_depth::everything);
            if (done && depth >= catalog_depth::keys) done = co_await add_types();
            if (done && depth >= catalog_depth::keys) done = co_await add_keys();
            if (done && depth == catalog_depth::everything) done = co_await add_the_rest();
        }
        if (!done) co_return done.error();
        co_return std::move(found_);
    }

private:
    task<result<postgres::row_set>> query(std::string sql) {
        return session_.query_simple(std::move(sql), postgres::until(deadline_));
    }
    task<result<postgres::row_set>> query_each(const std::string& sql) {
        return query(fmt::format(fmt::runtime(each_table_sql), fmt::join(readable_, ","), sql));
    }

    task<result<void>> add_tables(const std::vector<std::string>& tables) {
        std::string list;
        for (std::size_t i = 0; i < tables.size(); ++i)
            list += fmt::format("{}({},{}::oid)", i == 0 ? "" : ",", i, tables[i]);
        const auto rows =
            co_await query(fmt::format(fmt::runtime(tables_sql), untrusted_function_sql, list));
        if (!rows) co_return rows.error();
        found_.resize(tables.size());
        for (std::size_t i = 0; i < found_.size(); ++i) add_table(*rows, i);
        co_return result<void>();
    }

    void add_table(const postgres::row_set& rows, std::size_t i) {
        table_facts& facts = found_[i];
        facts.oid = number32(rows, i, "oid");
        facts.owners = rows.text(i, "owners");
        facts.partition_root = rows.text(i, "partition_root");
        facts.table.name = {{}, {rows.text(i, "nspname")}, {rows.text(i, "relname")}};
        facts.table.root = number32(rows, i, "root");
        facts.table.deferrable = rows.flag(i, "deferrable");
        if (facts.oid == 0)
            facts.refusal = error{errc::refused, "the table was dropped or rewritten"};
        else if (facts.oid < first_normal_oid)
            facts.refusal = error{errc::refused, "the table is a system catalog"};
        else if (const auto function = rows.at(i, "untrusted"))
            facts.refusal =
                error{errc::refused,
                      fmt::format("an index or statistics object calls function \"{}\", which "
                                  "may run code that no superuser owns",
                                  *function)};
        else
            readable_.push_back(
                fmt::format("({},{}::oid,{}::oid)", i, facts.oid, facts.table.root));
    }

    task<result<void>> add_columns(bool sequences) {
        const std::string sql =
            fmt::format(fmt::runtime(columns_sql), sequences ? sequence_sql : "''");
        const auto rows = co_await query_each(sql);
        if (!rows) co_return rows.error();
        for (std::size_t i = 0; i < rows->size(); ++i) {
            table_facts& facts = found_.at(number32(*rows, i, "position"));
            facts.table.columns.push_back({{rows->text(i, "attname")},
                                           static_cast<int>(number32(*rows, i, "attnum")),
                                           number32(*rows, i, "atttypid"),
                                           rows->flag(i, "generated"),
                                           {rows->text(i, "sequence")}});
            facts.varying.push_back(rows->flag(i, "varying"));
        }
        co_return result<void>();
    }

    task<result<void>> add_types() {
        std::set<std::uint32_t> used;
        for (const table_facts& facts : found_)
            for (const api::lost_column& column : facts.table.columns) used.insert(column.type);
        std::string sql = fmt::format(fmt::runtime(base_types_sql), fmt::join(used, ","));
        const auto rows = co_await query(std::move(sql));
        if (!rows) co_return rows.error();
        std::map<std::uint32_t, base_type> types;
        for (std::size_t i = 0; i < rows->size(); ++i)
            types[number32(*rows, i, "oid")] = {
                rows->text(i, "name"),          rows->flag(i, "built_in"),
                rows->flag(i, "safe_input"),    rows->flag(i, "from_text"),
                rows->flag(i, "implicit_cast"), rows->flag(i, "enum_domain")};
        for (table_facts& facts : found_)
            for (const api::lost_column& column : facts.table.columns)
                facts.types[column.type] = types[column.type];
        co_return result<void>();
    }

    std::vector<column_group> column_groups(const postgres::row_set& rows,
                                            std::string_view text_column) {
        std::vector<column_group> groups;
        for (std::size_t i = 0; i < rows.size(); ++i) {
            table_facts* const of = &found_.at(number32(rows, i, "position"));
            if (i == 0 || of != groups.back().of || rows.text(i, "id") != rows.text(i - 1, "id"))
                groups.push_back({of, i});
            groups.back().texts.push_back({rows.text(i, text_column)});
            const std::vector<api::lost_column>& columns = of->table.columns;
            const auto number = static_cast<int>(number32(rows, i, "attnum"));
            if (const auto column = std::ranges::find(columns, number, &api::lost_column::number);
                column != columns.end())
                groups.back().columns.push_back(static_cast<std::size_t>(column - columns.begin()));
        }
        std::erase_if(groups, [](const auto& g) { return g.columns.size() != g.texts.size(); });
        return groups;
    }

    task<result<void>> add_keys() {
        const std::string sql = keys_sql;
        const auto rows = co_await query_each(sql);
        if (!rows) co_return rows.error();
        for (column_group& key : column_groups(*rows, "equals")) {
            api::lost_table& table = key.of->table;
            for (std::size_t i = 0; i < key.columns.size(); ++i)
                if (key.texts[i].bytes == "polymorphic")
                    key.texts[i].bytes =
                        polymorphic_equals(key.of->types[table.columns[key.columns[i]].type]);
            if (table.keys.empty()) table.has_key = rows->flag(key.first_row, "identifies");
            table.keys.push_back({std::move(key.columns), std::move(key.texts)});
        }
        co_return result<void>();
    }

    task<result<void>> add_the_rest() {
        const std::string sql = references_sql;
        const auto rows = co_await query_each(sql);
        if (!rows) co_return rows.error();
        for (column_group& key : column_groups(*rows, "attname"))
            key.of->table.references.push_back({std::move(key.columns),
                                                number32(*rows, key.first_row, "parent"),
                                                std::move(key.texts)});
        for (table_facts& facts : found_) {
            co_await add_money_format(facts.table);
            co_await add_last_ids(facts.table);
        }
        co_return result<void>();
    }

    task<void> add_last_ids(api::lost_table& table) {
        std::vector<std::int64_t> last(table.columns.size());
        for (std::size_t i = 0; i < last.size(); ++i) {
            const std::string& sequence = table.columns[i].sequence.bytes;
            if (sequence.empty()) continue;
            const auto rows = co_await query(fmt::format(
                "SELECT pg_sequence_last_value({}) AS last", postgres::quote_literal(sequence)));
            if (!rows) co_return;
            last[i] = rows->number(0, "last").value_or(INT64_MIN);
        }
        table.last_ids = std::move(last);
    }

    task<void> add_money_format(api::lost_table& table) {
        if (std::ranges::count(table.columns, api::money_type, &api::lost_column::type) == 0)
            co_return;
        if (!money_) {
            const auto rows = co_await query(money_format_sql);
            if (!rows) co_return;
            money_ = {
                {rows->text(0, "zero")}, {rows->text(0, "highest")}, {rows->text(0, "lowest")}};
        }
        table.money = money_;
    }

    postgres::connection& session_;
    boot_time deadline_;
    std::vector<table_facts> found_;
    std::vector<std::string> readable_;  // the rows of "w" in each_table_sql
    std::optional<api::money_format> money_;
};

}  // namespace

task<result<std::vector<table_facts>>> describe_tables(postgres::connection& session,
                                                       std::vector<std::string> tables,
                                                       catalog_depth depth, boot_time deadline) {
    catalog_reader reader(session, deadline);
    co_return co_await reader.read(tables, depth);
}

task<result<std::vector<std::string>>> unsaved_tables_of(postgres::connection& session,
                                                         boot_time deadline) {
    std::string sql = fmt::format(fmt::runtime(unsaved_tables_sql), untrusted_function_sql);
    const auto rows = co_await session.query_simple(std::move(sql), postgres::until(deadline));
    if (!rows) co_return rows.error();
    std::vector<std::string> found;
    found.reserve(rows->size());
    for (std::size_t i = 0; i < rows->size(); ++i) found.push_back(rows->text(i, "item"));
    co_return found;
}

}  // namespace repld::lost
