// A row is read as ROW(columns)::text, which calls only the output functions of the types: no cast
// can be defined on the type record, and only a superuser can define an output function.
#include "features/lost_rows/table_reader.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>

#include "api/lost_values.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld::lost {
namespace {

using postgres::quote_identifier;
using postgres::quote_literal;
using postgres::row_set;

constexpr std::uint64_t piece_bytes = std::uint64_t{1} << 20U;
constexpr std::size_t pieces_per_fetch = 4;
constexpr std::uint64_t no_size_limit = std::uint64_t{1} << 40U;
constexpr std::uint32_t first_normal_xid = 3;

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

// The temporary server cannot write, and nothing can change its catalogs.
constexpr const char* private_server_sql =
    "SELECT pg_is_in_recovery() AND current_setting('listen_addresses') = '' AS private";

// On a live server an owner can add an index, or put a view in the table's place, after the table
// was described. So the query is planned and run as a new role without privileges, in a SECURITY
// DEFINER function, where the role cannot be changed. The superuser's view gives that role the
// result regardless of row security. session_replication_role keeps ordinary event triggers from
// firing.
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
DECLARE lost BINARY NO SCROLL CURSOR FOR SELECT * FROM pg_temp.lost_rows();)";

// The cursor is binary, so that bytes arrive as they are. Every other column is text.
constexpr const char* version_columns = "part text, ctid text, xmin text, size text, piece bytea";
constexpr std::size_t piece_column = 4;
constexpr const char* present_columns = R"(part text, "position" text, digest text)";

// Placeholders: the rows, the longest text that is wanted, and the size of a piece.
constexpr const char* versions_sql = R"(
SELECT part::text, ctid::text, xmin::text, coalesce(length(bytes), estimate)::text AS size,
  substr(CASE WHEN length(bytes) <= {1} THEN bytes END,
    generate_series(1, CASE WHEN length(bytes) <= {1} THEN length(bytes) ELSE 1 END, {2}),
    {2}) AS piece
FROM ({0} OFFSET 0) r(part, ctid, xmin, estimate, bytes))";

// The table may have been rewritten or replaced since it was described.
constexpr const char* table_versions_sql = R"(
SELECT {0}, t.ctid, t.xmin, {1}, CASE WHEN {1} <= {2} THEN {3} END FROM {4}
WHERE t.ctid = ANY ('{{{5}}}'::tid[]) AND pg_relation_filenode(t.tableoid) = {6})";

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

// pg_column_size() does not fetch or decompress a value.
std::string size_estimate(const table_facts& facts) {
    std::string sum = "0::int8";
    for (std::size_t i = 0; i < facts.varying.size(); ++i)
        if (facts.varying[i])
            sum += fmt::format(" + coalesce(pg_column_size(t.{}), 0)",
                               quote_identifier(facts.table.columns[i].name.bytes));
    return fmt::format("{} * ({})", api::row_size_factor, sum);
}

// Errors: refused.
result<std::string> select_versions(std::size_t part, const api::table_tuples& wanted,
                                    const table_facts& facts, std::uint64_t limit) {
    if (facts.refusal) return *facts.refusal;
    std::vector<api::db_text> names;
    for (const api::lost_column& column : wanted.columns) {
        const api::lost_column* const here = column_named(facts.table, column.name);
        if (here == nullptr || here->number != column.number || here->type != column.type)
            return error{errc::refused, "the table has different columns on the primary"};
        names.push_back(column.name);
    }
    std::string tuples;
    for (const std::uint64_t tuple : wanted.tuples)
        tuples += fmt::format("{}\"{}\"", tuples.empty() ? "" : ",", tid_text(tuple));
    return fmt::format(fmt::runtime(table_versions_sql), part, size_estimate(facts), limit,
                       row_bytes(names), from_clause(facts.table), tuples, wanted.file.number);
}

