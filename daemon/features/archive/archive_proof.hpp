// On the primary: fetches files that the archiver has reported, since archive_command may discard
// them, or store them where restore_command does not look.
#pragma once

#include <optional>
#include <string>

#include "features/archive/archive_record.hpp"
#include "features/archive/archiver.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld {

// A backup server may serve a file only after its next cron run.
inline constexpr duration archive_visible_within = std::chrono::seconds(90);
// An ordinary change of primary is verified by then.
inline constexpr duration archive_silent_for = std::chrono::seconds(15);
// How long WAL that the archive may lack is kept for an operator to correct a command.
inline constexpr duration archive_correction_time = std::chrono::hours(1);

// Not every tool hands out the other kinds of files. A backup label is named after a segment.
[[nodiscard]] std::string fetchable_name(const std::string& archived);

class archive_proof {
public:
    archive_proof(const node_services& node, local_archiver& archiver, archive_store& store);

    // This server has taken over the ledger.
    void begin();
    // Asks the archive nothing while no file is reported.
    task<void> run();

    // restore_command has fetched a file of the present archive_command.
    [[nodiscard]] bool is_readable() const { return proven_with_ == archiver_.facts().command; }
    // Nothing: no reported file is known to be unavailable.
    [[nodiscard]] std::optional<api::archive_verdict> verdict() const;
    // The checks have gone beyond this segment of the current timeline.
    [[nodiscard]] bool has_passed(postgres::segment_number number) const { return number < next_; }
    // The segments from archive_ledger::unfetched_from on may have to be archived again.
    [[nodiscard]] bool needs_wal() const;

private:
    struct unfetched {
        std::string name{};
        boot_time since{};
        boot_time switch_at{};
        bool timed_out = false;
        // A later segment, which is kept until a slow backup server must have served it.
        postgres::segment_number later = 0;
        boot_time later_since{};
    };

    [[nodiscard]] api::archive_ledger& ledger() const { return store_.now().ledger; }
    [[nodiscard]] bool is_current() const;
    // The end of this timeline's segments that have been reported.
    [[nodiscard]] postgres::segment_number reported() const;
    [[nodiscard]] std::string name_of(postgres::segment_number number) const;
    [[nodiscard]] std::string last_reported() const;
    void note_commands(const std::string& restore_command);
    void note_unfetched(std::string name);
    task<bool> fetch(std::string name);
    task<void> check_new_files();
    task<void> retry();
    task<void> switch_segment();
    task<void> check_history();

    server_service& local_;
    local_archiver& archiver_;
    archive_store& store_;
    std::optional<std::string> archive_command_{};  // both at the last run
    std::string restore_command_{};
    std::optional<std::string> proven_with_{};
    bool is_proven_ = false;  // with both commands as they are
    bool has_changed_ = false;
    bool doubts_history_ = false;
    bool timed_out_ = false;  // the last fetch
    timeline_id timeline_ = 0;
    postgres::segment_number next_ = 0;  // the first that no check has covered
    std::optional<unfetched> unfetched_{};
    boot_time due_{};
    duration pause_{};
};

}  // namespace repld
