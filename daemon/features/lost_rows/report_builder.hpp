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

    // Afterwards every row of `changes` is either in the report or counted in an omission.
    task<void> add_table(api::relation_file file, const api::relation_identity& identity,
                         const relation_changes& changes);
    // After the last table.
    task<void> add_deleted_parents() { return parents_.add_to(c_.report, former_primary_); }

private:
    enum class side { before, after };
    using versions = std::vector<std::optional<api::row_version>>;

    task<result<versions>> read(side which, std::span<const row_change> rows);
    task<result<api::row_versions_response>> read_piece(side which,
                                                        const api::row_versions_request& wanted);
    // Returns how many of the first rows it has dealt with.
    task<result<std::size_t>> add_batch(std::span<const row_change> rows);
    // Nothing: the row was omitted, or has not changed in the end.
    std::optional<api::lost_row> make_row(const row_change& change,
                                          std::optional<api::row_version> before,
                                          std::optional<api::row_version> after);
    std::vector<row_change> reportable_rows(const api::relation_identity& identity,
                                            const relation_changes& changes);
    void omit(api::omission_kind kind, std::span<const row_change> rows,
              const std::string& detail = {});

    context c_;
    table_reader& former_primary_;
    deleted_parent_finder parents_;
    // Of the current table.
    api::relation_file file_{};
    api::lost_table table_{};
    std::string no_old_versions_;  // why the primary is not asked
};

}  // namespace repld::lost