// The first `count` tuples, as far as they are of one database.
std::vector<api::table_tuples> first_tuples(const api::row_versions_request& wanted,
                                            std::size_t count) {
    std::vector<api::table_tuples> parts;
    for (std::size_t i = 0; i <= wanted.further.size() && count > 0; ++i) {
        const api::table_tuples& part = i == 0 ? wanted.first : wanted.further[i - 1];
        if (part.file.database != wanted.first.file.database) break;
        parts.push_back(part);
        parts.back().tuples.resize(std::min(count, part.tuples.size()));
        count -= parts.back().tuples.size();
    }
    return parts;
}

std::string oid_of_file(const api::relation_file& file) {
    return fmt::format("pg_filenode_relation({}, {})", file.tablespace, file.number);
}

std::string equality_operator(const api::lost_table& table, const api::lost_column& column) {
    for (const api::lost_key& key : table.keys)
        for (std::size_t i = 0; i < key.columns.size(); ++i)
            if (&table.columns[key.columns[i]] == &column) return key.equals[i].bytes;
    return {};
}

// Which values of a user's type may be converted from text. Any other column is compared as text,
// without its index.
enum class conversion { none, safe, any };

std::string key_condition(const table_facts& facts, const api::lost_column& column,
                          std::size_t position, conversion allowed) {
    const std::string name = quote_identifier(column.name.bytes);
    const base_type& type = facts.types.at(column.type);
    const std::string equals = type.is_built_in ? "=" : equality_operator(facts.table, column);
    const bool converts =
        type.is_built_in ||
        (!type.has_cast_from_text &&
         (allowed == conversion::any || (allowed == conversion::safe && type.has_safe_input)));
    if (converts && !equals.empty() && !type.name.empty())
        return fmt::format("t.{0}::{3} {1} k.v{2}::{3}", name, equals, position, type.name);
    return fmt::format("format('%s', t.{}) = k.v{} COLLATE \"C\"", name, position);
}

// An array for each column: a VALUES list takes five times as long to parse and to store in a view.
std::string key_values(const api::key_lookup& wanted) {
    std::vector<std::string> arrays;
    std::string names;
    for (std::size_t column = 0; column < wanted.key.size(); ++column) {
        std::string elements;
        for (const std::vector<api::db_text>& key : wanted.values) {
            elements += elements.empty() ? "\"" : ",\"";
            for (const char c : key[column].bytes) {
                if (c == '"' || c == '\\') elements += '\\';
                elements += c;
            }
            elements += '"';
        }
        arrays.push_back(fmt::format("{}::text[]", quote_literal("{" + elements + "}")));
        names += fmt::format("v{}, ", column);
    }
    return fmt::format("unnest({}) WITH ORDINALITY k({}number)", fmt::join(arrays, ", "), names);
}

// Precondition: the table has the columns.
std::string select_present(std::size_t part, const api::key_lookup& wanted,
                           const table_facts& facts, const std::string& digest,
                           conversion allowed) {
    const std::string source = wanted.written_since && !facts.partition_root.empty()
                                   ? facts.partition_root + " t"
                                   : from_clause(facts.table);
    std::string condition = "true";
    if (wanted.written_since.value_or(0) != 0)
        condition = fmt::format("age(t.xmin) <= age('{}'::xid)", *wanted.written_since);
    if (!wanted.ids.empty())
        return fmt::format(
            "SELECT '{0}', k.id::text, '' FROM unnest({1}::int8[]) k(id) "
            "WHERE k.id IN (SELECT t.{2} FROM {3} WHERE {4})",
            part, quote_literal("{" + wanted.ids + "}"),
            quote_identifier(wanted.columns[wanted.key.front()].bytes), source, condition);
    for (std::size_t i = 0; i < wanted.key.size(); ++i)
        condition += " AND " +
                     key_condition(facts, *column_named(facts.table, wanted.columns[wanted.key[i]]),
                                   i, allowed);
    return fmt::format("SELECT '{}', (k.number - 1)::text, {} FROM {} JOIN {} ON {}", part, digest,
                       key_values(wanted), source, condition);
}

