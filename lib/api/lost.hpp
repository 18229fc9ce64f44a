// `cluster lost`: the reports of rows that a failover discarded, as they are stored and sent, and
// the requests between daemons that produce them. All of it is user data.
#pragma once

#include <set>

#include "api/codec.hpp"
#include "api/command.hpp"
#include "api/damage.hpp"
#include "core/hex.hpp"
#include "core/utf8.hpp"

namespace repld::api {

// A name or value from a database. It is UTF-8, except in a SQL_ASCII database: any bytes there.
struct db_text {
    std::string bytes{};
    auto operator<=>(const db_text&) const = default;
};

[[nodiscard]] inline std::optional<std::string> bytes_of_hex(std::string_view digits) {
    std::string bytes(digits.size() / 2, '\0');
    if (!read_hex(digits, {reinterpret_cast<std::uint8_t*>(bytes.data()), bytes.size()}))
        return std::nullopt;
    return bytes;
}

// A string, or {"hex": "..."} if it is not valid UTF-8.
template <>
struct wire<db_text> {
    static json write(const db_text& value) {
        if (is_utf8(value.bytes)) return value.bytes;
        const auto* const data = reinterpret_cast<const std::uint8_t*>(value.bytes.data());
        return {{"hex", to_hex({data, value.bytes.size()})}};
    }
    static db_text read(const json& from, strictness) {
        if (from.is_string()) return {from.get<std::string>()};
        auto bytes = bytes_of_hex(from.at("hex").get<std::string>());
        if (!bytes) throw std::invalid_argument("invalid hexadecimal text");
        return {std::move(*bytes)};
    }
};

// Every session that prints, compares or restores a row uses these, so that its text is the same.
inline constexpr const char* row_text_settings =
    "SET search_path = pg_catalog; SET standard_conforming_strings = on; SET row_security = off;\n"
    "SET datestyle = 'ISO, YMD'; SET intervalstyle = postgres; SET timezone = 'UTC';\n"
    "SET extra_float_digits = 1; SET bytea_output = hex; SET lc_monetary = 'C';\n"
    "SET xmloption = content; SET array_nulls = on; SET quote_all_identifiers = off;\n";

// The search_path for a second attempt, if a function of an index or constraint does not find what
// it uses: "public" and the schemas of extensions. A schema is left out if somebody who is no
// superuser could take over a call there, by an object with the name of a superuser's.
inline constexpr const char* function_path_sql = R"(
WITH objects AS (SELECT name, schema, rolsuper FROM (
  SELECT proname, pronamespace, proowner FROM pg_proc
  UNION ALL SELECT oprname, oprnamespace, oprowner FROM pg_operator
  UNION ALL SELECT typname, typnamespace, typowner FROM pg_type WHERE typtype IN ('b', 'd')
  ) o(name, schema, owner) JOIN pg_roles r ON r.oid = owner)
SELECT concat_ws(', ', 'pg_catalog', string_agg(quote_ident(nspname), ', ' ORDER BY nspname))
FROM pg_namespace WHERE (nspname = 'public' OR oid IN (SELECT extnamespace FROM pg_extension))
  AND oid NOT IN (SELECT schema FROM objects
    WHERE NOT rolsuper AND name IN (SELECT name FROM objects WHERE rolsuper)))";

struct table_name {
    db_text database{};
    db_text schema{};
    db_text table{};
    auto operator<=>(const table_name&) const = default;

    void fields(auto& field) { API_FIELDS(database, schema, table); }
};

struct lost_column {
    db_text name{};
    int number = 0;
    std::uint32_t type = 0;
    bool generated = false;
    db_text sequence{};  // the ascending sequence that numbers it, quoted for SQL

    void fields(auto& field) {
        API_FIELDS(name, number, type);
        API_FIELDS_IF_SET(generated, sequence);
    }
};

// A unique index on plain columns. Columns are positions in lost_table::columns.
struct lost_key {
    std::vector<std::size_t> columns{};
    // The index's equality operator for each column, as SQL. Empty: compare it as text.
    std::vector<db_text> equals{};

    void fields(auto& field) { API_FIELDS(columns, equals); }
};

