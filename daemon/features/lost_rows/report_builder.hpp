// Turns the tuples that the WAL names into the rows and omissions of a report.
#pragma once

#include <filesystem>
#include <map>

#include "api/client.hpp"
#include "async/disk_worker.hpp"
#include "features/lost_rows/deleted_parents.hpp"
#include "features/lost_rows/table_reader.hpp"
#include "features/lost_rows/wal_changes.hpp"

namespace repld::lost {

using relation_identities = std::map<api::relation_file, api::relation_identity>;
using incomplete_commits = std::map<commit_index, api::omission_kind>;  // and one reason for each

// Adds to an omission that differs only in its count, if there is one.
void add_omission(api::lost_report& report, api::omission_kind kind, std::uint64_t count,
                  const api::table_name& where = {}, const std::string& detail = {});

// Counts the transactions that changed anything of the application's, and declares the changes
// that are not rows of a table.
void summarize(api::lost_report& report, const lost_commits& lost, const lost_changes& changes,
               const relation_identities& identities);

// Adds the groups of transactions. `incomplete`: those with omitted rows; it adds the other
// omissions.
void add_groups(api::lost_report& report, const lost_commits& lost, const lost_changes& changes,
                const relation_identities& identities, incomplete_commits incomplete);

class row_collector {
public:
    struct context {
        api::lost_report& report;
        const lost_commits& lost;
        incomplete_commits& incomplete;
        command_client& peers;
        async::disk_worker& worker;
        std::filesystem::path directory{};
        node_id primary = 0;
        transaction_id first_unshared_xid = 0;
        std::uint64_t bytes_max = 0;
        boot_time deadline{};            // postponed by the time that each answer with rows takes
        boot_time last_deadline{};       // but not beyond this
        std::string primary_unusable{};  // why it is not asked for old versions; empty: it is
    };
    row_collector(context c, table_reader& former_primary)
        : c_(std::move(c)), former_primary_(former_primary) {}

    // Afterwards every row of these tables is either in the report or counted in an omission. Small
    // rows are saved first, whatever their table. Precondition: `files` is sorted.
    task<void> add_tables(std::vector<api::relation_file> files,
                          const relation_identities& identities, const lost_changes& changes);

private:
    enum class side { before, after };
    using versions = std::vector<std::optional<api::row_version>>;

    struct collected_table {
        api::relation_file file{};
        api::lost_table table{};
        std::string no_old_versions{};          // why the primary is not asked about this one
        std::optional<std::size_t> position{};  // in the report
    };
    struct pending_row {
        std::size_t table = 0;  // in tables_
        row_change change{};
    };
    using row_span = std::span<const pending_row>;

    task<void> describe(std::span<collected_table> tables, const relation_identities& identities,
                        const lost_changes& changes);
    void enqueue(std::size_t table, const api::relation_identity& identity,
                 const relation_changes& changes);
    task<void> add_rows(row_span rows, std::uint64_t limit);
    // Returns how many of the first rows it has dealt with. An error concerns the first table.
    task<result<std::size_t>> add_batch(row_span rows, std::uint64_t limit);
    // `tuples`: one for each row; 0: none is needed. Returns versions for at least the first row.
    task<result<versions>> read(side which, row_span rows, std::vector<tuple_id> tuples,
                                std::uint64_t limit);
    task<result<versions>> ask(side which, collected_table& first,
                               const api::row_versions_request& wanted);
    task<result<void>> complete(side which, collected_table& table,
                                api::row_versions_request wanted,
                                std::optional<api::row_version>& version);
    // Nothing: the row was omitted or postponed, or has not changed in the end.
    std::optional<api::lost_row> make_row(const pending_row& pending, std::uint64_t limit,
                                          std::optional<api::row_version> before,
                                          std::optional<api::row_version> after);
    task<void> save(std::vector<api::lost_row> rows, std::vector<pending_row> sources);
    void omit(api::omission_kind kind, const api::lost_table& table,
              std::span<const row_change> rows, const std::string& detail = {});
    void omit(api::omission_kind kind, row_span rows, const std::string& detail = {});
    [[nodiscard]] const std::string& why_no_old_versions(const collected_table& table) const;
    [[nodiscard]] std::uint64_t room() const;

    context c_;
    table_reader& former_primary_;
    // A large row that runs out of time must not hold up the summary, which saves all others.
    async::disk_worker encoder_{duration::zero()};
    deleted_parent_finder parents_;
    std::vector<collected_table> tables_;
    // By the size that their versions do not exceed, as far as that is known.
    std::map<std::uint64_t, std::vector<pending_row>> queues_;
};

}  // namespace repld::lost
