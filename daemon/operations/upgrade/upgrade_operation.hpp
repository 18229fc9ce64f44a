// One major upgrade of PostgreSQL (R40) on the primary's host, as steps for operations/runner.hpp.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/upgrade.hpp"
#include "operations/runner.hpp"
#include "operations/upgrade/upgrade_context.hpp"
#include "operations/upgrade/upgrade_journal.hpp"
#include "postgres/upgrade/upgrade_run.hpp"
#include "postgres/upgrade/upgrade_seed.hpp"
#include "postgres/upgrade/upgrade_subscriptions.hpp"

namespace repld {

struct upgrade_options {
    std::vector<std::string> column_options{};  // that the databases use
    // Called with the warnings of pg_upgrade --check, while the old server still runs. After an
    // error the new data is discarded, and the cluster has not noticed anything.
    std::function<task<result<void>>(std::vector<std::string> warnings)> review{};
};

struct upgrade_summary {
    duration interrupted{};               // how long no write was possible
    bool commits_blocked = false;         // they still are
    std::vector<std::string> warnings{};  // of pg_upgrade
    std::vector<std::string> to_do{};     // what is left to the operator
};

class upgrade_operation {
public:
    // `status`: from the lock, which the caller holds for the lifetime of this object.
    upgrade_operation(const upgrade_context& context, active_operation& status,
                      upgrade_journal journal);

    // Returns when the new server is the primary. After an error the old one still is, unless the
    // code is needs_person.
    task<result<upgrade_summary>> run(upgrade_options options);
    // Undoes or completes the upgrade of a daemon that has died.
    task<void> resume();
    // Tries again to remove the files that the journal names. Precondition: it is from leftovers().
    task<void> remove_leftovers();

    // Set if the upgrade was undone but its files could not be removed. The journal is still on
    // disk.
    struct leftover_files {
        upgrade_journal journal;
        std::string reason;
    };
    [[nodiscard]] const std::optional<leftover_files>& leftovers() const { return leftovers_; }
    // The system identifier of the server that it is starting at this moment (R32).
    [[nodiscard]] std::optional<std::uint64_t> starting() const { return starting_; }

    // For the runner.
    static const step_table<upgrade_operation>& steps();
    task<result<void>> record(operation::phase at);
    task<result<void>> withdraw(operation::phase at) { return record(at); }
    [[nodiscard]] operation::facts facts() const { return {.new_data_unused = rejected_unused_}; }

private:
    using step = task<result<void>>;
    using settings = std::vector<postgres::unknown_setting>;

    step plan();
    step create_new_data();
    step check_column_options();
    step run_checks();
    step review();
    step checkpoint();
    step pause();
    step hold_clients();
    step find_subscriptions();
    step stop_old_server();
    step set_old_data_aside();
    step find_old_wal_end();
    step save_subscriptions();
    step run_pg_upgrade();
    step restore_subscriptions();
    step finalize_new_data();
    step write_standby_seed();
    step kill_orphans();
    step register_new_data();
    step install_new_data();
    step start_new_server();
    step register_after_start();
    step resume_cluster();
    task<void> time_blocked_commits();
    step analyze();
    step remove_journal();

    step kill_programs();
    step return_old_data();
    step keep_logs();
    step discard_new_data();
    step start_old_server();
    step resume_after_undo();
    step close_journal();

    task<void> interrupt();
    void report_failure(const operation_result& ended);
    step save();
    step on_disk(std::function<result<void>()> job);
    [[nodiscard]] postgres::disk_runner disk() const;
    [[nodiscard]] postgres::server_home staged_home() const;
    [[nodiscard]] postgres::upgrade_request request_for(const char* log_name) const;
    [[nodiscard]] postgres::private_server private_server(std::filesystem::path programs,
                                                          postgres::server_home home) const;
    task<result<settings>> settings_to_omit();
    void warn_of_omitted(const std::string& setting) const;
    void warn_of_clones(const error& why) const;
    step kill_until_none_left();
    step propose_new_data(duration limit);
    step start_server(std::uint64_t system_identifier);

    const upgrade_context& node_;
    server_service& server_;
    active_operation& status_;
    upgrade_journal journal_;
    const journal_file<upgrade_journal> file_;

    upgrade_options options_;
    // The review has passed, or the daemon died: the cluster may have noticed the upgrade.
    bool committed_ = false;
    bool resumed_ = false;
    bool analysis_begun_ = false;  // by an earlier daemon
    postgres::old_properties properties_;
    settings omitted_settings_;
    bool has_subscriptions_ = false;  // or other replication origins
    std::vector<postgres::subscription_script> subscriptions_;
    struct old_server_end {
        stopped_server server;
        postgres::file_moment stopped_at;
        duration wall_clock_offset;
    };
    std::optional<old_server_end> old_end_;  // nothing: the standbys will be cloned
    std::optional<boot_time> stopped_at_;
    bool acknowledged_at_start_ = false;  // commits did not wait for a standby
    std::optional<std::uint64_t> starting_;
    bool registered_ = false;
    bool rejected_unused_ = false;  // the cluster has refused the new data, and it is still staged
    std::optional<error> discard_failure_;
    std::optional<leftover_files> leftovers_;
    upgrade_summary summary_;
};

}  // namespace repld
