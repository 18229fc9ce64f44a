// Reads catalogs and rows so that no code of the tables' owners runs as a superuser. Used on the
// former primary for the new row versions, and on the primary for the old and the present ones.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "api/lost.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::lost {

// Every function returns by the deadline. Errors: those of connection::open() and query().
class table_reader {
public:
    // `server`: a superuser's login. `metadata_database`: the one with repld's own tables.
    table_reader(postgres::conninfo server, std::string metadata_database, boot_time deadline)
        : server_(std::move(server)),
          metadata_database_(std::move(metadata_database)),
          deadline_(deadline) {}

    void set_deadline(boot_time deadline) { deadline_ = deadline; }

    // Precondition: the files are of one database.
    task<result<std::vector<api::relation_identity>>> identify(
        std::vector<api::relation_file> files);
    // Errors: also refused, if the file has no table or reading it might run its owner's code.
    task<result<api::lost_table>> describe(api::relation_file file);
    // Errors: also those of describe(); refused if the table does not have these columns.
    task<result<api::row_versions_response>> read_versions(const api::row_versions_request& wanted);
    task<result<api::present_rows_response>> find_present(const api::present_rows_request& wanted);
    task<result<std::vector<api::prepared_outcome>>> outcomes(std::vector<std::uint32_t> xids);
    // Of all databases, each with its reason; only the first few.
    task<result<std::vector<std::string>>> list_unsaved_tables();

private:
    // False: there is no such database.
    task<result<bool>> use_database(std::uint32_t oid);
    task<result<void>> load_databases();
    task<result<void>> connect(std::string database, bool sql_ascii);
    task<result<postgres::row_set>> query(std::string sql);
    task<result<api::lost_table>> describe_oid(std::uint32_t oid);
    task<result<std::uint64_t>> next_xid8();
    task<void> add_money_format(api::lost_table& table);
    task<void> add_last_ids(api::lost_table& table);

    struct database_entry {
        std::string name{};
        bool sql_ascii = false;
    };
    postgres::conninfo server_;
    std::string metadata_database_;
    boot_time deadline_;
    std::map<std::uint32_t, database_entry> databases_;
    std::unique_ptr<postgres::connection> session_;
    std::uint32_t database_ = 0;  // of the session; 0: the one that `server` names
    std::optional<std::pair<api::relation_file, api::lost_table>> described_;
};

}  // namespace repld::lost
