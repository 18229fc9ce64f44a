// The note of restored data, in "restored.json" of the state directory. By it a daemon that was
// started later finds the data, and knows how far a restore in place has come. Pure.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "core/cluster_state.hpp"
#include "core/result.hpp"
#include "core/types.hpp"
#include "operations/restore/restore_target.hpp"

namespace repld {

// A folder that a data directory links to: pg_wal on a disk of its own, or a tablespace.
struct linked_folder {
    std::string label{};             // of a tablespace: its name in backup tools
    std::filesystem::path name{};    // "pg_wal", "pg_tblspc/16384"
    std::filesystem::path link{};    // its text, as the owner made it
    std::filesystem::path folder{};  // where it leads
    std::filesystem::path part{};    // the server's own part, "PG_15_202209061"; empty: all
    std::filesystem::path old{};     // the place for the old files; empty: they stay
    std::filesystem::path fresh{};   // the place where the restored files grow
    bool operator==(const linked_folder&) const = default;
};

struct restore_note {
    std::filesystem::path place{};
    int port = 0;
    std::string backup{};
    bool bad_pages = false;  // as in `backup`
    std::string by{};
    restore_target target{};
    timeline_id newest = 0;            // that the cluster had, before the restored one
    timeline_id timeline = 0;          // of the restored data
    bool ready = false;                // it has reached the target
    timeline_id reached_timeline = 0;  // on which replay stopped; 0: not known
    std::string last_commit{};         // time of the last replayed transaction; may be empty
    // The step of a restore in place. It is written before the step begins.
    enum class step {
        beside,     // the cluster has not been touched
        replacing,  // until here all is taken back
        serving,    // the restored data are started: from here on it can only go on
        following   // the cluster has the restored history; standbys are led back
    };
    step at = step::beside;
    std::filesystem::path old_data{};  // where the data of before are, or will be
    std::vector<linked_folder> linked{};
    std::string cluster{};   // the new cluster that begins with them; empty: none
    std::string pause{};     // reason of the pause that belongs to it; empty: not known
    nonce work = 0;          // the number of that pause; 0: written by an earlier version
    bool inspected = false;  // a person may have written into them, and alone removes them
    bool operator==(const restore_note&) const = default;
};

[[nodiscard]] std::string encode(const restore_note& note);
// Error: corrupt.
[[nodiscard]] result<restore_note> decode_restore_note(std::string_view text);

// Success if a person may remove the restored data now. `under_way`: a restore in place or another
// removal works with them. If another node leads they take nobody's place any more. Errors:
// refused.
[[nodiscard]] result<void> may_end(restore_note::step at, bool under_way, bool another_leads);

// True if a node was elected after the data began to change places, and the restored data never
// served. The present data of this node are newer then: neither the old data nor the restored ones
// take their place, also if this node leads again.
[[nodiscard]] bool is_overtaken(const restore_note& note, const cluster_state& known);

// True if the cluster is paused for this restore. Any other pause belongs to the person or the work
// that asked for it (R34). A note without a reason, of an earlier version, counts for every pause.
[[nodiscard]] bool is_paused_for(const restore_note& note, const cluster_state& known);

// True if that restore is in the middle of its work, and this is the number of its pause.
[[nodiscard]] bool needs_its_pause(const restore_note& note, nonce work);

// Only the node that still leads may finish an interrupted restore in place. Its disk may say
// "paused" although another node was elected by force.
struct finish_view {
    restore_note::step at = restore_note::step::beside;
    bool leads = false;          // by its own knowledge; also where the cluster is paused for it
    bool confirmed = false;      // by the core or a majority: may_start_own()
    bool another_leads = false;  // by its own knowledge
};
enum class finish_right { granted, another_leads, nobody_leads };
[[nodiscard]] finish_right right_to_finish(const finish_view& v);

// The way to end an interrupted restore in place. `beside`: the restored data lie beside the
// cluster's. Then the old data serve, even if the note says that the restored ones do.
enum class restore_end { nothing, back, forward, follow };
[[nodiscard]] restore_end end_of(restore_note::step at, bool beside);

}  // namespace repld