// A foreign key.
struct lost_reference {
    std::vector<std::size_t> columns{};
    std::uint32_t parent = 0;  // as lost_table::root
    std::vector<db_text> parent_columns{};

    void fields(auto& field) { API_FIELDS(columns, parent, parent_columns); }
};

// How a database's lc_monetary prints three amounts. Rows have them in the C locale.
struct money_format {
    db_text zero{};
    db_text highest{};
    db_text lowest{};

    void fields(auto& field) { API_FIELDS(zero, highest, lowest); }
};
inline constexpr std::uint32_t money_type = 790;

struct lost_table {
    table_name name{};
    std::uint32_t root = 0;  // the OID of its partition root, or its own
    bool sql_ascii = false;
    std::vector<lost_column> columns{};
    std::vector<lost_key> keys{};
    bool has_key = false;     // the first of `keys` identifies every row
    bool deferrable = false;  // has a deferrable constraint, which the script must check itself
    std::vector<lost_reference> references{};
    std::uint64_t inserted = 0;
    std::uint64_t updated = 0;
    std::uint64_t deleted = 0;
    std::optional<money_format> money{};  // if a column has that type
    // For each column, the last value of its sequence on the former primary. Empty: not known.
    std::vector<std::int64_t> last_ids{};

    void fields(auto& field) {
        name.fields(field);
        API_FIELDS(root, sql_ascii, columns, keys, has_key, deferrable, references, inserted,
                   updated, deleted);
        API_FIELDS_IF_SET(money, last_ids);
    }
};

enum class omission_kind {
    unreadable,
    ddl,
    truncate,
    large_object,
    overwritten_version,
    no_key,
    dropped_table,
    unsupported_table,
    earlier_wal_missing,
    prepared,
    unverified_history,
    size_limit,
    time_limit
};
constexpr auto wire_names(omission_kind) {
    return std::array{"unreadable",          "ddl",      "truncate",           "large_object",
                      "overwritten_version", "no_key",   "dropped_table",      "unsupported_table",
                      "earlier_wal_missing", "prepared", "unverified_history", "size_limit",
                      "time_limit"};
}
constexpr auto wire_fallback(omission_kind) {
    return omission_kind::unreadable;
}

struct lost_omission {
    omission_kind kind = omission_kind::unreadable;
    table_name where{};  // empty as far as it is not known
    std::uint64_t count = 0;
    db_text detail{};

    void fields(auto& field) {
        where.fields(field);
        API_FIELDS(kind, count, detail);
    }
};

// Transactions that changed the same rows.
struct lost_group {
    std::vector<std::uint32_t> transactions{};
    std::optional<omission_kind> omitted{};  // why one of their changes is not in the report

    void fields(auto& field) {
        API_FIELDS(transactions);
        API_FIELDS_IF_SET(omitted);
    }
};

// The transaction removed a reference to a row that the former primary no longer had in the end,
// and deletes in that row's table were omitted.
struct deleted_parent {
    std::uint32_t table = 0;  // as lost_table::root
    std::uint32_t transaction = 0;

    void fields(auto& field) { API_FIELDS(table, transaction); }
};

enum class report_status { interrupted, failed, partial, complete };
constexpr auto wire_names(report_status) {
    return std::array{"interrupted", "failed", "partial", "complete"};
}

// The summary of one incident. Its rows are in a second file, one lost_row per line.
struct lost_report {
    static constexpr int current_format = 1;

    int format = current_format;
    std::string id{};
    std::string node{};
    timeline_id timeline = 0;
    lsn fork{};
    lsn wal_end{};
    report_status status = report_status::interrupted;
    db_text failure{};
    int attempts = 0;
    double seconds = 0;  // that the extraction took
    std::uint64_t transactions = 0;
    std::string first_commit{};  // ISO 8601, UTC
    std::string last_commit{};
    std::vector<lost_table> tables{};
    std::vector<lost_omission> omissions{};
    std::uint64_t rows_bytes = 0;
    // Any other transaction is complete and shares no row. Nothing: an earlier release saved this.
    std::optional<std::vector<lost_group>> groups{};
    std::set<std::uint32_t> incomplete_tables{};  // as lost_table::root: new rows were omitted
    std::vector<deleted_parent> deleted_parents{};
    std::uint32_t first_unshared_xid = 0;  // 0: not known

