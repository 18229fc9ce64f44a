// Answers whether a backup would restore: does the archive have an unbroken path along the
// cluster's history, up to what should be there by now? Commands only render that verdict.
#pragma once

#include <memory>
#include <optional>

#include "features/archive/archive_audit.hpp"
#include "features/archive/gap_check.hpp"
#include "node/scheduler.hpp"

namespace repld {

class archive_monitor {
public:
    archive_monitor(const node_services& node, archive_keeper& keeper);
    void add_jobs(scheduler& jobs);

    // Nothing: archiving is off.
    [[nodiscard]] std::optional<api::archive_status> status() const;
    void learn(const node_status& other);
    [[nodiscard]] timeline_id archived_history() const { return keeper_.known(); }
    [[nodiscard]] archive_observation observation() const;
    // Looks at the archiver now.
    task<archiving_facts> survey();

    // The rewind slot stays at or before this position, since a standby recycles unarchived WAL.
    [[nodiscard]] lsn keep_wal_from() const;
    // As in postgres::server_settings.
    [[nodiscard]] std::optional<duration> leaves_backlog() const;

private:
    // As a standby, this server would still have its unarchived segments.
    [[nodiscard]] bool keeps_backlog() const;
    [[nodiscard]] bool is_primary() const;
    [[nodiscard]] bool keeps_ledger() const;
    [[nodiscard]] std::optional<api::archive_verdict> verdict() const;
    [[nodiscard]] std::optional<api::archive_verdict> foreign_branch() const;
    [[nodiscard]] std::string why_no_backup() const;
    [[nodiscard]] bool is_for_backups() const;
    [[nodiscard]] std::uint64_t slot_limit() const;
    task<void> load();
    task<void> update_ledger();
    task<void> save();
    task<void> take_over();
    void note_waiting(const std::vector<std::string>& files, const std::string& archived,
                      postgres::wal_segment current);
    void note_doubt(api::segment_range before, postgres::segment_number current);
    task<void> note_audit();
    task<void> report_health();
    task<void> check_gaps();
    task<audit_subject> describe_subject();

    node_services node_;
    archive_keeper& keeper_;
    archive_store& store_;
    std::shared_ptr<gap_check> gaps_{};
    std::string newest_segment_{};  // of this primary's timeline, among the archived ones
    audit_verdict audited_{};
    archiver_progress progress_{};
    archiver_doubt doubt_{};
    archiving_facts facts_{};
    boot_time failed_at_{};  // when a waiting file was last seen to fail
    bool loaded_ = false;
};

// Before a handover, while the primary serves: gives an archiver that advances a few seconds.
[[nodiscard]] task<void> await_archiver(server_service& server);

}  // namespace repld
