// Restores a backup into the staging directory, recovers it to the target, and serves it read-only
// until it is swapped in or removed. It changes nothing in the cluster. On a host outside a cluster
// it accepts the backups of any cluster. One restore at a time.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"
#include "node/operation_lock.hpp"
#include "node/services.hpp"
#include "operations/journal_file.hpp"
#include "operations/progress_reporter.hpp"
#include "operations/restore/backups.hpp"
#include "operations/restore/journal.hpp"
#include "operations/restore/staging_server.hpp"
#include "operations/restore/timeline.hpp"

namespace repld {

struct restore_options {
    restore_target target{};
    std::string backup{};               // its label; empty: the one that fits
    std::filesystem::path directory{};  // to stage below; empty: beside the data directory
    int port = 0;                       // of the socket; 0: the default
    std::string by{};
    bool in_place = false;   // the data is to replace the cluster's
    timeline_id follow = 0;  // found by an attempt that followed the wrong timeline
    bool accept_incomplete = false;
    // For `latest`, found before the first attempt.
    lsn must_reach{};          // the primary's WAL when the restore began; invalid: not known
    std::string unarchived{};  // why the archive may lack the cluster's last commits
};

// The backups, paths and sizes of a restore, as far as they are known.
struct restore_plan {
    std::vector<backup> backups{};  // the best first; see choose_backups()
    timeline_id timeline = 0;       // to follow; 0: the newest in the archive
    staging_dir place{};
    std::vector<linked_dir> linked{};  // tablespaces on disks of their own
    std::uint64_t free_bytes = 0;
    std::optional<std::uint64_t> replayed_bytes{};  // of WAL
    std::optional<std::uint64_t> wal_room_bytes{};  // that it takes on the disk at a time
    std::optional<std::uint64_t> later_bytes{};     // of WAL that the cluster has written since
    bool taken = false;             // the staged data is at the target: no backup is restored
    std::string blocking_target{};  // of other staged data, which has to be removed first
};

class restore_stager {
public:
    explicit restore_stager(const node_services& node);

    // The current step of stage(), for display; empty: it is not running.
    [[nodiscard]] const std::string& doing() const { return doing_; }
    [[nodiscard]] bool busy() const { return !doing_.empty(); }
    // Errors: refused, if busy().
    [[nodiscard]] result<void> check_idle() const;

    // Errors: usage, configuration, refused, io.
    task<result<restore_plan>> plan(restore_options options);
    // Restores, starts the staging server and verifies that it has reached the target. After an
    // error only "restore.log" is left. Errors: those of plan(), timed_out.
    task<result<void>> stage(restore_options options, progress_reporter& progress);
    // True if the staging server is running and at that target.
    task<result<bool>> is_staged_at(restore_target target);
    // Ends a running stage(), which removes its files. Errors: timed_out, those of the journal.
    task<result<void>> cancel(duration limit);
    // Cancels, stops the staging server and removes the files and the journal. Works on a full
    // disk. Errors: refused (there is no restored data), io, timed_out.
    task<result<void>> remove();

    // Nothing: there is no restored data.
    task<result<std::optional<restore_journal>>> read_journal();
    task<result<void>> write_journal(restore_journal journal);
    // The same when the restore is being undone: if the disk is full, restored data that nobody has
    // inspected is removed to make room.
    task<result<void>> force_journal(restore_journal journal);
    // Makes room in the same way for the cluster's server. Errors: refused (no disk is full, or the
    // data was inspected), io.
    task<result<void>> free_space(restore_journal journal);

    [[nodiscard]] staging_server server_of(const restore_journal& journal) const;
    [[nodiscard]] datadir_swap swap_of(const restore_journal& journal) const;
    task<result<staging_status>> observe(restore_journal journal);
    task<result<void>> stop_server(restore_journal journal);
    // Starts the staging server again, unless it runs. Precondition: all the data is staged.
    task<result<void>> restart_server(restore_journal journal);
    // The highest one that any server of the cluster has reported (R26).
    task<result<timeline_id>> highest_timeline();

    // Runs `job` on the disk worker that also writes the journal, so the two stay in order.
    template <class Job>
    auto on_disk(const Job& job, duration limit = std::chrono::minutes(5)) {
        return disk_.run(std::function<decltype(job())()>(job), limit);
    }

private:
    struct attempt {
        std::string last_commit{};
        recovery_end end{};
        bool archive_grew = false;
        lsn reached{};
    };

    task<std::map<std::string, std::string>> tablespace_names();
    task<std::optional<std::uint64_t>> max_wal_size();
    task<result<std::vector<backup>>> list_backups();
    task<result<void>> check_target(restore_target target);
    task<result<timeline_id>> timeline_to_follow(restore_options options);
    [[nodiscard]] std::string other_histories_hint(const restore_target& target) const;
    // Sets `must_reach` or `unarchived`, or refuses.
    task<result<void>> archive_last_wal(restore_options& options, progress_reporter& progress);
    // Returns 0, or the timeline to follow in another attempt; nothing is left of this one then.
    task<result<timeline_id>> stage_planned(restore_options options, progress_reporter& progress);
    task<result<attempt>> restore_from(staging_server s, backup chosen,
                                       progress_reporter& progress);
    task<result<void>> run_tool(staging_server s, backup chosen, progress_reporter& progress);
    task<result<postgres::control_data>> verify_and_configure(staging_server s);
    task<result<staging_status>> wait_for_target(staging_server s, progress_reporter& progress);
    task<result<void>> remove_files(restore_journal journal);
    [[nodiscard]] std::filesystem::path log_file() const;
    void report(progress_reporter& progress, std::string step, std::string text);

    const node_services node_;
    async::disk_worker disk_;
    journal_file<restore_journal> journal_;
    std::string doing_;
    bool cancelled_ = false;
};

// Writes the journal; if the disk is full, removes most of the staged data and writes it again.
// Precondition: no server runs on the staged data.
task<result<void>> write_making_room(const journal_file<restore_journal>& file,
                                     restore_journal journal, async::disk_worker& disk);

// The restore commands report any failure of a command that they call as a refusal.
template <class T>
[[nodiscard]] result<void> as_refusal(const result<T>& outcome) {
    if (outcome) return {};
    return error{errc::refused, outcome.error().message, outcome.error().detail,
                 outcome.error().hint};
}

// What the restore commands use. `server` is null on a witness.
struct restore_context : node_services {
    restore_context(const node_services& node, operation_lock& lock)
        : node_services(node), operations(lock), stager(node) {}

    operation_lock& operations;
    restore_stager stager;
    bool recloning_standbys = false;
};

}  // namespace repld
