// On the primary: verifies the files that the ledger lists, and queues missing segments for the
// archiver. One object for each timeline.
#pragma once

#include <set>
#include <string>

#include "features/archive/archive_keeper.hpp"
#include "features/archive/archive_ledger.hpp"
#include "features/archive/member_wal.hpp"

namespace repld {

class gap_check {
public:
    gap_check(const node_services& node, archive_keeper& keeper, recovery_path path);
    gap_check(const gap_check&) = delete;
    gap_check& operator=(const gap_check&) = delete;

    // Asks the archive nothing once the ledger is clear.
    task<void> run();
    // Enters a gap into the cluster's record of damage, verifies those that it already has, and
    // closes them once they are repaired or have expired.
    void record_damage();
    // Nothing: there is no doubt.
    [[nodiscard]] std::optional<api::archive_verdict> verdict() const;
    [[nodiscard]] timeline_id timeline() const { return path_.legs().back().timeline; }
    [[nodiscard]] std::uint64_t segment_size() const { return path_.segment_size(); }
    // It may still queue segments from pg_wal.
    [[nodiscard]] bool needs_wal() const;

private:
    enum class outcome { archived, pending, broken };  // archived: or expired
    struct findings {
        std::optional<api::archive_verdict> broken{};
        bool pending = false;
        bool unanswered = false;
        std::optional<bool> earlier_expired{};
    };

    [[nodiscard]] api::archive_ledger& ledger() const { return keeper_.store().now().ledger; }
    [[nodiscard]] bool is_current() const;
    [[nodiscard]] bool has_work() const;
    [[nodiscard]] bool is_acknowledged(timeline_id of) const;
    [[nodiscard]] bool is_listed(const std::string& file) const;
    [[nodiscard]] std::filesystem::path in_wal(const std::string& name) const;
    [[nodiscard]] std::optional<api::archive_status> status_of_writer(timeline_id of) const;
    [[nodiscard]] std::string remedy(std::string_view repair, const std::string& file) const;
    [[nodiscard]] api::archive_verdict missing(const std::string& name, const char* evidence) const;
    void settle(api::segment_range range);
    void drop_acknowledged();
    void forget_repaired();
    void settle_reported(api::segment_range range);
    void rely_on_reports();
    void await_correction();
    outcome report(api::archive_verdict broken);

    task<bool> answers();
    task<bool> is_overtaken(postgres::segment_number number);
    task<outcome> report_missing(postgres::wal_segment segment, const char* evidence);
    task<examined_copy> fetch(std::string name);
    task<bool> have_earlier_timelines_expired();
    task<bool> lacks_first_segment();
    task<postgres::segment_number> newest_before(postgres::segment_number absent);
    task<bool> explain_absence(postgres::segment_number number);
    task<void> search_before(postgres::segment_number fork);
    task<outcome> judge_present(std::string name, examined_copy copy);
    task<void> check_suspect(std::string name, std::uint32_t wrong);
    task<void> check_range(api::segment_range range);
    task<outcome> check_one(postgres::wal_segment segment);
    task<outcome> fill(postgres::wal_segment segment);
    task<bool> refill_dropped();
    task<void> requeue_dropped_history();
    task<bool> queue(postgres::wal_segment segment);
    task<bool> is_queued(std::string name);

    node_services node_;
    archive_keeper& keeper_;
    postgres::local_server& server_;
    recovery_path path_;
    member_wal copies_{node_, path_};
    api::segment_range
        earlier_;  // unarchived, from the previous time that this node was the primary
    std::string command_{};
    findings found_{};    // of the current or last pass
    bool blind_ = false;  // the archive cannot be read
    std::set<std::string> queued_{};
    std::set<std::string> recorded_{};  // gaps in the record of damage that the ledger has listed
    std::set<postgres::segment_number> searched_{};
    boot_time refill_due_{};
    bool has_filled_ = false;
    api::segment_set reported_{};  // as archived, by the former primaries
    boot_time begun_;
    boot_time active_at_;      // when a segment was last said to be archived
    boot_time reported_at_{};  // when reported_ last changed
    // This timeline's unverified segments below this number count as archived.
    postgres::segment_number sent_ = 0;
    postgres::segment_number fetchable_ = 0;  // the newest that is_overtaken() has found
    boot_time due_{};
    duration pause_{};
};

// On the primary.
[[nodiscard]] std::string advise_new_timeline(const node_services& node);

}  // namespace repld