    void fields(auto& field) {
        field.required("format", format);
        API_FIELDS(id, node, timeline, fork, wal_end, status, failure, attempts, seconds,
                   transactions, first_commit, last_commit, tables, omissions, rows_bytes);
        API_FIELDS_IF_SET(groups, incomplete_tables, deleted_parents, first_unshared_xid);
    }
};

// In the order in which they are applied.
enum class row_operation { remove, update, insert };
constexpr auto wire_names(row_operation) {
    return std::array{"delete", "update", "insert"};
}

// The net change of one row. Versions are record literals such as (1,"a b",).
struct lost_row {
    std::size_t table = 0;  // position in lost_report::tables
    row_operation operation = row_operation::insert;
    std::uint32_t xid = 0;  // of the last transaction that changed it
    std::string committed_at{};
    std::optional<db_text> before{};  // absent for an update if that version is gone
    std::optional<db_text> after{};
    // The xid8 of the first transaction that changed it, if that was prepared before the fork.
    std::uint64_t prepared = 0;
    bool moved = false;  // a delete that is half of a move to another partition

    void fields(auto& field) {
        API_FIELDS(table, operation, xid, committed_at);
        API_FIELDS_IF_SET(before, after, prepared, moved);
    }
};

// For such a delete that cannot be applied. The WAL does not link it to its insert.
inline constexpr const char* moved_row_warning =
    "moved to another partition, so restoring its insert can duplicate the row";

struct report_location {
    node_id node = 0;
    std::string id{};

    void fields(auto& field) { API_FIELDS(node, id); }
};

struct lost_list_response {
    std::vector<report_location> reports{};
    std::vector<std::string> warnings{};  // why the list may be incomplete
    std::uint64_t system_identifier = 0;
    std::string role{};  // of postgres.conninfo
    std::vector<incident_verdict> verdicts{};
    std::vector<std::string> open{};  // a clause for each loss that awaits an acknowledgement

    void fields(auto& field) {
        API_FIELDS(reports, warnings);
        API_FIELDS_IF_SET(system_identifier, role, verdicts, open);
    }
};

// From an operator: the reports of all data nodes. From a peer: those of the receiver.
struct lost_list_request : no_fields {
    static constexpr command_spec command{
        .name = "cluster lost", .callers = caller::cluster, .limit = std::chrono::seconds(3)};
    using response = lost_list_response;
};

struct lost_file_response {
    std::string base64{};  // empty at the end of the file

    void fields(auto& field) { API_FIELDS(base64); }
};

struct lost_file_request {
    static constexpr command_spec command{.name = "lost file", .callers = caller::cluster};
    using response = lost_file_response;

    report_location report{};
    bool rows = false;  // otherwise the summary
    std::uint64_t offset = 0;

    void fields(auto& field) { API_FIELDS(report, rows, offset); }
};

struct present_rows {
    bool table_exists = false;  // with all of the columns
    // For each key, the SHA-256 of the record literal of the row that has it; empty: no row.
    std::vector<std::string> digests{};
    std::vector<std::int64_t> taken_ids{};  // those of key_lookup::ids that a row has

    void fields(auto& field) {
        API_FIELDS(table_exists, digests);
        API_FIELDS_IF_SET(taken_ids);
    }
};

// Which rows of a table have these keys now.
struct key_lookup {
    table_name table{};
    std::vector<db_text> columns{};
    std::vector<std::size_t> key{};  // positions in `columns`
    std::vector<std::vector<db_text>> values{};
    // Search all partitions, for rows written by this transaction or a later one (0: by any).
    std::optional<std::uint32_t> written_since{};
    // As in the report. If it is set, a row that fails later_columns_sql gets another digest.
    std::optional<std::uint32_t> first_unshared_xid{};
    // Instead of `values`, for one integer column, as in "1,2,3". The column may have no index, so
    // each lookup must cover many.
    std::string ids{};

    void fields(auto& field) {
        API_FIELDS(table, columns, key, values);
        API_FIELDS_IF_SET(written_since, first_unshared_xid, ids);
    }
};

