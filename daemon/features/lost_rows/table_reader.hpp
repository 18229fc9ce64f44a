// Reads catalogs and rows so that no code of the tables' owners runs as a superuser. Used on the
// former primary for the new row versions, and on the primary for the old and the present ones.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "features/lost_rows/table_catalog.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::lost {

// Of the texts in one answer. It is encoded on the event loop, which also renews the lease. With a
// limit of this size or more, rows are read one at a time and in pieces.
inline constexpr std::uint64_t row_answer_bytes_max = std::uint64_t{2} << 20U;

// Every function returns by the deadline. Errors: those of connection::open() and query().
class table_reader {
public:
    // `server`: a superuser's login. `metadata_database`: the one with repld's own tables.
    table_reader(postgres::conninfo server, std::string metadata_database, boot_time deadline)
        : server_(std::move(server)),
          metadata_database_(std::move(metadata_database)),
          deadline_(deadline) {}

    void set_deadline(boot_time deadline) { deadline_ = deadline; }
    // After a pause. The session's own database cannot have been renamed or dropped.
    void forget_other_databases() { knows_databases_ = false; }

    // Precondition of both: the files are of one database.
    task<result<std::vector<api::relation_identity>>> identify(
        std::vector<api::relation_file> files);
    // Precondition: there is a file.
    task<result<std::vector<table_facts>>> describe(std::vector<api::relation_file> files,
                                                    catalog_depth depth);
    // Errors: also table_facts::refusal; refused if the table does not have these columns.
    task<result<api::row_versions_response>> read_versions(const api::row_versions_request& wanted);
    task<result<api::present_rows_response>> find_present(const api::present_rows_request& wanted);
    task<result<std::vector<api::prepared_outcome>>> outcomes(std::vector<std::uint32_t> xids);
    // The OIDs and names of those that accept connections.
    using database_list = std::vector<std::pair<std::uint32_t, std::string>>;
    task<result<database_list>> open_databases();
    // Each with its reason.
    task<result<std::vector<std::string>>> list_unsaved_tables(std::uint32_t database);

private:
    struct database_entry {
        std::string name{};
        bool sql_ascii = false;
        bool is_open = false;
    };
    // A query on users' tables.
    struct table_query {
        const char* columns = "";  // the names and types of its result
        std::string sql{};
        std::size_t tables = 1;
        bool in_pieces = false;  // its result may be too large for one fetch
    };
    struct stored_version {
        std::uint32_t xmin = 0;
        std::uint64_t size = 0;  // 0: no such version is visible
        std::vector<std::string> pieces{};
    };

    [[nodiscard]] bool is_connected() const { return session_ && session_->usable(); }
    // False: there is no such database.
    task<result<bool>> use_database(std::uint32_t oid);
    task<result<bool>> use_database_named(std::string name);
    task<result<void>> load_databases();
    task<result<void>> connect(std::string database, bool sql_ascii);
    task<result<postgres::row_set>> query(std::string sql);
    task<result<postgres::row_set>> query_tables(const table_query& q);
    // `setup`: statements that run just before it, in the same transaction.
    task<result<postgres::row_set>> query_tables_after(std::string setup, const table_query& q);
    task<result<std::uint64_t>> next_xid8();
    [[nodiscard]] bool may_share_query(const table_facts& a, const table_facts& b) const;
    // For all tuples of some of the first tables, at least one.
    task<result<std::vector<stored_version>>> read_stored(
        std::vector<api::table_tuples> parts, std::uint64_t limit, std::uint64_t room,
        std::optional<std::uint32_t> first_unshared_xid);
    task<result<api::row_versions_response>> read_piece(const api::row_versions_request& wanted);
    task<result<std::vector<api::present_rows>>> look_up(std::span<const api::key_lookup> lookups,
                                                         std::span<const table_facts> tables,
                                                         bool as_text);

    postgres::conninfo server_;
    std::string metadata_database_;
    boot_time deadline_;
    std::map<std::uint32_t, database_entry> databases_;
    bool knows_databases_ = false;
    std::unique_ptr<postgres::connection> session_;
    std::uint32_t database_ = 0;  // of the session; 0: the one that `server` names
    bool is_private_ = false;     // it is the temporary server
    stored_version long_;         // the row that is being sent in pieces
    std::pair<api::relation_file, std::uint64_t> long_place_;
};

}  // namespace repld::lost
