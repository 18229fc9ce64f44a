// The journal of a restore, "restored.json" in the state directory, and the decisions that depend
// on it. It exists from the start of staging until the staging directory is removed. Pure.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "core/cluster_state.hpp"
#include "core/result.hpp"
#include "core/types.hpp"
#include "operation/machine.hpp"
#include "operations/restore/target.hpp"
#include "postgres/datadir/swap.hpp"

namespace repld {

using postgres::datadir_swap;
using postgres::linked_dir;

struct restore_journal {
    operation::phase at = operation::phase::preparing;
    std::filesystem::path place{};  // the staging directory
    int port = 0;                   // of the staging server
    std::string backup{};
    bool bad_pages = false;  // as in `backup`
    std::string by{};
    restore_target target{};
    timeline_id newest = 0;            // of the cluster, before the restore
    timeline_id timeline = 0;          // of the restored data
    bool ready = false;                // recovery has reached the target
    timeline_id reached_timeline = 0;  // on which replay stopped; 0: not known
    std::string last_commit{};         // time of the last replayed transaction; may be empty
    std::filesystem::path old_data{};  // where the replaced data is, or will be
    std::vector<linked_dir> linked{};
    std::string cluster{};   // the name of the new cluster; empty: a restore in place
    std::string pause{};     // the reason of its pause; empty: not known
    nonce work = 0;          // the number of that pause; 0: written by an earlier version
    bool inspected = false;  // an operator may have written to the data, so repld never removes it
    bool archive_grew = false;  // after a recovery to its end
    std::string incomplete{};   // what `latest` lacks, as an operator has accepted; empty: nothing
    bool operator==(const restore_journal&) const = default;
};

[[nodiscard]] std::string encode(const restore_journal& journal);
// Error: corrupt.
[[nodiscard]] result<restore_journal> decode_restore_journal(std::string_view text);

// The restore has begun to replace the cluster's data, and has not put the new data in service.
[[nodiscard]] bool is_midway(operation::phase at);

// Whether an operator may remove the restored data. `in_use`: an operation holds it. If another
// node leads, the data will never replace the cluster's. Errors: refused.
[[nodiscard]] result<void> check_may_remove(operation::phase at, bool in_use, bool another_leads);

// True if a node was elected after the swap began, and the restored data never served. This node's
// present data is then newer than both the old and the restored data, even if it leads again.
[[nodiscard]] bool is_overtaken(const restore_journal& journal, const cluster_state& known);

// True if the cluster is paused for this restore; any other pause is not its to end (R34). A
// journal of an earlier version, without a reason, matches every pause.
[[nodiscard]] bool is_paused_for(const restore_journal& journal, const cluster_state& known);

// True if the restore is midway and `work` is the number of its pause.
[[nodiscard]] bool needs_its_pause(const restore_journal& journal, nonce work);

// Only the node that still leads may finish an interrupted restore in place. Its disk may say
// "paused" although another node was elected by force.
struct finish_view {
    operation::phase at = operation::phase::preparing;
    bool leads = false;          // as far as it knows; also if the cluster is paused for it
    bool confirmed = false;      // by the core or a majority: may_start_own()
    bool another_leads = false;  // as far as it knows
};
enum class finish_right { granted, another_leads, nobody_leads };
[[nodiscard]] finish_right right_to_finish(const finish_view& v);

}  // namespace repld
