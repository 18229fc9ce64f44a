// Archives the WAL that a former primary had not archived. As a standby its server has no archiver,
// and removes WAL whether it was archived or not (docs/decisions/0011).
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "features/archive/archive_ledger.hpp"
#include "features/archive/archive_record.hpp"
#include "features/archive/archive_round.hpp"
#include "features/archive/archiver.hpp"

namespace repld {

// How long until the next round of work on the archive.
namespace archive_pause {
inline constexpr duration soon = std::chrono::milliseconds(500);
inline constexpr duration seldom = std::chrono::seconds(5);
inline constexpr duration down = std::chrono::seconds(10);
}  // namespace archive_pause

class leftover_wal {
public:
    // `known`: the history files up to this timeline's are in the archive. It outlives this object.
    leftover_wal(const node_services& node, local_archiver& archiver, archive_store& store,
                 const timeline_id& known);

    // One round, which ends early when the server is needed. Returns the pause before the next.
    task<duration> run_round();
    // The last round before pg_wal is changed. The result names the files that are left.
    task<std::string> finish(boot_time deadline, duration renewal);
    // On a primary, whose WAL is no longer in doubt. False: try again.
    task<bool> release();
    // The cluster's newest timeline, if another node is its primary now; otherwise 0.
    [[nodiscard]] timeline_id current_timeline() const;

private:
    // Nothing is being done to the server.
    [[nodiscard]] bool is_idle() const;
    [[nodiscard]] bool is_over(boot_time deadline) const;
    [[nodiscard]] timeline_maker origin_of(timeline_id timeline) const;
    task<duration> archive_leftovers(boot_time deadline, duration renewal);
    [[nodiscard]] bool has_heard_of_failover() const;
    [[nodiscard]] bool is_discarded_file(const std::string& name, std::uint64_t size) const;
    task<bool> has_nobody_to_ask();
    task<result<std::vector<std::string>>> sort_out(bool is_decided);
    task<void> leave_out_foreign(std::vector<std::string>& waiting);
    task<bool> skip_if_filled(std::string name);
    task<archive_answer> archive_one(std::string name);
    task<void> settle_refused(std::vector<std::string> refused, boot_time deadline);
    task<void> settle_last(std::vector<std::string> refused, bool undecided, boot_time deadline);
    task<bool> settle(std::string name, archived_copy there);

    cluster_service& cluster_;
    peer_service& peers_;
    server_service& local_;
    host_service& host_;
    postgres::local_server& server_;
    local_archiver& archiver_;
    archive_store& store_;
    const timeline_id& known_;
    archive_trials trials_{};
    copy_inquiry inquiry_{};
    std::set<std::string> withheld_{};  // by the last round
    timeline_id sorted_for_ = 0;        // current_timeline() then
    std::optional<boot_time> in_doubt_since_{};
};

}  // namespace repld