struct present_rows_response {
    present_rows first{};
    std::vector<present_rows> further{};  // for some of the first further lookups, or none

    void fields(auto& field) {
        first.fields(field);
        API_FIELDS_IF_SET(further);
    }
};

// Runs on the primary. An error concerns the first lookup.
struct present_rows_request {
    static constexpr command_spec command{
        .name = "lost present rows", .callers = caller::cluster, .limit = std::chrono::seconds(60)};
    using response = present_rows_response;

    key_lookup first{};
    std::vector<key_lookup> further{};

    void fields(auto& field) {
        first.fields(field);
        API_FIELDS_IF_SET(further);
    }
};

// A relation as WAL records name it.
struct relation_file {
    std::uint32_t database = 0;  // 0: a shared catalog
    std::uint32_t tablespace = 0;
    std::uint32_t number = 0;
    auto operator<=>(const relation_file&) const = default;

    void fields(auto& field) { API_FIELDS(database, tablespace, number); }
};

// `ignored`: indexes, sequences, TOAST tables, statistics and repld's own tables.
enum class relation_kind { unknown, ignored, table, unsupported, catalog, large_object };
constexpr auto wire_names(relation_kind) {
    return std::array{"unknown", "ignored", "table", "unsupported", "catalog", "large_object"};
}

struct relation_identity {
    relation_kind kind = relation_kind::unknown;
    std::uint32_t oid = 0;
    table_name name{};
    std::uint32_t partition_root = 0;  // 0: none

    [[nodiscard]] std::uint32_t root() const { return partition_root != 0 ? partition_root : oid; }
    void fields(auto& field) {
        API_FIELDS(kind, oid, name);
        API_FIELDS_IF_SET(partition_root);
    }
};

struct prepared_outcome {
    std::uint64_t xid8 = 0;
    bool committed = false;

    void fields(auto& field) { API_FIELDS(xid8, committed); }
};

struct lost_lookup_response {
    std::vector<relation_identity> relations{};
    std::vector<prepared_outcome> prepared{};

    void fields(auto& field) { API_FIELDS(relations, prepared); }
};

// What the primary knows about relations and prepared transactions from before the fork.
struct lost_lookup_request {
    static constexpr command_spec command{
        .name = "lost lookup", .callers = caller::member, .limit = std::chrono::seconds(10)};
    using response = lost_lookup_response;

    std::vector<relation_file> relations{};  // of one database
    std::vector<std::uint32_t> prepared{};

    void fields(auto& field) { API_FIELDS(relations, prepared); }
};

// A row's text is estimated to be this many times as long as its stored values.
inline constexpr std::uint64_t row_size_factor = 3;

struct row_version {
    std::uint32_t xmin = 0;
    std::uint64_t size = 0;  // of the record literal; an estimate if it exceeds the request's limit
    db_text text{};          // from the requested offset; may be only a part

    void fields(auto& field) { API_FIELDS(xmin, size, text); }
};

struct row_versions_response {
    // For as many of the first tuples as fit, at least one. Null: no such version is visible.
    std::vector<std::optional<row_version>> versions{};

    void fields(auto& field) { API_FIELDS(versions); }
};

struct table_tuples {
    relation_file file{};
    std::vector<lost_column> columns{};
    std::vector<std::uint64_t> tuples{};  // block << 16 | line pointer

    void fields(auto& field) { API_FIELDS(file, columns, tuples); }
};

// An error concerns the first table.
struct row_versions_request {
    static constexpr command_spec command{
        .name = "lost row versions", .callers = caller::member, .limit = std::chrono::seconds(10)};
    using response = row_versions_response;

    table_tuples first{};
    std::vector<table_tuples> further{};
    std::uint64_t offset = 0;
    // Versions that were inserted by this transaction or a later one are left out.
    std::optional<std::uint32_t> first_unshared_xid{};
    // A version that is longer than either of these comes without text. One that is estimated to
    // exceed `limit` is not even read.
    std::optional<std::uint64_t> limit{};
    std::optional<std::uint64_t> room{};

    void fields(auto& field) {
        first.fields(field);
        API_FIELDS(offset, first_unshared_xid);
        API_FIELDS_IF_SET(further, limit, room);
    }
};

}  // namespace repld::api