bool has_valid_key(const api::key_lookup& wanted) {
    const auto fits = [&](const auto& key) { return key.size() == wanted.key.size(); };
    return std::ranges::all_of(wanted.key, [&](auto i) { return i < wanted.columns.size(); }) &&
           std::ranges::all_of(wanted.values, fits) &&
           (wanted.ids.empty() || wanted.key.size() == 1);
}

bool has_columns(const table_facts& facts, const api::key_lookup& wanted) {
    return facts.oid != 0 && std::ranges::all_of(wanted.columns, [&](const api::db_text& name) {
               return column_named(facts.table, name) != nullptr;
           });
}

// The digest of the row "t". It matches no saved version if a later column may have been changed.
task<result<std::string>> digest_sql(postgres::connection& session, const table_facts& facts,
                                     const api::key_lookup& wanted, boot_time deadline) {
    std::string digest = fmt::format("encode(sha256({}), 'hex')", row_bytes(wanted.columns));
    if (!wanted.first_unshared_xid || facts.table.columns.size() == wanted.columns.size())
        co_return digest;
    const std::uint32_t since = *wanted.first_unshared_xid;
    std::string names;
    for (const api::db_text& name : wanted.columns)
        names += (names.empty() ? "" : ", ") + quote_literal(name.bytes);
    std::string sql = fmt::format(fmt::runtime(api::later_columns_sql), facts.oid,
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

task<result<row_set>> table_reader::query_tables_after(std::string setup, const table_query& q) {
    // It is cheap to try again without the table that is locked.
    std::string script = q.tables > 1 ? "SET LOCAL lock_timeout = '50ms';" : "";
    if (is_private_)
        script +=
            fmt::format("BEGIN; {} DECLARE lost BINARY NO SCROLL CURSOR FOR {};", setup, q.sql);
    else
        script += fmt::format(fmt::runtime(unprivileged_sql), session_->backend_pid(), q.columns,
                              q.sql, setup);
    const std::string fetch =
        q.in_pieces ? fmt::format("FETCH {} FROM lost", pieces_per_fetch) : "FETCH ALL FROM lost";
    auto rows = co_await query(script + fetch);
    for (bool more = rows && q.in_pieces && rows->size() == pieces_per_fetch; more;) {
        auto next = co_await query(fetch);
        more = next && next->size() == pieces_per_fetch;
        if (next)
            std::ranges::move(next->rows, std::back_inserter(rows->rows));
        else
            rows = next.error();
    }
    // Also discards the settings, cursors and deferred triggers that an owner's code has left.
    const auto undone = co_await query("ROLLBACK");
    if (rows && !undone) co_return undone.error();
    co_return rows;
}

task<result<row_set>> table_reader::query_tables(const table_query& q) {
    const std::string nothing;
    auto rows = co_await query_tables_after(nothing, q);
    // The planner inlines the functions of an index, which may rely on search_path.
    if (rows || !rows.error().sqlstate.starts_with("42")) co_return rows;
    std::string widen =
        fmt::format("SELECT set_config('search_path', ({}), true);", api::function_path_sql);
    co_return co_await query_tables_after(std::move(widen), q);
}

task<result<void>> table_reader::connect(std::string database, bool sql_ascii) {
    session_.reset();
    postgres::conninfo target = server_;
    if (!database.empty()) target.set("dbname", database);
    auto opened =
        co_await postgres::open_for_repair(target.to_string(), postgres::until(deadline_));
    if (!opened) co_return opened.error();
    session_ = std::move(*opened);
    std::string settings = fmt::format("{}{}{}; {}", api::row_text_settings, reader_settings,
                                       sql_ascii ? "SQL_ASCII" : "UTF8", private_server_sql);
    const auto set = co_await query(std::move(settings));
    is_private_ = set && set->flag(0, "private");
    if (set) co_return result<void>();
    session_.reset();
    co_return set.error();
}

task<result<void>> table_reader::load_databases() {
    if (knows_databases_) co_return result<void>();
    databases_ = {{0, {"", true}}};
    database_ = 0;
    // Without a conversion: a connection request must name a database by its stored bytes.
    if (auto done = co_await connect("", true); !done) co_return done;
    const auto rows = co_await query(
        "SELECT oid, datname, encoding = 0 AS raw, datallowconn AND datconnlimit <> -2 AS open "
        "FROM pg_database");
    if (!rows) co_return rows.error();
    for (std::size_t i = 0; i < rows->size(); ++i)
        databases_[number32(*rows, i, "oid")] = {rows->text(i, "datname"), rows->flag(i, "raw"),
                                                 rows->flag(i, "open")};
    knows_databases_ = true;
    co_return result<void>();
}

task<result<bool>> table_reader::use_database(std::uint32_t oid) {
    if (is_connected() && database_ == oid) co_return true;
    if (const auto loaded = co_await load_databases(); !loaded) co_return loaded.error();
    if (!databases_.contains(oid)) co_return false;
    if (is_connected() && database_ == oid) co_return true;
    database_ = oid;
    const auto done = co_await connect(databases_[oid].name, databases_[oid].sql_ascii);
    if (!done) co_return done.error();
    co_return true;
}

task<result<bool>> table_reader::use_database_named(std::string name) {
    if (is_connected() && databases_[database_].name == name) co_return true;
    if (const auto loaded = co_await load_databases(); !loaded) co_return loaded.error();
    const auto found =
        std::ranges::find_if(databases_, [&](const auto& d) { return d.second.name == name; });
    if (found == databases_.end()) co_return false;
    co_return co_await use_database(found->first);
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

task<result<table_reader::database_list>> table_reader::open_databases() {
    if (const auto loaded = co_await load_databases(); !loaded) co_return loaded.error();
    database_list found;
    for (const auto& [oid, database] : databases_)
        if (database.is_open) found.emplace_back(oid, database.name);
    co_return found;
}

task<result<std::vector<std::string>>> table_reader::list_unsaved_tables(std::uint32_t database) {
    const auto used = co_await use_database(database);
    if (!used) co_return used.error();
    if (!*used) co_return std::vector<std::string>();
    co_return co_await unsaved_tables_of(*session_, deadline_);
}

task<result<std::vector<table_facts>>> table_reader::describe(std::vector<api::relation_file> files,
                                                              catalog_depth depth) {
    const auto exists = co_await use_database(files.front().database);
    if (!exists) co_return exists.error();
    if (!*exists) co_return error{errc::refused, "the database was dropped"};
    std::vector<std::string> oids;
    oids.reserve(files.size());
    for (const api::relation_file& file : files) oids.push_back(oid_of_file(file));
    auto found = co_await describe_tables(*session_, std::move(oids), depth, deadline_);
    if (!found) co_return found;
    for (table_facts& facts : *found) {
        facts.table.name.database.bytes = databases_[database_].name;
        facts.table.sql_ascii = databases_[database_].sql_ascii;
    }
    co_return found;
}

task<result<std::uint64_t>> table_reader::next_xid8() {
    const auto rows = co_await query("SELECT pg_snapshot_xmax(pg_current_snapshot()) AS next");
    if (!rows) co_return rows.error();
    co_return static_cast<std::uint64_t>(rows->number(0, "next").value_or(0));
}

// The unprivileged role can read all tables of a query, so they must have the same owners.
bool table_reader::may_share_query(const table_facts& a, const table_facts& b) const {
    return is_private_ || a.owners == b.owners;
}

task<result<std::vector<table_reader::stored_version>>> table_reader::read_stored(
    std::vector<api::table_tuples> parts, std::uint64_t limit, std::uint64_t room,
    std::optional<std::uint32_t> first_unshared_xid) {
    std::vector<api::relation_file> files;
    files.reserve(parts.size());
    for (const api::table_tuples& part : parts) files.push_back(part.file);
    const auto tables = co_await describe(std::move(files), catalog_depth::columns);
    if (!tables) co_return tables.error();
    std::vector<std::string> selects;
    for (std::size_t i = 0; i < parts.size(); ++i) {
        auto sql = select_versions(i, parts[i], (*tables)[i], limit);
        if (!sql && i == 0) co_return sql.error();
        if (!sql || !may_share_query(tables->front(), (*tables)[i])) break;
        selects.push_back(std::move(*sql));
    }
    const std::uint64_t longest = std::min(limit, room);
    result<row_set> rows = row_set();
    // If the tables cannot be read together, the first is read alone.
    for (;; selects.resize(1)) {
        const table_query q{version_columns,
                            fmt::format(fmt::runtime(versions_sql),
                                        fmt::join(selects, " UNION ALL "), longest, piece_bytes),
                            selects.size(), longest > row_answer_bytes_max};
        rows = co_await query_tables(q);
        if (rows || selects.size() == 1) break;
    }
    if (!rows) co_return rows.error();
    result<std::uint64_t> next = std::uint64_t{0};
    if (first_unshared_xid) next = co_await next_xid8();
    if (!next) co_return next.error();

    const auto is_shared = [&](std::uint32_t xmin) {
        if (!first_unshared_xid || xmin < first_normal_xid) return true;
        const std::uint32_t first = *first_unshared_xid;
        return xmin - first >= static_cast<std::uint32_t>(*next) - first;
    };
    std::map<std::pair<std::size_t, std::string>, stored_version> by_tuple;
    for (std::size_t i = 0; i < rows->size(); ++i) {
        const std::uint32_t xmin = number32(*rows, i, "xmin");
        if (!is_shared(xmin)) continue;
        stored_version& version = by_tuple[{number32(*rows, i, "part"), rows->text(i, "ctid")}];
        version.xmin = xmin;
        version.size = static_cast<std::uint64_t>(rows->number(i, "size").value_or(0));
        if (auto& piece = rows->rows[i].at(piece_column))
            version.pieces.push_back(std::move(*piece));
    }
    std::vector<stored_version> found;
    for (std::size_t part = 0; part < selects.size(); ++part)
        for (const std::uint64_t tuple : parts[part].tuples)
            found.push_back(std::exchange(by_tuple[{part, tid_text(tuple)}], {}));
    co_return found;
}

// Builds the row's text once, and keeps it until its last piece has been asked for.
task<result<api::row_versions_response>> table_reader::read_piece(
    const api::row_versions_request& wanted) {
    const std::pair place{wanted.first.file, wanted.first.tuples.front()};
    if (wanted.offset == 0 || long_place_ != place || long_.pieces.empty()) {
        long_ = {};
        auto parts = first_tuples(wanted, 1);
        auto read =
            co_await read_stored(std::move(parts), wanted.limit.value_or(no_size_limit),
                                 wanted.room.value_or(no_size_limit), wanted.first_unshared_xid);
        if (!read) co_return read.error();
        long_ = std::move(read->front());
        long_place_ = place;
    }
    api::row_versions_response found;
    auto& version = found.versions.emplace_back();
    const std::size_t number = wanted.offset / piece_bytes;
    if (long_.size > 0) version = {long_.xmin, long_.size};
    if (version && number < long_.pieces.size() && wanted.offset % piece_bytes == 0)
        version->text.bytes = long_.pieces[number];
    if (number + 1 >= long_.pieces.size()) long_ = {};
    co_return found;
}

task<result<api::row_versions_response>> table_reader::read_versions(
    const api::row_versions_request& wanted) {
    if (wanted.first.tuples.empty()) co_return error{errc::usage, "no row was asked for"};
    // [previous release] It sends no limit, and expects the text of every row that it gets.
    const std::uint64_t limit = std::max<std::uint64_t>(
        wanted.limit.value_or(row_answer_bytes_max / wanted.first.tuples.size()), 1);
    if (wanted.offset > 0 || limit >= row_answer_bytes_max) co_return co_await read_piece(wanted);
    auto parts = first_tuples(wanted, row_answer_bytes_max / limit);
    auto read = co_await read_stored(std::move(parts), limit, wanted.room.value_or(no_size_limit),
                                     wanted.first_unshared_xid);
    if (!read) co_return read.error();
    api::row_versions_response found;
    for (const stored_version& each : *read) {
        if (!wanted.limit && each.size > limit) break;
        auto& version = found.versions.emplace_back();
        if (each.size == 0) continue;
        version = {each.xmin, each.size};
        for (const std::string& piece : each.pieces) version->text.bytes += piece;
    }
    if (found.versions.empty()) co_return co_await read_piece(wanted);
    co_return found;
}

task<result<std::vector<api::present_rows>>> table_reader::look_up(
    std::span<const api::key_lookup> lookups, std::span<const table_facts> tables, bool as_text) {
    // Only the unprivileged role may run a domain's constraints.
    const conversion allowed = as_text       ? conversion::none
                               : is_private_ ? conversion::safe
                                             : conversion::any;
    std::vector<api::present_rows> found(lookups.size());
    std::vector<std::string> selects;
    for (std::size_t i = 0; i < lookups.size(); ++i) {
        found[i].table_exists = has_columns(tables[i], lookups[i]);
        if (!found[i].table_exists || (lookups[i].values.empty() && lookups[i].ids.empty()))
            continue;
        found[i].digests.resize(lookups[i].values.size());
        const auto digest = co_await digest_sql(*session_, tables[i], lookups[i], deadline_);
        if (!digest) co_return digest.error();
        selects.push_back(select_present(i, lookups[i], tables[i], *digest, allowed));
    }
    if (selects.empty()) co_return found;
    const table_query q{present_columns,
                        fmt::format("SELECT * FROM ({}) r(part, position, digest)",
                                    fmt::join(selects, " UNION ALL ")),
                        lookups.size()};
    const auto rows = co_await query_tables(q);
    if (!rows) co_return rows.error();
    for (std::size_t i = 0; i < rows->size(); ++i) {
        const std::size_t part = number32(*rows, i, "part");
        if (!lookups[part].ids.empty())
            found.at(part).taken_ids.push_back(rows->number(i, "position").value_or(0));
        else
            found.at(part).digests.at(number32(*rows, i, "position")) = rows->text(i, "digest");
    }
    co_return found;
}

task<result<api::present_rows_response>> table_reader::find_present(
    const api::present_rows_request& wanted) {
    api::present_rows_response answer;
    const auto exists = co_await use_database_named(wanted.first.table.database.bytes);
    if (!exists) co_return exists.error();
    if (!*exists) co_return answer;
    std::vector<api::key_lookup> lookups{wanted.first};
    lookups.insert(lookups.end(), wanted.further.begin(), wanted.further.end());
    std::vector<std::string> oids;
    for (const api::key_lookup& each : lookups) {
        if (!has_valid_key(each)) co_return error{errc::usage, "invalid key"};
        if (each.table.database != wanted.first.table.database) break;
        oids.push_back(fmt::format("to_regclass({})",
                                   quote_literal(quote_identifier(each.table.schema.bytes) + "." +
                                                 quote_identifier(each.table.table.bytes))));
    }
    const auto tables =
        co_await describe_tables(*session_, std::move(oids), catalog_depth::keys, deadline_);
    if (!tables) co_return tables.error();
    std::size_t count = 0;
    for (const table_facts& each : *tables) {
        const bool refused = each.oid != 0 && each.refusal;
        if (refused && count == 0) co_return *each.refusal;
        if (refused || !may_share_query(tables->front(), each)) break;
        ++count;
    }
    const std::span<const api::key_lookup> all(lookups);
    auto found = co_await look_up(all.first(count), *tables, false);
    if (!found && count > 1) found = co_await look_up(all.first(1), *tables, false);
    // A value may be invalid here, such as the label of an enum that a lost transaction added.
    if (!found && !found.error().sqlstate.empty() && found.error().sqlstate != "55P03")
        found = co_await look_up(all.first(1), *tables, true);
    if (!found) co_return found.error();
    answer.first = std::move(found->front());
    answer.further.assign(found->begin() + 1, found->end());
    co_return answer;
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
