// Describes tables from the catalogs, with a few queries for any number of them.
#pragma once

#include <map>

#include "api/lost.hpp"
#include "postgres/client/connection.hpp"

namespace repld::lost {

// A column's type, below any domains.
struct base_type {
    std::string name{};  // quoted for SQL
    bool is_built_in = false;
    bool has_safe_input = false;  // reading a value checks no domain's constraints
    bool has_cast_from_text = false;
    bool has_implicit_cast = false;  // to a type with its own "=", unlike varchar
    bool is_enum_domain = false;
};

struct table_facts {
    std::uint32_t oid = 0;           // 0: there is no such table
    std::optional<error> refusal{};  // it is missing, or reading it might run its owner's code
    api::lost_table table{};         // without the facts about its database
    std::vector<bool> varying{};     // for each column: its values have no fixed length
    std::map<std::uint32_t, base_type> types{};
    std::string owners{};          // of the table and of its schema
    std::string partition_root{};  // quoted for SQL; empty: none
};

// Each includes the previous one.
enum class catalog_depth { columns, keys, everything };

// `tables`: SQL expressions for their OIDs. Errors: those of connection::query().
task<result<std::vector<table_facts>>> describe_tables(postgres::connection& session,
                                                       std::vector<std::string> tables,
                                                       catalog_depth depth, boot_time deadline);

// Those of the session's database whose lost rows could not be saved, each with its reason.
task<result<std::vector<std::string>>> unsaved_tables_of(postgres::connection& session,
                                                         boot_time deadline);

[[nodiscard]] inline std::uint32_t number32(const postgres::row_set& rows, std::size_t row,
                                            std::string_view column) {
    return static_cast<std::uint32_t>(rows.number(row, column).value_or(0));
}

}  // namespace repld::lost
